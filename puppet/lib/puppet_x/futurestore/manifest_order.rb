# frozen_string_literal: true

require 'set'
require_relative 'gates'
require_relative 'publish_first'

module PuppetX
  module Futurestore
    # Within one class or defined type, keeps a service, an exec, and a publisher without a prerequisite behind an earlier resource that
    # waits. They start, run or announce something, and so rely on what the manifest has set up before.
    #
    # It adds edges to Puppet's graph. So a held resource is skipped if the wait fails, and deadlock detection knows what it is behind.
    class ManifestOrder
      NONE = [].freeze

      # @return [Gates]
      attr_reader :gates

      # @param run [Run]
      def initialize(run)
        @run = run
        @gates = Gates.new(run)
        # What counts as waiting: also a defined type or a class with such a resource, and what requires one from elsewhere.
        @waiting = Set.new.compare_by_identity
        # All vertices that come after a wait.
        @delayed = Set.new.compare_by_identity
        @candidates = {}.compare_by_identity
      end

      # Called before the first resource, and for a wait that turns out later.
      # @param turn [Boolean] the wait is for a turn. It holds up no turn's work, because the node may already have that turn
      def hold_behind(resources, turn: false)
        fresh = {}.compare_by_identity
        resources.each { |one| mark(one, fresh) }
        until resources.empty?
          mark_dependents(resources, fresh)
          resources = fresh.flat_map { |container, waiting| hold(container, waiting, turn) }
          fresh.clear
        end
      end

      # @param waiting [Array<Puppet::Type>] resources that precede the publisher
      # @return [String, nil] how to publish earlier, if only manifest order keeps the publisher behind one of them
      def advice(publisher, waiting)
        required = @gates.required_by(publisher)
        return if waiting.all? { |one| required.include?(one) } || !(held = required.find { |one| @gates.holds?(one) })

        held.equal?(publisher) ? 'set publish_first => true, or move it before the wait' : "move #{held.ref} before the wait, or into another class"
      end

      private

      def catalog
        @run.transaction.catalog
      end

      def graph
        @run.transaction.relationship_graph
      end

      # @param fresh [Hash] container => its resources that were not known to wait
      def mark(resource, fresh)
        return unless @waiting.add?(resource)

        containers(resource).each do |container|
          (fresh[container] ||= []) << resource
          mark(container, fresh)
        end
      end

      def mark_dependents(resources, fresh)
        graph.futurestore_extend(@delayed, resources, :out).each do |earlier|
          graph.direct_dependents_of(earlier).each do |later|
            next if later.type == :whit && !later.name.start_with?('admissible_')

            mark(declared(later), fresh) if delays?(declared(earlier), declared(later))
          end
        end
      end

      # Whether the prerequisite makes the resource wait while its neighbours need not. An earlier neighbour holds them itself, and
      # a container that starts after a wait delays all of them.
      def delays?(prerequisite, resource)
        return false if prerequisite.type == :whit || catalog.edge?(prerequisite, resource)

        containers(resource).any? do |container|
          next false if catalog.edge?(container, prerequisite) && positions.fetch(prerequisite, 0) <= positions.fetch(resource, 0)

          @waiting.include?(prerequisite) || !@delayed.include?(start_of(container))
        end
      end

      # @return [Array<Puppet::Type>] the resources that it has put behind the waiting ones
      def hold(container, waiting, turn)
        later = candidates(container).select { |_, one| graph.futurestore_pending?(one) && !(turn && @run.turns.around(one).any?) }
        return NONE if later.empty?

        earlier = waiting.filter_map { |one| [positions[one], end_of(one)] if positions.key?(one) && graph.futurestore_pending?(end_of(one)) }
        @gates.connect(earlier.sort_by(&:first), later, start_of(container), end_of(container))
      end

      # A turn waits with its restart, or the node would keep others from restarting in the meantime.
      # @return [Array<Array(Integer, Puppet::Type)>] by position in the manifest
      def candidates(container)
        @candidates[container] ||= begin
          contents = catalog.adjacent(container, direction: :out).select { |one| positions.key?(one) && keeps_order?(one) }
          contents.sort_by { |one| positions[one] }.flat_map do |one|
            turns = @run.turns.around(one).map(&:resource).select { |turn| catalog.edge?(container, turn) }
            [*turns, one].map { |held| [positions[one], held] }
          end
        end
      end

      # A turn's check follows its restart at once, for the same reason.
      def keeps_order?(resource)
        return !prerequisite?(resource) && !PublishFirst.enabled?(@run, resource) if resource.type == :futurestore_value

        %i[service exec].include?(resource.type) && !@run.turns.check?(resource) && !for_relay.include?(resource)
      end

      # No wait ends without the relay.
      # @return [Set<Puppet::Type>] its service, and what that requires
      def for_relay
        @for_relay ||= catalog.resource(:service, Run::RELAY_SERVICE)&.then { |relay| @gates.required_by(relay) } || NONE
      end

      # Whether the manifest says what the publisher depends on. Only an automatic relationship has the event NONE.
      def prerequisite?(publisher)
        graph.adjacent(publisher, direction: :in, type: :edges).any? do |edge|
          edge.event != :NONE && !catalog.edge?(declared(edge.source), publisher)
        end
      end

      def containers(resource)
        catalog.adjacent(resource, direction: :in).reject { |one| one.type == :stage }
      end

      def positions
        @positions ||= catalog.resources.each_with_index.with_object({}.compare_by_identity) { |(one, index), all| all[one] = index }
      end

      # In Puppet's graph, a container is a pair of markers.
      def markers
        @markers ||= graph.vertices.select { |one| one.type == :whit }.to_h { |one| [one.name, one] }
      end

      def start_of(container)
        markers["admissible_#{container.ref}"]
      end

      def end_of(resource)
        graph.vertex?(resource) ? resource : markers["completed_#{resource.ref}"]
      end

      # @return [Puppet::Type] for a container's marker, the container
      def declared(vertex)
        @declared ||= positions.keys.reject { |one| graph.vertex?(one) }.each_with_object({}.compare_by_identity) do |container, all|
          all[start_of(container)] = all[end_of(container)] = container
        end
        @declared.fetch(vertex, vertex)
      end
    end
  end
end
