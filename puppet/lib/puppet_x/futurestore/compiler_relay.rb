# frozen_string_literal: true

require 'time'
require_relative 'relay'

module PuppetX
  module Futurestore
    # The relay as a compilation reads from it. A JRuby instance serves no other node while it waits, so a read waits for a restart or an
    # election, but not for an outage that has already lasted longer.
    class CompilerRelay < Relay
      RESTART_MS = 5_000
      # Enough for an answer from the relay's cache.
      ASK_MS_MIN = 100

      @stopped = {}

      class << self
        # @return [Hash{String => Boolean}] by socket: whether this process's last read found no relay
        attr_reader :stopped
      end

      def future(key, cached: true)
        reading(cached: cached) { |timeout_ms| super(key, cached: cached, timeout_ms: timeout_ms) }
      end

      def lookup(body)
        reading(cached: false) { |timeout_ms| super(body, timeout_ms: timeout_ms) }
      end

      private

      def reading(cached:)
        patience_ms = CompilerRelay.stopped[socket] ? 0 : RESTART_MS
        patiently(Durations.now_ms + patience_ms) do
          lasted_ms, reason = outage
          CompilerRelay.stopped[socket] = false
          raise Failure.new("the servers are not responding: #{reason}", code: 'UNAVAILABLE') if lasted_ms >= ASK_MS && !cached

          yield((ASK_MS - lasted_ms).clamp(ASK_MS_MIN, ASK_MS))
        end
      rescue RelayUnreachable
        CompilerRelay.stopped[socket] = true
        raise
      end

      # @return [Array(Integer, String)] for how many milliseconds no server has answered the relay, and why
      def outage
        # The relay may need seconds to find out.
        asked = Time.now
        connected, since, error = status.values_at('connected', 'since', 'last_error')
        return [0] if connected || since.nil? || error.to_h['code'] == 'UNAUTHENTICATED'

        [((Time.now - [Time.iso8601(since), asked].min) * 1000).round, error.to_h['message'] || "no connection since #{since}"]
      rescue RelayUnreachable
        raise
      rescue Failure
        # The read itself reports it, as it does a refusal.
        [0]
      end
    end
  end
end
