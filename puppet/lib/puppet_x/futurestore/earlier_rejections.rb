# frozen_string_literal: true

require 'time'
require_relative 'errors'

module PuppetX
  module Futurestore
    # Distinguishes rejections from a producer's earlier Puppet run from those of its current one. When all nodes run again after a repair,
    # the old rejection remains until the producer's new Puppet run starts, and must not fail the waiting nodes.
    class EarlierRejections
      # A run that ended without the value leaves these. Any other code is a decision, which holds until it is changed.
      CODES = %w[PRODUCER_FAILED OMITTED PRODUCER_LOST DEADLINE_EXCEEDED].freeze

      # @param started_at [Time] when this run began
      def initialize(relay, started_at)
        @relay = relay
        @started_at = started_at
        @known = {}
      end

      # @param rejection [Hash] key, generation and code, as the relay gives them
      def include?(rejection)
        return false unless CODES.include?(rejection['code'])

        generation = rejection.values_at('key', 'generation')
        @known.fetch(generation) { @known[generation] = earlier?(*generation) }
      rescue RelayUnreachable
        raise
      rescue Failure => e
        # Without an answer nobody knows. Without permission to read the key, the rejection counts.
        e.unanswered?
      end

      private

      # Compares the time of the servers with that of this machine. Where clocks differ by more than the age of a rejection, the
      # wait ends too early or too late, with the same result as without this class.
      def earlier?(key, generation)
        future = @relay.future(key)
        return true if future.nil? || future['generation'] != generation

        Time.iso8601(future['changedAt']) < @started_at
      end
    end
  end
end
