# frozen_string_literal: true

require 'set'
require_relative 'generated'
require_relative 'late_resource'
require_relative 'relations'
require_relative 'seen_values'

module PuppetX
  module Futurestore
    # Gives a resource its values when Puppet reaches it. Only then can it turn out that the resource needs more: the
    # value of another resource, as concat does of its fragments, or a prerequisite that a value names. It is then
    # postponed, so that Puppet still waits last.
    class Preparation
      NONE = [].freeze

      # @return [Array<LateResource>]
      attr_reader :late
      # @return [Generated]
      attr_reader :generated

      def initialize(run, order)
        @run = run
        @order = order
        @late = run.transaction.catalog.resources.filter_map { |one| LateResource.of(one) }
        @generated = Generated.new(run)
        @relations = Relations.new(run)
        # Puppet::Type => the LateResources whose values it uses, besides its own.
        @sources = {}.compare_by_identity
        # Of those, the ones that may still lack a value, and the reverse. A concat file can have a thousand.
        @open_sources = {}.compare_by_identity
        @readers = {}.compare_by_identity
        @errors = {}.compare_by_identity
        @dropped = Set.new.compare_by_identity
        @prepare_read = ->(owner) { read(@resource, owner) unless owner.resource.equal?(@resource) }
        @apply_read = ->(owner) { read_now(@resource, owner) unless owner.resource.equal?(@resource) }
      end

      # Called before the first resource.
      def start
        @relations.watch_sources { |file| follow(file) if LateResource.listener.equal?(@prepare_read) }
      end

      # @return [Array<Need, LateNeed>] the futures that the resource is known to need
      def needs_of(resource)
        @open_sources[resource]&.reject! { |owner| owner.settled?(false) }
        needs = [LateResource.of(resource), *@open_sources[resource]].compact.flat_map(&:needs)
        resource.respond_to?(:futurestore_need?) && LateResource.of(resource)&.built? != false ? needs << resource.need : needs
      end

      # Whether nothing that the resource's values go into is applied. With --tags file, Puppet skips a concat, but not
      # its file.
      def unused?(resource)
        transaction = @run.transaction
        transaction.futurestore_blocked?(resource) ||
          [resource, *@generated.filled_by(resource)].all? { |one| transaction.futurestore_left_out?(one) }
      end

      # @return [Exception, nil] why the resource cannot be applied
      def error(resource)
        @errors[resource]
      end

      # Whether the resource did not get its values, because it was to be skipped.
      def dropped?(resource)
        @dropped.include?(resource)
      end

      # @yield Puppet's own preparation: prefetching and generating
      # @return [Boolean] false: it is postponed
      def prepare(resource)
        @resource = resource
        outcome = catch(:futurestore_unprepared) do
          Secrets.hiding(holders(resource)) { LateResource.on_read(@prepare_read) { steps(resource) { yield } } }
          :prepared
        end
        @errors[resource] = outcome if outcome.is_a?(Exception)
        @dropped << resource if outcome == :dropped
        @order.forget(resource) if outcome == :postponed
        outcome != :postponed
      end

      def applying(resource)
        return yield if @late.empty?

        @resource = resource
        Secrets.hiding(holders(resource)) do
          LateResource.on_read(@apply_read) { yield }
        ensure
          Secrets.redact_records(resource, @run.transaction) if Secrets.hiding?
        end
      end

      # What a resource generates from a secret is secret too. Puppet and older versions of concat would show its diff.
      def pass_secrets(parent, children)
        secret = holders(parent).select(&:diff_hidden?)
        return if secret.empty?

        children.each do |child|
          secret.each { |owner| add_source(child, owner) }
          child.properties.each { |property| property.sensitive = true }
        end
      end

      private

      def holders(resource)
        own = LateResource.of(resource)
        own ? [own, *@sources[resource]] : @sources.fetch(resource, NONE)
      end

      # @return [Boolean] whether it is new
      def add_source(reader, owner)
        return false unless (@readers[owner] ||= Set.new.compare_by_identity).add?(reader)

        [@sources, @open_sources].each { |sources| (sources[reader] ||= []) << owner }
        true
      end

      # Not an exception, which Puppet or the type would rescue.
      def stop(outcome)
        throw :futurestore_unprepared, outcome
      end

      def steps(resource)
        fault = @run.fault(resource)
        stop(unused?(resource) ? :dropped : Failure.new(fault, code: 'INVALID_ARGUMENT')) if fault
        LateResource.of(resource)&.then { |own| complete(resource, own) }
        @relations.sources_of(resource).each { |file| follow(file) }
        # These read other resources. Later, they could only wait on the spot.
        @run.transaction.futurestore_left_out?(resource) if resource.parameter(:schedule)
        resource.bucket if resource.type == :file && resource.parameter(:backup)
        yield
      end

      def complete(resource, own)
        stop(:dropped) if unused?(resource)
        noop = resource.noop?
        first = !own.settled?(noop)
        use(own, noop)
        @run.transaction.futurestore_prefetch_again(resource)
        @generated.update(resource)
        stop(:postponed) unless @relations.add_automatic(resource)
        # The values may have changed the resource's noop, its provider or the keys that it waits for.
        stop(:postponed) if first && ((own.names & %i[noop provider]).any? || resource.respond_to?(:futurestore_need?))
      rescue Failure, NotShownInNoop => e
        stop(e)
      end

      def use(owner, noop)
        earlier = owner.settled?(noop)
        owner.complete(noop)
        owner.keys.each { |key| SeenValues.current.check(key, @run.relay) } if earlier
      ensure
        @readers[owner]&.each { |reader| @order.forget(reader) } unless earlier
      end

      def read(reader, owner)
        LateResource.on_read(nil) do
          stop(:dropped) if unused?(reader)
          if add_source(reader, owner)
            Secrets.include_holder(owner)
            @run.manifest_order.hold_behind([reader])
            wait_for(reader) unless owner.settled?(reader.noop?)
          end
          use(owner, reader.noop?)
        end
      rescue Unfit => e
        # The message may quote the owner's parameters, so only the owner reports it.
        owner.resource.err(e.message) if unused?(owner.resource)
        stop(e.exception("needs #{owner.resource.ref}, which has refused its value"))
      rescue Failure, NotShownInNoop => e
        stop(e.exception("needs #{owner.resource.ref}: #{e.message}"))
      end

      # A provider that reads another resource cannot be interrupted, so it waits on the spot.
      def read_now(reader, owner)
        return if @dropped.include?(reader)

        Secrets.include_holder(owner)
        use(owner, reader.noop?)
      end

      def wait_for(reader)
        @order.forget(reader)
        @run.waiting.refuse_own_deadlocks([reader])
        stop(:postponed) unless @order.ready?(reader)
      end

      def follow(file)
        @run.manifest_order.hold_behind([@resource])
        stop(:postponed) unless @relations.put_after(file, @resource)
        stop(:dropped) if @run.transaction.futurestore_blocked?(@resource)
      end
    end
  end
end
