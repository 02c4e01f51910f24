# frozen_string_literal: true

require 'json'
require_relative 'durations'
require_relative 'errors'
require_relative 'need'

module PuppetX
  module Futurestore
    # The turn of this node: of all nodes that ask for the same one, only some have it at a time. docs/turns.md describes it, and
    # the command `futurestore turn` uses the same futures.
    class Turn
      # The node has lost its place in the line, and asks again.
      MISSED = %w[TURN_MISSED PRODUCER_LOST].freeze
      MESSAGE_MAX = 1000
      # Of `granted` if a step of a plan uses the turn.
      PLAN_TYPE = 'application/json'

      attr_reader :name, :generation

      # @param run [Run]
      # @param name [String] of the turn
      # @param request [Hash] at_most; what
      def initialize(run, name, request)
        @run = run
        @name = name
        @request = request.merge('run' => run.id)
      end

      # Whether an earlier run has left it over, because it was killed, or something has failed.
      def left_over?
        return false unless relay.status['connected']

        future = relay.future(key('granted'))
        @free = future.nil? || future['state'] != 'resolved'
        !@free && !plans?(future)
      rescue Failure
        # Without a server nobody knows. The next run looks again.
        false
      end

      # Whether `left_over?` has learnt that the node does not have the turn.
      def known_free?
        @free == true
      end

      # Whether this run goes on with the turn of an earlier one.
      def from_before?
        @left_over == true
      end

      # The key whose value ends the present wait.
      def awaited
        @at_work ? key('granted') : key('at_work')
      end

      # The key that is pending as long as the run has the turn.
      def at_work
        key('at_work')
      end

      # Asks for the turn, if that is not done yet. Each call goes on where the last one has failed.
      def ask
        return if @generation || !begin_work

        present = relay.future(key('granted'))
        if present && present['state'] == 'resolved' && kept?(present)
          @shared = plans?(present)
          @left_over = !@shared
          return @generation = present['generation']
        end

        commit('resolve', 'key' => key, 'json' => @request, 'supersede' => true)
        renew = !present.nil? && present['state'] != 'pending'
        @generation = declare('granted', 'renew' => renew)['generation']
      end

      # Its place in the line is lost.
      def missed
        @generation = nil
      end

      # @return [Boolean] whether it is this node's turn now
      def granted?(timeout_ms)
        return false unless @generation

        relay.await([[key('granted')]], timeout_ms, @generation)
        true
      rescue Failure => e
        raise e unless e.code == 'TIMED_OUT'

        false
      end

      # @return [String] why it takes so long
      def why
        future = relay.future(key('why'))
        return future['value'] if future && future['state'] == 'resolved'

        'no server has answered the request (if the leader is of an older release, upgrade it)'
      rescue Failure => e
        e.message
      end

      # If a plan has the turn for this node, it gives it back when the run has ended, too.
      # @return [Boolean] whether the others go on now
      def give_back
        shared = @shared
        remove('granted', @generation) unless shared
        forget
        @generation = @at_work = @shared = nil
        !shared
      end

      # The others wait, and see the reason.
      def keep(reason)
        write('reject', 'key' => key('at_work'), 'code' => 'TURN_FAILED', 'message' => reason[0, MESSAGE_MAX])
      end

      # The run ends before it had its turn. What an earlier run has left over stays so.
      def leave
        return unless @at_work
        return write('reject', 'key' => key('at_work'), **@earlier) if @left_over

        remove('granted', @generation) if @generation && !@shared
        forget
      end

      private

      def relay
        @run.relay
      end

      def key(part = nil)
        ["nodes/#{Puppet[:certname]}/turns/#{@name}", part].compact.join('/')
      end

      def plans?(granted)
        granted['contentType'] == PLAN_TYPE
      end

      # Two programs of one node must not share a turn.
      # @return [Boolean] false: another one is at work
      def begin_work
        return true if @at_work

        present = relay.future(key('at_work'))
        return @at_work = @tried == true if present && present['state'] == 'pending'

        @earlier = present ? present['rejection'].to_h.slice('code', 'message') : {}
        # If there is no answer, the write may still happen.
        @tried = true
        declare('at_work', 'renew' => true, **(present ? { 'if_revision' => present['revision'] } : { 'if_absent' => true }))
        @at_work = true
      rescue Failure => e
        raise e unless e.code == 'PRECONDITION_FAILED'

        @tried = false
      end

      # The answer to a read can come from the relay's cache. This write changes nothing, and fails if the turn was taken away.
      def kept?(present)
        commit('resolve', 'key' => present['key'], 'value' => present['value'], 'content_type' => present['contentType'],
                          'if_revision' => present['revision'])
        true
      rescue Failure => e
        raise e unless e.code == 'PRECONDITION_FAILED'

        false
      end

      def declare(part, body)
        lifeline = @run.lifeline
        body = body.merge('lifeline' => lifeline.name) if lifeline
        commit('declare', 'key' => key(part), **body)
      end

      def remove(part, generation = nil)
        write('delete', { 'key' => key(part), 'if_generation' => generation }.compact)
      rescue Failure => e
        raise e unless %w[NOT_FOUND PRECONDITION_FAILED].include?(e.code)
      end

      def forget
        unless @shared
          remove('why')
          remove(nil)
        end
        remove('at_work')
      end

      # @return [Hash] the result. A write that waits in the relay's queue is none: nobody knows what the servers will say.
      def commit(kind, body)
        write(kind, body)['result'] ||
          raise(Failure.new("the servers have not answered for #{body['key']}", code: 'UNAVAILABLE'))
      end

      # For the end of a turn, the relay's queue is enough. If `at_work` stayed pending, no later run of the node could begin.
      def write(kind, body)
        relay.write(kind, body)
      rescue Failure => e
        raise e unless e.code == 'PERMISSION_DENIED'

        raise Failure.new("#{e.message} (futurestore acl upgrade adds the rule)", code: e.code)
      end
    end

    # What a futurestore_turn waits for.
    class TurnNeed < Need
      # Between two attempts while no server answers.
      RETRY_S = 1
      # Whoever waits for longer is told why, and again when the reason has changed.
      WHY_AFTER_MS = 10_000
      WHY_EACH_MS = 30_000

      attr_reader :turn

      # @param turn [Turn]
      # @param timeout [String, Numeric]
      def initialize(turn, timeout)
        super(turn.awaited, 'timeout' => timeout)
        @turn = turn
      end

      def alternatives
        [[@turn.awaited]]
      end

      # Called each time before it is looked whether the need is met.
      def prepare
        @turn.ask
        say_why
      rescue RelayUnreachable
        raise
      rescue Failure => e
        return if e.unanswered?

        @refusal = e
        @state = :failed
      end

      def lose(keys, rejection)
        return if @turn.generation.nil? || rejection['generation'] < @turn.generation
        return @turn.missed if Turn::MISSED.include?(rejection['code'])

        super
      end

      def fetch(_relay)
        return true if @turn.granted?(ARRIVAL_MS)

        sleep RETRY_S if @turn.generation.nil?
        @state = :unmet
        false
      rescue RelayUnreachable
        sleep RETRY_S
        @state = :unmet
        false
      rescue Failure => e
        @refusal = e
        true
      end

      # @raise [Failure] if the node has no turn now
      def wait(relay)
        raise @refusal if @refusal
        return super unless @state == :met

        raise timed_out(relay) unless @turn.granted?(ARRIVAL_MS)
      end

      def to_s
        "the turn of #{@turn.name}"
      end

      private

      def say_why
        return if @turn.generation.nil? || waited_ms < (@said_ms ? @said_ms + WHY_EACH_MS : WHY_AFTER_MS)

        @said_ms = waited_ms
        why = @turn.why
        Puppet.notice("Futurestore: waiting for #{self}: #{why}") unless why == @why
        @why = why
      end

      def timed_out(relay)
        Failure.new("no turn of #{@turn.name} within #{Durations.text(timeout_ms(relay.settings))}: #{@turn.why}", code: 'TIMED_OUT')
      end
    end
  end
end
