# frozen_string_literal: true

require 'English'
require 'puppet'
require_relative 'compile_checks'
require_relative 'cached_catalog'
require_relative 'graph'
require_relative 'known_puppet'
require_relative 'messages'
require_relative 'opaque'
require_relative 'outcome'
require_relative 'place'
require_relative 'prefetch'
require_relative 'resolver'
require_relative 'transaction'

module PuppetX
  module Futurestore
    # Installs the extensions that make Puppet aware of futures. Each is a Module#prepend that calls the original method.
    # docs/internals/puppet.md explains why each is needed.
    module Hooks
      FILES = %w[configurer transaction transaction/additional_resource_generator graph/relationship_graph
                 pops/evaluator/deferred_resolver].freeze

      # Puppet::Configurer, with which the agent and `puppet apply` perform a Puppet run.
      module Configurer
        def apply_catalog(catalog, options)
          Run.expecting(catalog) { super }
        end

        # The report is final when it is sent.
        def send_report(report)
          # Puppet sends it also while an exception ends the process.
          Outcome.publish(report, $ERROR_INFO) unless Run.current
          super
        end
      end

      class << self
        # Does its work once in a process. An unknown Puppet is left as it is, and so is one on a system without relays.
        def install
          return if @installed

          @installed = true
          Opaque.cover(Futurestore)
          return unless Relay.possible?

          reason = mismatch
          return warn_unknown(reason) if reason

          (places + optional_places.select { |place| place.mismatches.empty? }).each(&:patch)
          # `puppet apply` compiles after it has collected facts.
          CompileChecks.start
        end

        def active?
          Puppet::Transaction.include?(Transaction)
        end

        # Whether every refresh passes through this module, which turns rely on.
        def guard_refreshes?
          Puppet::Transaction::EventManager.include?(Restarts::Events)
        end

        private

        # @return [String, nil] why the patches do not fit this Puppet
        def mismatch
          KnownPuppet.mismatch do
            FILES.each { |file| require "puppet/#{file}" }
            places
          end
        end

        def warn_unknown(reason)
          Puppet.warning("Futurestore does not support Puppet #{Puppet.version} (#{reason}), and leaves it unchanged. Catalogs " \
                         'without futures are not affected. Awaits block other resources, a failed await aborts the Puppet run, ' \
                         'turns fail, and no futures are declared. Use futurestore_wait, or a module that supports this Puppet')
        end

        # Without one of these nothing works.
        def places
          evaluator = Puppet::Pops::Evaluator
          [
            Place.new(evaluator::DeferredResolver, Resolver,
                      { resolve_futures: 1, resolve: 1, resolve_future: 1, map_arguments: 1, resolve_lazy_args: 1 },
                      %i[@compiler @deferred_class @preprocess_deferred]) { |resolver| resolver.new(Struct.new(:topscope).new) },
            Place.new(evaluator::DeferredValue, Secrets::Result, { initialize: 1, resolve: 0 }),
            Place.new(Puppet::Parser::ScriptCompiler, nil, { with_context_overrides: 0, loaders: 0 }),
            Place.new(Puppet::Transaction, Transaction,
                      { evaluate: 0, eval_resource: 1..2, resolve_resource: 1, skip?: 1, skip_tags?: 1, missing_tags?: 1, scheduled?: 1 }),
            Place.new(Puppet::Graph::RelationshipGraph, Graph,
                      { traverse: 0..1, finish: 1, blockers: 0, next_resource: 0, enqueue: 1, direct_dependencies_of: 1, resource_priority: 1,
                        add_relationship: 2..3, add_vertex: 1..2 },
                      %i[@done @prioritizer]) { |graph| graph.new(nil) },
            Place.new(Puppet::Transaction, Prefetch, { prefetch: 2, prefetched_providers: 0 }),
            Place.new(Puppet::Transaction::AdditionalResourceGenerator, Generated::Generator,
                      { generate_additional_resources: 1, eval_generate: 1, add_resources: 2 },
                      %i[@catalog]) { |generator| generator.new(nil, nil, nil) },
            Place.new(Puppet::Resource, LateResource::Conversion, { to_ral: 0, kind: 0 }),
            Place.new(Puppet::Resource::Catalog, nil, { create_resource_aliases: 1 }),
            Place.new(Puppet::Type, nil, { set_default: 1, set_parameters: 1, validate_resource: 0 }),
            Place.new(Puppet::Util::Log.singleton_class, Secrets::Log, { newmessage: 1 }),
            Place.new(Puppet::Configurer, Configurer, { apply_catalog: 2, send_report: 1 })
          ]
        end

        # Each of these is left out by itself where it does not fit.
        def optional_places
          [
            Place.new(Puppet::Transaction::EventManager, Restarts::Events,
                      { queue_events_for_resource: 4, process_events: 1, dequeue_events_for_resource: 2 }),
            Place.new(Puppet::Configurer, CachedCatalog::Configurer, { retrieve_catalog: 2, apply_catalog: 2 }),
            Place.new(Puppet::Type, Messages::Sensitive, { set_sensitive_parameters: 1 })
          ]
        end
      end
    end
  end
end

PuppetX::Futurestore::Hooks.install
