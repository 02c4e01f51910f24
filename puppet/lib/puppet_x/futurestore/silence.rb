# frozen_string_literal: true

require 'socket'

module PuppetX
  module Futurestore
    # Remembers, for the whole process, a relay that accepts connections but does not answer, so that it is waited for only once. One
    # request to it stays open. The silence ends when the relay answers that request, or closes it by exiting.
    module Silence
      # Any answer will do, and this one needs no server.
      PROBE = "GET /v1/queue/0 HTTP/1.1\r\nHost: relay\r\nConnection: close\r\n\r\n"
      # Enough for a relay that works, and has only missed one request.
      PROBE_S = 1

      Entry = Struct.new(:since_ms, :probe)
      @entries = {}
      @lock = Mutex.new

      class << self
        # @param due_ms [Integer] when the missing answer was due, by `Durations.now_ms`
        def suspect(path, due_ms)
          return if since_ms(path)

          probe = UNIXSocket.new(path)
          probe.write(PROBE)
          probe.wait_readable(PROBE_S)
          is_kept = @lock.synchronize { (@entries[path] ||= Entry.new(due_ms, probe)).probe.equal?(probe) }
        rescue SystemCallError, IOError
          # The relay has exited, which each request notices at once.
          nil
        ensure
          probe&.close unless is_kept
        end

        # @return [Integer, nil] nil unless the relay is still silent
        def since_ms(path)
          @lock.synchronize do
            entry = @entries[path]
            next entry&.since_ms if entry.nil? || unanswered?(entry.probe)

            @entries.delete(path).probe.close
            nil
          end
        end

        private

        def unanswered?(probe)
          probe.read_nonblock(1, exception: false) == :wait_readable
        rescue SystemCallError, IOError
          false
        end
      end
    end
  end
end
