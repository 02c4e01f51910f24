# frozen_string_literal: true

require 'io/wait'
require_relative 'errors'

module PuppetX
  module Futurestore
    # The fallback for relays that are too old to have POST /v1/turn. The node's own `futurestore turn` holds the turn, and runs a shell
    # that exits when the Puppet run tells it to. If the Puppet run dies, the shell fails, so the node keeps its turn.
    class TurnCommand
      HELD = 'futurestore-turn-is-held'
      SHELL = "echo #{HELD}; read code; exit ${code:-1}"
      # Without servers the command takes longer to exit, and finishes by itself.
      EXIT_S = 10

      def initialize(relay, name)
        @relay = relay
        @name = name
        @key = "nodes/#{Puppet[:certname]}/turns/#{name}"
        @output = +''
      end

      # @param body [Hash] as for the route
      # @return [Hash] as from the route
      def call(body)
        case body['action']
        when 'status' then { 'state' => status }
        when 'acquire' then acquire(body)
        when 'reboot' then {}
        else
          # Such a relay releases nothing after a boot, so the node keeps the turn for its next Puppet run.
          finish(body['after_reboot'] ? 'keep' : body['action'])
          {}
        end
      end

      private

      def status
        granted = @relay.future("#{@key}/granted").to_h
        return 'free' unless granted['state'] == 'resolved'

        granted['contentType'] == 'application/json' ? 'busy' : 'kept'
      end

      def acquire(body)
        @pipe ||= start(body)
        @output << @pipe.readpartial(4096) while !held? && @pipe.wait_readable(body['timeout_ms'] / 1000.0)
        return { 'state' => 'held', 'grant' => grant, 'owes' => "#{@key}/at_work" } if held?

        # Raises if the relay is gone, which the command would wait out.
        @relay.status
        { 'state' => 'waiting', 'awaited' => "#{@key}/granted", 'why' => last_line }
      rescue IOError, SystemCallError => e
        raise Failure, "futurestore turn (used because this node's relay is older than the module) failed: #{last_line || e.message}"
      end

      def start(body)
        program = Puppet::Util.which('futurestore') || Puppet::Util.which('/usr/bin/futurestore') ||
                  raise(Failure, "this node's relay is too old for this module, and the command futurestore is not in PATH: upgrade the relay")
        environment = { 'FUTURESTORE_SOCKET' => @relay.socket, 'FUTURESTORE_PROFILE' => nil, 'FUTURESTORE_WHAT' => body['what'] }
        command = [program, 'turn', '--at-most', body['at_most'].to_s, '--', @name, '/bin/sh', '-c', SHELL]
        IO.popen(environment, command, 'r+b', err: %i[child out]).tap { |pipe| @process = Process.detach(pipe.pid) }
      end

      def finish(action)
        return unless held? || @process&.alive?

        # The turn may have been granted just now, and a signal would make the node keep it.
        @output << @pipe.readpartial(4096) while @pipe.wait_readable(0)
        healthy = action == 'release' || (action == 'leave' && grant != 'kept')
        held? ? @pipe.puts(healthy ? 0 : 1) : Process.kill('TERM', @pipe.pid)
        @process.join(EXIT_S)
      rescue IOError, SystemCallError => e
        raise Failure, "futurestore turn exited early: #{last_line || e.message}"
      end

      def held?
        @output.include?(HELD)
      end

      def grant
        @output.include?('from before') ? 'kept' : 'new'
      end

      def last_line
        @output.dup.force_encoding('utf-8').scrub.lines.last&.strip&.sub(/\Afuturestore: (.* waits for its turn of \S+: )?/, '')
      end
    end
  end
end
