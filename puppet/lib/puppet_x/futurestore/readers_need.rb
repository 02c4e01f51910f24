# frozen_string_literal: true

require_relative 'need' unless defined?(PuppetX::Futurestore::Need)

module PuppetX
  module Futurestore
    # What the publisher of a sealed value waits for: the certificate of each named reader, and one reader for each term such as role=web.
    class ReadersNeed < Need
      ALL_CERTIFICATES = 'nodes/*/relay/certificate'
      # A term makes the relay read all certificates of the site. So the pause after a slow check is longer.
      PAUSE_MS = 500
      PAUSE_FACTOR = 10
      # The waiting record names this many of the missing certificates.
      RECORDED_MAX = 100

      # Extends a futurestore_value with `sealed_for`, which then takes its turn like a futurestore_wait.
      module Publisher
        def futurestore_need?
          true
        end

        def need
          @need ||= ReadersNeed.new(self[:key], readers)
        end
      end

      # @param key [String] of the sealed value
      # @param readers [Array<String>] certnames and terms
      def initialize(key, readers)
        @key = key
        @readers = readers
        @terms, names = readers.partition { |one| one.include?('=') }
        @certificates = names.map { |name| ALL_CERTIFICATES.sub('*') { name } }
        super(@terms.empty? ? @certificates : [*@certificates, ALL_CERTIFICATES])
        as_gate
        @next_ms = 0
      end

      def counted?
        true
      end

      def to_s
        "the readers of #{@key} (#{@readers.join(', ')})"
      end

      def record
        return { 'pattern' => ALL_CERTIFICATES, 'at_least' => @certificate_count + 1 } if @certificate_count

        { 'sets' => [(@missing || @certificates).first(RECORDED_MAX)] }
      end

      # Also true if waiting would not help. Sealing then reports the reason.
      def there?(relay)
        check(relay) if !@ready && Durations.now_ms >= @next_ms
        @ready == true
      end

      def fetch(_relay)
        true
      end

      # Waits if necessary, and makes the certificates inputs of this Puppet run.
      # @raise [Failure]
      def wait(relay)
        relay.patiently { sleep(PAUSE_MS / 1000.0) until over?(relay) }
        # Before the certificates are used, so that a later change always causes a rerun.
        record_inputs(relay)
        check(relay) unless @ready
        raise failure(relay) unless @ready
      end

      private

      def over?(relay)
        %i[failed timed_out stopped].include?(state) || there?(relay) || Durations.now_ms >= deadline_ms(relay.settings)
      end

      def check(relay)
        started_ms = Durations.now_ms
        # An outage starts no wait, because an unchanged value needs no readers. Neither does it end one.
        @ready = relay.status['connected'] ? !readers_missing?(relay) : @problem.nil?
      rescue RelayUnreachable
        raise
      rescue Failure => e
        @ready = @problem.nil? || !e.unanswered?
      ensure
        @next_ms = Durations.now_ms + [PAUSE_MS, (Durations.now_ms - started_ms) * PAUSE_FACTOR].max if @problem
      end

      # A named reader whose certificate is invalid is not missing.
      def readers_missing?(relay)
        problem = sealing_problem(relay, @readers)
        return false unless problem

        missing = @certificates.reject { |key| resolved?(relay.future(key)) }
        return false if missing.empty? && (@terms.empty? || !sealing_problem(relay, @terms))

        @certificate_count = (all_certificates(relay).size if missing.empty?)
        @missing = missing
        @problem = problem
        true
      end

      # Only the relay can validate certificates. A comparison writes nothing.
      # @return [String, nil]
      def sealing_problem(relay, readers)
        relay.same?('key' => @key, 'sealed_for' => readers, 'value' => '')
        nil
      rescue Failure => e
        e.code == 'SEALED' ? e.message : raise
      end

      def resolved?(future)
        future && future['state'] == 'resolved'
      end

      def all_certificates(relay)
        relay.list(ALL_CERTIFICATES).select { |future| resolved?(future) }
      end

      def record_inputs(relay)
        inputs = Inputs.deferred
        kind, names = @terms.empty? ? ['key', @certificates] : ['pattern', [ALL_CERTIFICATES]]
        return names.each { |name| inputs.unanswered(kind, name) } unless relay.connected?

        names.each do |name|
          inputs.reading(kind, name) { @terms.empty? ? inputs.key(name, relay.future(name)) : inputs.pattern(name, all_certificates(relay)) }
        end
      rescue Failure => e
        # Sealing reads the same keys, and reports the error.
        Puppet.debug { "Futurestore: #{e.message}" }
      end

      def failure(relay)
        return Failure.new(@given_up, code: 'CIRCULAR_WAIT') if @given_up
        return Failure.new("the Puppet run is stopping, so it no longer waits for #{self}", code: 'CANCELLED') if state == :stopped

        text = "waited #{Durations.text(timeout_ms(relay.settings))} for #{self}"
        return Failure.new("#{text}: the relay cannot reach any server", code: 'UNAVAILABLE') unless relay.connected?

        Failure.new("#{text}, but #{@problem}", code: 'TIMED_OUT')
      end
    end
  end
end
