# frozen_string_literal: true

require 'securerandom'

module PuppetX
  module Futurestore
    # Makes the strings that stand for values during one compilation. They are random, so that no fact, exported
    # resource or manifest can predict one. They have a fixed width and ascend, so that a template that aligns or sorts
    # them gives the same catalog each time.
    class PlaceholderTokens
      # The octets from 100 to 254.
      OCTETS = 155
      # In the reserved range, from 240 to 254.
      ADDRESSES = 15 * (OCTETS**3)

      def initialize
        @tokens = []
        @address = 0
      end

      # @param type [String] word, ipv4 or ipv6
      def make(type)
        @pattern = nil
        send(type).freeze.tap { |token| @tokens << token }
      end

      # Also finds tokens whose case or separators were changed.
      # @return [Array<String>] plain text at even indexes, and tokens at odd ones
      def split(text)
        return [text] if @tokens.empty? || !text.b.match?(/future\d{6}|2[45]\d[\W_]{1,3}[12]\d\d|2001[\W_]{1,3}db8/i)

        @pattern ||= /(#{@tokens.map { |token| token.split(/[.:]/).join('[\W_]{1,3}') }.join('|')})/i
        text.b.split(@pattern, -1).map { |piece| piece.force_encoding(text.encoding) }
      end

      # @return [String] the token that `split` has found, as it was made
      def original(found)
        @tokens.find { |token| token.delete('.:') == found.b.downcase.delete('^a-z0-9') }
      end

      private

      def word
        format('future%<number>06d%<random>s', number: @tokens.size, random: SecureRandom.hex(8))
      end

      # Each step takes a shrinking share of the rest, which leaves room for over 100,000 addresses.
      def ipv4
        @address += 1 + SecureRandom.random_number([(ADDRESSES - @address) / (@tokens.size + 8), 1].max)
        raise ArgumentError, "#{@tokens.size} placeholders are too many: use futurestore::lookup_all" if @address >= ADDRESSES

        [240 + (@address / (OCTETS**3)), *[2, 1, 0].map { |power| 100 + (@address / (OCTETS**power) % OCTETS) }].join('.')
      end

      def ipv6
        groups = @tokens.size.divmod(0xf000) + Array.new(4) { SecureRandom.random_number(0xf000) }
        ['2001:db8', *groups.map { |group| (0x1000 + group).to_s(16) }].join(':')
      end
    end
  end
end
