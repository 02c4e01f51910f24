# frozen_string_literal: true

require_relative 'run'

module PuppetX
  module Futurestore
    # Prepended to Puppet::Transaction, which applies a catalog.
    module Transaction
      def evaluate(&block)
        return super if !Run.starts_with?(catalog) || for_network_device

        Run.during(self) { super(&block) }
      end

      # Whether Puppet will skip the resource. Unlike Puppet's own check this one logs nothing.
      def futurestore_skips?(resource)
        futurestore_left_out?(resource) || futurestore_blocked?(resource)
      end

      # Whether a prerequisite has failed.
      def futurestore_blocked?(resource)
        relationship_graph.direct_dependencies_of(resource).any? do |one|
          status = resource_status(one)
          status.failed? || status.failed_to_restart? || status.dependency_failed?
        end
      end

      # Whether this run is not about the resource: because of --tags, --skip_tags or a schedule.
      def futurestore_left_out?(resource)
        skip_tags?(resource) || missing_tags?(resource) || !scheduled?(resource) || resource.virtual?
      end

      # A schedule may have started since the resource was denied its values.
      def skip?(resource)
        super || Run.of_transaction(self)&.preparation&.dropped?(resource) || false
      end

      private

      def eval_resource(resource, ancestor = nil)
        run = Run.of_transaction(self)
        return futurestore_contained(resource) { super } unless run

        run.turns.applying(resource)
        run.restarts.deliver(resource)
        run.preparation.applying(resource) { futurestore_contained(resource) { super.tap { run.applied(resource) } } }
      end

      # By itself Puppet ends the whole run when a Deferred raises an error.
      def futurestore_contained(resource)
        yield
      rescue NotShownInNoop => e
        resource.notice(e.message)
        resource_status(resource).skipped = true
        futurestore_leave(resource)
      rescue Failure => e
        Run.of_transaction(self)&.failed(resource, e)
        resource.err(e.message)
        resource_status(resource).fail_with_event(e.message)
        futurestore_leave(resource)
      end

      def resolve_resource(resource)
        late = LateResource.of(resource)
        # As with `puppet device`, a catalog that is no Puppet run waits on the spot.
        return late ? late.complete(resource.noop?) : super unless (run = Run.of_transaction(self))

        error = run.preparation.error(resource)
        raise error if error

        super unless late || run.preparation.dropped?(resource)
      end

      def futurestore_leave(resource)
        event_manager.dequeue_all_events_for_resource(resource)
        persistence.copy_skipped(resource.ref)
        Run.of_transaction(self)&.turns&.applied(resource)
      end
    end
  end
end
