# frozen_string_literal: true

require 'set'
require_relative 'messages'
require_relative 'turn'
require_relative 'turn_span'

module PuppetX
  module Futurestore
    # The turns of a run. A futurestore_turn takes one when something notifies it, or when an earlier run has left one over. The
    # turn ends when the resource in `until` has been applied. Without `until`, everything that the turn notifies has to be.
    class Turns
      # @param run [Run]
      def initialize(run)
        @run = run
        @spans = {}.compare_by_identity
        @needs = {}.compare_by_identity
        # The resources whose turn it is, with those that are still to be applied before it ends.
        @left = {}.compare_by_identity
        # The resources whose turn the node is known not to have.
        @free = Set.new.compare_by_identity
      end

      # Called before the first resource.
      def order(graph)
        graph.vertices.each { |one| @spans[one] = TurnSpan.new(one, graph) if TurnSpan.turn?(one) }
        @spans.each { |turn, span| refuse_early_check(turn, span.after_check) }
        sound = @spans.reject { |turn, _| @run.fault(turn) }.values
        # The check of one turn can be the work of another. So each step needs the edges that the one before has added for all turns.
        sound.each(&:order_targets).each(&:order_work).each(&:limit_work)
      end

      # Called when everything before the resource is done.
      # @return [TurnNeed, nil] nil: it needs no turn
      def need_of(resource)
        return @needs[resource] if @needs.key?(resource)
        return if !@spans.key?(resource) || resource.noop? || @run.skipped?(resource) || @run.fault(resource)

        what = (@spans[resource].targets - [resource.check]).map(&:to_s).join(', ')
        turn = Turn.new(@run, resource[:name], 'at_most' => resource[:at_most], 'what' => what)
        return @needs[resource] = nil if put_off?(resource, turn)

        needed = wanted?(resource) || turn.left_over?
        @free << resource if turn.known_free?
        @needs[resource] = (TurnNeed.new(turn, resource[:timeout]) if needed)
      end

      # Called just before the resource is applied.
      # @raise [Failure] if it is not the node's turn
      def begin(resource)
        return unless (need = need_of(resource))

        need.wait(@run.relay)
        @left[resource] = @spans[resource].ends.to_set
        resource.notice("it is this node's turn")
        # If the run is killed from here on, the next one must know what was to be restarted.
        @run.restarts.save
        go_on(resource) unless notified?(resource)
        @spans[resource].refresh_only.each { |check| notify(resource, check) }
      end

      def has?(resource)
        @left.key?(resource)
      end

      # @return [Array<String>] the turns whose work the resource is
      def names_of(resource)
        turns_of(resource).map { |turn| turn[:name] }
      end

      # @return [Array<Puppet::Type>] none unless the resource is a turn
      def targets_of(resource)
        @spans.key?(resource) ? @spans[resource].targets : []
      end

      # Whether the resource is the work of a turn that this run has.
      def guards?(resource)
        turns_of(resource).any? { |turn| has?(turn) }
      end

      # Whether the resource is the work of a turn that this run does not have.
      def holds_back?(resource)
        turns_of(resource).any? { |turn| !has?(turn) }
      end

      # Whether the resource is the work of a turn that the node may have kept. A run can't tell without a server, or if it skips the turn.
      def may_keep?(resource)
        turns_of(resource).any? { |turn| !@free.include?(turn) }
      end

      # @return [Array<Array>] for each turn that the run has: the key that ends with it, the resource, and what is to be applied before
      def owed
        @left.map { |resource, left| [@needs[resource].turn.at_work, resource, left] }
      end

      # A resource has been applied, has failed, or was skipped.
      def applied(resource)
        over = @left.select { |turn, left| left.include?(resource) && done?(resource, turn) && left.delete(resource).empty? }
        over.each_key { |turn| give_back(turn) }
      end

      # @param error [Exception, nil] what ended the run early
      def end(error)
        @needs.each do |resource, need|
          next unless need

          if !has?(resource) then need.turn.leave
          # The relay did not answer when the turn was over.
          elsif @left[resource].empty? then give_back(resource)
          elsif !need.turn.from_before? && untouched?(resource) then give_back(resource)
          else keep(resource, need.turn, error)
          end
        rescue Failure => e
          resource.warning("the other nodes may wait longer than necessary: #{e.message}")
        end
      end

      private

      def refuse_early_check(turn, later)
        return unless later

        what = later.equal?(turn) ? 'this turn' : later
        @run.add_fault(turn, "until names #{turn.check.ref}, which begins before #{what}, so it cannot check the restart: " \
                             "name a resource that can come after it, such as Exec['healthy']")
      end

      # The class of an order may have the turn without its restart. It can't finish what an earlier run has left of that turn.
      def put_off?(resource, turn)
        restart = @run.restarts.out_of_reach(resource)
        return false unless restart && (@run.restarts.left?(resource) || turn.left_over?)

        problem = "#{restart} is still due in this turn, which does not notify it in this catalog: run the node's own catalog"
        @run.add_fault(resource, problem) if notified?(resource)
        true
      end

      def turns_of(resource)
        @spans.select { |_, span| span.work.include?(resource) }.keys
      end

      # Whether there is something to do, also from an earlier run.
      def notified?(resource)
        left_of(resource).any? || notified_now?(resource)
      end

      # Whether this run can do any of it. A restart can stay due for weeks, and each run would wait for a turn in which nothing happens.
      def wanted?(resource)
        left_of(resource).any? { |one| !one.noop? && !@run.transaction.futurestore_left_out?(one) } || notified_now?(resource)
      end

      def left_of(resource)
        [resource, *@spans[resource].work].select { |one| @run.restarts.left?(one) }
      end

      def notified_now?(resource)
        @run.transaction.event_manager.enum_for(:queued_events, resource).any? do |_, events|
          events.any? { |event| event.status != 'noop' }
        end
      end

      # An earlier run has done its work, and its check has failed. So only the check is repeated. Without a check, the work is.
      def go_on(turn)
        turn.notice('an earlier run has not given it back')
        notify(turn, turn) unless turn.check
      end

      def notify(turn, target)
        event = turn.event(name: :futurestore_turn, status: 'success')
        @run.transaction.event_manager.queue_events_for_resource(turn, target, :refresh, [event])
      end

      # A class may have resources that a schedule leaves out of most runs. If the turn waited for one, each run would restart again.
      def done?(resource, turn)
        status = @run.transaction.resource_status(resource)
        return false if status.failed? || status.failed_to_restart? || status.dependency_failed?

        # The end of a class is applied also if tags or a schedule have left out what is in it.
        checks = @spans[turn].checks_before(resource)
        return false if checks.any? && checks.all? { |one| @run.transaction.resource_status(one).skipped? }

        !status.skipped? || @spans[turn].indirect?(resource)
      end

      # Nothing that the turn notifies was begun, so this node is as healthy as before.
      def untouched?(turn)
        span = @spans[turn]
        return false if span.targets.empty? || span.resources.any? { |one| touched?(one) }

        # A class counts as skipped also if one of its resources has failed.
        span.targets.all? { |one| @spans.key?(one) ? untouched?(one) : @run.transaction.resource_status(one).skipped? }
      end

      def touched?(resource)
        status = @run.transaction.resource_status(resource)
        status.changed? || status.restarted? || status.failed? || status.failed_to_restart?
      end

      def give_back(turn)
        goes_on = @needs[turn].turn.give_back
        @left.delete(turn)
        turn.notice(goes_on ? 'the other nodes may go on' : 'the plan that has the turn goes on')
      rescue Failure => e
        turn.warning("the other nodes wait until the next run: #{e.message}")
      end

      def keep(resource, turn, error)
        reason = reason(@left[resource], error)
        turn.keep(reason)
        resource.err("this node keeps its turn, so that the others do not do the same: #{reason}")
      end

      def reason(missing, error)
        failed = missing.filter_map { |one| @run.promises.culprit(one) }.first
        return "#{failed.resource} failed: #{Messages.of_failure(failed, @run)}" if failed
        return "the run ended early (#{error.class.name})" if error

        "#{missing.first} was not applied"
      end
    end
  end
end
