# frozen_string_literal: true

require 'securerandom'
require_relative 'deferreds'
require_relative 'earlier_rejections'
require_relative 'lease'
require_relative 'manifest_order'
require_relative 'order'
require_relative 'preparation'
require_relative 'promises'
require_relative 'record'
require_relative 'restarts'
require_relative 'turns'
require_relative 'waiting'

module PuppetX
  module Futurestore
    # The state of one Puppet run, from the catalog's first resource to its last.
    class Run
      RELAY_SERVICE = 'futurestore-relay'
      # How long a relay that has just begun may take to reach a server.
      CONNECTING_S = 5

      class << self
        # @return [Run, nil] the one under way
        attr_reader :current

        # @return [Run, nil] the one that has ended in this process, once
        def take_last
          last = @last
          @last = nil
          last
        end

        # Whoever starts Puppet can choose the id, so that it knows which run was its own. Programs that this run starts must not
        # take it for theirs.
        def new_id
          chosen = ENV.delete('FUTURESTORE_RUN').to_s
          chosen.empty? || chosen.include?('/') ? SecureRandom.hex(8) : chosen
        end

        # The catalog of the agent or of `puppet apply` is applied in the block. Providers, `puppet resource` and other programs also
        # apply catalogs, but those are no Puppet runs.
        def expecting(catalog)
          @expected = catalog unless current
          yield
        ensure
          @expected = nil
        end

        def starts_with?(catalog)
          current.nil? && @expected.equal?(catalog)
        end

        def during(transaction)
          run = new(transaction)
          @current = run
          run.begin
          yield
        rescue Exception => e # rubocop:disable Lint/RescueException -- a signal ends a run, too, and is passed on
          cause = e
          raise unless run&.futures? && (e.is_a?(NameError) || e.is_a?(FrozenError))

          raise Puppet::Error, "#{Excerpt.of(e.message)} (#{e.class} at #{e.backtrace&.first})", cause: nil
        ensure
          ended(run, cause) if run
        end

        # @return [Run, nil] the one that walks this graph. Files that are managed recursively have catalogs of their own,
        #   whose resources wait for nothing.
        def of_graph(graph)
          current if current && current.transaction.catalog.instance_variable_get(:@relationship_graph).equal?(graph)
        end

        def of_transaction(transaction)
          current if current && current.transaction.equal?(transaction)
        end

        # @return [Relay] the run's own, which remembers that it did not answer
        def relay
          current ? current.relay : Relay.new
        end

        # Notes why a resource fails.
        def noting(resource)
          yield
        rescue Failure => e
          current&.failed(resource, e)
          raise
        end

        private

        def ended(run, error)
          @last = run
          run.end(error)
        ensure
          @current = nil
        end
      end

      attr_reader :transaction, :order, :manifest_order, :preparation, :promises, :restarts, :turns, :waiting, :id
      # @return [Record] what others see of this run
      attr_reader :record
      # @return [Exception, nil] what ended the run early
      attr_reader :error

      def initialize(transaction)
        @transaction = transaction
        @promises = Promises.new(self)
        @restarts = Restarts.new(self)
        @turns = Turns.new(self)
        @order = Order.new(self)
        @preparation = Preparation.new(self, @order)
        @manifest_order = ManifestOrder.new(self)
        @waiting = Waiting.new(self)
        @id = self.class.new_id
        @record = Record.new(@id)
        @faults = {}.compare_by_identity
        @failures = {}
      end

      # Read when it is first needed: wrong settings do not matter to a catalog without futures.
      def relay
        @relay ||= Relay.new
      end

      # @return [Lease, nil] nil: there is none, because the catalog has no futures or the relay is old
      def lease
        renew_lease unless @lease.nil? || @lease.open?
        @lease
      end

      def begin
        @restarts.load
        # A node's first run brings the relay itself.
        @coming = (@transaction.catalog.resource(:service, RELAY_SERVICE) unless relay.present?)
        announce unless @coming
      rescue Failure => e
        # The resources that need the settings report them. The others must be applied: one of them may repair the file.
        raise unless e.code == 'CONFIGURATION_INVALID'
      end

      # A resource has been applied, has failed, or was skipped.
      def applied(resource)
        @turns.applied(resource)
        return unless @coming.equal?(resource)

        @coming = nil
        CONNECTING_S.times { |_| relay.connected? ? break : sleep(1) } if relay.present?
        announce
      end

      # @param error [Exception, nil] what ended the run early
      def end(error)
        @error = error
        @restarts.save(complete: error.nil?)
      ensure
        @turns.end
        @promises.keep_or_break(error)
        let_go
      end

      # What is still pending now was left so on purpose.
      def let_go
        return unless @lease

        relay.release(@lease.name)
      rescue Failure => e
        Puppet.debug { "Futurestore: #{e.message}" }
      ensure
        @lease&.close
      end

      # Whether a resource of the catalog may have to wait.
      def awaits?
        return @awaits if defined?(@awaits)

        @awaits = @preparation.late.any? ||
                  @transaction.catalog.resources.any? { |one| one.type == :futurestore_turn || one.respond_to?(:futurestore_need?) }
      end

      # Whether the catalog has anything to do with futures.
      def futures?
        return @futures if defined?(@futures)

        @futures = awaits? || @transaction.catalog.resources.any? { |one| one.type == :futurestore_value }
      end

      # Whether a rejected future may get a value after all: it was rejected before this run, and its producer has had no time
      # to begin a new one.
      def may_still_come?(rejection, need)
        @earlier_rejections ||= EarlierRejections.new(relay, @transaction.report.time)
        return false unless @earlier_rejections.include?(rejection)

        patience_ms = [relay.settings.producer_patience_ms, need.timeout_ms(relay.settings)].min
        return true if need.waited_ms < patience_ms

        rejection['note'] = " (in an earlier Puppet run; no new one started within #{Durations.text(patience_ms)})"
        false
      end

      # Whether Puppet will skip the resource, as far as that is known before its turn.
      def skipped?(resource)
        @transaction.futurestore_skips?(resource)
      end

      # Called before the run blocks, maybe for long.
      def about_to_wait
        @restarts.save
        @promises.break_failed
      end

      # A resource that cannot be applied fails when its turn comes, with this message.
      def add_fault(resource, message)
        @faults[resource] ||= message
      end

      # @return [String, nil]
      def fault(resource)
        @faults[resource]
      end

      # @param failure [Failure] why the future that the resource needs could not be had
      def failed(resource, failure)
        @failures[resource.to_s] = failure
      end

      # @return [String, nil] nil: it has not failed because of a future
      def code_of(name)
        @failures[name.to_s]&.code
      end

      # Whether the resource has failed with a message that this module has written.
      def own_failure?(name)
        @failures.key?(name.to_s) && !@failures[name.to_s].is_a?(Unfit)
      end

      # Whether a resource has failed because an answer was missing. That says nothing about what it was to publish.
      def unanswered?(name)
        Failure::NO_ANSWER.include?(code_of(name))
      end

      private

      # Tells others of this run, and of what it will publish.
      def announce
        @lease = Lease.open(relay.socket) unless Puppet[:noop]
        @record.begin(relay, @lease) if @lease && relay.connected?
        @promises.declare
      end

      # The relay was started again, and knows nothing of what the run has announced.
      def renew_lease
        renewed = Lease.open(relay.socket)
        return unless renewed

        @lease.close
        @lease = renewed
        @record.begin(relay, renewed)
        @promises.declare_again
      end
    end
  end
end
