# frozen_string_literal: true

require_relative 'relay'

module PuppetX
  module Futurestore
    # The relay as a compilation reads from it. A JRuby instance serves no other node while it waits, so a read waits for a restart or an
    # election, but not for an outage that has already lasted longer.
    class CompilerRelay < Relay
      RESTART_MS = 5_000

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

      def reading(cached:, &read)
        patience_ms = CompilerRelay.stopped[socket] ? 0 : RESTART_MS
        CompilerRelay.stopped[socket] = false
        patiently(Durations.now_ms + patience_ms) { after_reconnect(cached: cached, &read) }
      rescue RelayUnreachable
        CompilerRelay.stopped[socket] = true
        raise
      end
    end
  end
end
