# frozen_string_literal: true

require_relative 'durations'
require_relative 'late_resource'
require_relative 'messages'
require_relative 'readers_need'
require_relative 'relay'

module PuppetX
  module Futurestore
    # Tracks the keys that a Puppet run will publish. They are declared when it starts. Any that are still unpublished when it finishes are
    # rejected, so that other nodes stop waiting for them.
    class Promises
      # Of the text of a rejection.
      MESSAGE_MAX = 1000

      def initialize(run)
        @run = run
        @transaction = run.transaction
        @owed = {}
        @queued = {}
      end

      # Declares the keys of the futurestore_value resources, unless they have a value now, and lets the relay fetch the keys that
      # will be awaited. If the relay does not answer, the run goes on, and each resource reports it.
      def declare
        resources = @transaction.catalog.resources.select { |one| concerned?(one) && !one.noop? && !left_out?(one) }
        publishers = resources.select { |one| publisher?(one) && one[:ensure] == :resolved && !LateResource.of(one)&.unnamed? }
        awaited = resources.flat_map { |one| @run.preparation.needs_of(one) }.grep(Need).grep_v(ReadersNeed).flat_map(&:keys).uniq
        say('awaits', awaited)
        say('publishes', publishers.map { |one| one[:key] })
        publishers.each { |one| promise(one[:key], one) }
        prefetch(awaited)
      rescue RelayUnreachable => e
        Puppet.warning("Futurestore: #{e.message}")
      rescue Failure => e
        Puppet.warning("Futurestore: some keys could not be declared: #{e.message}")
      end

      # Declares a key, which the run owes from then on.
      # @param publisher [Puppet::Type, nil] the resource that publishes it, if one does
      # @param deadline_ms [Integer, nil] the value may come after the run, within this time
      def promise(key, publisher = nil, deadline_ms: nil)
        present = known(key)
        return if present && present['state'] == 'resolved'

        body = { 'key' => key, 'renew' => !present.nil? && present['state'] != 'pending',
                 'deadline_ms' => deadline_ms || relay.settings.declare_deadline_ms }
        body['tied'] = false if deadline_ms
        answer = announce(body, deadline_ms ? nil : @run.lease)
        @owed[key] = [publisher, answer.dig('result', 'generation')] unless deadline_ms
      rescue RelayUnreachable
        raise
      rescue Failure => e
        # Servers that do not answer for one key will not answer for the next ones either.
        raise if publisher.nil? || e.unanswered?

        # Whoever may not declare a key may not publish it either, and the resource reports that.
        publisher.debug("not declared: #{e.message}")
      end

      # Ties the keys that are still to come to the run's new lease.
      def declare_again
        @owed.each_key { |key| announce({ 'key' => key }, @run.lease) }
      rescue Failure => e
        Puppet.debug { "Futurestore: some keys could not be declared again: #{e.message}" }
      end

      # @return [Hash{String => Puppet::Type}] the keys that are still to come, with the resources that publish them
      def owed
        @owed.transform_values(&:first).compact
      end

      # A resource has published the key, or found its value published.
      def kept(key)
        SeenValues.current.forget(key)
        @owed.delete(key)
      end

      # The relay has accepted the write while no server could be reached.
      def queued(id, resource)
        @queued[id] = resource
      end

      # @return [Puppet::Resource::Status, nil] of the resource itself if it has failed, or of the one that it depends on
      def culprit(resource)
        status = @transaction.report.resource_statuses[resource.to_s]
        return nil unless status
        return status if status.failed?

        first = Array(status.failed_dependencies).first
        first && @transaction.report.resource_statuses[first.to_s]
      end

      # Rejects the keys of the publishers that have failed or were skipped so far. The run may be about to wait for a node that needs one.
      def break_failed
        @owed.delete_if do |key, (publisher, generation)|
          failed = publisher && culprit(publisher)
          next false if failed.nil? || @run.unanswered?(failed.resource)

          break_promise(key, publisher, generation, nil)
          true
        end
      rescue RelayUnreachable => e
        Puppet.debug { "Futurestore: #{e.message}" }
      end

      # @param cause [Exception, nil] what ended the run early
      def keep_or_break(cause)
        @owed.each { |key, (publisher, generation)| break_promise(key, publisher, generation, cause) }
        report_queued
      rescue RelayUnreachable => e
        return if @owed.empty?

        Puppet.err("Futurestore: cannot reject #{Excerpt.of(@owed.keys.join(', '))}, so waiting nodes were not notified: " + e.message)
      end

      private

      # The relay follows keys, not patterns. Prefetching only saves time: an await reports an invalid key itself.
      def prefetch(awaited)
        keys = awaited.grep_v(/\*/)
        relay.prefetch(keys) unless keys.empty?
      rescue RelayUnreachable
        raise
      rescue Failure => e
        Puppet.debug { "Futurestore: cannot prefetch the awaited keys: #{e.message}" }
      end

      # @param lease [Lease, nil] the key is rejected if this process dies
      def announce(body, lease)
        relay.write('declare', lease ? body.merge('lifeline' => lease.name) : body)
      rescue Failure => e
        raise unless lease && e.code == 'NOT_FOUND'

        # The relay was restarted since the run has begun.
        relay.write('declare', body)
      end

      # Puppet itself looks at a resource's schedule when its turn comes, and ends the run there if the schedule is missing.
      def concerned?(resource)
        publisher?(resource) || @run.preparation.needs_of(resource).any?
      end

      # A run with --tags says nothing about the keys of the resources that it leaves out.
      def left_out?(resource)
        resource.is_a?(Puppet::Type) && @transaction.futurestore_left_out?(resource)
      end

      # @return [Hash, nil] nil: there is no such future, or nobody can tell
      def known(key)
        relay.status['connected'] ? relay.future(key) : nil
      rescue Failure => e
        raise unless e.code == 'PERMISSION_DENIED'

        nil
      end

      def relay
        @run.relay
      end

      def say(verb, keys)
        Puppet.info("Futurestore: this catalog #{verb} #{Excerpt.of(keys.join(', '))}") unless keys.empty?
      end

      def publisher?(resource)
        resource.is_a?(Puppet::Type) && resource.class.name == :futurestore_value
      end

      def break_promise(key, publisher, generation, cause)
        failed = publisher && culprit(publisher)
        return unknown(key, failed) if failed && @run.unanswered?(failed.resource)
        return out_of_schedule(key, publisher) if failed.nil? && publisher && left_out?(publisher)

        code, message = reason(publisher, failed, cause)
        body = { 'key' => key, 'code' => code, 'message' => message[0, MESSAGE_MAX] }
        body['if_generation'] = generation if generation
        relay.write('reject', body)
        Puppet.notice("Futurestore: #{key} was rejected with #{code}: #{message}")
      rescue RelayUnreachable
        raise
      rescue Failure => e
        # Another program has settled it in the meantime, which is as good.
        return if %w[ALREADY_SETTLED PRECONDITION_FAILED].include?(e.code)

        Puppet.err("Futurestore: #{key} could not be rejected: #{e.message}")
      end

      # A missing answer says nothing about the value, which the next run may publish. So the key stays pending.
      def unknown(key, failed)
        Puppet.notice("Futurestore: #{key} stays pending: #{failed.resource} got no answer from the relay or the servers")
      end

      # The schedule ended during the run, after the key was declared. A later run publishes it.
      def out_of_schedule(key, publisher)
        Puppet.notice("Futurestore: #{key} stays pending: the schedule of #{publisher.ref} ended before the resource was applied")
      end

      # @return [Array(String, String)] code and message
      def reason(publisher, failed, cause)
        return ['PRODUCER_FAILED', "#{failed.resource} failed on #{Puppet[:certname]}: #{error_of(failed)}"] if failed
        run = "the Puppet run on #{Puppet[:certname]}"
        return ['OMITTED', "#{run} was aborted (#{cause.class.name}) before publishing the value"] if cause

        ['OMITTED', "#{run} finished without publishing the value#{": #{publisher.ref} was skipped" if publisher}"]
      end

      def error_of(status)
        message = Messages.of_failure(status, @run)
        message.empty? ? 'see the Puppet log' : message.sub(/\Achange from .*? failed: /, '')
      end

      # Queued writes may have reached the servers by now. Nobody else would hear that one was refused. The output of a command is
      # refused if there was a value all the time, which is right. So is the deletion of a key that was absent.
      def report_queued
        @queued.each do |id, resource|
          answer = relay.queued(id)
          next if answer['state'] != 'failed' || %w[ALREADY_SETTLED NOT_FOUND].include?(answer.dig('error', 'code'))

          expired = answer.dig('error', 'code') == 'TIMED_OUT'
          what = resource[:ensure] == :absent ? 'deletion' : 'value'
          resource.err("#{expired ? 'the relay dropped' : 'the servers refused'} the queued #{what}: #{answer.dig('error', 'message')}")
        end
      rescue Failure => e
        Puppet.debug { "Futurestore: queue: #{e.message}" }
      end
    end
  end
end
