# frozen_string_literal: true

require 'set'

module PuppetX
  module Futurestore
    # The resources of a catalog that belong to a futurestore_turn: its work, which is all that the notification reaches, and its
    # check. In Puppet's graph, a class or a defined type is two marks, for its begin and its end, with its resources between them.
    class TurnSpan
      def self.turn?(resource)
        resource.is_a?(Puppet::Type) && resource.class.name == :futurestore_turn
      end

      # @return [Array<Puppet::Type>] what the turn itself notifies in the manifest, or else the class or defined type around it
      attr_reader :targets
      # @return [Set<Puppet::Type>] the targets and whatever these notify, as far as the check
      attr_reader :work

      # @param graph [Puppet::Graph::RelationshipGraph] as the manifest has it
      def initialize(turn, graph)
        @turn = turn
        @graph = graph
        ways = wrappers
        @targets = [turn, *ways].flat_map { |one| notified_by(one) }.uniq
        @first, @last = bounds(turn.check) if turn.check
        @work = reached.merge(ways)
      end

      # A check that begins before the turn, as a class does that has the turn in it, or before a target, can't come after the work.
      # @return [Puppet::Type, nil] the turn or the target
      def after_check
        return unless @first

        later = after(@first)
        [@turn, *outside_check(@targets)].find { |one| later.include?(one) }
      end

      # The check comes after the turn and its targets, also where the manifest does not say so.
      def order_targets
        put_before_check([@turn, *@targets]) if @first
      end

      # The check comes after the rest of the work, where that makes no cycle.
      def order_work
        put_before_check((@work - after(@first)).to_a) if @first
      end

      # The turn is over when its check is, so what comes later is not its work.
      def limit_work
        @work -= after(@last) if @last
      end

      # @return [Array<Puppet::Type>] the work without what only passes the notification on
      def resources
        @work.reject { |one| mark?(one) || self.class.turn?(one) }
      end

      # Whether the turn reaches the resource only by way of a class or of another resource.
      def indirect?(resource)
        !(mark?(resource) || self.class.turn?(resource) || resource.equal?(@last) || @targets.include?(resource))
      end

      # @return [Array<Puppet::Type>] the turn ends when these have been applied
      def ends
        @last ? [@last] : [@turn, *@work]
      end

      # @return [Array<Puppet::Type>] the resources of the check that do nothing unless they are notified
      def refresh_only
        checks.select { |one| one.class.validattr?(:refreshonly) && one[:refreshonly].to_s == 'true' }
      end

      # @return [Array<Puppet::Type>] if the resource is the end of a class in `until`: those in it that do the checking
      def checks_before(resource)
        return [] unless resource.equal?(@last) && mark?(resource)

        refresh_only.any? ? refresh_only : checks.select { |one| @graph.vertex?(one) }
      end

      private

      def after(resource)
        @graph.futurestore_reach([resource], :out)
      end

      def put_before_check(resources)
        outside_check(resources).each do |one|
          @graph.add_edge(Puppet::Relationship.new(one, @first)) unless @graph.edge?(one, @first)
        end
      end

      def outside_check(resources)
        resources - checks - marks_in_check
      end

      def bounds(check)
        @graph.vertex?(check) ? [check, check] : [mark("admissible_#{check.ref}"), mark("completed_#{check.ref}")]
      end

      # @return [Array<Puppet::Type>] the resource in `until`, and all that it contains
      def checks
        @turn.check ? [@turn.check, *@turn.catalog.downstream_from_vertex(@turn.check).keys] : []
      end

      def marks_in_check
        checks.reject { |one| @graph.vertex?(one) }.flat_map { |one| bounds(one) }
      end

      def reached
        found = Set.new
        coming = @targets.dup
        while (one = coming.shift)
          next unless found.add?(one)

          coming << mark(one.name.sub('admissible_', 'completed_')) if mark?(one) && one.name.start_with?('admissible_')
          next unless one.respond_to?(:refresh)

          # Turns in a row guard the same restart. One that comes after a restart guards another one.
          coming.concat(notified_by(one).reject { |target| self.class.turn?(target) && !self.class.turn?(one) })
        end
        found
      end

      # A turn that nothing follows can stand in a class or a defined type, which passes the notification on in its place.
      # @return [Array<Puppet::Type>] the marks for their ends, as far out as the first one that notifies something
      def wrappers
        level = @graph.adjacent(@turn, direction: :out)
        return [] unless level.all? { |one| end_mark?(one) }

        found = []
        until level.empty?
          found |= level
          return found if level.any? { |one| notified_by(one).any? }

          level = level.flat_map { |one| @graph.adjacent(one, direction: :out) }.select { |one| end_mark?(one) } - found
        end
        []
      end

      # Each resource also notifies the end of the class that it stands in.
      def notified_by(resource)
        edges = @graph.adjacent(resource, direction: :out, type: :edges).select { |edge| edge.callback == :refresh }
        edges.map(&:target).uniq.reject { |one| end_mark?(one) }
      end

      def end_mark?(resource)
        mark?(resource) && resource.name.start_with?('completed_')
      end

      def mark(name)
        @marks ||= @graph.vertices.select { |one| mark?(one) }.to_h { |one| [one.name, one] }
        @marks.fetch(name)
      end

      def mark?(resource)
        resource.is_a?(Puppet::Type.type(:whit))
      end
    end
  end
end
