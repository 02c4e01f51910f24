# frozen_string_literal: true

require_relative 'text_awaits'

module PuppetX
  module Futurestore
    # Finds the Deferred calls that read a future, as a compilation has them. Here, "await" means any of them.
    module Awaits
      FUNCTIONS = %w[futurestore::await futurestore::get futurestore::list futurestore::claim].freeze
      # The function and its first key, in any text that TextAwaits finds.
      WRITTEN = %r{(futurestore::(?:await|get|list|claim))(?:\W{1,20}?arguments\W{1,20}?([\w*][\w.~@:=/*-]*))?}.freeze

      Call = Struct.new(:function, :key) do
        def to_s
          key.is_a?(String) ? "#{function} of #{key}" : function
        end

        def advice
          on_node = "on the node, as in Deferred('inline_epp', ['…<%= $value %>…', { 'value' => Deferred('#{function}', […]) }])"
          case function
          when 'futurestore::claim' then "the winner is chosen during the Puppet run, so use its name #{on_node}"
          when 'futurestore::list' then "use futurestore::lookup_all, or compute #{on_node}"
          else "use futurestore::lookup if the value is no secret, or compute #{on_node}"
          end
        end
      end

      class << self
        def deferred
          Puppet::Pops::Types::TypeFactory.deferred.implementation_class
        end

        # @return [Call, nil] the first one in the value
        def in_value(value)
          case value
          when deferred
            FUNCTIONS.include?(value.name) ? Call.new(value.name, Array(value.arguments).flatten.first) : in_value(value.arguments)
          when Array then value.lazy.map { |one| in_value(one) }.find(&:itself)
          when Hash then in_value(value.values)
          when Puppet::Pops::Types::PSensitiveType::Sensitive then in_value(value.unwrap)
          end
        end

        # @return [Call, nil] the first one that was written into the text
        def in_text(text)
          bytes = text.b
          return unless TextAwaits.find(bytes)

          function, key = WRITTEN.match(bytes)&.captures
          Call.new(function || FUNCTIONS.first, key)
        end
      end
    end
  end
end
