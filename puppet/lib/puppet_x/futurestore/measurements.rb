# frozen_string_literal: true

require 'set'

module PuppetX
  module Futurestore
    # Removes the facts that differ in every Puppet run from a query's rows, except those that the query names. The PuppetDB service must
    # do exactly the same (src/orchestration/puppetdb/measurements.ts), in every release.
    class Measurements
      FACTS = %w[system_uptime uptime uptime_days uptime_hours uptime_seconds sp_uptime load_averages
                 memoryfree memoryfree_mb swapfree swapfree_mb].freeze
      USAGE = %w[available available_bytes capacity used used_bytes].freeze
      # Fact => the length of a measurement's path, and its last keys.
      NESTED = { 'memory' => [3, USAGE], 'mountpoints' => [3, USAGE], 'processors' => [2, %w[speed]],
                 'system_profiler' => [2, %w[uptime]] }.freeze

      # @param query [String, Array]
      def initialize(query)
        @words = [query].flatten.grep(String).flat_map { |text| text.scan(/\w+/) }.to_set
      end

      def remove_from(row)
        return row unless row.is_a?(Hash)
        return from_factset(row) if factset?(row['facts'])

        row.to_h { |column, value| [column, without(path_of(row, column), value)] }
      end

      private

      def factset?(facts)
        facts.is_a?(Hash) && facts.size == 2 && facts['href'].is_a?(String) && facts['data'].is_a?(Array)
      end

      # Its hash covers all facts.
      def from_factset(row)
        row.merge('hash' => nil, 'facts' => row['facts'].merge('data' => row['facts']['data'].map { |fact| remove_from(fact) }))
      end

      # @return [Array, nil] where the column's value is among a node's facts
      def path_of(row, column)
        if column == 'value'
          row['path'].is_a?(Array) ? row['path'] : row['name'] && [row['name']]
        elsif column == 'facts' || column.start_with?('facts.')
          column.scan(/"[^"]*"|[^.]+/).drop(1).map { |key| key.delete('"') }
        end
      end

      def without(path, value)
        return value unless path
        return if measurement?(path)
        return value unless value.is_a?(Hash) && (path.empty? || NESTED.key?(path.first))

        value.to_h { |key, inner| [key, without([*path, key], inner)] }
      end

      def measurement?(path)
        fact = path.first
        return !@words.include?(fact) if FACTS.include?(fact)

        size, keys = NESTED[fact]
        path.size == size && keys.include?(path.last) && !(@words.include?(fact) && @words.include?(path.last))
      end
    end
  end
end
