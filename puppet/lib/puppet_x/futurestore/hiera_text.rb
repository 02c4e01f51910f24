# frozen_string_literal: true

# This file requires no other one of the module: a Puppet server may have loaded those from an environment with another version.
require 'puppet'

module PuppetX
  module Futurestore
    # Keeps Hiera from expanding `%{…}` in the value of a future, with which its producer could read any Hiera key. Escaping is not
    # enough, because Hiera expands the result of each `%{variable}` and `%{lookup('key')}` again.
    module HieraText
      START = '%{'

      # Prepended to Puppet::Pops::Lookup::Invocation, whose `with` surrounds each step of a lookup.
      module Invocation
        def with(step, subject)
          steps = HieraText.steps
          return super unless steps
          # Directly inside an interpolation, the subject is a result, and not Hiera data.
          return subject if step == :interpolate && steps.last == :interpolate

          begin
            steps.push(step)
            super
          ensure
            steps.pop
          end
        end
      end

      class << self
        # If the value has a `%{`, Hiera expands no result again in the rest of this compilation. A manifest may change the value
        # before Hiera sees it, so it cannot be recognized.
        # @return [Object] the value
        def protect(name, value)
          return value if steps || escaped(value) == value

          refuse(name, 'because it is first read inside another interpolation') if interpolating?
          Puppet::Pops::Lookup::Invocation.prepend(Invocation)
          scope&.compiler&.instance_variable_set(:@futurestore_hiera_steps, [])
          refuse(name, "in Puppet #{Puppet.version}") unless steps && results_stay_text?

          Puppet.warn_once('futurestore', "hiera #{name}", "#{name} contains #{START}, which stays text. In such a compilation, Hiera " \
            'does not expand the result of any interpolation again', :default, :default)
          value
        end

        # @return [Object] Hiera data that expands to the value
        def escaped(value)
          case value
          when String then value.gsub(START, "%{literal('%')}{")
          when Array then value.map { |one| escaped(one) }
          when Hash then escaped(value.to_a).to_h
          else value
          end
        end

        # @return [Array<Symbol>, nil] the steps that Hiera is in. nil: this compilation needs no protection
        def steps
          scope&.compiler&.instance_variable_get(:@futurestore_hiera_steps)
        end

        private

        def scope
          Puppet.lookup(:global_scope) { nil }
        end

        def refuse(name, reason)
          raise Puppet::Error, "#{name} contains #{START}, which Hiera could expand #{reason}: use a value without it"
        end

        # `steps` would lack an interpolation that has already started, so its result would pass for Hiera data.
        def interpolating?
          caller_locations.any? { |frame| frame.label.to_s.include?('interpolate_string') }
        end

        # The patch relies on Hiera's internals.
        def results_stay_text?
          invocation = Puppet::Pops::Lookup::Invocation.new(scope, { 'outer' => '%{inner}', 'inner' => 'expanded' })
          Object.new.extend(Puppet::Pops::Lookup::Interpolation).interpolate('%{outer}', invocation, false) == '%{inner}'
        end
      end
    end
  end
end
