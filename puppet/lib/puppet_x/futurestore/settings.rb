# frozen_string_literal: true

require 'yaml'
require_relative 'durations'
require_relative 'errors'

module PuppetX
  module Futurestore
    # The module's settings: `futurestore.yaml` in Puppet's confdir. All have defaults. An unknown setting is an error.
    class Settings
      DEFAULT_SOCKET = '/run/futurestore-relay/relay.sock'

      # name => [default, meaning]
      KNOWN = {
        'socket' => [DEFAULT_SOCKET, "the relay's socket (FUTURESTORE_SOCKET overrides it)"],
        'timeout' => ['10m', 'the default timeout of an await'],
        'relay_patience' => ['60s', 'how long to wait for an unresponsive relay'],
        'producer_patience' => ['2m', 'how long an await waits for a failed producer to run again'],
        'declare_deadline' => ['1h', 'how long declared keys stay pending if a Puppet run is lost'],
        'publish_run' => [true, 'whether nodes/<certname>/run is published'],
        'publish_first' => [false, 'whether publishers and their prerequisites are applied before other resources'],
        'check_placeholder_hashes' => [true, 'whether a compilation repeats functions to find what they compute from placeholders'],
      }.freeze

      # Read again for each run, since an agent may run for weeks.
      def self.load
        new(read(file))
      end

      def self.file
        File.join(Puppet[:confdir], 'futurestore.yaml') if defined?(Puppet) && Puppet.settings.app_defaults_initialized?
      end

      def self.read(path)
        return {} unless path && File.exist?(path)

        # Behind a byte order mark, YAML would read only the first line.
        content = YAML.safe_load(File.read(path, mode: 'rb:bom|utf-8').encode('utf-8')) || {}
        raise Failure.new("#{path} must contain a YAML map of settings", code: 'CONFIGURATION_INVALID') unless content.is_a?(Hash)

        content.slice('publish_first', 'check_placeholder_hashes').each do |name, value|
          next if [true, false].include?(value)

          raise Failure.new("#{path}: #{name} must be true or false, not #{value.inspect}", code: 'CONFIGURATION_INVALID')
        end

        unless %w[true false].include?((publish = content.fetch('publish_run', true)).to_s)
          raise Failure.new("#{path}: publish_run must be true or false, not #{publish.inspect}", code: 'CONFIGURATION_INVALID')
        end

        unknown = content.keys - KNOWN.keys
        return content if unknown.empty?

        raise Failure.new("#{path} has the unknown setting #{unknown.first.inspect} (valid settings: #{KNOWN.keys.join(', ')})",
                          code: 'CONFIGURATION_INVALID')
      rescue Psych::Exception, SystemCallError, EncodingError => e
        raise Failure.new("#{path} cannot be read: #{e.message}", code: 'CONFIGURATION_INVALID')
      end
      private_class_method :read

      def initialize(values)
        @values = values
      end

      def socket
        ENV['FUTURESTORE_SOCKET'] || value('socket').to_s
      end

      def timeout_ms
        duration('timeout')
      end

      def relay_patience_ms
        duration('relay_patience')
      end

      def producer_patience_ms
        duration('producer_patience')
      end

      def declare_deadline_ms
        duration('declare_deadline')
      end

      def publish_run?
        value('publish_run').to_s == 'true'
      end

      def publish_first?
        value('publish_first')
      end

      def check_placeholder_hashes?
        value('check_placeholder_hashes')
      end

      private

      def value(name)
        @values.fetch(name) { KNOWN.fetch(name).first }
      end

      def duration(name)
        Durations.ms(value(name), name)
      rescue ArgumentError => e
        raise Failure.new("futurestore.yaml: #{e.message}", code: 'CONFIGURATION_INVALID')
      end
    end
  end
end
