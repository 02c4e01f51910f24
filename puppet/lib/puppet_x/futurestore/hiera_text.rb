# frozen_string_literal: true

# This file requires no other one of the module: a Puppet server may have loaded those from an environment with another version.
require 'puppet'

module PuppetX
  module Futurestore
    # Keeps Hiera from expanding `%{…}` in the value of a future, with which its producer could read any Hiera key. Escaping is not
    # enough, because Hiera expands the result of each `%{variable}` and `%{lookup('key')}` again.
    module HieraText
      START = '%{'
      # Expands to START. The empty interpolation tells it from an escape in the site's own data.
      ESCAPE = %q(%{literal('%')}%{"::"}{)

      # Prepended to Puppet::Pops::Lookup::Invocation, whose `with` surrounds each step of a lookup.
      module Invocation
        def with(step, subject)
          origins = HieraText.origins
          return super unless origins

          step == :interpolate ? origins.interpolation(subject, top_key) { super } : origins.other_step { super }
        end
      end

      # Decides, for one compilation, what happens to a result that Hiera is about to expand again:
      #
      #   all of its `%{` are from futures               it stays text
      #   Hiera has made it from the site's own data     it is expanded, as without futures
      #   anything else, such as a manifest's variable   the compilation fails, because a manifest may have changed a future's value
      class Origins
        # `kept`: how many `%{` of futures its output has. nil: unknown
        Interpolation = Struct.new(:kept)

        def initialize
          @names = []
          @texts = []
          # An Interpolation, or nil for any other step.
          @steps = []
          # Hiera's outputs => :site or :future. Equal strings can have different origins.
          @outputs = {}.compare_by_identity
        end

        def add(name, texts)
          @names |= [name]
          @texts = (@texts | texts.map { |text| comparable(text) }).sort_by { |text| -text.size }
        end

        def other_step(&block)
          within(nil, &block)
        end

        def interpolation(subject, key, &block)
          # Directly inside an interpolation, the subject is a result, and not Hiera data.
          outer = @steps.last
          return expand(Interpolation.new(subject.scan(ESCAPE).size), &block) unless outer
          return expand_again(outer, &block) if @outputs[subject] == :site

          refuse(key) unless @outputs[subject] == :future || copied?(subject)
          outer.kept &&= outer.kept + subject.scan(START).size
          subject
        end

        private

        def within(step)
          @steps.push(step)
          yield
        ensure
          @steps.pop
        end

        def expand(step, &block)
          output = within(step, &block)
          if step.kept&.zero? then @outputs[output] = :site
          elsif step.kept == output.scan(START).size then @outputs[output] = :future
          end
          output
        end

        def expand_again(outer, &block)
          before = outer.kept
          # An alias leaves the block with `return`, and with a value of any origin.
          outer.kept = nil
          inner = Interpolation.new(0)
          expand(inner, &block).tap { outer.kept = before && inner.kept && (before + inner.kept) }
        end

        # Whether each `%{` is part of a future's whole text. One without a `}` is too short to be recognized inside other text.
        def copied?(subject)
          text = comparable(subject)
          @texts.include?(text) || !@texts.grep(/%\{.*\}/m).reduce(text) { |rest, one| rest.gsub(one, ' ') }.include?(START)
        end

        def comparable(text)
          text.b.downcase.strip
        end

        def refuse(key)
          raise Puppet::Error, "#{key ? "the Hiera key #{key}" : 'hiera.yaml'} interpolates text with #{START} that may come from " \
                               "#{@names.join(' or ')}, so Hiera must not expand it: publish a value without #{START}, or build " \
                               'that string in the manifest'
        end
      end

      class << self
        # If the value has a `%{`, Hiera's results are checked in the rest of this compilation.
        # @return [Object] the value
        def protect(name, value)
          texts = strings(value).select { |text| text.include?(START) }
          return value if texts.empty?

          start(name) unless origins
          origins.add(name, texts)
          value
        end

        # @return [Object] Hiera data that expands to the value
        def escaped(value)
          case value
          when String then value.gsub(START, ESCAPE)
          when Array then value.map { |one| escaped(one) }
          when Hash then escaped(value.to_a).to_h
          else value
          end
        end

        # @return [Origins, nil] nil: this compilation needs no protection
        def origins
          scope&.compiler&.instance_variable_get(:@futurestore_hiera_origins)
        end

        private

        def strings(value)
          value.is_a?(Array) || value.is_a?(Hash) ? value.to_a.flat_map { |one| strings(one) } : [value].grep(String)
        end

        def start(name)
          refuse(name, 'because it is first read inside another interpolation') if interpolating?
          Puppet::Pops::Lookup::Invocation.prepend(Invocation)
          refuse(name, "in Puppet #{Puppet.version}") unless scope && results_stay_text?
          reset
        end

        def reset
          scope.compiler.instance_variable_set(:@futurestore_hiera_origins, Origins.new)
        end

        def scope
          Puppet.lookup(:global_scope) { nil }
        end

        def refuse(name, reason)
          raise Puppet::Error, "#{name} contains #{START}, which Hiera could expand #{reason}: use a value without it"
        end

        # Origins would lack an interpolation that has already started, so its result would pass for Hiera data.
        def interpolating?
          caller_locations.any? { |frame| frame.label.to_s.include?('interpolate_string') }
        end

        # The patch relies on Hiera's internals.
        def results_stay_text?
          reset.add('a test', ['%{inner}'])
          invocation = Puppet::Pops::Lookup::Invocation.new(scope, { 'outer' => '%{inner}', 'inner' => 'expanded' })
          Object.new.extend(Puppet::Pops::Lookup::Interpolation).interpolate(['%{outer}', ESCAPE], invocation, true) == ['%{inner}', START]
        end
      end
    end
  end
end
