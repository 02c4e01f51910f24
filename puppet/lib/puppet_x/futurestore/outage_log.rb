# frozen_string_literal: true

require_relative 'durations'
require_relative 'errors'

module PuppetX
  module Futurestore
    # Logs an outage while a Puppet run waits, because the wait would otherwise look like a late producer.
    class OutageLog
      # A shorter gap is a restart or an election.
      OUTAGE_MS = 5_000
      CHECK_EACH_MS = 1_000

      # @param relay [Relay]
      def initialize(relay)
        @relay = relay
        @next_check_ms = 0
        @logged = nil
      end

      # A request has waited, and got no value.
      def still_waiting
        return if Durations.now_ms < @next_check_ms

        lasted_ms, reason = @relay.outage
        @next_check_ms = Durations.now_ms + CHECK_EACH_MS
        return log_end unless reason

        log(:servers, "the servers are unreachable (#{reason}), so only values in the relay's cache are available") if lasted_ms >= OUTAGE_MS
      end

      # @param failure [RelayUnreachable]
      def no_relay(failure, lasted_ms)
        log(:relay, failure.message) if lasted_ms >= OUTAGE_MS
      end

      private

      def log(cause, message)
        Puppet.warning("Futurestore: #{message}") unless @logged == cause
        @logged = cause
      end

      def log_end
        Puppet.notice('Futurestore: the servers are reachable again') if @logged && @relay.connected?
        @logged = nil
      end
    end
  end
end
