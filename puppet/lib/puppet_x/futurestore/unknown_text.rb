# frozen_string_literal: true

require_relative 'placeholder_type'

module PuppetX
  module Futurestore
    # A string with placeholders. It tells whether a test has the same result for all values that may replace them, which is so if the
    # text around them or their types decide it:
    #
    #   "http://${host}" =~ /^https/      false for all values
    #   $ipv4 == 'localhost'              false for all values
    #   $host == 'localhost'              depends on the value
    #
    # When in doubt, the result depends on the value. Like Puppet's operators, it ignores case.
    class UnknownText
      # Those that a value of each PlaceholderType may have.
      CHARACTERS = { 'word' => /[\w-]/, 'host' => /[\w.-]/, 'token' => %r{[\w.+/=:-]}, 'ipv4' => /[\d.]/, 'ipv6' => /[\h:.]/ }.freeze
      # Plain characters at the start of a regular expression, which each match must have.
      LITERAL = /\A(\^|\\A)?((?:(?:[^\\.^$|?*+()\[\]{}]|\\[^A-Za-z\d])(?![?*{]))+)/.freeze
      # Modules validate with these: "has it a forbidden character?", and "is it blank?", which no value is.
      ONE_CLASS = /\A(?:\\[sWD]|\[[^\[\]]+\])\+?\z/.freeze
      BLANK = /\A(?:\^|\\A)(?:\\s[*+])?(?:\$|\\[zZ])\z/.freeze
      # With these, a match depends on the text beside it.
      LOOKING = /\(\?<?[=!]|\\[bBK]/.freeze

      # @param plain [Array<String>] the text before, between and after the placeholders
      # @param types [Array<String>] of the placeholders
      def initialize(plain, types)
        @plain = plain.map { |text| text.b.downcase }
        @types = types
      end

      # @param other [String, UnknownText]
      def may_equal?(other)
        return ends_agree?(other) if other.is_a?(UnknownText)
        return [other, other.b.downcase].any? { |text| PlaceholderType.fits?(@types.first, text) } if @plain == ['', '']

        reached([0], other).include?(cells.size)
      end

      def containing_depends?(part)
        @plain.none? { |text| text.include?(part.b.downcase) } && reached(cells.each_index, part).any?
      end

      # @param match [MatchData, nil] for the text with the placeholders
      def match_depends?(regexp, match)
        match ? !outside?(regexp, match) : may_match?(regexp)
      end

      protected

      attr_reader :plain

      private

      def ends_agree?(other)
        starts, ends = %i[first last].map { |side| [plain, other.plain].map(&side).sort_by(&:size) }
        starts.last.start_with?(starts.first) && ends.last.end_with?(ends.first)
      end

      # A group that ends at a placeholder could capture more of another value.
      def outside?(regexp, match)
        return false if regexp.source.match?(LOOKING)

        size = match[0].bytesize + (match.captures.empty? ? 0 : 1)
        match.pre_match.bytesize + size <= plain.first.size || match.post_match.bytesize + size <= plain.last.size
      end

      def may_match?(regexp)
        return false if regexp.source.match?(BLANK)
        return (33..126).map(&:chr).grep(regexp).any?(Regexp.union(CHARACTERS.values_at(*@types))) if regexp.source.match?(ONE_CLASS)

        anchor, literal = LITERAL.match(regexp.source)&.captures
        return true if literal.nil? || regexp.source.include?('|') || regexp.options.anybits?(Regexp::EXTENDED)

        lines = cells.each_index.select { |index| index.zero? || cells[index - 1] == "\n" }
        reached(anchor ? lines : cells.each_index, literal.gsub(/\\(.)/m, '\1')).any?
      end

      # @return [Array<String, Regexp>] each plain character, and for each placeholder the characters that its value may have
      def cells
        @cells ||= @plain.zip(@types).flat_map { |text, type| [*text.chars, *(CHARACTERS.fetch(type) if type)] }
      end

      # @return [Array<Integer>] the cells that can follow the text, if it starts at one of the given cells
      def reached(starts, text)
        text.b.downcase.each_char.reduce(starts.to_a) do |indexes, character|
          indexes.flat_map do |index|
            cell = cells[index]
            next cell.match?(character) ? [index, index + 1] : [] if cell.is_a?(Regexp)

            cell == character ? [index + 1] : []
          end.uniq
        end
      end
    end
  end
end
