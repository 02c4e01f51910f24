# frozen_string_literal: true

require 'json'
require_relative 'errors'
require_relative 'values'

module PuppetX
  module Futurestore
    # The future nodes/<certname>/runs/<id>, which is pending during a Puppet run and then holds its outcome. The last few are kept.
    class Record
      KEPT = 3
      RESTARTED_MAX = 100

      # @param id [String] the run's
      def initialize(id)
        @id = id
        @used = {}
      end

      # @param lease [Lease] if it ends before the run, the run counts as lost
      def begin(relay, lease)
        return unless relay.settings.publish_run?

        relay.write('declare', 'key' => key, 'lifeline' => lease.name, 'deadline_ms' => relay.settings.declare_deadline_ms)
      rescue Failure => e
        unrecorded('start', e)
      end

      # A resource was given the values of these futures.
      def use(futures)
        futures.each { |future| @used[future['key']] = future['generation'] }
      end

      # @param outcome [Hash] as for nodes/<certname>/run
      # @param inputs [Inputs] what the run's Deferreds have read
      # @param restarted [Array<String>] they show that a node has recovered from a failed restart
      def end(outcome, inputs, restarted, relay)
        used = @used.map { |key, generation| { 'key' => key, 'generation' => generation } }
        text = JSON.generate(outcome.merge({ 'used' => used }, for_reruns(outcome, inputs, restarted)))
        relay.write('resolve', { 'key' => key }.merge(Values.to_request(text, Values::JSON_TYPE)))
        # Without servers, the list would only keep the run from ending. The next run deletes them.
        forget_older(relay) if relay.connected?
      rescue Failure => e
        unrecorded('result', e)
      end

      private

      # Only a full agent run shows what the node depends on.
      def for_reruns(outcome, inputs, restarted)
        return {} if !Puppet.run_mode.agent? || outcome['partial'] || (defined?(OrderedRun) && OrderedRun::WANTED)

        { 'inputs' => inputs.to_a, 'restarted' => (restarted if restarted.size <= RESTARTED_MAX),
          'one_off_environment' => one_off?(outcome['catalog']['environment']) || nil }.compact
      end

      # Whether a rerun, which has no --environment, would undo this run.
      def one_off?(environment)
        settings = Puppet.settings
        usual = settings.set_in_section(:environment, :agent) || settings.set_in_section(:environment, :main) || 'production'
        settings.set_by_cli(:environment).to_s == environment && environment != usual.to_s
      end

      def unrecorded(what, error)
        hint = ' (futurestore acl upgrade adds the rule)' if error.code == 'PERMISSION_DENIED'
        Puppet.info("Futurestore: cannot record the #{what} of this Puppet run: #{error.message}#{hint}")
      end

      def key
        "#{folder}/#{@id}"
      end

      def folder
        "nodes/#{Puppet[:certname]}/runs"
      end

      def forget_older(relay)
        ended = relay.list("#{folder}/*").reject { |future| future['state'] == 'pending' }
        older = ended.sort_by { |future| future['changedAt'] }[0...-KEPT] || []
        older.each { |future| relay.write('delete', 'key' => future['key']) }
      end
    end
  end
end
