# frozen_string_literal: true

require 'set'

module PuppetX
  module Futurestore
    # Puts resources behind all waiting ones that precede them. An edge for each pair would be quadratic, and a chain through the held
    # resources would let the failure of one skip the others. So the edges meet in gates, which are markers (whits) that do nothing:
    #
    #   file1, file2 -> gate1 -> exec1
    #   gate1, file3 -> gate2 -> exec2, exec3
    class Gates
      NONE = [].freeze

      def initialize(run)
        @run = run
        # Gate => what it stands for.
        @parts = {}.compare_by_identity
        # Resource => the gates before it.
        @holders = {}.compare_by_identity
      end

      # The manifest's relationships win: no resource is put behind one that depends on it.
      # @param waiting [Array<Array(Integer, Puppet::Type)>] by position in the manifest
      # @param later [Array<Array(Integer, Puppet::Type)>] likewise
      # @param start [Puppet::Type] the marker at which their container starts. Nothing before it can depend on them
      # @param finish [Puppet::Type] the marker at which it ends
      # @return [Array<Puppet::Type>] those of `later` that are behind a waiting resource
      def connect(waiting, later, start, finish)
        front = []
        before = Set[start].compare_by_identity
        later.filter_map do |position, resource|
          front << waiting.shift.last while waiting.any? && waiting.first.first < position
          free, dependent = split(front, dependents_among(front, resource, before, finish))
          next if free.empty?

          front = [join(free, resource), *dependent]
          hold(resource, front.first)
          resource
        end
      end

      def holds?(resource)
        @holders.fetch(resource, NONE).any? { |one| graph.futurestore_pending?(one) }
      end

      # @return [Set<Puppet::Type>] the resource, and what precedes it without the edges that were added here
      def required_by(resource)
        found = Set[resource]
        coming = [resource]
        while (one = coming.pop)
          coming.concat((graph.direct_dependencies_of(one) - @holders.fetch(one, NONE)).select { |other| found.add?(other) })
        end
        found
      end

      # Lets a prerequisite that has become known during the run precede the resource, though manifest order has put it behind.
      def make_way(prerequisite, resource)
        dependents = graph.futurestore_reach([resource], :out) << resource
        required_by(prerequisite).select { |one| @holders.key?(one) && dependents.include?(one) }.each do |held|
          holders = @holders.delete(held).each { |gate| graph.futurestore_unlink(gate, held) }
          free = split(holders, dependents).first.select { |one| graph.futurestore_pending?(one) }
          hold(held, join(free, held)) if free.any?
        end
      end

      private

      def hold(resource, holder)
        graph.futurestore_link(holder, resource)
        (@holders[resource] ||= []) << holder
      end

      def graph
        @run.transaction.relationship_graph
      end

      # @param before [Set] the front and its prerequisites, as far as they were needed yet
      # @return [Set] the resource, and what depends on it on the way to the front
      def dependents_among(front, resource, before, finish)
        found = Set[resource].compare_by_identity
        return found if graph.direct_dependents_of(resource).all? { |one| one.equal?(finish) }

        graph.futurestore_extend(before, front, :in)
        coming = [resource]
        while (one = coming.pop)
          coming.concat(graph.direct_dependents_of(one).select { |other| before.include?(other) && found.add?(other) })
        end
        found
      end

      # A gate that depends on the resource is taken apart, because its other parts still hold it.
      def split(front, dependents)
        free, dependent, coming = [], [], front.dup
        while (one = coming.pop)
          next free << one unless dependents.include?(one)

          @parts.key?(one) ? coming.concat(@parts[one]) : dependent << one
        end
        [free, dependent]
      end

      def join(parts, resource)
        # An edge from the resource itself would pass for a relationship of the manifest.
        return parts.first if parts.one? && @parts.key?(parts.first)

        gate = Puppet::Type.type(:whit).new(name: "futurestore_gate_#{@parts.size}", catalog: resource.catalog)
        graph.futurestore_add_beside(resource, gate)
        parts.each { |one| graph.futurestore_link(one, gate) }
        @parts[gate] = parts
        gate
      end
    end
  end
end
