# frozen_string_literal: true

require 'json'
require 'socket'
require_relative 'errors'
require_relative 'silence'

module PuppetX
  module Futurestore
    # A connection to the relay that lasts as long as this process. If the process dies, the relay rejects the futures that the
    # Puppet run declared, so that other nodes stop waiting for them. The relay's API calls it `lifeline`.
    class Lease
      ANSWER_S = 5

      # @return [Lease, nil] nil: the relay does not answer, or refuses
      def self.open(path)
        return if Silence.since_ms(path)

        socket = UNIXSocket.new(path)
        socket.write("POST /v1/lifeline HTTP/1.1\r\nHost: relay\r\nContent-Type: application/json\r\nContent-Length: 2\r\n\r\n{}")
        text = +''
        while socket.wait_readable(ANSWER_S)
          text << socket.readpartial(4096)
          name = text[/\{"lifeline":"(\h+)"\}/, 1]
          return new(socket, name) if name
          break if text.match?(%r{\AHTTP/1\.1 (?!200)\d})
        end
        socket.close
        nil
      rescue SystemCallError, IOError
        nil
      end

      attr_reader :name

      def initialize(socket, name)
        @socket = socket
        @name = name
      end

      # Whether the relay still holds it. It says nothing more after the name.
      def open?
        loop do
          case @socket.read_nonblock(4096, exception: false)
          when :wait_readable then return true
          when nil then return false
          end
        end
      rescue SystemCallError, IOError
        false
      end

      def close
        @socket.close
      rescue SystemCallError, IOError
        nil
      end
    end
  end
end
