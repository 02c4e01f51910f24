# frozen_string_literal: true

require_relative 'awaits'
require_relative 'opaque'
require_relative 'placeholder_values'

module PuppetX
  module Futurestore
    # Refuses a function call that computes with the text of an await, in one compilation. That text follows from the key's name, so its
    # hash is a password that anyone can compute. A call that gets or makes such text may return only these:
    #
    #   pick($await, 'x')        no text
    #   pick('x', "${await}")    text that it was given
    #   sprintf('%s', $await)    text that still has the await's, which fails the resource that gets it (see TextAwaits)
    class AwaitTexts
      include Opaque

      # These evaluate Puppet code, whose calls are checked themselves. So do functions in that language, and those with a lambda.
      EVALUATING = %w[epp inline_epp].freeze

      def initialize
        @values = PlaceholderValues.new { |text| [Awaits.in_text(text)].compact }
      end

      # The compilation has made an await.
      def expect
        @expected = true
      end

      # A Deferred is being turned into text.
      def written(deferred)
        @written ||= Awaits.in_value(deferred)
      end

      # @yieldreturn the function's result
      def function(function, arguments, lambda, &call)
        return yield unless @expected

        result, written = recording(&call)
        name = function.class.name
        return result if lambda || function.is_a?(Puppet::Functions::PuppetFunction) || EVALUATING.include?(name)

        await = written || @values.tokens_in(arguments).first
        return result unless await && computed?(result, arguments, written)

        raise Puppet::ParseError, "#{name}() computes with the text of the #{await}, not with its value, which is unknown at " \
                                  "compile time. Anyone can compute the same result. Instead, #{await.advice}"
      end

      private

      # @return [Array] the block's result, and the await that it has turned into text outside any nested call
      def recording
        outer = @written
        @written = nil
        [yield, @written]
      ensure
        @written = outer
      end

      def computed?(result, arguments, written)
        # The size of a list is right even if the list has such text.
        return written || arguments.grep(String).any? { |text| Awaits.in_text(text) } if result.is_a?(Numeric)

        (@values.texts(result) - @values.texts(arguments)).any? { |text| !Awaits.in_text(text) }
      end
    end
  end
end
