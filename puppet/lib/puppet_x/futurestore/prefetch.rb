# frozen_string_literal: true

require 'set'
require_relative 'late_resource'

module PuppetX
  module Futurestore
    # Prepended to Puppet::Transaction. A provider reads the state of all its resources before the first one is applied.
    # Most need only their names. If one needs a missing value, the waiting resources are omitted and prefetched later.
    module Prefetch
      # Called when the resource has its values. The provider's other resources are prefetched again with it, because a
      # provider that edits a file discards the records that they refer to.
      def futurestore_prefetch_again(resource)
        return unless resource.provider.class.respond_to?(:prefetch)

        late = LateResource.of(resource)
        return unless futurestore_omitted.delete?(late) || (late.names & [:provider, :name, *resource.class.key_attributes]).any?

        @resources_by_provider = nil
        prefetched_providers[resource.type].delete(resource.provider.class.name)
      end

      private

      def prefetch(provider, resources)
        waiting = resources.transform_values { |one| LateResource.of(one) }.select { |_, late| late && !late.built? }
        if waiting.each_value.none?(&:unnamed?)
          catch(:futurestore_too_early) do
            return LateResource.on_read(->(late) { throw :futurestore_too_early if waiting.value?(late) }) { super }
          end
        end
        futurestore_omitted.merge(waiting.values)
        LateResource.on_read(nil) { super(provider, resources.reject { |name, _| waiting.key?(name) }) }
      end

      def futurestore_omitted
        @futurestore_omitted ||= Set.new
      end
    end
  end
end
