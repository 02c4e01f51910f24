# frozen_string_literal: true

require_relative 'late_resource'

module PuppetX
  module Futurestore
    # Adds the relationships that become known during the run, such as that of a file to its awaited owner.
    class Relations
      NONE = [].freeze
      REFRESH = { callback: :refresh, event: :ALL_EVENTS }.freeze

      def initialize(run)
        @run = run
        @sources = {}.compare_by_identity
      end

      # A resource that copies a local file relies on manifest order, which a file that waits does not keep.
      # @yieldparam file [Puppet::Type] a file with a future, whenever a `source` that names it is read
      def watch_sources(&on_read)
        files = @run.preparation.late.map(&:resource).select { |one| one.type == :file }.to_h { |one| [one[:path], one] }
        return if files.empty?

        @run.transaction.catalog.resources.each do |resource|
          next unless (source = resource.parameter(:source))

          named = Array(source.value).grep(String).filter_map { |path| files[local_path(path)] }
          next if named.empty?

          @sources[resource] = named
          source.define_singleton_method(:value) { named.each(&on_read).then { super() } }
        end
      end

      # @return [Array<Puppet::Type>] the files with futures that the resource's `source` names
      def sources_of(resource)
        @sources.fetch(resource, NONE)
      end

      # @return [Boolean] false: the resource has a new prerequisite, which Puppet has yet to apply
      # @raise [Failure]
      def add_automatic(resource)
        resource.autobefore.each { |edge| put_before(resource, edge.target, nil) }
        resource.autonotify.each { |edge| put_before(resource, edge.target, REFRESH) }
        (resource.autorequire.map { |edge| put_after(edge.source, resource) } +
          resource.autosubscribe.map { |edge| put_after(edge.source, resource, REFRESH) }).all?
      rescue Failure
        raise
      rescue StandardError => e
        raise resource.noop? ? NotShownInNoop.new("not shown in noop: #{Excerpt.of(e.message)}") : Unfit.new(e.message)
      end

      # Like Puppet's automatic relationships, it gives way to the manifest's.
      # @return [Boolean] whether the resource can be applied now
      def put_after(earlier, resource, label = nil)
        last = end_of(earlier)
        return true if last.nil? || last.equal?(resource) || graph.edge?(last, resource)

        pending = graph.futurestore_pending?(last)
        if pending && graph.futurestore_reach([resource], :out).include?(last)
          return true if gates.required_by(last).include?(resource)

          gates.make_way(last, resource)
        end

        graph.futurestore_link(last, resource, label)
        @run.restarts.notify(earlier, resource) if label && !pending && @run.transaction.resource_status(earlier).changed?
        !pending
      end

      private

      def graph
        @run.transaction.relationship_graph
      end

      def gates
        @run.manifest_order.gates
      end

      def local_path(source)
        source.start_with?('file:') ? Puppet::Util.uri_unescape(source.sub(%r{\Afile:/+}, '/')) : source
      end

      def put_before(resource, later, label)
        first = graph.vertex?(later) ? later : marker(graph.vertices, "admissible_#{later.ref}")
        return if first.nil? || graph.edge?(resource, first) || gates.required_by(resource).include?(first)
        return graph.futurestore_link(resource, first, label) if graph.futurestore_pending?(first)

        raise Failure.new("with its value, this resource must precede #{later.ref}, which was already applied: add " \
                          "#{label ? 'notify' : 'before'} => #{later.type.capitalize}['#{later.title}']", code: 'INVALID_ARGUMENT')
      end

      # A class, and a resource that has generated others, ends with a marker.
      def end_of(resource)
        return marker(graph.vertices, "completed_#{resource.ref}") unless graph.vertex?(resource)
        return resource if resource.type == :file && !LateResource.on_read(nil) { resource.recurse? }

        marker(graph.direct_dependents_of(resource), "completed_#{resource.title}") || resource
      end

      def marker(resources, name)
        resources.find { |one| one.type == :whit && one.name == name }
      end
    end
  end
end
