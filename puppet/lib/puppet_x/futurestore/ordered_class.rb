# frozen_string_literal: true

require 'json'
require_relative 'compiler_relay'
require_relative 'hiera_text'
require_relative 'values'

module PuppetX
  module Futurestore
    # Runs on the Puppet server. A node that executes an order requests a catalog with the fact `futurestore_order`, which only identifies
    # the order. The order itself is read from the store, under the certname of the node's certificate, so a node cannot get a class that
    # was not ordered for it.
    #
    # The catalog contains only the ordered class. From site.pp, node blocks and the node classifier it keeps the variables, resource
    # defaults and passive resources, because classes and Hiera may depend on them. Only this catalog's compiler is extended.
    module OrderedClass
      # By this tag the agent knows that it has got what it asked for.
      TAG = 'futurestore_order'
      # Resources that change nothing on a node. Others name them, often by a default such as File { backup => 'main' }.
      PASSIVE = %w[Filebucket Schedule Stage].freeze
      # Without `notify`: if that were dropped, a restart would be lost, and nothing would say so.
      ORDERING = %i[require before subscribe].freeze

      class << self
        # @param wanted [String] RUN/ORDER/NUMBER, where the number is that of the class in the order. Equal orders are carried out
        #   together: then there are several, with spaces in between, and one that goes on is enough
        # @param socket [String, nil] that of this machine's relay. nil: the one in the settings
        def compile(compiler, wanted, socket)
          refuse('futurestore::orders() must be called before any declaration in site.pp') if declared?(compiler)

          node = compiler.node.trusted_data['certname']
          section = section_of(CompilerRelay.at(socket), node, wanted.to_s.split)
          check_class(section['name'], compiler.environment)
          # A plan can pass on what another node has printed.
          HieraText.protect("a parameter of #{section['name']}", section['parameters'])
          compiler.extend(self)
          compiler.futurestore_section = section
        rescue Failure => e
          refuse("the Puppet server cannot read the order: #{e.message}")
        end

        private

        # Puppet would add the place in site.pp, which is not to blame.
        def refuse(problem)
          raise Puppet::PreformattedError, problem
        end

        def declared?(compiler)
          !compiler.resources.all? { |one| one.stage? || one.title == :main }
        end

        def section_of(relay, node, wanted)
          problem = nil
          wanted.each do |name|
            run, order, number = name.split('/')
            key = "nodes/#{node}/orders/#{run}/#{order}"
            future = relay.future(key)
            problem = problem_with(future, relay.future("#{key}/result"), node)
            return class_in(future, number.to_i) unless problem

            problem = "cannot compile order #{run}/#{order} for #{node}: #{problem}"
          end
          refuse(problem || 'the fact futurestore_order is empty')
        end

        def problem_with(order, result, node)
          return 'the order does not exist' unless order && order['state'] == 'resolved'
          # Policies should not let it write its orders in the first place.
          return 'the order was written by the node itself' if order['producer'].to_s.split(':', 2).last == node

          'the order is not in progress' unless result && result['state'] == 'pending'
        end

        def class_in(order, number)
          work = JSON.parse(Values.bytes(order))['work']
          section = work['sections'][number - 1] if work['kind'] == 'apply' && number.positive?
          return section if section && section['kind'] == 'class'

          refuse("order #{order['key']} has no class at position #{number}")
        end

        def check_class(name, environment)
          return if environment.known_resource_types.find_hostclass(name)

          near = nearest(name, environment)
          refuse("there is no class #{name} in the environment #{environment.name}#{": did you mean #{near}?" if near}")
        end

        # @return [String, nil] the class whose name differs least, by the files of the modules
        def nearest(name, environment)
          names = environment.modules.flat_map do |one|
            Dir.glob("#{one.manifests}/**/*.pp").map do |file|
              parts = file.delete_prefix("#{one.manifests}/").delete_suffix('.pp').split('/')
              [one.name, *(parts == ['init'] ? [] : parts)].join('::')
            end
          end
          best = names.min_by { |other| distance(name, other) }
          best if best && distance(name, best) <= [2, name.length / 4].max
        end

        # Of Levenshtein.
        def distance(one, other)
          row = (0..other.length).to_a
          one.each_char.with_index(1) do |char, index|
            diagonal = row[0]
            row[0] = index
            other.each_char.with_index(1) do |other_char, column|
              changed = diagonal + (char == other_char ? 0 : 1)
              diagonal = row[column]
              row[column] = [changed, row[column] + 1, row[column - 1] + 1].min
            end
          end
          row.last
        end
      end

      attr_writer :futurestore_section

      # Whether the code that is being evaluated is outside the ordered class.
      def futurestore_omits?
        !@futurestore_declares
      end

      def add_resource(scope, resource)
        @futurestore_passive ||= {}
        if @futurestore_declares
          # A class that is only ever ordered may have its own resource of that name.
          replaced = @futurestore_passive.delete(resource.ref)
          @catalog.remove_resource(resources.delete(replaced)) if replaced
          futurestore_classify(resource) if resource.class?
          super
        elsif PASSIVE.include?(resource.type)
          @futurestore_passive[resource.ref] = resource
          # A node block is not in the catalog, so it can't contain the resource.
          super(topscope, resource)
        end
      end

      def add_relationship(relationship)
        ends = [relationship.source, relationship.target].flatten
        super if @futurestore_declares || ends.all? { |one| one.is_a?(Puppet::Resource) && one.stage? && findresource(one.ref) }
      end

      def add_collection(collection)
        super if @futurestore_declares
      end

      def add_override(override)
        super if @futurestore_declares
      end

      def evaluate_classes(classes, scope, lazy_evaluate = true)
        @futurestore_declares ? super : []
      end

      # Puppet calls it last of all that is the node's own.
      def evaluate_node_classes
        scope = @node_scope || topscope
        # `require` in a node block asks for a class that is left out.
        [topscope, scope].each { |one| one.resource.delete(:require) }
        @futurestore_declares = true
        @catalog.tag(TAG)
        # Puppet finds a class also as ::name, but its parameters only without these colons.
        evaluate_classes({ @futurestore_section['name'].delete_prefix('::') => @futurestore_section['parameters'] }, scope, false)
      end

      protected

      # A default such as Package { require => Exec['apt-update'] } can name a resource that is left out.
      def finish
        site = [topscope, @node_scope].compact.map(&:source)
        resources.each do |resource|
          resource.parameters.values_at(*ORDERING).compact.each do |parameter|
            next unless site.include?(parameter.source)

            parameter.value = [parameter.value].flatten.compact.select { |other| findresource(other.to_s) }
          end
        end
        super
      end

      private

      # Without the node classifier's parameters, a class would revert to its defaults. Metaparameters may name omitted resources.
      def futurestore_classify(resource)
        definition = resource.resource_type
        classified = node.classes[definition.name] if node.classes.is_a?(Hash)
        return unless classified.is_a?(Hash)

        classified.slice(*definition.arguments.keys).each do |name, value|
          resource[name] = value unless resource.parameters.key?(name.to_sym)
        end
      end
    end
  end
end
