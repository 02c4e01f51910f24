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

        run.turns.order(self)
        run.manifest_order.hold_behind(vertices.select { |one| run.preparation.needs_of(one).any? }) if run.awaits?
        run.waiting.refuse_own_deadlocks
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
        run&.awaits? ? run.order.next_resource { super() } : super
      end

      # Puppet takes a resource with a new prerequisite out of its queue.
      def add_relationship(_earlier, later, *)
        Run.of_graph(self)&.order&.withdraw(later)
        super
      end

      # Adds a relationship, also while the graph is traversed.
      def futurestore_link(earlier, later, label = nil)
        add_relationship(earlier, later, label)
        # Puppet then counts the unfinished prerequisites again.
        blockers.delete(later)
      end

      def futurestore_unlink(earlier, later)
        edges_between(earlier, later).each { |edge| remove_edge!(edge) }
        blockers.delete(later)
        enqueue(later) if direct_dependencies_of(later).all? { |one| @done[one] }
      end

      def futurestore_add_beside(resource, added)
        add_vertex(added, @prioritizer.generate_priority_contained_in(resource, added))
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
        Set.new.tap { |found| futurestore_extend(found, resources.flat_map { |one| adjacent(one, direction: direction) }, direction) }
      end

      # Adds the resources and all that they reach to a set. The search stops at what the set already has.
      # @return [Array<Puppet::Type>] what it has added
      def futurestore_extend(found, resources, direction)
        added = resources.select { |one| found.add?(one) }
        # The iteration includes what it appends.
        added.each { |one| added.concat(adjacent(one, direction: direction).select { |other| found.add?(other) }) }
      end
    end
  end
end
