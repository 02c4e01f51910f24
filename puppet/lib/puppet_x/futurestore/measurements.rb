# frozen_string_literal: true

require 'set'

module PuppetX
  module Futurestore
    # Removes the facts that change by themselves from a query's rows, except those that the query names. The PuppetDB service must
    # do exactly the same (src/orchestration/puppetdb/measurements.ts), in every release.
    class Measurements
      FACTS = %w[system_uptime uptime uptime_days uptime_hours uptime_seconds sp_uptime load_averages
                 memoryfree memoryfree_mb swapfree swapfree_mb].freeze
      USAGE = %w[available available_bytes capacity used used_bytes].freeze
      # Fact => the length of a measurement's path, and its last keys.
      NESTED = { 'memory' => [3, USAGE], 'mountpoints' => [3, USAGE], 'processors' => [2, %w[speed]],
                 'system_profiler' => [2, %w[uptime]] }.freeze

      # The extended list adds these, and the size of a ZFS mount. Each path includes everything below it.
      CLOUD_PATHS = [%w[ec2_metadata managed-ssh-keys signer-cert], %w[ec2_metadata managed-ssh-keys signer-ocsp],
                     %w[gce instance maintenanceEvent], %w[gce instance remainingCpuTime], %w[gce instance virtualClock]].freeze
      CLOUD_FACTS = CLOUD_PATHS.map(&:first).uniq.freeze
      # EC2 describes credentials in JSON text. The rest of that text, such as the instance profile, is configuration.
      RENEWAL_TIME = /"LastUpdated" *: *"[^"]*"/.freeze
      SIZES = %w[size size_bytes].freeze

      # @param query [String, Array]
      # @param list [:basic, :extended]
      def initialize(query, list)
        @words = words_in(query).to_set
        @is_extended = list == :extended
      end

      def remove_from(row)
        return row unless row.is_a?(Hash)
        return from_factset(row) if factset?(row['facts'])

        row.to_h { |column, value| [column, without(path_of(row, column), value)] }
      end

      private

      def words_in(texts)
        [texts].flatten.grep(String).flat_map { |text| text.scan(/\w+/) }
      end

      def named?(*keys)
        words_in(keys).all? { |word| @words.include?(word) }
      end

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
        return without_in_cloud(path, value) if @is_extended && CLOUD_FACTS.include?(path.first)
        return value unless value.is_a?(Hash) && (path.empty? || NESTED.key?(path.first))

        value.to_h { |key, inner| [key, zfs_size?(path, value, key) ? nil : without([*path, key], inner)] }
      end

      def without_in_cloud(path, value)
        if CLOUD_PATHS.include?(path.first(3))
          value if named?(path[2])
        elsif value.is_a?(Hash)
          value.to_h { |key, inner| [key, without_in_cloud([*path, key], inner)] }
        else
          credentials_info = path.first == 'ec2_metadata' && path.last == 'info' && value.is_a?(String)
          credentials_info && !named?('LastUpdated') ? value.sub(RENEWAL_TIME, '') : value
        end
      end

      # A dataset's size is what it holds plus what its pool has free. Other file systems change their size only when they are resized.
      def zfs_size?(path, mount, key)
        @is_extended && path.size == 2 && path.first == 'mountpoints' && mount['filesystem'] == 'zfs' &&
          SIZES.include?(key) && !named?('mountpoints', key)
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
