# frozen_string_literal: true

require 'set'

module PuppetX
  module Futurestore
    # Searches and copies the values that functions get. A manifest passes the same large hash to many calls, so the result for each
    # collection and each long string is remembered by its identity. Puppet code cannot change a value. If Ruby code has changed its
    # size, it is searched again.
    class PlaceholderValues
      # `value`: a deep copy. `texts`: its strings, as a Set.
      Snapshot = Struct.new(:value, :texts)
      Entry = Struct.new(:weight, :tokens, :snapshot)

      # Shorter strings are searched together with their neighbours.
      LONG_BYTES = 256
      # The entries keep their values alive. After this many elements, those that were not used since the last time are forgotten.
      GENERATION_WEIGHT = 500_000

      # @yieldparam text [String] bytes
      # @yieldreturn [Array<String>] its placeholders
      def initialize(&search)
        @search = search
        @deferred = Puppet::Pops::Types::TypeFactory.deferred.implementation_class
        @recent, @older = Array.new(2) { {}.compare_by_identity }
        @weight = 0
      end

      # @param values [Array]
      # @return [Array<String>] the placeholders that are in the values, or that a part of them was computed from
      def tokens_in(values)
        @recent, @older, @weight = {}.compare_by_identity, @recent, 0 if @weight > GENERATION_WEIGHT
        search(values)
      end

      # @return [Snapshot] the value as it is now, which a function may change
      def snapshot(value)
        return take_snapshot(value) unless remembered?(value)

        entry = entry(value)
        entry.snapshot = take_snapshot(value).tap { |taken| @weight += taken.texts.size } unless entry.snapshot&.value.eql?(value)
        entry.snapshot
      end

      def texts(value)
        value.is_a?(String) ? [value] : parts(value).flat_map { |one| texts(one) }
      end

      # @yieldparam text [String] each string in the value
      def copy(value, &block)
        case value
        when String then yield(value)
        when Array then value.map { |one| copy(one, &block) }
        when Hash then copy(value.to_a, &block).to_h
        when Puppet::Pops::Types::PSensitiveType::Sensitive then value.class.new(copy(value.unwrap, &block))
        when @deferred then @deferred.new(value.name, copy(value.arguments, &block))
        when Puppet::Pops::Types::PBinaryType::Binary then value.class.from_binary_string(yield(value.binary_buffer))
        else value
        end
      end

      private

      def parts(value)
        case value
        when Array then value
        when Hash then value.keys + value.values
        when Puppet::Pops::Types::PSensitiveType::Sensitive then [value.unwrap]
        when @deferred then [value.arguments]
        # Interpolation turns it into Base64 without a call.
        when Puppet::Pops::Types::PBinaryType::Binary then [value.binary_buffer, value.to_s]
        else []
        end
      end

      def search(values)
        short = []
        found = values.flat_map do |one|
          next entry(one).tokens if remembered?(one)
          next search(parts(one)) unless one.is_a?(String)

          short << one.b
          []
        end
        (short.empty? ? found : @search.call(short.join("\n")) + found).uniq
      end

      def remembered?(value)
        value.is_a?(String) ? value.bytesize >= LONG_BYTES : value.is_a?(Array) || value.is_a?(Hash)
      end

      def entry(value)
        weight = value.is_a?(String) ? value.bytesize.fdiv(16) : value.size + 1
        return @recent[value] if @recent[value]&.weight == weight

        @weight += weight
        return @recent[value] = @older[value] if @older[value]&.weight == weight

        @recent[value] = Entry.new(weight, value.is_a?(String) ? @search.call(value.b) : search(parts(value)))
      end

      def take_snapshot(value)
        copy(value, &:dup).then { |copied| Snapshot.new(copied, texts(copied).to_set) }
      end
    end
  end
end
