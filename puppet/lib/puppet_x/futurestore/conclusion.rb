# frozen_string_literal: true

require 'puppet/agent'
require_relative 'durations'
require_relative 'messages'

module PuppetX
  module Futurestore
    # Summarizes a Puppet run as an outcome from a fixed list, and a sentence that gives the cause.
    class Conclusion
      # What a resource's failure means for the run, by the code of the future's failure. Any other one is 'failed'.
      OUTCOMES = { 'TIMED_OUT' => 'timed_out', 'CIRCULAR_WAIT' => 'stuck' }.freeze
      # Room for all the nodes of a deadlock.
      MESSAGE_MAX = 1000
      private_constant :OUTCOMES, :MESSAGE_MAX

      # @param failed [Array<Puppet::Resource::Status>] the resources that have failed, in their order
      # @param run [Run, nil] nil: no catalog was applied
      # @param error [Exception, nil] what ended the run early
      def initialize(report, failed, run, error)
        @report = report
        @failed = failed
        @run = run
        @error = error
      end

      # @return [Hash] `outcome` and, unless all is well, `cause`
      def to_h
        outcome, cause = ended_early || failure || left_out || [@report.status]
        { 'outcome' => outcome, 'cause' => cause }.compact
      end

      # @return [String] what would have happened to the resource
      def self.noop_text(status, event)
        "#{[status.resource, event.property].compact.join('/')}: #{Messages.of_event(status, event).sub(' (noop)', '')}"
      end

      private

      def ended_early
        case @error
        when SignalException then ['cancelled', "the Puppet run was stopped by #{@error.signm.empty? ? 'a signal' : @error.signm}"]
        when Puppet::Agent::RunTimeoutError
          ['timed_out', "the Puppet run exceeded its runtimeout of #{Durations.text(Puppet[:runtimeout] * 1000)}"]
        else
          ['cancelled', 'the Puppet run was stopped'] if Puppet::Application.stop_requested? || @error.is_a?(SystemExit)
        end
      end

      # A missing new catalog comes first: what the old one did matters less.
      def failure
        causes = [outdated, resources, incomplete].compact
        return if causes.empty?

        [outdated ? 'failed' : OUTCOMES.fetch(code, 'failed'), causes.join('; ')]
      end

      # Waiting nodes rely on every change being applied. Orders report the same cause (docs/reference/orders.md).
      def left_out
        return unless @report.noop_pending

        events = @report.resource_statuses.values.flat_map do |status|
          status.events.select { |event| event.status == 'noop' }.map { |event| self.class.noop_text(status, event) }
        end
        more = " (and #{events.size - 1} more)" if events.size > 1
        ['failed', "a resource is set to noop, so these changes were not applied: #{events.first.to_s[0, MESSAGE_MAX]}#{more}"]
      end

      # The report has the same status if the Puppet server is down. Only a server that tried to compile answers with 500.
      def outdated
        return unless @report.cached_catalog_status == 'on_failure'

        refused = @report.logs.any? { |log| log.message.match?(/\ACould not retrieve catalog.*Error 500 on SERVER/m) }
        "#{refused ? 'the catalog failed to compile' : 'the Puppet server returned no catalog'}, so the cached catalog was applied"
      end

      def resources
        return if @failed.empty?

        more = ", and #{@failed.size - 1} more" if @failed.size > 1
        "#{@failed.first.resource} failed: #{Messages.of_failure(@failed.first, @run)[0, MESSAGE_MAX]}#{more}"
      end

      # The exception's message may quote a secret. Puppet's log has it.
      def incomplete
        return if @report.transaction_completed
        return 'there was no catalog to apply: see the Puppet log' unless @run

        "the Puppet run did not complete#{" (#{@error.class.name})" if @error}: see the Puppet log"
      end

      def code
        @run&.code_of(@failed.first.resource) if @failed.any?
      end
    end
  end
end
