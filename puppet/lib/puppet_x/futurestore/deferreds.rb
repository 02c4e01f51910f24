# frozen_string_literal: true

require_relative 'many_need'

module PuppetX
  module Futurestore
    # Tracks the catalog's Deferred values that call a Futurestore function: which futures each one needs, and whether its result is
    # treated as Sensitive.
    module Deferreds
      # Where a function of ours is called from.
      # sensitive: the Deferred is in Sensitive(…). lazy: it is resolved just before its resource. needs: the futures of
      # its awaits. ours: it calls a function of ours, maybe in its arguments. data: the type of its value, if that is not a
      # text. exposed: it is an argument of a function of ours, which may show it to other nodes.
      Place = Struct.new(:sensitive, :lazy, :needs, :ours, :data, :exposed)

      class << self
        # @return [Place, nil] the place of the call that is under way; nil: it is not called by a Deferred
        attr_reader :place

        def at(place)
          outer = @place
          @place = place
          yield
        ensure
          @place = outer
        end

        # @return [Array<Place>] of all Deferred values in a parameter's value that call a function of ours
        def in_value(value)
          case value
          when Puppet::Pops::Evaluator::DeferredValue then [places[value]].compact
          when Array then value.flat_map { |one| in_value(one) }
          when Hash then value.values.flat_map { |one| in_value(one) }
          when Puppet::Pops::Types::PSensitiveType::Sensitive then in_value(value.unwrap)
          else []
          end
        end

        # Whether the value contains any unresolved Deferred.
        def lazy?(value)
          case value
          when String then false
          when Array then value.any? { |one| lazy?(one) }
          when Hash then value.any? { |_, one| lazy?(one) }
          when Puppet::Pops::Types::PSensitiveType::Sensitive then lazy?(value.unwrap)
          else value.is_a?(Puppet::Pops::Evaluator::DeferredValue)
          end
        end

        # Makes the parameter that is being resolved sensitive.
        # @return [Boolean] false: the secret would not be protected
        def conceal(secret, place)
          late = LateResource.resolving
          late&.conceal(secret)
          place&.sensitive || !(late.nil? || place&.exposed)
        end

        # @param kind [Class] Need or ManyNeed
        # @return [Need] of an await with these arguments: the one that the run has waited for, if there is one
        def need(keys, options, kind = Need)
          known = place ? place.needs.map { |one| one.is_a?(LateNeed) ? one.need : one } : []
          known.compact.find { |one| one.instance_of?(kind) && one.of?(keys, options) } || kind.new(keys, options)
        end

        # Resolves the Deferred values in an array or a hash.
        def resolved(value)
          case value
          when Puppet::Pops::Evaluator::DeferredValue then resolved(value.resolve)
          when Puppet::Pops::Types::PBinaryType::Binary then value.binary_buffer
          when Array then value.map { |one| resolved(one) }
          when Hash then value.transform_values { |one| resolved(one) }
          when Puppet::Pops::Types::PSensitiveType::Sensitive
            Puppet::Pops::Types::PSensitiveType::Sensitive.new(resolved(value.unwrap))
          else value
          end
        end

        # @yieldreturn the value, when the resource's turn comes
        # @return [Puppet::Pops::Evaluator::DeferredValue]
        def register(place, &block)
          value = Puppet::Pops::Evaluator::DeferredValue.new(-> { unwrapped(at(place, &block), place) })
          places[value] = place
          value
        end

        # A parameter that fails its resource when the resource's turn comes.
        def failing(message)
          place = Place.new(false, true, [], true)
          register(place) { raise Failure.new(message, code: 'INVALID_ARGUMENT') }
        end

        # @return [String, nil] advice for a parameter that needs a text and got data
        def data_advice(places)
          data = places.map(&:data).compact.first
          return unless data

          "the value has type #{data}, not String, because the future is JSON or several keys were awaited. Convert it " \
            "on the node: Deferred('inline_epp', ['<%= $value %>', { 'value' => Deferred('futurestore::await', …) }]), with " \
            '$value[name] for a single field'
        end

        private

        # When a function returns a Sensitive, Puppet 7 ends the run and Puppet 8 shows the value.
        def unwrapped(result, place)
          place.data = Puppet::Pops::Types::TypeCalculator.singleton.infer(result).simple_name unless result.is_a?(String)
          return result unless result.is_a?(Puppet::Pops::Types::PSensitiveType::Sensitive)
          return result.unwrap if conceal(result, place)

          raise Failure.new('this Deferred returns a sensitive value: wrap the whole parameter value in Sensitive(…) ' \
                            'to keep it out of logs and reports', code: 'INVALID_ARGUMENT')
        end

        def places
          @places ||= ObjectSpace::WeakMap.new
        end
      end
    end
  end
end
