# frozen_string_literal: true

require 'English'
require 'puppet'
require 'puppet/configurer'
require 'puppet/transaction'
require 'puppet/transaction/additional_resource_generator'
require 'puppet/graph/relationship_graph'
require 'puppet/pops/evaluator/deferred_resolver'
require_relative 'graph'
require_relative 'messages'
require_relative 'opaque'
require_relative 'outcome'
require_relative 'prefetch'
require_relative 'resolver'
require_relative 'transaction'

module PuppetX
  module Futurestore
    # Installs the extensions that make Puppet aware of futures. Each is a Module#prepend that calls the original method.
    # docs/internals/puppet.md explains why each is needed.
    module Hooks
      # The versions that this was tried with, or that have the same source in these places.
      VERSIONS = Gem::Requirement.new('>= 7.17', '< 10')

      # Puppet::Configurer: the report is final when it is sent.
      module Configurer
        def send_report(report)
          # Puppet sends it also while an exception ends the process.
          Outcome.publish(report, $ERROR_INFO)
          super
        end
      end

      # Puppet's class, the extension, and the methods that the extension overrides or calls. Without one of these nothing works.
      PLACES = [
        [Puppet::Pops::Evaluator::DeferredResolver, Resolver,
         %i[resolve_futures resolve resolve_future map_arguments resolve_lazy_args]],
        [Puppet::Transaction, Transaction, %i[evaluate eval_resource resolve_resource skip? skip_tags? missing_tags? scheduled?]],
        [Puppet::Graph::RelationshipGraph, Graph, %i[traverse finish blockers next_resource enqueue direct_dependencies_of resource_priority]],
        [Puppet::Transaction, Prefetch, %i[prefetch prefetched_providers]],
        [Puppet::Transaction::AdditionalResourceGenerator, Generated::Generator,
         %i[generate_additional_resources eval_generate add_resources]],
        [Puppet::Pops::Evaluator::DeferredValue, Secrets::Result, %i[initialize]],
        [Puppet::Resource, LateResource::Conversion, %i[to_ral kind]],
        [Puppet::Util::Log.singleton_class, Secrets::Log, %i[newmessage]],
        [Puppet::Configurer, Configurer, %i[send_report]],
      ].freeze

      # Each of these is left out by itself where Puppet has no such method.
      MORE_PLACES = [
        [Puppet::Transaction::EventManager, Restarts::Events,
         %i[queue_events_for_resource process_events dequeue_events_for_resource]],
        [Puppet::Type, Messages::Sensitive, %i[set_sensitive_parameters]],
      ].freeze

      # Does its work once in a process. A Puppet that is not known is left as it is, and each await waits when its turn comes.
      def self.install
        return if @installed

        @installed = true
        Opaque.cover(Futurestore)
        missing = PLACES.flat_map { |place| missing_of(place) }
        if VERSIONS.satisfied_by?(Gem::Version.new(Puppet.version)) && missing.empty?
          more = MORE_PLACES.select { |place| missing_of(place).empty? }
          return (PLACES + more).each { |owner, hook, _| owner.prepend(hook) }
        end

        Puppet[:preprocess_deferred] = false unless Puppet.settings.set_by_config?(:preprocess_deferred)
        Puppet.warning("Futurestore does not support Puppet #{Puppet.version}" \
                       "#{" (missing methods: #{missing.join(', ')})" if missing.any?}. Awaits block later resources, " \
                       'a failed await aborts the Puppet run, and no futures are declared. Use futurestore_wait')
      end

      def self.active?
        Puppet::Transaction.include?(Transaction)
      end

      # Whether every refresh passes through this module, which turns rely on.
      def self.guard_refreshes?
        Puppet::Transaction::EventManager.include?(Restarts::Events)
      end

      # @return [Array<String>] the methods that this Puppet does not have
      def self.missing_of((owner, _, names))
        names.reject { |name| owner.method_defined?(name) || owner.private_method_defined?(name) }.map { |name| "#{owner}##{name}" }
      end
      private_class_method :missing_of
    end
  end
end

PuppetX::Futurestore::Hooks.install
