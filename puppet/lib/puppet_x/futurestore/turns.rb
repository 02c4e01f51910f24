# frozen_string_literal: true

require 'set'
require_relative 'guard'
require_relative 'messages'
require_relative 'turn'

module PuppetX
  module Futurestore
    # Manages the turns of a Puppet run. Every refresh passes through `admit`, so a guarded resource is never refreshed without its turns,
    # whatever notified it. A turn ends when Puppet has processed all of its resources and its check.
    class Turns
      # @param run [Run]
      def initialize(run)
        @run = run
        # Guard => Turn, by name: nodes that need several turns for one resource take them in the same order.
        @turns = {}
        @started = Set.new
        @finished = Set.new.compare_by_identity
      end

      # Called before the first resource.
      def order(graph)
        guards = graph.vertices.select { |one| Guard.turn?(one) }.map { |one| Guard.new(one, graph) }.sort_by(&:name)
        guards.each do |guard|
          @turns[guard] = Turn.new(@run, guard.resource, (guard.targets - [guard.resource.check]).join(', '))
          (guard.late_fault || guard.fault)&.then { |fault| @run.add_fault(guard.resource, fault) }
        end
        # The check of one turn can be the work of another, so each step needs the edges of the previous step for all turns.
        guards.reject { |guard| @run.fault(guard.resource) }.each(&:order_targets).each(&:order_work).each(&:limit_work)
      end

      # Lets the run do everything else while the resource waits. Each turn is requested only when the needs before it are met.
      # @return [Array<LateNeed>]
      def needs_of(resource)
        guards = around(resource).empty? || @run.skipped?(resource) ? [] : wanted_by(resource)
        guards.any? { |guard| refusal(guard) } ? [] : guards.map { |guard| LateNeed.of(@turns[guard]) }
      end

      # Called just before Puppet refreshes the resource, or finds that nothing has notified it.
      # @raise [Failure] if the node does not get a turn that the resource needs
      def admit(resource)
        guards = wanted_by(resource)
        guards.each { |guard| refusal(guard)&.then { |problem| raise Failure.new(problem, code: 'INVALID_ARGUMENT') } }
        guards.each { |guard| take(guard) }
        # The start of a kept turn can notify the resource, which then needs its other turns, too.
        return admit(resource) if guards.select { |guard| @started.add?(guard) }.each { |guard| start(guard) }.any?

        @run.restarts.trying(resource) if guards.any?
      end

      # Puppet is about to apply the resource.
      def applying(resource)
        @applying = resource
      end

      # The resource has been applied, has failed, or was skipped.
      def applied(resource)
        @applying = nil
        @finished << resource
        @turns.each { |guard, turn| finish(guard) if turn.open? && left(guard).empty? }
      end

      def end
        @turns.each { |guard, turn| finish(guard) if turn.open? }
      end

      # @return [Array<Guard>] those that cover the resource
      def around(resource)
        @turns.keys.select { |guard| guard.covers?(resource) }
      end

      # Whether a restart that an earlier run has left can be delivered. A failed one is repeated only while the node has its turn.
      def accepts?(resource, failed:)
        guards = around(resource)
        guards.none? { |guard| missing(guard) } && (!failed || guards.any? { |guard| @turns[guard].held? || kept?(guard) })
      end

      # Whether the node is known to keep none of the resource's turns.
      def free?(resource)
        around(resource).all? { |guard| @turns[guard].status == 'free' }
      end

      # @return [Array<Array>] for each turn that the run holds: the key that ends with it, the resource, and what is to be applied before
      def owed
        @turns.select { |_, turn| turn.held? }.map { |guard, turn| [turn.owes, guard.resource, left(guard)] }
      end

      private

      # A turn that the node has kept is resumed by the first of its resources.
      def wanted_by(resource)
        guards = @turns.keys.select { |guard| guard.guards?(resource) }.partition { |guard| !guard.resource.equal?(resource) }.flatten
        return [] if guards.empty? || resource.noop?
        return guards if (notified?(resource) || @run.restarts.deliverable?(resource)) && !stopped?(resource)

        guards.select { |guard| !@started.include?(guard) && kept?(guard) && !refusal(guard) }
      end

      def notified?(resource)
        @run.transaction.event_manager.enum_for(:queued_events, resource).any? do |_, events|
          events.any? { |event| event.status != 'noop' }
        end
      end

      # Puppet restarts only a running service. Starting one takes nothing from the cluster, and may be what gives it a majority again.
      def stopped?(resource)
        resource.type == :service && resource.provider.status == :stopped
      rescue StandardError
        false
      end

      def kept?(guard)
        @turns[guard].status == 'kept'
      end

      def refusal(guard)
        @run.fault(guard.resource) ||
          missing(guard)&.then do |name|
            "this turn has a pending restart of #{name} that this catalog cannot perform: apply the node's regular catalog"
          end
      end

      # The class of an order may have the turn without its restart. It cannot finish what an earlier run has left of that turn.
      def missing(guard)
        name = @run.restarts.out_of_reach(guard)
        name if name && (@run.restarts.left?(guard.resource) || kept?(guard))
      end

      def take(guard)
        @turns[guard].wait(@run.relay)
      rescue Failure
        finish(guard) if @turns[guard].open?
        raise
      end

      def start(guard)
        guard.resource.notice("acquired the turn")
        coming = guard.probes
        # The check belongs to the restart, so --tags does not separate them.
        coming.each { |probe| probe.tag(*@run.transaction.tags) }
        if @turns[guard].grant == 'kept'
          guard.resource.notice('the turn was still held from an earlier Puppet run')
          # Without a check, only a restart can show that the node is healthy again.
          coming = guard.services unless guard.resource.check
        end
        coming.each { |one| @run.restarts.notify(guard.resource, one) unless @finished.include?(one) }
      end

      def left(guard)
        guard.ends.reject { |one| @finished.include?(one) }
      end

      def finish(guard)
        turn = @turns[guard]
        return turn.close('leave') unless @started.include?(guard)
        return release(guard, turn) unless (reason = trouble(guard))
        return turn.close('leave') unless turn.grant == 'kept' || guard.work.any? { |one| touched?(one) }

        guard.resource.err("this node keeps its turn, so that other nodes do not fail in the same way: #{reason}")
        turn.close('keep', reason)
      rescue Failure => e
        guard.resource.warning("cannot update the turn, so other nodes wait until this node's next Puppet run: #{e.message}") if turn.grant
      end

      def release(guard, turn)
        turn.close('release')
        guard.resource.notice(turn.grant == 'shared' ? 'returned the turn to the plan that holds it' : 'released the turn')
      end

      # @return [String, nil] why the node is not known to be healthy
      def trouble(guard)
        failed = guard.ends.filter_map { |one| @run.promises.culprit(one) }.first
        return "#{failed.resource} failed: #{Messages.of_failure(failed, @run)}" if failed
        return "the Puppet run was aborted (#{@run.error.class.name})" if @run.error

        omitted = left(guard).first || guard.work.find { |one| @run.restarts.unfinished?(one) }
        omitted ||= guard.proofs.first if guard.proofs.all? { |one| one.noop? || @run.transaction.resource_status(one).skipped? }
        "#{omitted} was not applied" if omitted
      end

      def touched?(resource)
        status = @run.transaction.resource_status(resource)
        resource.equal?(@applying) || status.changed? || status.restarted? || (status.failed? && !@run.own_failure?(resource))
      end
    end
  end
end
