# frozen_string_literal: true

require_relative 'run'

module PuppetX
  module Futurestore
    # Prepended to Puppet::Transaction, which applies a catalog.
    module Transaction
      def evaluate(&block)
        return super if !catalog.host_config? || for_network_device

        Run.during(self) { super(&block) }
      end

      # Whether Puppet will skip the resource. Unlike Puppet's own check this one logs nothing.
      def futurestore_skips?(resource)
        return true if futurestore_left_out?(resource)

        relationship_graph.direct_dependencies_of(resource).any? do |one|
          status = resource_status(one)
          status.failed? || status.failed_to_restart? || status.dependency_failed?
        end
      end

      # Whether this run is not about the resource: because of --tags, --skip_tags or a schedule.
      def futurestore_left_out?(resource)
        skip_tags?(resource) || missing_tags?(resource) || !scheduled?(resource) || resource.virtual?
      end

      private

      # By itself Puppet ends the whole run when a Deferred raises an error.
      def eval_resource(resource, ancestor = nil)
        run = Run.of_transaction(self)
        run&.turns&.applying(resource)
        run&.restarts&.deliver(resource)
        super.tap { run&.applied(resource) }
      rescue NotShownInNoop => e
        resource.notice(e.message)
        resource_status(resource).skipped = true
        futurestore_leave(resource)
      rescue Failure => e
        Run.current&.failed(resource, e)
        resource.err(e.message)
        resource_status(resource).fail_with_event(e.message)
        futurestore_leave(resource)
      end

      # Puppet resolves the Deferreds of a resource before it checks whether the resource is to be skipped.
      def resolve_resource(resource)
        run = Run.of_transaction(self)
        places = run ? Deferreds.in_resource(resource) : []
        fault = run&.fault(resource)
        return super if places.empty? && fault.nil?
        return if run.skipped?(resource)
        raise Failure.new(fault, code: 'INVALID_ARGUMENT') if fault

        begin
          run.resolving_of(resource) { futurestore_quietly(places) { super } }
          futurestore_check_content(resource, places)
        rescue Failure
          raise
        rescue StandardError => e
          raise NotShownInNoop, "not shown in noop: #{futurestore_unfit(places, e)}" if resource.noop?

          raise Unfit, futurestore_unfit(places, e)
        end
      end

      # The message of a parameter that refuses a value may quote the value.
      def futurestore_unfit(places, error)
        return "a sensitive value (redacted) is not valid for its parameter (#{error.class.name})" if places.any?(&:sensitive)

        [error.message, Deferreds.data_advice(places)].compact.join(': ')
      end

      # A file takes an array as its content, and writes the last member only.
      def futurestore_check_content(resource, places)
        return unless resource.type == :file && places.any? { |place| place.data == 'Array' }

        raise Failure.new(Deferreds.data_advice(places), code: 'INVALID_ARGUMENT')
      end

      # Puppet's own debug messages quote refused values too.
      def futurestore_quietly(places)
        level = Puppet::Util::Log.level
        Puppet::Util::Log.level = :info if level == :debug && places.any?(&:sensitive)
        yield
      ensure
        Puppet::Util::Log.level = level
      end

      def futurestore_leave(resource)
        event_manager.dequeue_all_events_for_resource(resource)
        persistence.copy_skipped(resource.ref)
        Run.of_transaction(self)&.turns&.applied(resource)
      end
    end
  end
end
