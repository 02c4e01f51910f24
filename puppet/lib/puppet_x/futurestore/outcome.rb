# frozen_string_literal: true

require 'json'
require 'time'
require_relative 'classes'
require_relative 'conclusion'
require_relative 'inputs'
require_relative 'messages'
require_relative 'record'
require_relative 'relay'
require_relative 'restarts'
require_relative 'values'

module PuppetX
  module Futurestore
    # Publishes the outcome of a Puppet run as the future nodes/<certname>/run.
    module Outcome
      # This many failed resources are listed.
      FAILED_MAX = 20
      MESSAGE_MAX = 300

      def self.key
        "nodes/#{Puppet[:certname]}/run"
      end

      # @param run [Run, nil] nil: no catalog was applied
      # @param error [Exception, nil] what ended the run early
      # @return [Hash] the fields that REFERENCE.md describes
      def self.of(report, run, error)
        statuses = report.resource_statuses.values
        failed = statuses.select { |one| one.failed? || one.failed_to_restart? }
        {
          **Conclusion.new(report, failed, run, error).to_h,
          'status' => report.status,
          'completed' => report.transaction_completed == true,
          'counts' => { 'total' => statuses.size, 'changed' => statuses.count(&:changed?), 'failed' => failed.size,
                        'skipped' => statuses.count(&:skipped?) },
          'failed' => failed.first(FAILED_MAX).map do |one|
            { 'resource' => one.resource, 'message' => Messages.of_failure(one, run)[0, MESSAGE_MAX],
              'refresh' => one.failed_to_restart? || nil }.compact
          end,
          'catalog' => catalog(report),
          'partial' => [Puppet[:tags], Puppet[:skip_tags]].any? { |tags| !tags.to_s.empty? },
          'restarts_due' => Restarts.names,
          'started_at' => report.time.getutc.iso8601(3),
          'ended_at' => Time.now.getutc.iso8601(3),
        }
      end

      # A run in noop has changed nothing, so there is no outcome. A node without a relay does not use Futurestore.
      # @param error [Exception, nil] what goes on to end this process
      def self.publish(report, error = nil)
        run = Run.take_last
        inputs = Inputs.take_deferred
        Classes.publish(run)
        return if Puppet[:noop] || report.noop

        relay = Relay.new
        return unless relay.settings.publish_run? && relay.present?

        outcome = of(report, run, run&.error || error)
        body = { 'key' => key, 'supersede' => true }
        relay.write('resolve', body.merge(Values.to_request(JSON.generate(outcome), Values::JSON_TYPE)))
        (run ? run.record : Record.new(Run.new_id)).end(outcome, inputs, restarted(report), relay)
      rescue Failure => e
        Puppet.warning("Futurestore: cannot publish the outcome of this Puppet run: #{e.message}")
      end

      # When a catalog does not compile, the agent applies the one that it has cached, and the report says "unchanged".
      def self.catalog(report)
        { 'uuid' => report.catalog_uuid, 'version' => report.configuration_version&.to_s, 'environment' => report.environment&.to_s,
          'cached' => report.cached_catalog_status || 'not_used' }
      end

      # Puppet starts a stopped service instead of restarting it.
      def self.restarted(report)
        succeeded = report.resource_statuses.values.reject { |one| one.failed? || one.failed_to_restart? }
        succeeded.select { |one| one.restarted? || (one.changed? && one.resource_type == 'Service') }.map(&:resource)
      end
      private_class_method :catalog, :restarted
    end
  end
end
