# frozen_string_literal: true

require 'json'
require_relative 'relay'
require_relative 'rerun_settings'
require_relative 'values'

module PuppetX
  module Futurestore
    # A compilation's inputs on their way to the store. They apply once the node reports a run with that catalog.
    class Draft
      # Longer than any Puppet run.
      TTL_MS = 6 * 3600 * 1000
      # Bounds the threads and the responses that a JRuby instance holds while its relay hangs.
      UNSAVED_MAX = 32
      THREAD_NAME = 'futurestore-draft'

      # @param questions [Array<Question>]
      # @param secret [String, nil]
      def initialize(key, fields, questions, secret)
        @key = key
        @fields = fields
        @questions = questions
        @secret = secret
      end

      # The catalog waits neither for the digests nor for the relay.
      def save_in_background
        unsaved = Thread.list.count { |thread| thread.name == THREAD_NAME }
        return report("#{unsaved} earlier compilations are still waiting for the relay") if unsaved >= UNSAVED_MAX

        relay = Relay.new
        Thread.new { save(relay) }.name = THREAD_NAME
      end

      private

      def save(relay)
        text = JSON.generate(@fields.merge('inputs' => @fields['inputs'] + question_inputs(relay)))
        body = { 'key' => @key, 'supersede' => true, 'ttl_ms' => TTL_MS }.merge(Values.to_request(text, Values::JSON_TYPE))
        relay.patiently { relay.write('resolve', body) }
      rescue Failure => e
        report("#{e.message}#{' (add this Puppet server to futurestore::compilers)' if e.code == 'PERMISSION_DENIED'}")
      rescue StandardError => e
        # The message may quote an exported password.
        report("#{e.class} at #{e.backtrace&.first}")
      end

      def question_inputs(relay)
        return [] if @questions.empty?
        # A draft without them would make the node look up to date.
        raise Failure, RerunSettings::SECRET_NEEDED unless @secret

        encrypted = relay.patiently { relay.encrypt_questions(@secret, @questions.map(&:text)) }
        @questions.zip(encrypted).map do |question, input|
          input.merge(question.digests(input['question'], @secret), 'label' => question.label)
        end
      end

      def report(problem)
        Puppet.warning("Futurestore: cannot write #{@key}, so the node is not rerun until its next Puppet run: #{problem}")
      end
    end
  end
end
