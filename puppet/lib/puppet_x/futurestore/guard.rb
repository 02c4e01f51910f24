# frozen_string_literal: true

require 'set'
require_relative 'late_resource'
require_relative 'module_versions'
require_relative 'reboots'

module PuppetX
  module Futurestore
    # Determines which resources a futurestore_turn guards, and which ones check them. In Puppet's graph, a class or a defined type is a
    # pair of markers (whits) with its resources between them.
    class Guard
      def self.turn?(resource)
        resource.is_a?(Puppet::Type) && resource.class.name == :futurestore_turn
      end

      # @return [Puppet::Type] the futurestore_turn
      attr_reader :resource
      # @return [Array<Puppet::Type>] what the manifest names: in `guards`, or with an arrow from the turn or from its wrapper
      attr_reader :targets

      # @param graph [Puppet::Graph::RelationshipGraph] as the manifest has it
      def initialize(resource, graph)
        raise Puppet::Error, ModuleVersions::TOO_OLD unless resource.class.validattr?(:reboot)

        @resource = resource
        @graph = graph
        named = resource.guarded
        notified = [resource, *(wrappers if named.empty?)].flat_map { |one| notified_by(one) }.uniq
        @targets = notified | named
        # Without an arrow, a turn with `guards` is only a declaration: a notification of its class is no reason to take it.
        @own = named.any? && notified.empty? ? [] : [resource]
        @direct = reach(notified) { |one| !plain?(one) } + named + @own
        @work = reach(notified) { |one| one.respond_to?(:refresh) } + @direct
        @first, @last = bounds(resource.check) if resource.check
        declared_reboots.each { |one| one.extend(Reboots::Declared) }
      end

      def name
        @resource[:name]
      end

      # @return [String, nil] a turn is set up before the first resource, so it cannot wait for its own settings
      # @raise [Puppet::Error] if a service might restart unguarded
      def late_fault
        names = LateResource.of(@resource)&.names.to_a & @resource.class.parameters
        return if names.empty?

        fault = "a turn cannot wait for its #{names.join(' or ')}: read the value with futurestore::lookup instead"
        (names & %i[guards reboot]).any? ? raise(Puppet::Error, "#{@resource.ref}: #{fault}") : fault
      end

      # @return [String, nil] why the turn cannot work as the manifest has it
      def fault
        early_check || unclear_reboot
      end

      def order_targets
        put_before_check(@own + @targets)
      end

      def order_work
        put_before_check(@work)
      end

      # The notification may travel on to the check and beyond. The turn is over by then.
      def limit_work
        @work -= (after(@last) + checks) - @direct if @last
      end

      def covers?(one)
        @work.include?(one)
      end

      # Whether the resource is in `guards`.
      def names?(one)
        @resource.guarded.include?(one)
      end

      # Whether a refresh of the resource needs the turn.
      def guards?(one)
        covers?(one) && one.respond_to?(:refresh) && !mark?(one)
      end

      # @return [Array<Puppet::Type>] the resources that can change the node in this turn
      def work
        @work.select { |one| plain?(one) }
      end

      # @return [Array<Puppet::Type>] the guarded resources that the manifest names, itself or by their class
      def services
        @direct.select { |one| plain?(one) && guards?(one) }
      end

      # @return [Array<Puppet::Type>] the services whose refresh cannot reboot the machine, not even through what they notify
      def repeatable
        services.reject { |one| Reboots.possible?(one) || notifies_reboot?(one) }
      end

      # @return [Array<Puppet::Type>] the turn ends when Puppet is past these
      def ends
        [*@work, @last].compact
      end

      # @return [Array<Puppet::Type>] the resources of the check that do nothing unless they are notified
      def probes
        checks.select { |one| one.class.validattr?(:refreshonly) && one[:refreshonly].to_s == 'true' }
      end

      # @return [Array<Puppet::Type>] at least one of these must be applied to show that the node is healthy
      def proofs
        return services unless @last

        probes.any? ? probes : checks.select { |one| @graph.vertex?(one) }
      end

      # @return [Array<Puppet::Type>] the resource in `until`, and all that it contains
      def checks
        @checks ||= @resource.check ? [@resource.check, *@resource.catalog.downstream_from_vertex(@resource.check).keys] : []
      end

      private

      def early_check
        return unless @first

        inside = checks.flat_map { |one| bounds(one) }
        early = (@own + (@targets - inside)).find { |one| after(@first).include?(one) }
        early && "#{@resource.check.ref} in until starts before #{early.equal?(@resource) ? 'this turn' : early}, so it " \
                 "cannot check the restart: specify a resource that can be applied afterwards, such as Exec['healthy']"
      end

      def reboot
        @resource[:reboot]
      end

      def declared_reboots
        return [] unless reboot

        reboot == true ? services.select { |one| one.type == :exec } : @resource.reboots
      end

      # If the wrong exec were taken for the reboot, the turn would wait for a boot that never comes.
      def unclear_reboot
        execs = declared_reboots
        return if reboot != true || execs.one? || (execs.empty? && services.any? { |one| one.type == :reboot })

        "reboot => true needs exactly one guarded exec, but this turn has #{execs.empty? ? 'none' : execs.join(', ')}: " \
          "specify the one that reboots, as in reboot => Exec['reboot']"
      end

      # Unlike `reach`, this also leaves the resource's class, and passes other turns. It waits for no awaited command.
      def notifies_reboot?(resource)
        found = Set.new
        coming = [resource]
        while (one = coming.shift)
          notified = @graph.adjacent(one, direction: :out, type: :edges).select { |edge| edge.callback == :refresh }.map(&:target)
          coming.concat(notified.select { |target| target.respond_to?(:refresh) && found.add?(target) })
        end
        LateResource.on_read(nil) { found.any? { |target| Reboots.possible?(target) } }
      end

      def after(one)
        @graph.futurestore_reach([one], :out)
      end

      # Adds no edge that would close a cycle.
      def put_before_check(resources)
        return unless @first

        (resources.to_set - after(@first) - [@first]).each do |one|
          @graph.add_edge(Puppet::Relationship.new(one, @first)) unless @graph.edge?(one, @first)
        end
      end

      def bounds(one)
        @graph.vertex?(one) ? [one, one] : [mark("admissible_#{one.ref}"), mark("completed_#{one.ref}")]
      end

      # @yieldreturn [Boolean] whether the resource passes a notification on
      def reach(start)
        found = Set.new
        coming = start.dup
        while (one = coming.shift)
          next unless found.add?(one) && yield(one)

          coming << mark(one.name.sub('admissible_', 'completed_')) if mark?(one, 'admissible_')
          # Turns in a row guard the same restart. A turn that follows a restart guards another one.
          coming.concat(notified_by(one).reject { |target| Guard.turn?(target) && !Guard.turn?(one) })
        end
        found
      end

      # A turn without an arrow of its own can be wrapped in a class or a defined type that has one.
      # @return [Array<Puppet::Type>] the end marks of the innermost wrapper that notifies something
      def wrappers
        level = @graph.adjacent(@resource, direction: :out)
        return [] unless level.all? { |one| mark?(one, 'completed_') }

        seen = []
        until level.empty? || level.any? { |one| notified_by(one).any? }
          seen |= level
          level = level.flat_map { |one| @graph.adjacent(one, direction: :out) }.select { |one| mark?(one, 'completed_') } - seen
        end
        level
      end

      # Each resource also notifies the end of its own class, which is ignored here.
      def notified_by(one)
        edges = @graph.adjacent(one, direction: :out, type: :edges).select { |edge| edge.callback == :refresh }
        edges.map(&:target).uniq.reject { |target| mark?(target, 'completed_') }
      end

      def mark(name)
        @marks ||= @graph.vertices.select { |one| mark?(one) }.to_h { |one| [one.name, one] }
        @marks.fetch(name)
      end

      def mark?(one, kind = '')
        one.is_a?(Puppet::Type.type(:whit)) && one.name.start_with?(kind)
      end

      def plain?(one)
        !mark?(one) && !Guard.turn?(one)
      end
    end
  end
end
