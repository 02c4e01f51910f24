# frozen_string_literal: true

require_relative 'hooks' unless defined?(PuppetX::Futurestore::Hooks)
require_relative 'module_versions'

module PuppetX
  module Futurestore
    # Implements the manifest functions and their shared rules: where they may be called, noop mode, and sensitive values.
    module Functions
      class << self
        def await(scope, keys, options)
          deferred_only(scope, 'futurestore::await')
          need = Deferreds.need(keys, options)
          return shown_in_noop(need) if noop?

          awaited(need, Run.relay)
        rescue ArgumentError => e
          raise Failure.new("futurestore::await: #{e.message}", code: 'INVALID_ARGUMENT')
        end

        # @return [Hash{String => Any}] the keys and their values
        def list(scope, pattern, options)
          deferred_only(scope, 'futurestore::list')
          need = Deferreds.need(pattern, options, ManyNeed)
          return shown_in_noop(need) if noop?

          need.value(Run.relay) { |futures| may_be_shown('list', futures) }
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
          return options.fetch('default') { "(not known in noop: #{key})" } if noop? && !relay.present?

          future = SeenValues.current.future(key, relay) || Inputs.deferred.reading('key', key) { relay.patiently { relay.future(key) } }
          Inputs.deferred.key(key, future)
          return value('get', SeenValues.current.take(future)) if future && future['state'] == 'resolved'
          return options['default'] if options.key?('default')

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
          unknown = "(not known in noop: #{key})"
          future = relay.future(key, cached: false) if relay.present?
          future && future['state'] == 'resolved' ? Values.to_puppet(future) : unknown
        rescue Failure => e
          raise unless e.code == 'UNAVAILABLE' && !e.is_a?(RelayUnreachable)

          unknown
        end

        # Noop shows a value that is there, and does not wait for one that is not.
        def shown_in_noop(need)
          relay = Run.relay
          return unknown_in_noop(need) unless need.there?(relay)

          awaited(need, relay)
        rescue Failure => e
          raise e if e.code == 'INVALID_ARGUMENT'

          unknown_in_noop(need)
        end

        def awaited(need, relay)
          found = nil
          need.value(relay) { |futures| may_be_shown('await', found = futures) }.tap { hide_old_token(need) unless found }
        end

        # Without a value, nothing says whether the token is a secret, and a diff would show the one that the node has.
        def hide_old_token(need)
          # The Need may be from an older version of the module (see ModuleVersions).
          LateResource.resolving&.conceal(nil) if need.respond_to?(:placeholder_type) && need.placeholder_type == 'token'
        end

        def unknown_in_noop(need)
          hide_old_token(need)
          need.default? ? need.default : "(not known in noop: #{need})"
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
