# frozen_string_literal: true

require 'set'
require_relative 'need'

module PuppetX
  module Futurestore
    # Chooses the next resource to apply: the first ready resource whose futures all have values. If there is none, it waits.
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
        @next_look_ms = 0
      end

      # Whether the resource can be applied without looking at any future.
      def free?(resource)
        suitable?(resource) && needs(resource).empty?
      end

      # Whether the resource needs a future or a turn. Its turns are known only once it is ready.
      def waits?(resource)
        return @needs[resource].any? if @needs.key?(resource)

        @run.preparation.needs_of(resource).any? && !resource.noop? && !@run.transaction.futurestore_left_out?(resource)
      end

      # @param ready [Array<Puppet::Type>] in the catalog's order; only the last one may be free
      # @return [Puppet::Type]
      def next_of(ready)
        chosen = choose(ready)
        @run.waiting.withdraw
        chosen
      rescue Failure => e
        raise unless e.code == 'CONFIGURATION_INVALID'

        # A resource that needs the settings reports them when it is applied.
        ready.find { |resource| suitable?(resource) } || ready.first
      end

      # The resource's needs have changed.
      def forget(resource)
        @needs.delete(resource)
        @checked.delete(resource)
        @suitable.delete(LateResource.of(resource))
      end

      # Whether the resource would get its values, or fail, without waiting.
      def ready?(resource)
        look([resource]) if needs(resource).any?
        goes_on?(resource) && fetched?(resource)
      rescue Failure => e
        e.code == 'CONFIGURATION_INVALID' || raise
      end

      private

      def choose(ready)
        loop do
          return stopped(ready.first) if Puppet::Application.stop_requested?

          # Puppet itself takes up a resource without a usable provider again only when nothing else is ready, which never
          # happens while resources wait. So the provider is looked at here each time: the run may have installed it.
          waiting = ready.select { |resource| suitable?(resource) && needs(resource).any? }
          free = ready.find { |resource| free?(resource) }
          check(waiting, idle: free.nil?) if waiting.any?
          chosen = waiting.find { |resource| goes_on?(resource) && fetched?(resource) } || free
          return chosen if chosen
          return ready.first if waiting.empty?
          late = overdue(waiting)
          return late if late && open_needs([late]).any?(&:hopeless?)

          wait_for(waiting) unless late
        end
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
          needs + @run.turns.needs_of(resource)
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

      def check(waiting, idle:)
        started_ms = Durations.now_ms
        unchecked = waiting.select { |resource| @checked.add?(resource) }
        if started_ms >= @next_look_ms || (idle && waiting.none? { |resource| goes_on?(resource) })
          look(waiting)
          @next_look_ms = Durations.now_ms + ((Durations.now_ms - started_ms) * PAUSE_FACTOR).clamp(LOOK_MS, PAUSE_MAX_MS)
        elsif unchecked.any?
          # A resource whose values are already there must not lose its place to long unrelated work.
          look(unchecked)
        end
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

      def stopped(resource)
        open_needs([resource]).each { |need| need.state = :stopped }
        resource
      end

      # A resource whose time is over gets its turn, in which it fails. With a default, it may still wait for others.
      def overdue(waiting)
        waiting.find do |resource|
          over = open_needs([resource]).find { |need| need.state == :unmet && need.deadline_ms(relay.settings) <= Durations.now_ms }
          over&.state = :timed_out
          over&.fall_back(relay)
          over
        end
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
