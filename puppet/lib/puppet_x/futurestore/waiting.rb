# frozen_string_literal: true

require 'json'
require 'securerandom'
require_relative 'deferreds'
require_relative 'durations'
require_relative 'errors'
require_relative 'guard'

module PuppetX
  module Futurestore
    # While a Puppet run is blocked, reports to the cluster what it waits for and which keys it will publish afterwards. The cluster uses
    # these reports to detect deadlocks, and notifies one of the nodes involved.
    class Waiting
      # For the refusals that last. The record is invalid if it has too many waits.
      ADVICE = { 'PERMISSION_DENIED' => 'futurestore acl upgrade adds the rule',
                 'INVALID_ARGUMENT' => 'detection resumes when it waits for fewer values' }.freeze
      # Many values come soon. Only a longer wait is worth the writes.
      SOON_MS = 300

      # @param run [Run]
      def initialize(run)
        @run = run
      end

      # @return [Array<String>, nil] the future that gets a value if one of the waits can never end
      def verdict
        @verdict && [@verdict]
      end

      # Fails the waits for what only a later resource of the same catalog publishes. Nobody else has to be asked about these.
      def refuse_own_deadlocks(resources = @run.transaction.catalog.resources)
        owed = @run.promises.owed
        return if owed.empty?

        resources.each do |resource|
          @run.preparation.needs_of(resource).grep(Need).each do |need|
            later = later_key(need, resource, owed)
            need.give_up(own_deadlock(resource, later, owed[later])) if later
            # A default would hide the cause, and a pattern may get enough values from other nodes.
            [*(later if need.default?), *later_matches(need, resource, owed)].each do |key|
              resource.warning(own_deadlock(resource, key, owed[key])) if @run.manifest_order.advice(owed[key], [resource])
            end
          end
        end
      end

      # @param needs [Hash{Puppet::Type => Array<Need>}] what each resource waits for
      # @return [Integer, nil] how long to wait before the cluster is told
      def announce(needs)
        lease = @run.lease
        # The relay forgets the announced waits when their lease ends.
        return if needs == @announced_needs && lease.equal?(@announced_lease)
        return soon(needs) if needs != @seen

        left = SOON_MS - (Durations.now_ms - @since_ms)
        return left if left.positive?

        withdraw
        @announced_needs = needs
        @announced_lease = lease
        tell(needs) ? nil : soon(needs)
      end

      # Must be done before the run goes on: the record says that the run settles nothing.
      def withdraw
        @announced_needs = nil
        return unless @verdict

        @verdict = nil
        @run.relay.withdraw(@announced_lease.name, @id)
      rescue Failure => e
        Puppet.debug { "Futurestore: the waiting record could not be withdrawn: #{e.message}" }
      end

      # Looks whether one of the waits has to fail. Then its need fails, and the run goes on.
      def judge
        return unless @verdict

        future = @run.relay.future(@verdict)
        return if future && future['state'] == 'pending'

        @verdict = nil
        @announced_needs = nil
        return unless future && future['state'] == 'resolved'

        said = JSON.parse(future['value'])
        need = @needs[said['wait']]
        need&.give_up(said['message'])
      rescue JSON::ParserError, Failure => e
        # Asked for again and again, a verdict that may not be read would keep the processor busy.
        @verdict = nil unless e.is_a?(Failure) && e.unanswered?
        Puppet.debug { "Futurestore: #{e.message}" }
      end

      private

      # @return [String, nil] a key without which the need can't be met, and which is published only after the resource
      def later_key(need, resource, owed)
        return if need.is_a?(ManyNeed) || need.keys.none? { |key| owed.key?(key) }

        late = need.keys.select { |key| owed.key?(key) && after?(owed[key], resource) }
        found = need.alternatives.map { |keys| (keys & late).first }
        found.first if found.all?
      end

      # @return [Array<String>] the keys that would count for the need, but are published only after the resource
      def later_matches(need, resource, owed)
        return [] unless need.is_a?(ManyNeed)

        globs = need.keys.map { |pattern| pattern.sub(/\*\*\z/, '**/*') }
        owed.keys.select do |key|
          globs.any? { |glob| File.fnmatch?(glob, key, File::FNM_PATHNAME | File::FNM_DOTMATCH) } && after?(owed[key], resource)
        end
      end

      def after?(publisher, resource)
        (@run.transaction.relationship_graph.futurestore_reach([publisher], :in) << publisher).include?(resource)
      end

      def own_deadlock(resource, key, publisher)
        "this resource waits for #{key}, which #{publisher.ref}#{position(publisher)} publishes only after #{resource.ref}: " \
          "#{@run.manifest_order.advice(publisher, [resource]) || 'publish it earlier, or do not wait for it here'}"
      end

      def position(resource)
        " (#{resource.file}:#{resource.line})" if resource.file
      end

      def soon(needs)
        @announced_needs = nil
        @seen = needs
        @since_ms = Durations.now_ms
        SOON_MS
      end

      # @return [Boolean] false: it is to be tried again, since the servers or the relay gave no answer
      def tell(needs)
        return true unless @announced_lease

        waits = needs.flat_map { |resource, open| open.map { |need| [resource, need] } }
        @needs = waits.map(&:last)
        @id = SecureRandom.hex(8)
        answer = @run.relay.waiting('lifeline' => @announced_lease.name, 'id' => @id, 'run' => @run.id,
                                    'waits' => waits.map { |resource, need| wait(resource, need) }, 'owes' => owed(waits))
        @verdict = answer['verdict']
        true
      rescue RelayUnreachable
        raise
      rescue Failure => e
        report_undetected(e)
        !e.unanswered?
      end

      def report_undetected(failure)
        advice = ADVICE[failure.code]
        text = "Futurestore: the cluster cannot detect deadlocks that involve this Puppet run: #{failure.message}"
        return Puppet.debug(text) if advice.nil? || @reported == failure.code

        @reported = failure.code
        Puppet.warning("#{text} (#{advice})")
      end

      def wait(resource, need)
        need.record.merge(place(resource))
      end

      # A key can be published when all waits have ended that its resource depends on.
      def owed(waits)
        graph = @run.transaction.relationship_graph
        values = @run.promises.owed.map { |key, publisher| [key, publisher, [publisher]] }
        (values + @run.turns.owed).map do |key, publisher, last|
          before = graph.futurestore_reach(last, :in).merge(last)
          after = waits.each_index.select { |index| before.include?(waits[index].first) }
          # The deadlock may be reported to another node, so the advice travels with the publisher's name.
          advice = @run.manifest_order.advice(publisher, after.map { |index| waits[index].first }) if after.any? && !Guard.turn?(publisher)
          { 'key' => key, 'after' => after, **place(publisher, advice) }
        end
      end

      def place(resource, advice = nil)
        { 'what' => advice ? "#{resource.ref} (#{advice})" : resource.ref, 'file' => resource.file, 'line' => resource.line }.compact
      end
    end
  end
end
