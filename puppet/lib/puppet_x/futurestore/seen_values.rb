# frozen_string_literal: true

require 'time'
require_relative 'errors'

module PuppetX
  module Futurestore
    # The values that a Puppet run has used. Later uses get the same generation, so that a certificate and its key match
    # even if they are renewed during the run.
    class SeenValues
      class << self
        # With preprocess_deferred, values are read before a Run exists, so they belong to the catalog.
        def start_catalog
          @current = new
        end

        def current
          @current || new
        end
      end

      def initialize
        @futures = {}
        @results = {}
      end

      # An equal await gets the same alternative, the same list, or its default again.
      # @return [Array<String>, nil] the keys that answer the need without waiting. Empty: its default does
      def answer(need)
        [@results[need.signature], *(need.alternatives unless need.many?)].compact.find do |keys|
          keys.all? { |key| @futures.key?(key) && @futures[key]['generation'] >= need.least_generation.to_i }
        end
      end

      def answered(need, keys)
        @results[need.signature] = keys
      end

      # @return [Hash, nil] the future, if the run has used the key
      # @raise [Failure] if that value has expired
      def future(key, relay)
        seen = @futures[key]
        return seen unless seen && (expired?(seen) || own?(seen) || key.start_with?("nodes/#{Puppet[:certname]}/"))

        fresh = present(key, relay)
        fresh ? take(fresh) : valid(seen)
      end

      # @raise [Failure] if the value that the run has used has expired since
      def check(key, relay)
        future(key, relay) if @futures.key?(key) && expired?(@futures[key])
      end

      # @param fresh [Hash] a resolved future that the relay has just returned
      # @return [Hash] the one to use
      # @raise [Failure] if that value has expired
      def take(fresh)
        seen = @futures[fresh['key']]
        # One of the run's programs may have published it.
        return valid(seen) if seen && seen['generation'] != fresh['generation'] && !own?(fresh)

        fresh['sealedProblem'] ? fresh : @futures[fresh['key']] = fresh
      end

      # The run has asked for a later generation, and got it.
      def forget_before(key, generation)
        @futures.delete(key) if @futures.key?(key) && @futures[key]['generation'] < generation
      end

      # The run has published the key.
      def forget(key)
        @futures.delete(key)
        @results.delete_if { |(patterns, _), _| patterns.any? { |pattern| File.fnmatch?(pattern, key) } }
      end

      private

      def own?(future)
        future['producer'].to_s.split(':', 2).last == Puppet[:certname]
      end

      def expired?(future)
        future['expiresAt'] && Time.iso8601(future['expiresAt']) <= Time.now
      end

      def valid(future)
        return future unless expired?(future)

        raise Failure.new("this Puppet run has used generation #{future['generation']} of #{future['key']}, which has expired since: " \
                          'run Puppet again, or publish the value with a longer ttl', code: 'NO_VALUE')
      end

      def present(key, relay)
        future = relay.future(key)
        future if future && future['state'] == 'resolved'
      rescue Failure
        nil
      end
    end
  end
end
