# frozen_string_literal: true

module PuppetX
  module Futurestore
    # A class of Puppet whose internals the module relies on.
    class Place
      # @param owner [Class]
      # @param hook [Module, nil] the extension that is prepended to it
      # @param signatures [Hash{Symbol => Integer, Range}] the methods that are overridden or called, and their numbers of arguments
      # @param variables [Array<Symbol>] the instance variables that are used
      # @yieldreturn an instance that should have these variables
      def initialize(owner, hook, signatures, variables = [], &instance)
        @owner = owner
        @hook = hook
        @signatures = signatures
        @variables = variables
        @instance = instance
      end

      # @return [Array<String>] what this Puppet lacks, or has in another form
      def mismatches
        names = @signatures.reject { |name, count| fits?(name, count.is_a?(Range) ? count : count..count) }.keys
        names = @variables - @instance.call(@owner).instance_variables if names.empty? && @instance
        names.map { |name| "#{@owner}##{name}" }
      end

      def patch
        @owner.prepend(@hook) if @hook
      end

      private

      # An override must accept whatever Puppet may pass. A call needs only its own arguments to be accepted.
      def fits?(name, used)
        return false unless defines?(@owner, name)

        kinds = parameter_kinds(@owner.instance_method(name))
        least = kinds.count(:req)
        accepted = least..(kinds.include?(:rest) ? Float::INFINITY : least + kinds.count(:opt))
        return accepted.cover?(used) && !kinds.include?(:keyreq) unless @hook && defines?(@hook, name)

        kinds.include?(:rest) ? accepted.cover?(used) : accepted == used && (kinds - %i[req opt block]).empty?
      end

      # Another module's wrapper may just pass all arguments on.
      def parameter_kinds(method)
        kinds = method.parameters.map(&:first)
        kinds.first == :rest && method.owner != @owner && method.super_method ? parameter_kinds(method.super_method) : kinds
      end

      def defines?(place, name)
        place.method_defined?(name) || place.private_method_defined?(name)
      end
    end
  end
end
