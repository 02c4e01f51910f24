# frozen_string_literal: true

require 'set'
require_relative 'need'

module PuppetX
  module Futurestore
    # Chooses the next resource to apply: the first ready resource whose futures all have values. If there is none, it waits.
    # A resource that lacks a value is parked outside Puppet's queue until it can continue, so that no choice has to go through all of them.
    class Order
      NONE = [].freeze
      # While there is something else to do, the relay is asked at most this often.
      LOOK_MS = 50
      # A check for a pattern or a generation takes 200 ms. The pause after a slow check is longer, so that other work keeps most of the time.
      PAUSE_FACTOR = 4
      PAUSE_MAX_MS = 1000
      # The relay does not report everything that ends a wait (a generation, a new run of a producer). That is looked up this
      # often.
      POLL_MS = 250
      # The relay takes this many alternatives in one request.
      ALTERNATIVES_MAX = 64
      # A request to stop is noticed within this time.
      WAIT_MS = 10_000

      # @param run [Run]
      def initialize(run)
        @run = run
        @needs = {}.compare_by_identity
        @suitable = {}.compare_by_identity
        @checked = Set.new.compare_by_identity
        @parked = Set.new.compare_by_identity
        # What the present choice has taken from the queue: parked without a look yet, and without a usable provider.
        @unchecked = []
        @unsuitable = []
        @next_look_ms = 0
      end

      # @yieldreturn [Puppet::Type, nil] the first resource of Puppet's queue, which loses it
      # @return [Puppet::Type, nil]
      def next_resource(&take)
        choose(take).tap { @run.waiting.withdraw }
      rescue Failure => e
        raise unless e.code == 'CONFIGURATION_INVALID'

        # A resource that needs the settings reports them when it is applied.
        release(@parked.to_a)
        take.call
      ensure
        graph.enqueue(*@unsuitable)
        @unsuitable = []
        @unchecked = []
        @released = false
      end

      # The resource is no longer ready.
      def withdraw(resource)
        @parked.delete(resource)
        @unsuitable.delete(resource)
      end

      # The resource's needs have changed.
      def forget(resource)
        @needs.delete(resource)
        @checked.delete(resource)
        @suitable.delete(LateResource.of(resource))
        release([resource]) if @parked.include?(resource)
      end

      # Whether the resource would get its values, or fail, without waiting.
      def ready?(resource)
        look([resource]) if needs(resource).any?
        goes_on?(resource) && fetched?(resource)
      rescue Failure => e
        e.code == 'CONFIGURATION_INVALID' || raise
      end

      private

      def choose(take)
        look_again if Durations.now_ms >= @next_look_ms
        loop do
          return stopped(take) if Puppet::Application.stop_requested?

          resource = take.call
          if resource && !suitable?(resource)
            # Puppet itself would give up on its provider as soon as the queue is empty, though a waiting resource may install it.
            @unsuitable << resource
          elsif resource && needs(resource).any? && !@checked.include?(resource)
            park_unchecked(resource)
          elsif @unchecked.any?
            # A resource whose values are already there must not lose its place to long unrelated work.
            graph.enqueue(resource) if resource
            review_unchecked
          elsif resource
            return resource if continues?(resource)
          elsif @parked.empty?
            return @unsuitable.shift
          elsif (late = idle)
            return late
          end
        end
      end

      # Neighbours share a request.
      def park_unchecked(resource)
        @parked << resource
        @unchecked << resource
        review_unchecked if @unchecked.size >= ALTERNATIVES_MAX
      end

      def review_unchecked
        review(@unchecked.select { |one| @parked.include?(one) })
        @unchecked = []
      end

      # Parks the resource unless it can be applied.
      def continues?(resource)
        return true if needs(resource).empty?

        @parked << resource
        goes_on?(resource) && fetched?(resource) && @parked.delete?(resource)
      end

      # Nothing else is left to do. Many waits can time out together, and then only the one that is about to fail is looked at again.
      # @return [Puppet::Type, nil] a resource whose time is over
      def idle
        # What a look releases may come back without its value, and must still wait and time out.
        @released = !@released && !@timing_out && look_again.any?
        return if @released

        was_timing_out = @timing_out
        @timing_out = @parked.find { |resource| overdue_need(resource) }
        return time_out(@timing_out) if @timing_out
        return if was_timing_out

        wait_for(parked)
        release_arrived(parked)
        nil
      end

      # In the catalog's order.
      def parked
        @parked.sort_by { |resource| graph.resource_priority(resource) }
      end

      # Also makes what is known of the resources in Puppet's queue outdated.
      # @return [Array<Puppet::Type>] those that can continue
      def look_again
        started_ms = Durations.now_ms
        @checked.clear
        review(parked).tap do
          @next_look_ms = Durations.now_ms + ((Durations.now_ms - started_ms) * PAUSE_FACTOR).clamp(LOOK_MS, PAUSE_MAX_MS)
        end
      end

      def review(resources)
        look(resources) if resources.any?
        release_arrived(resources)
      end

      def release_arrived(resources)
        @checked.merge(resources)
        release(resources.select { |resource| goes_on?(resource) })
      end

      def release(resources)
        resources.each { |resource| graph.enqueue(resource) if @parked.delete?(resource) }
      end

      def graph
        @run.transaction.relationship_graph
      end

      def relay
        @run.relay
      end

      def suitable?(resource)
        @suitable[LateResource.of(resource) || resource.provider&.class || resource] ||= resource.suitable?
      end

      # @return [Array<Need, LateNeed>] nothing for a resource that will be skipped
      def needs(resource)
        @needs[resource] ||= begin
          needs = @run.preparation.needs_of(resource)
          needs = NONE if needs.any? && left_out?(resource)
          turns = @run.turns.needs_of(resource)
          @run.manifest_order.hold_behind([resource], turn: true) if turns.any?
          needs + turns
        end
      end

      def left_out?(resource)
        resource.noop? || @run.fault(resource) || @run.preparation.unused?(resource)
      end

      # The needs whose keys are known. The keys of an await may depend on the value of another one.
      def known(needs)
        known = []
        needs.each do |one|
          need = one.is_a?(LateNeed) ? late(one, known) : one
          known << need if need
        end
        known
      end

      # The awaits that its keys depend on stand before it in the list.
      def late(one, before)
        one.need if before.all? { |need| need.state == :met }
      end

      def goes_on?(resource)
        known(needs(resource)).each { |need| need.fall_back(relay) if need.state == :failed }
        known = known(needs(resource))
        known.any? { |need| need.state == :failed } || known.all? { |need| need.state == :met }
      end

      # A value can be gone again since the relay has said that it is there. A resource that had its turn then would hold up all
      # others.
      def fetched?(resource)
        known(needs(resource)).select { |need| need.state == :met }.all? { |need| need.fetch(relay) }
      end

      def open_needs(waiting)
        waiting.flat_map { |resource| known(needs(resource)) }.uniq
      end

      def look(waiting)
        needs = open_needs(waiting)
        needs.each { |need| need.state = :unmet }
        needs.each(&:prepare)
        settle(needs, 0)
      rescue RelayUnreachable
        nil
      end

      def stopped(take)
        release(@parked.to_a)
        resource = take.call || @unsuitable.shift
        open_needs([resource]).each { |need| need.state = :stopped } if resource
        resource
      end

      def overdue_need(resource)
        open_needs([resource]).find { |need| need.state == :unmet && need.deadline_ms(relay.settings) <= Durations.now_ms }
      end

      # A resource whose time is over gets its turn, in which it fails. With a default, it may still wait for others.
      def time_out(resource)
        look([resource])
        return resource if continues?(resource)
        return unless (over = overdue_need(resource))

        over.state = :timed_out
        over.fall_back(relay)
        return resource.tap { @parked.delete(resource) } if open_needs([resource]).any?(&:hopeless?)

        release_arrived([resource])
        nil
      end

      def wait_for(waiting)
        needs = open_needs(waiting).select { |need| need.state == :unmet }
        return if needs.empty?

        announce(needs)
        end_ms = needs.map { |need| need.deadline_ms(relay.settings) }.min
        relay.patiently(end_ms) do
          soon_ms = @run.waiting.announce(open_of(waiting))
          settle(needs, (end_ms - Durations.now_ms).clamp(0, soon_ms || WAIT_MS))
          @run.waiting.judge
        end
      rescue RelayUnreachable
        # Each resource reports it when its turn comes.
        needs.each { |need| need.state = :met } if relay.given_up?
      end

      # @return [Hash{Puppet::Type => Array<Need>}]
      def open_of(waiting)
        waiting.to_h { |resource| [resource, known(needs(resource)).select { |need| need.state == :unmet }] }
               .reject { |_, open| open.empty? }
      end

      def announce(needs)
        return if @announced == needs

        @announced = needs
        Puppet.info("Futurestore: nothing else is left to do, waiting for #{Excerpt.of(needs.map(&:to_s).uniq.join('; '))}")
        @run.about_to_wait
      end

      # Finds out which needs are met, and waits until one is.
      def settle(needs, timeout_ms)
        needs = needs.select { |need| need.state == :unmet }
        counted, plain = needs.partition(&:counted?)
        counted.each { |need| need.state = :met if generation_there?(need) }
        old = ask(plain, 0)
        return if timeout_ms.zero? || needs.any? { |need| need.state != :unmet }

        timeout_ms = [timeout_ms, POLL_MS].min if counted.any? || old.any?
        asked = plain.reject { |need| (need.open_alternatives - old).empty? }
        return sleep(timeout_ms / 1000.0) if asked.empty?

        ask(asked, timeout_ms, old, @run.waiting.verdict)
      end

      # @param except [Array<Array<String>>] alternatives to leave out
      # @param verdict [Array<String>, nil] another alternative, which only ends the wait
      # @return [Array<Array<String>>] alternatives that were rejected before this run, and may still come
      def ask(needs, timeout_ms, except = NONE, verdict = nil)
        owned = needs.flat_map { |need| (need.open_alternatives - except).map { |keys| [need, keys] } }
        owned.unshift([nil, verdict]) if verdict
        slices = owned.each_slice(ALTERNATIVES_MAX).to_a
        # With several requests none may wait long, since another one may have the answer.
        timeout_ms = [timeout_ms, POLL_MS / slices.size].min if slices.size > 1
        slices.flat_map { |slice| told(slice, relay.available(slice.map(&:last), timeout_ms)) }
      rescue RelayUnreachable
        raise
      rescue Failure => e
        return NONE if e.unanswered?

        # One of the needs is to blame (a wrong key, for example). It reports that itself when its turn comes.
        if needs.one?
          needs.first.state = :met
          return NONE
        end
        needs.flat_map { |need| ask([need], 0, except) }
      end

      def told(owned, answer)
        rejected = answer.fetch('rejected', []).select { |one| owned[one['index']].first }
        (answer['available'] - rejected.map { |one| one['index'] }).each { |index| owned[index].first&.state = :met }
        old, present = rejected.partition { |one| @run.may_still_come?(one, owned[one['index']].first) }
        present.each { |one| owned[one['index']].first.lose(owned[one['index']].last, one) }
        old.map { |one| owned[one['index']].last }
      end

      # What is wrong with it, the need reports when its turn comes.
      def generation_there?(need)
        need.there?(relay)
      rescue RelayUnreachable
        raise
      rescue Failure => e
        !e.unanswered?
      end
    end
  end
end
