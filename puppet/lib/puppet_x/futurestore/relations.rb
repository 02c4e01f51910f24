# frozen_string_literal: true

require_relative 'run'

module PuppetX
  module Futurestore
    # Extends what Puppet does with a resource before applying it, while its Deferred values are still unresolved.
    module Relations
      # Prepended to Puppet::Type. A type works out its automatic relationships (a file's folder, the files in an exec's
      # command) from its parameters. Where it cannot do that with a Deferred, Puppet would end the run and name no resource.
      module Automatic
        def autorelation(kind, catalog = nil)
          super
        rescue StandardError => e
          raise if Run.current.nil? || Deferreds.in_resource(self).empty?

          Run.current.add_fault(self, Relations.fault(self, e))
          []
        end
      end

      # Prepended to Puppet::Transaction::AdditionalResourceGenerator.
      module Generator
        def eval_generate(resource)
          run = Run.current
          run ? run.generating(resource) { super } : super
        end
      end

      # @return [String] why the resource cannot be applied, and what to do
      def self.fault(resource, error)
        known = Deferreds.in_resource(resource).map(&:fault).compact.first
        return known if known

        deferred = resource.enum_for(:eachparameter).select { |one| Deferreds.in_value(one.value).any? }.map(&:name).join(' and ')
        if resource.type != :exec
          return "Puppet #{Puppet.version} does not accept a Deferred for #{deferred} here (#{error.class.name})"
        end

        "in Puppet #{Puppet.version}, exec does not accept a Deferred for #{deferred}. Pass the value in the environment: " \
          "environment => Deferred('sprintf', ['VALUE=%s', Deferred('futurestore::await', …)]), and use \"$VALUE\" in the command " \
          'with provider => shell'
      end
    end
  end
end
