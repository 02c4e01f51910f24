# frozen_string_literal: true

require_relative 'hooks' unless defined?(PuppetX::Futurestore::Hooks)
require_relative 'module_versions'

module PuppetX
  module Futurestore
    # Implements the manifest functions and their shared rules: where they may be called, noop mode, and sensitive values.
    module Functions
      # These resources have no previous value that a diff could show.
      STATELESS_TYPES = %i[notify exec].freeze

      class << self
        def await(scope, keys, options)
          deferred_only(scope, 'futurestore::await')
          need = Deferreds.need(keys, options)
          return shown_in_noop('await', need) if noop?

          awaited('await', need)
        rescue ArgumentError => e
          raise Failure.new("futurestore::await: #{e.message}", code: 'INVALID_ARGUMENT')
        end

        # @return [Hash{String => Any}] the keys and their values
        def list(scope, pattern, options)
          deferred_only(scope, 'futurestore::list')
          need = Deferreds.need(pattern, options, ManyNeed)
          return shown_in_noop('list', need) if noop?

          awaited('list', need)
        rescue ArgumentError => e
          raise Failure.new("futurestore::list: #{e.message}", code: 'INVALID_ARGUMENT')
        end

        # @return [String] the name of the node that has the key
        def claim(scope, key, options)
          deferred_only(scope, 'futurestore::claim')
          only(options, 'futurestore::claim', %w[ttl])
          relay = Run.relay
          return holder_in_noop(relay, key) if noop?

          holder = relay.patiently { relay.claim(key, options['ttl'] && Durations.ms(options['ttl'], 'ttl')) }
          SeenValues.current.forget(key) if holder == Puppet[:certname]
          holder
        rescue ArgumentError => e
          raise Failure.new("futurestore::claim: #{e.message}", code: 'INVALID_ARGUMENT')
        end

        def get(scope, key, options)
          deferred_only(scope, 'futurestore::get')
          only(options, 'futurestore::get', %w[default])
          relay = Run.relay
          # A node's first run in noop has not brought the relay.
          return unknown_in_noop(key) if noop? && !relay.present?

          future = SeenValues.current.future(key, relay) || Inputs.deferred.reading('key', key) { relay.patiently { relay.future(key) } }
          Inputs.deferred.key(key, future)
          return value('get', SeenValues.current.take(future)) if future && future['state'] == 'resolved'
          return substitute(key, options['default']) if options.key?('default')

          raise Failure.new("#{key} has no value#{": it is #{future['state']}" if future} (set a default, or use " \
                            'futurestore::await)', code: 'NO_VALUE')
        end

        # @return [String] the key
        def declare(scope, key, options)
          deferred_only(scope, 'futurestore::declare')
          only(options, 'futurestore::declare', %w[deadline])
          return key if noop?

          deadline_ms = options['deadline'] && Durations.ms(options['deadline'], 'deadline')
          run = Run.current
          raise Failure.new('futurestore::declare needs preprocess_deferred = false', code: 'INVALID_ARGUMENT') unless run

          run.promises.promise(key, deadline_ms: deadline_ms)
          key
        rescue ArgumentError => e
          raise Failure.new("futurestore::declare: #{e.message}", code: 'INVALID_ARGUMENT')
        end

        private

        # The compiler of a Puppet server does not have the agent's relay, and must not wait.
        def deferred_only(scope, name)
          return ModuleVersions.check if Deferreds.place || scope.compiler.is_a?(Puppet::Parser::ScriptCompiler)

          raise Puppet::ParseError, "#{name} cannot be called during compilation, only on the Puppet agent: write Deferred('#{name}', [...])"
        end

        def only(options, name, known)
          unknown = options.keys - known
          return if unknown.empty?

          raise Failure.new("#{name}: unknown option #{unknown.first.inspect} (valid options: #{known.join(', ')})", code: 'INVALID_ARGUMENT')
        end

        def noop?
          LateResource.resolving ? LateResource.resolving.noop? : Puppet[:noop]
        end

        # The relay's cache may name an earlier holder, so it is not used.
        def holder_in_noop(relay, key)
          future = relay.future(key, cached: false) if relay.present?
          future && future['state'] == 'resolved' ? Values.to_puppet(future) : unknown_in_noop(key)
        rescue Failure => e
          raise unless e.code == 'UNAVAILABLE' && !e.is_a?(RelayUnreachable)

          unknown_in_noop(key)
        end

        # Noop shows a value that is there, and does not wait for one that is not.
        def shown_in_noop(name, need)
          relay = Run.relay
          return awaited(name, need) if need.there?(relay)

          # The Need may be from an older version of the module (see ModuleVersions).
          need.default? && need.respond_to?(:missing?) && need.missing?(relay) ? substitute(need, need.default) : unknown_in_noop(need)
        rescue Failure => e
          raise e if e.code == 'INVALID_ARGUMENT'

          e.code == 'FUTURE_REJECTED' && need.default? ? substitute(need, need.default) : unknown_in_noop(need)
        end

        def awaited(name, need)
          found = nil
          result = need.value(Run.relay) { |futures| may_be_shown(name, found = futures) }
          found ? result : substitute(need, result)
        end

        def unknown_in_noop(missing)
          substitute(missing, "(not known in noop: #{missing})")
        end

        # Only a value says whether it is a secret, so without one a diff could show the secret that the node has. The module's own
        # resources hide stored secrets themselves.
        # @return [Object] `result`
        def substitute(missing, result)
          late = LateResource.resolving
          return result if late.nil? || STATELESS_TYPES.include?(late.resource.type) || late.resource.type.to_s.start_with?('futurestore_')

          late.resource.info("changes are redacted, because #{Excerpt.of(missing)} has no known value and may be a secret")
          # The LateResource may be from an older version of the module (see ModuleVersions).
          late.respond_to?(:hide_diff) ? late.hide_diff : late.conceal(nil)
          result
        end

        def value(name, future)
          may_be_shown(name, [future])
          Values.to_puppet(future)
        end

        def may_be_shown(name, futures)
          LateResource.resolving&.keys&.concat(futures.map { |one| one['key'] })
          secret = futures.find { |one| one['sensitive'] && !Deferreds.conceal(Values.to_puppet(one), Deferreds.place) }
          return unless secret

          key = secret['key']
          raise Failure.new("#{key} is sensitive: write Sensitive(Deferred('futurestore::#{name}', ['#{key}'])), with Sensitive around " \
                            'the whole parameter value, to keep it out of logs and reports', code: 'INVALID_ARGUMENT')
        end
      end
    end
  end
end
