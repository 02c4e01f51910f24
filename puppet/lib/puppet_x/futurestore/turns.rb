# frozen_string_literal: true

require 'set'
require_relative 'guard'
require_relative 'messages'
require_relative 'reboots'
require_relative 'turn'

module PuppetX
  module Futurestore
    # Manages the turns of a Puppet run. Every refresh passes through `admit`, so a guarded resource is never refreshed without its turns,
    # whatever notified it. A turn ends when Puppet has processed all of its resources and its check, or with the next boot if the
    # machine is rebooted in it. A kept turn never causes a reboot.
    class Turns
      # @param run [Run]
      def initialize(run)
        @run = run
        # Guard => Turn, by name: nodes that need several turns for one resource take them in the same order.
        @turns = {}
        @started = Set.new
        @finished = Set.new.compare_by_identity
        # The execs whose command has started.
        @executed = Set.new.compare_by_identity
        # Guard => the resources that have rebooted the machine in its turn, or may have.
        @reboots = {}
        # Guard => true if a reboot is certain, false if its command was killed.
        @going_down = {}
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
        return [] if around(resource).empty? || @run.skipped?(resource)

        guards = command_due?(resource) ? around(resource) : wanted_by(resource)
        guards.any? { |guard| refusal(guard) } ? [] : guards.map { |guard| LateNeed.of(@turns[guard]) }
      end

      # Called just before Puppet refreshes the resource, or finds that nothing has notified it.
      # @raise [Failure] if the node does not get a turn that the resource needs
      def admit(resource)
        guards = wanted_by(resource)
        # The start of a kept turn can notify the resource, which then needs its other turns, too.
        return admit(resource) if enter(guards).any?

        @run.restarts.trying(resource) if guards.any?
      end

      # Puppet is about to apply the resource.
      def applying(resource)
        @applying = resource
        Reboots.watch(resource) if @turns.any?
      end

      # Called just before an exec runs its command, which it may do without a refresh.
      # @raise [Failure] if the node does not get a turn that the exec needs
      def admit_command(exec, reboots:)
        Run.noting(exec) { enter(around(exec), running: exec) } if reboots || named?(exec)
        @executed << exec
      end

      # Called around the action with which an admitted resource may reboot the machine.
      # @yieldreturn [Symbol] what `Reboots` has made of the action
      def rebooting(resource)
        guards = @started.select { |guard| @turns[guard].held? }
        guards.each { |guard| @turns[guard].announce_reboot(reason_after_boot(guard, resource)) }
        @run.restarts.rebooting(resource) if guards.any?
        begin
          outcome = yield
        rescue StandardError
          outcome = :failed
          raise
        ensure
          # Without an outcome, a signal is ending the run.
          guards.each { |guard| note_reboot(guard, resource, outcome || :killed) }
          @run.restarts.reboot_failed(resource) if guards.any? && outcome == :failed
        end
      end

      # The resource has been applied, has failed, or was skipped.
      def applied(resource)
        @applying = nil
        @finished << resource
        @turns.select { |_, turn| turn.open? }.each_key do |guard|
          # A reboot resource acts only when Puppet exits, so such a turn stays open until the end of the run.
          next update_reboot(guard, resource) if @going_down.key?(guard)

          finish(guard) if left(guard).empty?
          update_reboot(guard, resource) if @reboots.key?(guard) && @turns[guard].open?
        end
      end

      def end
        @turns.each { |guard, turn| finish(guard) if turn.open? }
        (@turns.keys - @started.to_a).each { |guard| advise(guard) if @turns[guard].found_kept? && !resumable?(guard) }
      end

      # @return [Array<Guard>] those that cover the resource
      def around(resource)
        @turns.keys.select { |guard| guard.covers?(resource) }
      end

      # Whether the resource is part of a turn's check.
      def check?(resource)
        @turns.keys.any? { |guard| guard.checks.include?(resource) }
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
        @turns.select { |_, turn| turn.held? }.map do |guard, turn|
          [turn.owes, guard.resource, @going_down.key?(guard) ? @run.transaction.relationship_graph.vertices : left(guard)]
        end
      end

      private

      def named?(resource)
        @turns.keys.any? { |guard| guard.names?(resource) }
      end

      # Whether an exec is going to run its command without a refresh. If that is known early, the run can do other work while it waits.
      # Otherwise `admit_command` waits on the spot. `onlyif` and `unless` may have effects, so they are left to Puppet, which runs them once.
      def command_due?(resource)
        return false if resource.type != :exec || resource.noop? || LateResource.of(resource)
        return false if resource[:onlyif] || resource[:unless]

        (named?(resource) || Reboots.possible?(resource)) && resource.check_all_attributes
      rescue StandardError
        false
      end

      # A turn that the node has kept is resumed by the first of its resources.
      def wanted_by(resource)
        guards = @turns.keys.select { |guard| guard.guards?(resource) }.partition { |guard| !guard.resource.equal?(resource) }.flatten
        return [] if guards.empty? || resource.noop?
        return guards if (notified?(resource) || @run.restarts.deliverable?(resource)) && !stopped?(resource)

        guards.select { |guard| !@started.include?(guard) && kept?(guard) && !refusal(guard) && resumable?(guard) }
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

      # @param running [Puppet::Type, nil] an exec that is about to run its command, and so needs no refresh for a kept turn
      # @return [Array<Guard>] those whose turn has started now
      def enter(guards, running: nil)
        guards.each { |guard| refusal(guard)&.then { |problem| raise Failure.new(problem, code: 'INVALID_ARGUMENT') } }
        guards.each { |guard| take(guard) }
        guards.select { |guard| @started.add?(guard) }.each { |guard| start(guard, running) }
      end

      def take(guard)
        @turns[guard].wait(@run.relay)
      rescue Failure
        finish(guard) if @turns[guard].open?
        raise
      end

      def start(guard, running)
        guard.resource.notice("acquired the turn")
        coming = guard.probes
        # The check belongs to the restart, so --tags does not separate them.
        coming.each { |probe| probe.tag(*@run.transaction.tags) }
        if @turns[guard].grant == 'kept'
          guard.resource.notice('the turn was still held from an earlier Puppet run')
          coming = proofs_to_repeat(guard) - [running]
        end
        coming.each { |one| @run.restarts.notify(guard.resource, one) unless @finished.include?(one) }
      end

      # Without a check, only a restart can show that the node is healthy again.
      def proofs_to_repeat(guard)
        guard.resource.check ? guard.probes.reject { |one| Reboots.possible?(one) } : guard.repeatable
      end

      # Whether this run has a way to finish a kept turn: a check, a restart to repeat, or the work that an earlier run has started.
      def resumable?(guard)
        guard.resource.check || guard.services.empty? || guard.repeatable.any? ||
          guard.services.any? { |one| @run.restarts.tried_earlier?(one) }
      end

      # Whether nothing shows that the node has recovered from the failure for which it kept the turn.
      def unproven?(guard)
        @turns[guard].grant == 'kept' && !resumable?(guard) &&
          guard.services.none? { |one| one.type == :exec ? @executed.include?(one) : touched?(one) }
      end

      def advise(guard)
        guard.resource.warning('this node still keeps its turn from earlier work. Without until, Puppet could check the node only by a ' \
                               "reboot, which nothing has asked for. See what failed with `futurestore turns #{guard.name}`, and repair " \
                               'it. Then run that work again, or release the turn with ' \
                               "`futurestore turns #{guard.name} --release #{Puppet[:certname]} --reason TEXT`")
      end

      def note_reboot(guard, resource, outcome)
        @reboots[guard] = @reboots.fetch(guard, []) | (outcome == :failed ? [] : [resource])
        @going_down[guard] ||= outcome == :scheduled if %i[scheduled killed].include?(outcome)
      end

      # Keeps the relay and the pending restarts up to date, because the shutdown can kill this run at any moment.
      def update_reboot(guard, resource)
        @run.restarts.rebooting(resource) if @going_down.key?(guard) && @reboots[guard].include?(resource)
        @turns[guard].announce_reboot(reason_after_boot(guard))
      rescue Failure => e
        Puppet.debug { "Futurestore: #{e.message}" }
      end

      # A boot restarts all services, so those that Puppet has skipped for it are no reason.
      # @param starting [Puppet::Type, nil] the resource that is about to reboot the machine
      # @return [String, nil] why the node must keep the turn after the boot
      def reason_after_boot(guard, starting = nil)
        reboots = [starting].compact + (@going_down.key?(guard) ? @reboots[guard] : [])
        check = guard.resource.check
        failure(guard, except: reboots) ||
          ("it is rebooting, and its next Puppet run must check #{check.ref}" if check && !Reboots.possible?(check))
      end

      def left(guard)
        guard.ends.reject { |one| @finished.include?(one) }
      end

      def finish(guard)
        turn = @turns[guard]
        return turn.close('leave') unless @started.include?(guard)
        return @going_down[guard] ? hold_until_boot(guard, turn) : leave_to_relay(guard) if @going_down.key?(guard)
        return release(guard, turn) unless (reason = trouble(guard))
        return turn.close('leave') unless turn.grant == 'kept' || guard.work.any? { |one| touched?(one) }

        guard.resource.err("this node keeps its turn, so that other nodes do not fail in the same way: #{reason}")
        turn.close('keep', reason)
      rescue Failure => e
        guard.resource.warning("cannot update the turn, so other nodes wait until this node's next Puppet run: #{e.message}") if turn.grant
      end

      def release(guard, turn)
        return leave_kept(guard, turn) if unproven?(guard)
        return hold_until_boot(guard, turn) unless turn.close('release')

        guard.resource.notice(turn.grant == 'shared' ? 'returned the turn to the plan that holds it' : 'released the turn')
      end

      # The reason for which the node has kept the turn stays as it is.
      def leave_kept(guard, turn)
        turn.close('leave')
        advise(guard)
      end

      def hold_until_boot(guard, turn)
        reason = reason_after_boot(guard)
        turn.close_after_boot(reason)
        @reboots.fetch(guard, []).each { |one| @run.restarts.done(one) }
        @run.restarts.save
        guard.resource.notice("holds the turn until this node has rebooted#{", and keeps it then: #{reason}" if reason}")
      end

      # Nobody knows whether the machine will go down. The relay keeps the turn when this run exits, and ends it as announced after a boot.
      def leave_to_relay(guard)
        guard.resource.warning('the reboot was interrupted, perhaps by the shutdown. This node keeps its turn until it has rebooted. ' \
                               'If it does not reboot, run Puppet again')
      end

      # @return [String, nil] the first failure in the turn, apart from those of the resources in `except`
      def failure(guard, except: [])
        failed = guard.ends.filter_map { |one| @run.promises.culprit(one) }.find { |status| except.none? { |one| one.to_s == status.resource } }
        "#{failed.resource} failed: #{Messages.of_failure(failed, @run)}" if failed
      end

      # @return [String, nil] why the node is not known to be healthy
      def trouble(guard)
        failed = failure(guard)
        return failed if failed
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
