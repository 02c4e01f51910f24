# frozen_string_literal: true

require_relative 'awaits'
require_relative 'opaque'

module PuppetX
  module Futurestore
    # Refuses a comparison whose result depends on the value of an await or a placeholder, in one compilation. The node cannot check
    # it instead: by the time it has the value, it has applied resources of the wrong branch.
    class Comparisons
      include Opaque

      # An operand that is not known yet. `call` has a name and advice. `text`: an UnknownText, or nil if it may be any value.
      Unknown = Struct.new(:call, :text)
      # Modules compare with these to ask whether a parameter was given, which it was. puppetlabs-mysql uses the two words.
      NOT_GIVEN = /\A(?:|unset|nil)\z/i.freeze

      # @return [Placeholders, nil]
      attr_writer :placeholders

      def initialize
        @deferred = Awaits.deferred
        @sensitive = Puppet::Pops::Types::PSensitiveType::Sensitive
        @texts = {}
      end

      def suspended
        outer = @suspended
        @suspended = true
        yield
      ensure
        @suspended = outer
      end

      def equal(left, right)
        return equal(left.unwrap, right.unwrap) if left.is_a?(@sensitive) && right.is_a?(@sensitive)

        one, other = unknown(left), unknown(right)
        return if (one.nil? && other.nil?) || left == right

        refuse(one) if one && may_equal?(one, right, other)
        refuse(other) if other && may_equal?(other, left, one)
      end

      def order(left, right)
        found = unknown(left) || unknown(right)
        refuse(found) if found && left != right
      end

      # Puppet passes any other kind of pattern on to `equal`.
      def match(value, pattern)
        return unless pattern.is_a?(Regexp) || pattern.is_a?(Puppet::Pops::Types::PAnyType)
        return unless (found = unknown(value))

        if pattern.is_a?(Regexp)
          refuse(found) if found.text.nil? || found.text.match_depends?(pattern, pattern.match(value))
        elsif !pattern.instance?(value)
          enumerated(pattern).each { |one| equal(value, one) }
        end
      end

      # `part in whole`
      def contain(whole, part)
        return among(whole.is_a?(Hash) ? whole.keys : whole, part) if whole.is_a?(Array) || whole.is_a?(Hash)
        return match(whole, part) if part.is_a?(Regexp)
        return if not_given?(whole) || part.nil? || part == ''

        outer, inner = unknown(whole), unknown(part)
        refuse(outer) if outer && outer.text.nil?
        return unless whole.is_a?(String)

        refuse(inner) if inner && !(part.is_a?(String) && whole.b.include?(part.b))
        refuse(outer) if outer && !inner && part.is_a?(String) && outer.text.containing_depends?(part)
      end

      # `whole - parts`
      def subtract(whole, parts)
        elements, removed = [whole, parts].map { |one| one.is_a?(Hash) ? one.keys : [one].flatten(1) }
        [[elements, removed], [removed, elements]].each do |some, others|
          some.each { |one| others.each { |other| equal(one, other) } if unknown(one) }
        end
      end

      # `hash[keys]`
      def access(hash, keys)
        keys.each { |key| among(hash.keys, key) if unknown(key) }
      end

      def function(name, arguments)
        left, right = arguments
        case name
        when 'versioncmp', 'compare' then order(left, right)
        when 'member' then [right].flatten(1).each { |one| among(left, one) } if left.is_a?(Array)
        end
      end

      private

      def among(elements, part)
        return elements.each { |one| match(one, part) } if part.is_a?(Regexp) || part.is_a?(Puppet::Pops::Types::PAnyType)

        elements.each { |one| equal_deeply(one, part) } unless elements.include?(part)
      end

      def equal_deeply(left, right)
        if left.is_a?(Array) && right.is_a?(Array)
          left.zip(right) { |pair| equal_deeply(*pair) } if left.size == right.size
        elsif left.is_a?(Hash) && right.is_a?(Hash)
          equal_deeply(left.values, right.values_at(*left.keys)) if left.size == right.size
        else
          equal(left, right)
        end
      end

      # @return [Unknown, nil]
      def unknown(value)
        return if @suspended

        case value
        when String then @texts.fetch(value) { @texts[value] = unknown_text(value) }
        when @deferred then (Awaits.in_value(value) || @placeholders&.call_in(value))&.then { |call| Unknown.new(call) }
        end
      end

      def unknown_text(text)
        call = Awaits.in_text(text)
        call ? Unknown.new(call) : @placeholders&.unknown(text)
      end

      # @param found [Unknown, nil] of the other value
      def may_equal?(one, other, found)
        return false if not_given?(other) || other.is_a?(Puppet::Pops::Types::PAnyType)
        return true unless one.text

        other.is_a?(String) && one.text.may_equal?(found&.text || other)
      end

      # A symbol is `default`, or the `undef` of older functions.
      def not_given?(value)
        value.nil? || value.is_a?(Symbol) || (value.is_a?(String) && value.b.match?(NOT_GIVEN))
      end

      # @return [Array<String>] the values of the Enums that the type accepts
      def enumerated(type, seen = [])
        types = Puppet::Pops::Types
        case type
        when types::PEnumType then type.values
        when types::PVariantType then type.types.flat_map { |one| enumerated(one, seen) }
        when types::POptionalType, types::PNotUndefType then enumerated(type.type, seen)
        when types::PTypeAliasType then seen.include?(type.name) ? [] : enumerated(type.resolved_type, [*seen, type.name])
        else []
        end
      end

      # The other operand may be a password, and Puppet adds the file and the line.
      def refuse(found)
        raise Puppet::ParseError, "the #{found.call} is compared, but its value is unknown at compile time: #{found.call.advice}"
      end
    end
  end
end
