# frozen_string_literal: true

require 'securerandom'

module PuppetX
  module Futurestore
    # Makes the strings that stand for values during one compilation, and finds them again. They are random, so that no fact, exported
    # resource or manifest can predict one. They have a fixed width and ascend, so that a template that aligns or sorts
    # them gives the same catalog each time.
    class PlaceholderTokens
      # The octets from 100 to 254.
      OCTETS = 155
      # In the reserved range, from 240 to 254.
      ADDRESSES = 15 * (OCTETS**3)
      # Neither words nor checksums have eight of these in a row, so that many identify a placeholder.
      LETTERS = 'ghjklmnpqrstvwxz'
      # A change shows only in characters that a placeholder has. A word must fit every parameter type, and a token Stdlib::Base64.
      TEXTS = { 'word' => 'future%06d%s%s', 'host' => 'Future%06d-%s.%s', 'token' => 'Future%06d%s+%s/AAAA==' }.freeze
      # What may be a placeholder, and then what may be a piece of one.
      SHAPES = [
        %r{future\d{6}-?[#{LETTERS}]{8}[.+]?[#{LETTERS}]{8}(?:/AAAA==)?}i,
        /2[45]\d(?:[\W_]{1,3}[12]\d\d){3}/,
        /2001[\W_]{1,3}db8(?:[\W_]{1,3}\h{4}){6}/i,
        /[#{LETTERS}]{8}|[#{LETTERS.upcase}]{8}/,
        /future\d{2,6}(?!\d|-?[#{LETTERS}]{8})/i,
        # An address's network, and its reverse zone. 10.240.100.100 is an ordinary address.
        /(?<![\d.])2[45]\d\.[12]\d\d\.(?:[12]\d\d|0\.0)(?!\d)/,
        /[12]\d\d\.[12]\d\d\.2[45]\d(?=\.in-addr)/,
        /2001:db8:\h{4}:\h{4}(?!(?::\h{4}){4})/i,
        /\h{4}:\h{4}:\h{4}/,
        /\h(?:\.\h){15}/,
      ].freeze

      def initialize
        @count = 0
        @address = 0
        # The letters and digits of a placeholder or a piece => the placeholders that have them.
        @traces = {}
      end

      # @param type [String] one of PlaceholderType
      def make(type)
        token, *pieces = TEXTS.key?(type) ? text(TEXTS[type]) : send(type)
        @count += 1
        [token, *pieces].map { |piece| trace(piece) }.uniq.each { |trace| (@traces[trace] ||= []) << token }
        token.freeze
      end

      # Also finds tokens whose case or separators were changed, and pieces of tokens.
      # @return [Array<String>] plain text at even indexes, and what was found at odd ones
      def split(text)
        bytes = text.b
        pieces = SHAPES.select { |shape| shape.match?(bytes) }.reduce([bytes]) do |so_far, shape|
          so_far.each_with_index.flat_map { |piece, index| index.odd? ? [piece] : cut(piece, shape) }
        end
        pieces.map { |piece| piece.force_encoding(text.encoding) }
      end

      # @return [Array<String>] the tokens that a find of `split` may come from, as they were made
      def originals(found)
        @traces.fetch(trace(found), [])
      end

      private

      def trace(text)
        text.b.downcase.delete('^a-z0-9')
      end

      def cut(bytes, shape)
        pieces = []
        done = position = 0
        while (match = shape.match(bytes, position))
          # A token may start inside a match that is none.
          position = match.begin(0) + 1
          next if originals(match[0]).empty?

          pieces.push(bytes[done...match.begin(0)], match[0])
          done = position = match.end(0)
        end
        pieces << bytes[done..-1]
      end

      # This and the following return a token, and then its recognisable pieces.
      def text(form)
        letters = SecureRandom.hex(8).tr('0-9a-f', LETTERS)
        token = format(form, @count, letters[0, 8], letters[8, 8])
        [token, *(8..12).map { |size| token[0, size] }, *(0..8).map { |start| letters[start, 8] }]
      end

      # Each step takes a shrinking share of the rest, which leaves room for over 100,000 addresses.
      def ipv4
        @address += 1 + SecureRandom.random_number([(ADDRESSES - @address) / (@count + 8), 1].max)
        raise ArgumentError, "#{@count} placeholders are too many: use futurestore::lookup_all" if @address >= ADDRESSES

        octets = [240 + (@address / (OCTETS**3)), *[2, 1, 0].map { |power| 100 + (@address / (OCTETS**power) % OCTETS) }]
        [octets, octets[0, 3], octets[0, 2] + [0, 0], octets[0, 3].reverse].map { |some| some.join('.') }
      end

      def ipv6
        numbers = @count.divmod(0xf000) + Array.new(4) { SecureRandom.random_number(0xf000) }
        groups = %w[2001 db8] + numbers.map { |number| (0x1000 + number).to_s(16) }
        [groups, groups[0, 4], groups[4, 3], groups[5, 3]].map { |some| some.join(':') } << groups[4, 4].join.reverse
      end
    end
  end
end
