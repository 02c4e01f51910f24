# frozen_string_literal: true

require 'time'
require_relative 'relay'

module PuppetX
  module Futurestore
    # The relay as a compilation reads from it. A JRuby instance serves no other node while it waits, so a read waits for a restart or an
    # election, but not for an outage that has already lasted longer.
    class CompilerRelay < Relay
      RESTART_MS = 5_000
      # The relay still reports its own reason, or answers from its cache.
      ASK_MS_MIN = 100

      @stopped = {}

      class << self
        # @return [Hash{String => Boolean}] by socket: whether this process's last read found no relay
        attr_reader :stopped
      end

      def future(key, cached: true)
        reading { |timeout_ms| super(key, cached: cached, timeout_ms: timeout_ms) }
      end

      def lookup(body)
        reading { |timeout_ms| super(body, timeout_ms: timeout_ms) }
      end

      private

      def reading
        patience_ms = CompilerRelay.stopped[socket] ? 0 : RESTART_MS
        patiently(Durations.now_ms + patience_ms) do
          timeout_ms = (ASK_MS - outage_ms).clamp(ASK_MS_MIN, ASK_MS)
          CompilerRelay.stopped[socket] = false
          yield timeout_ms
        end
      rescue RelayUnreachable
        CompilerRelay.stopped[socket] = true
        raise
      end

      # @return [Integer] for how long no server has answered the relay
      def outage_ms
        # The relay may need seconds to find out.
        asked = Time.now
        connected, since = status.values_at('connected', 'since')
        connected == false && since ? ((Time.now - [Time.iso8601(since), asked].min) * 1000).round : 0
      rescue RelayUnreachable
        raise
      rescue Failure
        # The read itself reports it.
        0
      end
    end
  end
end
