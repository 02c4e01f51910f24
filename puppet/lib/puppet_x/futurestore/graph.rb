# frozen_string_literal: true

require 'set'
require_relative 'publish_first'
require_relative 'run'

module PuppetX
  module Futurestore
    # Prepended to Puppet::Graph::RelationshipGraph, which decides which resource is next.
    module Graph
      def traverse(options = {})
        return super unless (run = Run.of_graph(self))

        run.waiting.refuse_own_deadlocks
        run.turns.order(self)
        PublishFirst.prioritize(run, self)
        return super unless run.futures?

        run.preparation.start
        prepare = ->(one) { @futurestore_postponed = !run.preparation.prepare(one) { options[:pre_process]&.call(one) } }
        super(options.merge(pre_process: prepare)) { |resource| yield resource unless @futurestore_postponed }
      end

      # A postponed resource returns to the queue, at once or when its new prerequisites finish.
      def finish(resource)
        return super unless @futurestore_postponed

        @futurestore_postponed = false
        enqueue(resource) if direct_dependencies_of(resource).all? { |one| @done[one] }
      end

      def next_resource
        run = Run.of_graph(self)
        return super unless run&.awaits?

        ready = []
        while (resource = super)
          free = run.free?(resource)
          return resource if free && ready.empty?

          ready << resource
          break if free
        end
        return if ready.empty?

        chosen = run.next_of(ready)
        enqueue(*ready.reject { |one| one.equal?(chosen) })
        chosen
      end

      # Gives the resources priority over all others, and keeps their order. Puppet's own priorities start at [1]; these are [0, n].
      def futurestore_move_to_front(resources)
        priority = Puppet::Graph::Key.new.down
        resources.sort_by { |one| resource_priority(one) }.each { |one| @prioritizer.record_priority_for(one, priority = priority.next) }
      end

      # Whether Puppet has yet to reach the resource.
      def futurestore_pending?(resource)
        vertex?(resource) && !@done[resource]
      end

      # Puppet's own `dependents` is recursive, and keeps a list for each resource on the way. A long chain overflows its stack.
      # @param direction [Symbol] out: all that comes after one of the resources; in: all that comes before one
      # @return [Set<Puppet::Type>]
      def futurestore_reach(resources, direction)
        found = Set.new
        coming = resources.to_a.dup
        while (one = coming.pop)
          adjacent(one, direction: direction).each { |other| coming << other if found.add?(other) }
        end
        found
      end
    end
  end
end
