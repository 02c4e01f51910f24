# frozen_string_literal: true

require_relative 'late_resource'
require_relative 'values'

module PuppetX
  module Futurestore
    # Filters Puppet's messages about a resource before they go into the store, where other nodes can read them. A provider may quote a
    # secret, even in part or encoded, so for a resource with a secret only this module's own messages are forwarded.
    module Messages
      WITHHELD = 'the message may quote a sensitive value: see the Puppet log'
      OWN_TYPES = %i[futurestore_value futurestore_wait futurestore_turn].freeze

      # Prepended to Puppet::Type. Puppet marks a property that is Sensitive, but forgets it of any other parameter.
      module Sensitive
        attr_reader :futurestore_sensitive

        protected

        def set_sensitive_parameters(names) # rubocop:disable Naming/AccessorMethodName
          @futurestore_sensitive = names.any?
          super
        end
      end

      class << self
        # @param status [Puppet::Resource::Status] of a resource that has failed
        # @param run [Run, nil]
        # @return [String] why it has failed. Empty if Puppet does not say
        def of_failure(status, run)
          failure = status.events.find { |event| event.status == 'failure' }
          return '' unless failure

          run&.own_failure?(status.resource) ? failure.message.to_s : of_event(status, failure)
        end

        # @param event [Puppet::Transaction::Event]
        def of_event(status, event)
          resource = status.instance_variable_get(:@real_resource)
          OWN_TYPES.include?(resource.class.name) || !secret_in?(resource) ? event.message.to_s : WITHHELD
        end

        private

        def secret_in?(resource)
          return true if resource.respond_to?(:futurestore_sensitive) && resource.futurestore_sensitive
          return true if resource.parameters.each_value.any?(&:sensitive)

          # Puppet does not mark a Sensitive inside an array.
          Values.revealed(resource.original_parameters.values).last || LateResource.of(resource)&.secret?
        end
      end
    end
  end
end
