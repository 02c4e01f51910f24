# frozen_string_literal: true

require 'json'
require 'puppet/util'
require 'time'
require_relative 'classes'

module PuppetX
  module Futurestore
    # Tracks pending restarts: a changed resource has notified another one, which has not been refreshed yet. If that resource is skipped
    # or the Puppet run is stopped, Puppet forgets the restart, and the next Puppet run sees no change. Pending restarts are therefore
    # saved in the agent's state directory, and the next Puppet run performs them once.
    class Restarts
      FILE = 'futurestore_restarts.json'
      # A catalog that was not applied for this long is no longer the node's.
      KEPT_S = 7 * 86_400

      # Prepended to Puppet::Transaction::EventManager, which has the queue of notifications.
      module Events
        def queue_events_for_resource(source, target, callback, events)
          super
          futurestore_restarts&.due(source, target) if callback == :refresh && events.any? { |event| event.status != 'noop' }
        end

        def process_events(resource)
          Run.of_transaction(transaction)&.turns&.admit(resource)
          super
          futurestore_restarts&.processed(resource) unless resource.noop?
        end

        # A service that the run has just started needs no restart.
        def dequeue_events_for_resource(target, callback)
          super
          futurestore_restarts&.done(target) if callback == :refresh
        end

        private

        def futurestore_restarts
          Run.of_transaction(transaction)&.restarts
        end
      end

      class << self
        def file
          File.join(Puppet[:statedir], FILE)
        end

        # @return [Hash] name of a resource => `from`: who notified it, `since`, `tried`: it was started in a turn, `failed`: it has
        #   failed there, `turns`: the names of those that guard it, `targets`: what it notifies, if it is a turn itself,
        #   `boot`: the boot in which it has tried to reboot the machine
        def read
          kept = File.exist?(file) ? JSON.parse(File.read(file, encoding: 'utf-8')) : {}
          kept.is_a?(Hash) ? kept : {}
        rescue JSON::ParserError, SystemCallError => e
          Puppet.warning("Futurestore: cannot read pending restarts from #{file} (#{e.class.name})")
          {}
        end

        # @return [Array<String>] as they are shown to people
        def names
          read.keys.map { |name| shown(name) }.uniq
        end

        # A class in place of Puppet's marks for its begin and end.
        def shown(name)
          name.sub(/\AWhit\[(?:admissible|completed)_(.*)\]\z/m, '\1')
        end
      end

      # @param run [Run]
      def initialize(run)
        @run = run
        @due = {}
        @earlier = {}
        @tried = []
      end

      # Reads what earlier runs have left.
      def load
        @saved = Restarts.read
        @tried = @saved.select { |_, restart| restart.is_a?(Hash) && restart.values_at('tried', 'failed').any? }.keys
        @earlier = @saved.reject { |_, restart| restart.is_a?(Hash) && restart['boot'] && restart['boot'] != boot_id }
        @due = @earlier.dup
      end

      # Puppet treats a catalog without futures as always.
      def due(source, target)
        return unless @run.futures? && leads_to_refresh?(target)

        known = @due.fetch(name_of(target), {})
        restart = { 'from' => source.to_s, 'since' => Time.now.getutc.iso8601 }
        restart = restart.merge(known['failed'] ? { 'tried' => true } : known)
        guards = @run.turns.around(target)
        targets = guards.select { |guard| guard.resource.equal?(target) }.flat_map(&:targets).map { |one| name_of(one) }
        around = { 'turns' => Array(known['turns']) | guards.map(&:name), 'targets' => Array(known['targets']) | targets }
        @due[name_of(target)] = restart.merge(around.reject { |_, names| names.empty? })
      end

      def done(target)
        @due.delete(name_of(target))
      end

      # Puppet has delivered the notifications of the resource, if there were any. A restart that has failed in a turn is tried again
      # as long as the node keeps that turn: the service may be healthy with its old settings, so the check alone proves nothing.
      def processed(resource)
        name = name_of(resource)
        if @due.key?(name) && @run.turns.around(resource).any? && @run.transaction.resource_status(resource).failed_to_restart?
          @due[name] = @due[name].merge('failed' => true)
        elsif !stays_due?(resource)
          done(resource)
        end
      end

      # Whether an earlier run was to refresh the resource, and has not tried.
      def left?(target)
        restart = @earlier[name_of(target)]
        !restart.nil? && !restart['failed']
      end

      # The restart starts in its turn. If the run is killed from here on, the next one must know that.
      def trying(target)
        name = name_of(target)
        @due[name] = @due[name].merge('tried' => true) if @due.key?(name)
        save
      end

      # The resource reboots the machine, which may kill this run. Like a failed restart, it is repeated only while the node keeps its
      # turn, and never after a boot.
      def rebooting(target)
        restart = @due.fetch(name_of(target)) { { 'from' => target.to_s, 'since' => Time.now.getutc.iso8601 } }
        @due[name_of(target)] = restart.merge('failed' => true, 'boot' => boot_id)
        save
      end

      # The command has failed, perhaps before it got to the reboot, so a boot does not complete it.
      def reboot_failed(target)
        name = name_of(target)
        @due[name] = @due[name].merge('boot' => nil) if @due.key?(name)
        save
      end

      # Whether an earlier run has started a restart or a reboot in a turn, and has not seen it succeed.
      def tried_earlier?(target)
        @tried.include?(name_of(target))
      end

      # Whether a restart was started in a turn, and has not succeeded since.
      def unfinished?(target)
        @due.fetch(name_of(target), {}).values_at('tried', 'failed').any?
      end

      # @return [String, nil] a restart that is due in the turn, and that only the node's own catalog can deliver
      def out_of_reach(guard)
        return if @earlier.empty? || whole_catalog?

        names = @earlier.select { |_, restart| Array(restart['turns']).include?(guard.name) }.keys
        name = ((names + Array(@earlier.dig(name_of(guard.resource), 'targets'))) - guard.ends.map { |one| name_of(one) }).first
        Restarts.shown(name) if name
      end

      # Whether an earlier run has left a restart of the resource that this run can deliver.
      def deliverable?(resource)
        restart = @earlier[name_of(resource)]
        !restart.nil? && !resource.noop? && !lacks_turn?(resource, restart) && @run.turns.accepts?(resource, failed: restart['failed'])
      end

      # Called just before the resource is applied. If it is skipped again, or does not get its turn, the restart stays due.
      def deliver(resource)
        return if !deliverable?(resource) || @run.skipped?(resource)

        restart = @earlier.delete(name_of(resource))
        return unless resource.respond_to?(:refresh)

        resource.info("a refresh from #{restart['from']} is pending from an earlier Puppet run")
        notify(resource, resource)
      end

      def notify(source, target)
        event = source.event(name: :futurestore_restart, status: 'success')
        @run.transaction.event_manager.queue_events_for_resource(source, target, :refresh, [event])
      end

      # @param complete [Boolean] whether the run is over and has seen its whole catalog
      def save(complete: false)
        forget_missing if complete
        return if @due == @saved || Puppet[:noop]

        Puppet::Util.replace_file(Restarts.file, 0o600) { |file| file.write(JSON.generate(@due)) }
        @saved = @due.dup
      rescue SystemCallError => e
        Puppet.err("Futurestore: cannot save pending restarts to #{Restarts.file}: #{e.message}")
      end

      private

      def boot_id
        File.read('/proc/sys/kernel/random/boot_id').strip
      rescue SystemCallError
        nil
      end

      # Whether this run has not delivered it. A failed restart is dropped once an operator has released the turn.
      def stays_due?(resource)
        restart = @earlier[name_of(resource)]
        !restart.nil? && (lacks_turn?(resource, restart) || !restart['failed'] || !@run.turns.free?(resource))
      end

      # Whether a turn guards the restart in the node's own catalog, but not in this one.
      def lacks_turn?(resource, restart)
        !whole_catalog? && (Array(restart['turns']) - @run.turns.around(resource).map(&:name)).any?
      end

      # A catalog without futures may not be the node's own: an administrator applies it by hand in between. That of an order never is.
      def whole_catalog?
        !Classes.ordered? && (@run.futures? || Puppet.run_mode.agent?)
      end

      # A resource that is no longer in the node's catalog needs no restart.
      def forget_missing
        return if @due.empty?

        present = @run.transaction.relationship_graph.vertices.to_h { |one| [name_of(one), one] }
        @due = @due.select do |name, restart|
          (present.key?(name) && !lacks_turn?(present[name], restart)) || !(whole_catalog? || outdated?(restart))
        end
      end

      def outdated?(restart)
        Time.now - Time.iso8601(restart['since']) > KEPT_S
      rescue ArgumentError, TypeError
        true
      end

      # Classes only pass a notification on, often to nobody.
      def leads_to_refresh?(target, seen = [])
        return target.respond_to?(:refresh) unless whit?(target)
        return false if seen.include?(target)

        seen << target
        edges = @run.transaction.relationship_graph.adjacent(target, direction: :out, type: :edges)
        edges.any? { |edge| edge.callback == :refresh && leads_to_refresh?(edge.target, seen) }
      end

      def whit?(resource)
        resource.is_a?(Puppet::Type.type(:whit))
      end

      # Puppet marks the begin and the end of a class with a whit each, and both have the class's name as their text.
      def name_of(resource)
        whit?(resource) ? "Whit[#{resource.name}]" : resource.to_s
      end
    end
  end
end
