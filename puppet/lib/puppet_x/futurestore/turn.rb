# frozen_string_literal: true

require 'securerandom'
require_relative 'need'

module PuppetX
  module Futurestore
    # A Puppet run's request for a turn. The relay implements the protocol (POST /v1/turn); the Puppet run waits for the turn as it does
    # for a future.
    class Turn < Need
      # While the key that should end the wait has a value and the turn is not held yet, one request waits this long.
      RETRY_MS = 1000
      # Otherwise the request is repeated this often. It can take seconds, and the run has other things to do.
      ASK_EACH_MS = 5000
      # A longer wait is logged with its reason, and again when the reason changes.
      WHY_AFTER_MS = 10_000
      REASON_MAX = 1000

      # @param resource [Puppet::Type] the futurestore_turn
      # @param what [String] what the node does in its turn, for people
      def initialize(run, resource, what)
        super("nodes/#{Puppet[:certname]}/turns/#{resource[:name]}/granted", 'timeout' => resource[:timeout])
        @run = run
        @name = resource[:name]
        @request = { 'at_most' => resource[:at_most], 'what' => what, 'run' => run.id, 'pids' => [Process.pid] }
        # In a container, the relay may know another process by this number.
        @request['pid_namespace'] = File.readlink('/proc/self/ns/pid') if File.symlink?('/proc/self/ns/pid')
        @holder = SecureRandom.hex(8)
        @answer = {}
        @next_ms = 0
      end

      # @return [String, nil] 'free', 'kept' or 'busy' before this run asked for it; nil: unknown without a server
      def status
        return @status if defined?(@status)

        @status = (call('action' => 'status')['state'] if @run.relay.connected?)
      rescue Failure
        @status = nil
      end

      # Whether `status` was called, and has returned 'kept'.
      def found_kept?
        defined?(@status) && @status == 'kept'
      end

      # Whether the relay may have a request of this run.
      def open?
        @open == true
      end

      def held?
        open? && @answer['state'] == 'held'
      end

      # @return [String, nil] 'new', 'kept' (from an earlier program of the node) or 'shared' (with a plan)
      def grant
        @answer['grant']
      end

      # @return [String] the key that the run owes while it holds the turn
      def owes
        @answer['owes']
      end

      # @param action [String] 'release', 'keep' or 'leave'
      # @return [Boolean] false if the relay has found that the machine is going down, and holds the turn until it has booted
      def close(action, reason = nil)
        @open = false
        !report('action' => action, 'reason' => reason)['rebooting']
      end

      # The turn stays in use until the machine has booted. Then it is released, or kept if there is a reason.
      def close_after_boot(reason)
        @open = false
        report('action' => reason ? 'keep' : 'release', 'reason' => reason, 'after_reboot' => true)
      end

      # Lets the relay do what `close_after_boot` does if the shutdown kills this run first.
      def announce_reboot(reason)
        return if @announced == [reason]

        report('action' => 'reboot', 'reason' => reason)
        @announced = [reason]
      end

      # A change of this key is only a reason to ask again.
      def alternatives
        [[@answer['awaited'] || keys.first]]
      end

      def lose(_keys, _rejection)
        self.state = :met
      end

      def prepare
        self.state = :met if held? || (Durations.now_ms >= @next_ms && acquire(0))
        self.state = :failed if @failure
      end

      def fetch(relay)
        return true if acquire(RETRY_MS) || @failure

        self.state = :unmet
        false
      rescue RelayUnreachable
        self.state = :unmet unless relay.given_up?
        relay.given_up?
      end

      # @raise [Failure] if the node does not get the turn. Later calls fail at once.
      def wait(relay)
        deadline = deadline_ms(relay.settings)
        until held?
          raise @failure if @failure
          raise Failure.new(@given_up, code: 'CIRCULAR_WAIT') if @given_up
          raise Failure.new("the Puppet run is stopping, so it no longer waits for #{self}", code: 'CANCELLED') if stopping?
          raise timed_out(relay) if @state == :timed_out

          self.state = :timed_out if !relay.patiently(deadline) { acquire(RETRY_MS) } && Durations.now_ms >= deadline
        end
      rescue Failure => e
        @failure = e
        raise
      end

      def to_s
        "turn #{@name}"
      end

      private

      # @return [Hash] the relay's answer
      def report(fields)
        body = fields.merge('holder' => @holder, 'reason' => fields['reason']&.slice(0, REASON_MAX)).compact
        # The relay may be restarting. If it misses the end of the turn, the other nodes wait until this node's next run.
        @answer['state'] == 'held' && !@run.error ? @run.relay.patiently { call(body) } : call(body)
      end

      def stopping?
        @state == :stopped || Puppet::Application.stop_requested?
      end

      # @return [Boolean] whether the turn is held
      def acquire(timeout_ms)
        return held? if held? || @failure

        @open = true
        request = { 'action' => 'acquire', 'holder' => @holder, 'lifeline' => @run.lease&.name, 'timeout_ms' => timeout_ms }
        @answer = call(@request.merge(request.compact))
        @next_ms = Durations.now_ms + ASK_EACH_MS
        explain(@answer['why']) unless held?
        held?
      rescue Failure => e
        explain(e.message)
        raise if e.is_a?(RelayUnreachable)

        e.unanswered? ? sleep(timeout_ms / 1000.0) : @failure = refusal(e)
        false
      end

      def call(body)
        @run.relay.turn(body.merge('turn' => @name))
      end

      def explain(why)
        @why = why
        return if why.nil? || why == @logged || waited_ms < WHY_AFTER_MS

        Puppet.notice("Futurestore: waiting for #{self}: #{@logged = why}")
      end

      def refusal(error)
        hint = ' (futurestore acl upgrade adds the rule)' if error.code == 'PERMISSION_DENIED' && !error.message.include?('acl upgrade')
        Failure.new("cannot acquire #{self}: #{error.message}#{hint}", code: error.code, details: error.details)
      end

      def timed_out(relay)
        text = "could not acquire #{self} within #{Durations.text(timeout_ms(relay.settings))}"
        Failure.new([text, @why].compact.join(': '), code: 'TIMED_OUT')
      end
    end
  end
end
