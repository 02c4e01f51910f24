# frozen_string_literal: true

require_relative 'deferreds'
require_relative 'secrets'
require_relative 'stand_in'

module PuppetX
  module Futurestore
    # A resource with a future in its parameters. Few types can handle an unresolved Deferred, so none gets one: the
    # resource starts as a StandIn without those parameters, and is built again from the values, as if they were
    # literal. It stays the same Ruby object, because the catalog and the graph refer to it.
    class LateResource
      # Prepended to Puppet::Resource.
      module Conversion
        def to_ral
          # A publisher must notice any Deferred's secret, or it would publish it as an ordinary value.
          return super unless Deferreds.lazy?(parameters) && (type == 'Futurestore_value' || Deferreds.in_value(parameters).any?)

          native = Puppet::Type.type(type) unless %w[class defined_type].include?(kind) || stage?
          native ? LateResource.new(native, self).resource : super
        end
      end

      # How a parameter's value is read. The last is from the Resource API.
      GETTERS = %i[value should shouldorig actual_content rs_value].freeze
      # How other resources use these types, and the result until the values are known.
      SERVICES = { schedule: [:match?, true], filebucket: [:bucket, nil] }.freeze
      # The instance variables that survive a build. All others may cache something that lacked the values.
      IDENTITY = %i[@futurestore_late @title @ref @tags @catalog].freeze

      class << self
        attr_reader :listener
        # @return [LateResource, nil] the one whose Deferreds are being resolved
        attr_accessor :resolving

        # @return [LateResource, nil]
        def of(resource)
          resource.futurestore_late if resource.is_a?(StandIn)
        end

        # @param listener [Proc, nil] gets the LateResource whenever the block reads a parameter that depends on a future
        def on_read(listener)
          outer = @listener
          @listener = listener
          yield
        ensure
          @listener = outer
        end

        # @return [Proc] resets the object's instance variables to their present values
        def undo_for(object)
          state = object.instance_variables.to_h { |name| [name, object.instance_variable_get(name)] }
          lambda do |names = state.keys|
            object.instance_variables.each { |name| object.remove_instance_variable(name) }
            state.slice(*names).each { |name, value| object.instance_variable_set(name, value) }
          end
        end
      end

      # @return [Puppet::Type]
      attr_reader :resource
      # @return [Array<Symbol>] the parameters that have a Deferred
      attr_reader :names
      # @return [Hash] the parameters that were set on the stand-in from outside
      attr_reader :assigned
      # @return [Array<String>] the keys whose values the resource was given
      attr_reader :keys
      # @return [Array<String>] what its messages must not quote
      attr_reader :secrets

      # @param type [Class] a Puppet::Type
      # @param declared [Puppet::Resource]
      def initialize(type, declared)
        @declared = declared
        @names = declared.parameters.select { |_, value| Deferreds.lazy?(value) }.keys
        @places = Deferreds.in_value(declared.parameters)
        @resource = type.allocate.extend(StandIn)
        @resource.futurestore_late = self
        @open, @keys, @secrets, @secret_names, @hidden_names = Array.new(5) { [] }
        @assigned = {}
        @errors = {}
        sketch
      end

      def sketching?
        @state == :sketching
      end

      def built?
        @state == :built
      end

      # Whether the present build is for noop, and so may have substitutes for missing values.
      def noop?
        @noop
      end

      # Whether `complete` returns or fails without resolving anything.
      def settled?(noop)
        @errors.key?(false) || @errors.key?(noop)
      end

      def unnamed?
        !built? && (@open & @resource.class.key_attributes).any?
      end

      def secret?
        @secret_names.any? || @places.any?(&:sensitive)
      end

      # @return [Array<Need, LateNeed>]
      def needs
        settled?(false) ? [] : @places.flat_map(&:needs)
      end

      # Resolves the Deferreds, waiting if necessary, and builds the resource. Later calls have the same result.
      # @param noop [Boolean] that of the resource which needs the values
      # @raise [Failure, NotShownInNoop]
      def complete(noop)
        @errors[noop] = LateResource.on_read(nil) { attempt(noop) } unless settled?(noop)
        error = @errors.fetch(false) { @errors[noop] }
        raise error if error
      end

      # The parameter that is being resolved contains this secret.
      def conceal(value)
        @secret_names |= [@resolving_name]
        @secrets |= Secrets.texts(value)
      end

      # The parameter that is being resolved lacks a future's value, so what the node has in its place may be a secret.
      def hide_diff
        @hidden_names |= [@resolving_name]
      end

      def diff_hidden?
        secret? || @hidden_names.any?
      end

      # Sets a parameter of the stand-in. If that takes a missing value, the parameter is left open too.
      def try(name, &setter)
        return yield if essential?(name)

        LateResource.on_read(->(_) { leave_open([name]) }, &setter)
      rescue StandardError
        raise if essential?(name)

        leave_open([name])
      end

      # Not the resource's own `title`, which some types compute from their names.
      # @return [String, nil] an open parameter's value. A name comes from the title, so that references still work
      def substitute(name)
        return unless @resource.class.key_attributes.include?(name)

        (@from_title ||= declaration({}, []).to_hash)[name] || @declared.title
      end

      def leave_open(names = @names)
        added = names.map { |name| name == :name ? @resource.name_var || name : name } - @open
        added.reject { |name| essential?(name) }.each do |name|
          @open << name
          watch(@resource.newattr(name))
        end
      end

      private

      # Puppet cannot handle a resource without these, so a stand-in has their defaults.
      def essential?(name)
        name == :provider || @resource.class.attrtype(name) == :meta
      end

      def sketch
        @state = :sketching
        known = -> { declaration({}, @declared.sensitive_parameters - @names) }
        begin
          @resource.send(:initialize, known.call)
        rescue StandardError
          # The type's own constructor needs a missing parameter.
          @open.clear
          Puppet::Type.instance_method(:initialize).bind(@resource).call(known.call)
        end
        watch_service(*SERVICES[@resource.type]) if SERVICES.key?(@resource.type)
        @state = :waiting
      end

      def declaration(values, sensitive)
        @declared.copy_as_resource.tap do |copy|
          copy.catalog = @declared.catalog
          @names.each { |name| values[name].nil? ? copy.parameters.delete(name) : copy.parameters[name] = values[name] }
          copy.sensitive_parameters = sensitive & copy.parameters.keys
        end
      end

      def watch(parameter)
        late = self
        GETTERS.select { |getter| parameter.respond_to?(getter) }.each do |getter|
          parameter.define_singleton_method(getter) do
            LateResource.listener&.call(late)
            next late.substitute(name) unless late.built?

            # The listener may have built the resource, with new parameters.
            current = resource.parameter(name)
            equal?(current) ? super() : current&.public_send(getter)
          end
        end
      end

      def watch_service(method, meanwhile)
        @resource.define_singleton_method(method) do |*arguments|
          LateResource.listener&.call(futurestore_late)
          futurestore_late.built? ? super(*arguments) : meanwhile
        end
      end

      # @return [Exception, nil]
      def attempt(noop)
        @noop = noop
        # A value that has failed makes it pointless to wait for the others.
        needs.grep(Need).find(&:hopeless?)&.wait(Run.relay) unless noop
        values = Secrets.hiding([self]) { @names.to_h { |name| [name, resolve(name)] } }
        check(values)
        secret? ? Secrets.muted { build_with_secrets(values) } : build(values, @declared.sensitive_parameters)
        @resource.futurestore_hide_diff(@hidden_names)
        nil
      rescue Failure => e
        e
      rescue StandardError => e
        noop ? NotShownInNoop.new("not shown in noop: #{unfit(e)}") : Unfit.new(unfit(e))
      end

      def resolve(name)
        LateResource.resolving = self
        @resolving_name = name
        value = Deferreds.resolved(@declared.parameters[name])
        wrapped = value.is_a?(Puppet::Pops::Types::PSensitiveType::Sensitive)
        conceal(value) if wrapped || @secret_names.include?(name)
        wrapped ? value.unwrap : value
      ensure
        LateResource.resolving = nil
      end

      def check(values)
        # A file takes an array as its content, and writes the last member only.
        if @resource.type == :file && values[:content].is_a?(Array) && (advice = Deferreds.data_advice(@places))
          raise Failure.new(advice, code: 'INVALID_ARGUMENT')
        end

        exposed = @secret_names - @declared.sensitive_parameters - %i[value source command]
        return unless exposed.any? && @resource.type.to_s.start_with?('futurestore_')

        raise Failure.new("#{exposed.first} is visible to other nodes: use a value that is not sensitive", code: 'INVALID_ARGUMENT')
      end

      def build_with_secrets(values)
        begin
          build(values, @declared.sensitive_parameters | @secret_names)
        rescue StandardError
          # The Resource API refuses a Sensitive for an attribute of type String.
          build(values, @declared.sensitive_parameters)
        end
        @secret_names.each { |name| @resource.parameter(name)&.sensitive = true }
      end

      def build(values, sensitive)
        state, provider, title, renamed = @state, @resource.provider, @resource.title, unnamed?
        undo = LateResource.undo_for(@resource)
        undo.call(IDENTITY)
        @state = :built
        @resource.send(:initialize, declaration(values, sensitive))
        @resource.title = title
        # It holds what Puppet has prefetched.
        @resource.provider = provider if provider && @resource.provider.instance_of?(provider.class)
        @assigned.each { |name, value| @resource[name] = value }
        @declared.catalog.send(:create_resource_aliases, @resource) if renamed
        @resource.finish
        @resource.pre_run_check
        @open.each { |name| watch(@resource.parameter(name)) }
      rescue StandardError
        undo.call
        @state = state
        raise
      end

      # The message of a parameter that refuses a value may quote the value.
      def unfit(error)
        return "a sensitive value (redacted) is not valid for its parameter (#{error.class.name})" if secret?

        [Excerpt.of(error.message), Deferreds.data_advice(@places)].compact.join(': ')
      end
    end
  end
end
