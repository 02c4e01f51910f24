# frozen_string_literal: true

require_relative 'need'

module PuppetX
  module Futurestore
    # A wait for a minimum number of values, among the keys that match a pattern or in a list of keys.
    class ManyNeed < Need
      OPTIONS = %w[timeout default at_least].freeze

      # @param what [String, Array<String>] a pattern, or the keys
      def initialize(what, options = {})
        super
        @at_least = options['at_least'] || 1
        return if @at_least.is_a?(Integer) && @at_least.positive? && (@single || @at_least <= @keys.size)

        most = " no greater than the number of keys (#{@keys.size})" unless @single
        raise ArgumentError, "at_least must be a positive integer#{most}, not #{@at_least.inspect}"
      end

      def counted?
        true
      end

      def many?
        true
      end

      def record
        @single ? { 'pattern' => @keys.first, 'at_least' => @at_least } : { 'sets' => sets, 'at_least' => @at_least }
      end

      def to_s
        "#{@at_least} of #{@keys.join(', ')}"
      end

      private

      def sets
        @keys.map { |key| [key] }
      end

      def ask(relay, _alternatives, timeout_ms)
        relay.await_many(@single ? { 'pattern' => @keys.first } : { 'any_of' => sets }, @at_least, timeout_ms)
      end

      # A rejection is an error only if too few keys are left.
      def waited_for(relay, deadline)
        relay.patiently(deadline) { poll(relay, nil, deadline) }
      end

      # The result has all values, so any further one changes it.
      def record_used(futures)
        record_all(futures)
      end

      def record_all(futures)
        @single ? Inputs.deferred.pattern(@keys.first, futures) : super
      end

      def record_unanswered
        @single ? Inputs.deferred.unanswered('pattern', @keys.first) : super
      end

      def present(relay, **options)
        @single ? relay.list(@keys.first, **options.slice(:timeout_ms)) : super
      end

      def missing(futures)
        @single ? "the number of matching keys with a value is #{futures.count { |future| future['state'] == 'resolved' }}" : super
      end

      def met_by?(futures)
        futures.size >= @at_least
      end

      def result(futures)
        futures.sort_by { |future| future['key'] }.to_h { |future| [future['key'], Values.to_puppet(future)] }
      end
    end
  end
end
