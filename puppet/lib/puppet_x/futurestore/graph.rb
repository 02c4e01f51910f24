# frozen_string_literal: true

require 'set'
require_relative 'run'

module PuppetX
  module Futurestore
    # Prepended to Puppet::Graph::RelationshipGraph, which decides which resource is next.
    module Graph
      def traverse(*)
        Run.of_graph(self)&.turns&.order(self)
        super
      end

      def next_resource
        run = Run.of_graph(self)
        return super unless run&.awaits?

        ready = []
        while (resource = super)
          ready << resource
          break if run.free?(resource)
        end
        return if ready.empty?

        chosen = run.next_of(ready)
        enqueue(*ready.reject { |one| one.equal?(chosen) })
        chosen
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
