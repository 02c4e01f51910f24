# frozen_string_literal: true

require 'json'
require_relative 'relay'
require_relative 'values'

module PuppetX
  module Futurestore
    # Publishes this node's classes as the future nodes/<certname>/classes, so that selectors can use them.
    module Classes
      MAX = 2000
      # Every catalog has these.
      COMMON = %w[settings main].freeze
      # Asked now, because the run takes the variable away.
      BY_ORDER = ENV.key?('FUTURESTORE_RUN')

      # Written only if they are others than before.
      # @param run [Run, nil] nil: no catalog was applied
      def self.publish(run)
        return unless run && ordinary?

        relay = Relay.new
        # The next run tells them, too, so this one needn't wait for the servers.
        return unless relay.settings.publish_run? && relay.present? && relay.connected?

        key = "nodes/#{Puppet[:certname]}/classes"
        text = JSON.generate((run.transaction.catalog.classes.map(&:to_s) - COMMON).uniq.sort.first(MAX))
        known = relay.future(key)
        return if known && known['state'] == 'resolved' && Values.same?(known, text, Values::JSON_TYPE)

        relay.write('resolve', { 'key' => key, 'supersede' => true }.merge(Values.to_request(text, Values::JSON_TYPE)))
      rescue Failure => e
        hint = ' (futurestore acl upgrade adds the rule)' if e.code == 'PERMISSION_DENIED'
        Puppet.info("Futurestore: cannot publish this node's classes for selectors: #{e.message}#{hint}")
      end

      # Whether this run applies a class or a catalog of an order, and not the node's own catalog.
      def self.ordered?
        Puppet.run_mode.agent? ? defined?(OrderedRun) && !OrderedRun::WANTED.nil? : BY_ORDER
      end

      # Not for the class of an order alone, and not for a manifest that somebody tries where an agent has the node's own.
      def self.ordinary?
        return false if ordered?
        return !File.exist?(Puppet[:classfile]) unless Puppet.run_mode.agent?

        !defined?(OrderedRun) || !OrderedRun::ONLY_COMPILE
      end
      private_class_method :ordinary?
    end
  end
end
