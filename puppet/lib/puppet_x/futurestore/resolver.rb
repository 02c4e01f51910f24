# frozen_string_literal: true

require_relative 'classes'
require_relative 'late_resource'
require_relative 'text_awaits'

module PuppetX
  module Futurestore
    # Prepended to Puppet::Pops::Evaluator::DeferredResolver, which turns a catalog's Deferreds into lazily resolved values. Records which
    # futures each one needs, and corrects or flags those that Puppet would handle wrongly.
    module Resolver
      # The functions that wait.
      NEEDS = { 'futurestore::await' => Need, 'futurestore::list' => ManyNeed }.freeze
      PREFIX = 'futurestore::'

      # Extends the loader in which Puppet looks for functions. For `puppet apply` it does not look among the plugins that the
      # agent has fetched, and a node with a Puppet server has this module nowhere else.
      module Plugins
        # Only names that start with it are looked for there.
        attr_writer :futurestore_prefix

        # @param typed_name [Puppet::Pops::Loader::TypedName]
        def find(typed_name)
          super || (futurestore_plugins.load_typed(typed_name) if typed_name.name.start_with?(@futurestore_prefix))
        end

        private

        def futurestore_plugins
          @futurestore_plugins ||= begin
            loaders = environment.loaders
            Puppet::Pops::Loader::ModuleLoaders.cached_loader_from(loaders.puppet_system_loader, loaders)
          end
        end
      end

      def resolve_futures(catalog)
        SeenValues.start_catalog
        loaders = @compiler.loaders
        unless loaders.puppet_cache_loader
          loaders.private_environment_loader.extend(Plugins).futurestore_prefix = futurestore_involved?(catalog) ? '' : PREFIX
        end
        # An administrator's own choice counts.
        @futurestore_late = !Puppet.settings.set_by_config?(:preprocess_deferred)
        catalog.resources.each { |resource| futurestore_mark(resource) }
        # A compiled catalog has its sensitive values without their Sensitive, and lists the names of their parameters.
        @futurestore_secrets = catalog.resources.each_with_object({}.compare_by_identity) do |resource, secrets|
          resource.sensitive_parameters.each { |name| secrets[resource.parameters[name.to_sym]] = true }
        end
        super
      end

      def resolve(value)
        secret = value.is_a?(Puppet::Pops::Types::PSensitiveType::Sensitive) || @futurestore_secrets&.key?(value)
        return super unless secret

        begin
          @futurestore_sensitive = @futurestore_sensitive.to_i + 1
          super
        ensure
          @futurestore_sensitive -= 1
        end
      end

      # The arguments of a Deferred may be Deferred too. The resource gets the value of the outermost one, so that one needs
      # whatever its arguments need.
      #
      # Some versions of Puppet resolve all Deferreds before the run. Then only what needs a function of ours is resolved later: not
      # every type can work with a Deferred value, and Puppet shows a secret that such a value turns out to be.
      def resolve_future(future)
        outer = @futurestore_place
        exposed = @futurestore_exposed
        before = @preprocess_deferred
        @preprocess_deferred = before && !(@futurestore_late && futurestore_ours?(future))
        place = Deferreds::Place.new(outer ? outer.sensitive : @futurestore_sensitive.to_i.positive?, !@preprocess_deferred, [],
                                     future.name.start_with?(PREFIX), nil, exposed)
        @futurestore_exposed ||= place.ours
        @futurestore_place = place
        value = Deferreds.at(place) { super }
        futurestore_needs(future, place, NEEDS[future.name]) if NEEDS.key?(future.name) && place.lazy
        lazy = value.instance_of?(Puppet::Pops::Evaluator::DeferredValue)
        # Functions in Puppet's own language need the compiler's context.
        lazy && place.ours ? Deferreds.register(place) { @compiler.with_context_overrides { value.resolve } } : value
      ensure
        @preprocess_deferred = before
        @futurestore_place = outer
        @futurestore_exposed = exposed
        if outer && place
          outer.needs.concat(place.needs)
          outer.ours ||= place.ours
        end
      end

      private

      def futurestore_involved?(catalog)
        Classes.ordered? || catalog.resources.any? { |one| one.type.start_with?('Futurestore_') || futurestore_ours?(one.parameters.values) }
      end

      def futurestore_ours?(value)
        case value
        when @deferred_class then value.name.start_with?(PREFIX) || futurestore_ours?(value.arguments)
        when Array then value.any? { |one| futurestore_ours?(one) }
        when Hash then futurestore_ours?(value.to_a)
        when Puppet::Pops::Types::PSensitiveType::Sensitive then futurestore_ours?(value.unwrap)
        else false
        end
      end

      # An await in a text fails its resource, not the run: a Deferred value is not validated before its turn comes.
      def futurestore_mark(resource)
        texts = resource.parameters.transform_values { |value| TextAwaits.find(value) }.compact
        in_title = TextAwaits.find(resource.title)
        return if texts.empty? && in_title.nil?
        # Classes and defined types have no turn. The resources in them are marked themselves.
        return unless (type = Puppet::Type.type(resource.type))

        texts.each { |name, text| futurestore_set(resource, name, Deferreds.failing(TextAwaits.advice(name, text))) }
        futurestore_set(resource, type.key_attributes.first, Deferreds.failing(TextAwaits.title_advice(in_title))) if in_title
      end

      # In a catalog from a server, resources without parameters share one frozen hash.
      def futurestore_set(resource, name, value)
        resource.instance_variable_set(:@parameters, resource.parameters.dup) if resource.parameters.frozen?
        resource.parameters[name] = value
      end

      # Arguments that are wrong give no need: the await itself says what is wrong with them.
      def futurestore_needs(future, place, kind)
        arguments = map_arguments(future.arguments)
        if Deferreds.lazy?(arguments)
          place.needs << LateNeed.new(kind) { arguments.map { |one| resolve_lazy_args(one) } }
        else
          place.needs << kind.new(*arguments)
        end
      rescue ArgumentError
        nil
      end
    end
  end
end
