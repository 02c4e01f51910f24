# frozen_string_literal: true

require_relative 'durations'
require_relative 'errors'
require_relative 'inputs'
require_relative 'placeholder_type'
require_relative 'relay'
require_relative 'seen_values'
require_relative 'values'

module PuppetX
  module Futurestore
    # The futures that an await or a futurestore_wait waits for: all of several keys, or any one of them.
    class Need
      OPTIONS = %w[timeout default any least_generation].freeze
      # A value that the relay knows to be there has at least this long to arrive.
      ARRIVAL_MS = 5_000
      # Only an await can tell whether a generation is there. It gets this long.
      LOOK_MS = 200
      # The relay pings the servers if their last answer is older than 2 s.
      PING_AFTER_MS = 2_500
      # The ways in which a wait ends without a value.
      NO_VALUE = %w[TIMED_OUT FUTURE_REJECTED CIRCULAR_WAIT].freeze
      # The failures that a new value can fix.
      UNMET = [*NO_VALUE, 'SEALED'].freeze

      attr_reader :keys, :least_generation, :default, :placeholder_type

      # @param keys [String, Array<String>]
      # @param options [Hash] timeout, default, any, least_generation
      # @raise [ArgumentError] with what is wrong
      def initialize(keys, options = {})
        @arguments = [keys, options]
        @single = keys.is_a?(String)
        @keys = @single ? [keys] : keys
        check_keys(keys)
        check_options(options)
        @any = options['any'] == true
        @timeout_ms = Durations.ms(options['timeout'], 'timeout') if options['timeout']
        @least_generation = options['least_generation']
        @has_default = options.key?('default')
        @default = options['default']
        @placeholder_type = PlaceholderType.in_options(options)
        @state = :unmet
        @rejections = {}
      end

      def of?(keys, options)
        @arguments == [keys, options]
      end

      # @return [Array] equal for equal calls
      def signature
        [@keys, @arguments.last, many?]
      end

      # A futurestore_wait uses no value, so one that the run has used earlier does not satisfy it.
      def as_gate
        @gate = true
        self
      end

      def many?
        false
      end

      # Whether its resource is certain to fail.
      def hopeless?
        !@fallback_failure.nil? || (!default? && %i[failed timed_out].include?(@state) && !seen?)
      end

      # Ends a failed wait with the default, if there is one, so that the resource's other waits still block nothing.
      def fall_back(relay)
        return if !default? || @fallback_failure

        value(relay) { nil }
        @given_up = nil
        @state = :met
      rescue Failure => e
        # The await reports it.
        @fallback_failure = e
        @state = :failed
      end

      def any?
        @any
      end

      def default?
        @has_default
      end

      # @return [Array<Array<String>>] sets of keys, one of which is enough
      def alternatives
        @any ? @keys.map { |key| [key] } : [@keys]
      end

      def timeout_ms(settings)
        @timeout_ms || settings.timeout_ms
      end

      # The timeout starts when this is first called: when the run has nothing left to do but wait.
      def deadline_ms(settings)
        @started_ms ||= Durations.now_ms
        @started_ms + timeout_ms(settings)
      end

      # Whether only an await can tell if the values are there.
      def counted?
        !@least_generation.nil?
      end

      # @return [Hash] what others may know of it while the run waits
      def record
        { 'sets' => open_alternatives, 'least_generation' => @least_generation, 'has_default' => default? || nil }.compact
      end

      def waited_ms
        @started_ms ? Durations.now_ms - @started_ms : 0
      end

      # @return [Symbol] :unmet; :met: the values are there; :failed: rejected; :timed_out; :stopped: the run is being stopped
      attr_reader :state

      # @param message [String] why it can never be met
      def give_up(message)
        @given_up = message
        @state = :failed
      end

      def state=(state)
        return if @given_up || @fallback_failure

        @rejections = {} if state == :unmet
        @fetched = nil
        @state = state
      end

      # @return [Array<Array<String>>] the alternatives that are not rejected
      def open_alternatives
        alternatives - @rejections.keys
      end

      # Another alternative may still come.
      # @param rejection [Hash] key, producer, code, message
      def lose(keys, rejection)
        @rejections[keys] = rejection
        @state = :failed if @state == :unmet && open_alternatives.empty?
      end

      def to_s
        @keys.join(@any ? ' or ' : ', ')
      end

      # Called each time before anybody looks whether it is met.
      def prepare
        self.state = :met if seen?
      end

      # Whether the values are there now.
      def there?(relay)
        return true if seen?
        return awaited?(relay, alternatives, LOOK_MS) if counted?

        answer = relay.available(alternatives, 0)
        rejected = answer.fetch('rejected', []).map { |one| one['index'] }
        (answer['available'] - rejected).any? { |index| permitted?(relay, alternatives[index]) }
      end

      # Whether the servers confirm that the values are missing. Only then does a default apply.
      def missing?(relay)
        confirm(relay, timed_out(relay))
        false
      rescue Failure => e
        NO_VALUE.include?(e.code)
      end

      # Gets the futures that are said to be there, for the next `wait`.
      # @return [Boolean] false: they are not there. Whatever else is wrong, `wait` reports.
      def fetch(relay)
        @fetched = ask(relay, alternatives, ARRIVAL_MS) unless seen?
        advance(@fetched) if @fetched
        true
      rescue Failure => e
        @state = :unmet if e.code == 'TIMED_OUT'
        @state == :met
      end

      # Waits if necessary, and returns the value as Puppet has it.
      # @yieldparam futures [Array<Hash>] the futures, to be checked before their values are used
      # @raise [Failure]
      def value(relay, &check)
        value_or_default(relay, &check)
      end

      # @return [Array<Hash>] the futures
      # @raise [Failure]
      def wait(relay)
        raise @fallback_failure if @fallback_failure

        confirmed_outcome(relay).tap { |futures| advance(futures) }
      rescue Failure => e
        record_missed(relay, e)
        raise
      end

      private

      def value_or_default(relay)
        futures = consistent(relay)
        return @default if futures.empty?

        record_used(futures)
        futures.each { |future| PlaceholderType.check(@placeholder_type, future) { Values.to_puppet(future) } } if @placeholder_type
        yield futures
        Run.current&.record&.use(futures)
        result(futures)
      rescue Failure => e
        raise e unless default? && NO_VALUE.include?(e.code)

        SeenValues.current.answered(self, [])
        @default
      end

      def seen?
        !@gate && !SeenValues.current.answer(self).nil?
      end

      # @return [Array<Hash>] the futures, in the generations that the run has already used
      def consistent(relay)
        seen = SeenValues.current
        futures = seen.answer(self)&.map { |key| seen.future(key, relay) } || wait(relay).map { |future| seen.take(future) }
        seen.answered(self, futures.map { |future| future['key'] })
        futures
      end

      def advance(futures)
        futures.each { |future| SeenValues.current.forget_before(future['key'], @least_generation) } if @least_generation
      end

      def confirmed_outcome(relay)
        outcome(relay)
      rescue Failure => e
        raise unless e.code == 'TIMED_OUT' || (default? && NO_VALUE.include?(e.code))

        # A default with a short timeout must survive a restart of the relay.
        default? ? relay.patiently { confirm(relay, e) } : confirm(relay, e)
      end

      def outcome(relay)
        raise Failure.new(@given_up, code: 'CIRCULAR_WAIT') if @given_up

        fetched = @fetched
        @fetched = nil
        return fetched if fetched

        case @state
        when :timed_out then raise timed_out(relay)
        when :stopped then raise Failure.new("the Puppet run is stopping, so it no longer waits for #{self}", code: 'CANCELLED')
        when :failed then raise rejected(@rejections.values.last) if @rejections.any?
        end
        deadline = deadline_ms(relay.settings)
        deadline = [deadline, Durations.now_ms + ARRIVAL_MS].max if @state == :met
        waited_for(relay, deadline)
      end

      def record_used(futures)
        futures.each { |future| Inputs.deferred.key(future['key'], future) }
      end

      # Records the present state of the keys, so that the node is rerun when one of them changes.
      def record_missed(relay, failure)
        return record_unanswered if failure.unanswered?
        return unless UNMET.include?(failure.code)
        return record_unanswered unless relay.connected?

        futures = present(relay).select { |future| future['state'] == 'resolved' }
        # The values may have arrived just after the wait failed.
        met_by?(futures.reject { |future| future['sealedProblem'] }) && failure.code != 'SEALED' ? record_unanswered : record_all(futures)
      rescue Failure => e
        record_unanswered if e.unanswered?
      end

      def present(relay, **options)
        @keys.filter_map { |key| relay.future(key, **options) }
      end

      def met_by?(futures)
        there = futures.select { |future| future['generation'] >= (@least_generation || 0) }.map { |future| future['key'] }
        alternatives.any? { |keys| (keys - there).empty? }
      end

      def record_all(futures)
        by_key = futures.to_h { |future| [future['key'], future] }
        @keys.each { |key| Inputs.deferred.key(key, by_key[key]) }
      end

      def record_unanswered
        @keys.each { |key| Inputs.deferred.unanswered('key', key) }
      end

      def result(futures)
        values = futures.map { |future| Values.to_puppet(future) }
        @single || @any ? values.first : values
      end

      # The relay also calls keys available when the servers refuse to give them. Only an await tells the difference.
      def permitted?(relay, keys)
        awaited?(relay, [keys], ARRIVAL_MS)
      rescue RelayUnreachable
        raise
      rescue Failure
        false
      end

      # @return [Array<Hash>] the futures
      def ask(relay, alternatives, timeout_ms)
        relay.await(alternatives, timeout_ms, @least_generation)
      end

      def awaited?(relay, alternatives, timeout_ms)
        ask(relay, alternatives, timeout_ms)
        true
      rescue Failure => e
        raise e unless e.code == 'TIMED_OUT'

        false
      end

      # The servers end an await of several alternatives when one is rejected. The others may still come.
      def waited_for(relay, deadline)
        left = alternatives
        begin
          relay.patiently(deadline) { poll(relay, left, deadline) }
        rescue Failure => e
          raise e unless e.code == 'FUTURE_REJECTED'

          left = left.reject { |keys| keys.include?(e.details['key']) }
          raise rejected(e.details) || e if left.empty? || !e.details['key']

          retry
        end
      end

      # No answer from the servers says nothing about the future: it asks again until the deadline.
      def poll(relay, alternatives, deadline)
        loop do
          left = deadline - Durations.now_ms
          begin
            return ask(relay, alternatives, left.clamp(1, Relay::POLL_MS))
          rescue RelayUnreachable
            raise
          rescue Failure => e
            raise e unless e.code == 'TIMED_OUT' || e.unanswered?
            raise timed_out(relay) if left <= Relay::POLL_MS && (e.code == 'TIMED_OUT' || Durations.now_ms >= deadline)

            sleep Relay::RETRY_S if e.unanswered?
          end
        end
      end

      def timed_out(relay)
        Failure.new("no value for #{self} within #{Durations.text(timeout_ms(relay.settings))}", code: 'TIMED_OUT')
      end

      # A wait also ends without a value if the servers are down or slow, and the relay takes seconds to notice that. So this reads
      # the keys from the servers.
      # @param failure [Failure] how the wait has ended
      # @return [Array<Hash>] the futures, if they are there after all
      # @raise [Failure] with a code in NO_VALUE only if the servers have no value
      def confirm(relay, failure)
        futures = relay.after_reconnect { |timeout_ms| present(relay, timeout_ms: timeout_ms, cached: false) }
        resolved = futures.select { |future| future['state'] == 'resolved' }
        return arrived(relay) if met_by?(resolved.reject { |future| future['sealedProblem'] })

        problem = resolved.filter_map { |future| future['sealedProblem'] }.first if met_by?(resolved)
        raise Failure.new("cannot open the value of #{self}: #{problem}", code: 'SEALED') if problem && default?

        raise explained(failure, missing(futures))
      rescue Failure => e
        return confirm_by_await(relay, failure) if e.code == 'PERMISSION_DENIED'
        raise unless e.unanswered?

        cached(relay) || raise(unknown(e))
      end

      def arrived(relay)
        waited_for(relay, Durations.now_ms + ARRIVAL_MS)
      rescue Failure => e
        raise unless NO_VALUE.include?(e.code)

        raise Failure.new('the servers have a value, but have not sent it', code: 'UNAVAILABLE')
      end

      # For a node that may only await the keys. The servers have seen this await if they answer a later ping.
      def confirm_by_await(relay, failure)
        ask(relay, alternatives, default? ? PING_AFTER_MS : 1)
      rescue Failure => e
        raise e.unanswered? ? unknown(e) : e unless NO_VALUE.include?(e.code)
        raise unknown(Failure.new('the servers are not responding', code: 'UNAVAILABLE')) unless relay.connected?

        raise explained(failure, 'it has not been declared, or its producer is late')
      end

      # The relay starts to use its cache only some seconds into an outage, which may be after the timeout.
      def cached(relay)
        ask(relay, alternatives, 1)
      rescue Failure
        nil
      end

      def unknown(failure)
        failure.exception("cannot tell whether there is a value for #{self}: #{failure.message}")
      end

      def explained(failure, reason)
        return failure unless failure.code == 'TIMED_OUT'

        Failure.new("#{failure.message}: #{reason} (see futurestore waits for details; increase timeout or set a default)", code: 'TIMED_OUT')
      end

      # A misspelt key and a late producer look the same until somebody looks.
      def missing(futures)
        by_key = futures.to_h { |future| [future['key'], future] }
        @keys.filter_map { |key| explanation(key, by_key[key]) }.first || 'its producer is late'
      end

      def explanation(key, future)
        return "#{key} has not been declared" unless future
        return future['sealedProblem'] if future['sealedProblem']
        return "#{future['producer']} has declared #{key} but not yet published it" if future['state'] == 'pending'

        "the value of #{key} has expired" if future['state'] == 'expired'
      end

      # @param rejection [Hash] key, producer, code, message; note: more to say
      def rejected(rejection)
        key, producer, code, message = rejection.values_at('key', 'producer', 'code', 'message')
        return nil unless key && code

        Failure.new("#{key} was rejected#{" by #{producer}" if producer} with #{code}: #{message}#{rejection['note']}",
                    code: 'FUTURE_REJECTED', details: rejection)
      end

      def check_keys(keys)
        return if !@keys.empty? && @keys.all? { |key| key.is_a?(String) && !key.empty? }

        raise ArgumentError, "expected a key or an array of keys, got #{keys.inspect}"
      end

      def check_options(options)
        known = self.class::OPTIONS
        unknown = options.keys - known - PlaceholderType::OPTIONS
        raise ArgumentError, "unknown option #{unknown.first.inspect} (valid options: #{known.join(', ')})" if unknown.any?

        least = options['least_generation']
        return if least.nil? || (least.is_a?(Integer) && least.positive?)

        raise ArgumentError, "least_generation must be a positive integer, not #{least.inspect}"
      end
    end

    # An await whose keys are Deferred themselves: its need is known when the keys can be resolved.
    class LateNeed
      # For a need that is known already, and must not be asked for before the others are met.
      def self.of(need)
        new.tap { |late| late.instance_variable_set(:@need, need) }
      end

      # @param kind [Class] Need or ManyNeed
      def initialize(kind = Need, &arguments)
        @kind = kind
        @arguments = arguments
      end

      # @return [Need, nil] nil: its arguments are wrong, which the await itself reports
      def need
        return @need if defined?(@need)

        @need = begin
          @kind.new(*@arguments.call)
        rescue StandardError
          nil
        end
      end
    end
  end
end
