# frozen_string_literal: true

require_relative 'late_resource'

module PuppetX
  module Futurestore
    # Handles the resources that a type generates before the run starts, when no future is known yet. A `tidy` without
    # its `age` would delete too much, so a type that needs a value for that fails. The exception is a type that fills in
    # its resources at its turn, as concat does.
    class Generated
      # Prepended to Puppet::Transaction::AdditionalResourceGenerator.
      module Generator
        def generate_additional_resources(resource)
          resource.extend(Parent) if resource.respond_to?(:generate) && futurestore_preparation
          super
        end

        # Preparation may interrupt it, and concat would keep its half-built content. A plain file generates nothing.
        def eval_generate(resource)
          return super if !resource.respond_to?(:eval_generate) || resource.type == :file || !futurestore_preparation

          undo = LateResource.undo_for(resource)
          super.tap { undo = nil }
        ensure
          undo&.call
        end

        private

        def add_resources(generated, parent)
          futurestore_preparation&.pass_secrets(parent, generated)
          LateResource.on_read(nil) { super }
        end

        def futurestore_preparation
          run = Run.current
          run.preparation if run&.transaction&.catalog.equal?(@catalog) && run.preparation.late.any?
        end
      end

      # Extends a resource that generates others.
      module Parent
        def generate
          Run.current.preparation.generated.record(self) { super }
        end
      end

      def initialize(run)
        @run = run
        @children = {}.compare_by_identity
        # Parent => the LateResource that it has read too early, and its own `generate`.
        @unfinished = {}.compare_by_identity
      end

      # @return [Array<Puppet::Type>, nil] the resources that the parent completes at its turn
      def filled_by(parent)
        @children[parent]
      end

      # @return [Array<Puppet::Type>] the block's resources, or none if the parent must fail
      def record(parent, &generate)
        own = LateResource.of(parent)
        # Its resources would be applied before it has its values.
        return refuse(parent, own) if own && parent.depthfirst?

        # Generated resources inherit metaparameters such as noop, of which a stand-in has only the defaults.
        missing = own if own&.names&.any? { |name| Puppet::Type.metaparam?(name) }
        fills = parent.respond_to?(:eval_generate)
        listener = ->(owner) { fills ? missing = owner : throw(:futurestore_too_early, refuse(parent, owner)) }
        children = [catch(:futurestore_too_early) { LateResource.on_read(listener, &generate) }].flatten.compact
        obstacle = missing || unnamed_among(children) unless fills || children.empty?
        return refuse(parent, obstacle) if obstacle
        return children unless fills

        @unfinished[parent] = [missing, generate] if missing
        @children[parent] = children
      rescue StandardError
        missing ? refuse(parent, missing) : raise
      end

      # Passes the parent's values on to the resources that it has generated without them.
      # @raise [Failure]
      def update(parent)
        missing, generate = @unfinished[parent]
        return unless missing

        fresh = [generate.call].flatten.compact
        raise Failure.new(advice(parent, missing), code: 'INVALID_ARGUMENT') if fresh.map(&:ref) != @children[parent].map(&:ref)

        @children[parent].zip(fresh) do |child, model|
          (model.original_parameters.to_a - child.original_parameters.to_a).each { |name, value| child[name] = value }
        end
      rescue Failure
        raise
      rescue StandardError => e
        raise Unfit, e.message
      end

      private

      # A purge would remove the very thing whose name is still unknown.
      def unnamed_among(children)
        purged = children.select { |child| child.purging? || child.deleting? }.map(&:type).uniq
        @run.preparation.late.find { |late| purged.include?(late.resource.type) && late.unnamed? }
      end

      def refuse(parent, owner)
        @run.add_fault(parent, advice(parent, owner))
        []
      end

      def advice(parent, owner)
        "#{parent.type} chooses what it manages before the Puppet run starts, so it cannot wait for #{owner.names.join(' or ')} " \
          "of #{owner.resource.ref}: read the value with futurestore::lookup instead"
      end
    end
  end
end
