# frozen_string_literal: true

require_relative 'durations'
require_relative 'hiera_entry'
require_relative 'values'

module PuppetX
  module Futurestore
    # The Hiera entry `futurestore::reruns`. It is not a class parameter, because every catalog would then contain its secret.
    class RerunSettings
      # YAML reads an unquoted `on` or `off` as a boolean.
      MODES = { true => 'on', 'on' => 'on', 'report' => 'report', false => 'off', 'off' => 'off' }.freeze
      DURATIONS = %w[merge_delay node_interval producer_wait].freeze
      COUNTS = %w[concurrency consumers_max failures_max loop_runs_max].freeze
      # Hiera interpolates only into strings.
      BOOLEANS = { true => true, 'true' => true, false => false, 'false' => false }.freeze
      KNOWN = (%w[mode secret node puppetdb_url puppetdb_options follow_up exclude wait_for_success] + DURATIONS + COUNTS).freeze
      TYPE_NAME = /\A(::)?[a-z]\w*(::[a-z]\w*)*\z/i.freeze
      SECRET_CHARACTERS_MIN = 32
      SECRET_NEEDED = "with PuppetDB, reruns need a secret of at least #{SECRET_CHARACTERS_MIN} characters: " \
                      'create one with `openssl rand -hex 32`, and set it as secret in futurestore::reruns'
      # Needs no quoting in a systemd unit.
      WORD = %r{\A[\w.:/*=,\[\]-]+\z}.freeze

      # @return [RerunSettings, nil] nil if Hiera has no such entry
      def self.lookup(scope)
        entry = HieraEntry.lookup(scope, 'futurestore::reruns', merge: 'deep')
        new(Values.revealed(entry).first) unless entry.nil?
      end

      def initialize(entry)
        @entry = entry.is_a?(Hash) ? entry.compact : {}
      end

      def observe?
        %w[on report].include?(mode) && !BOOLEANS[@entry['exclude']] && node_problem.nil?
      end

      # Only the node's own compilation sees its Hiera level. A mistake there may be an attempt to exclude the node, so it has that effect.
      # @return [String, nil] what is wrong with the settings that may differ between nodes
      def node_problem
        check_node_settings
        nil
      rescue ArgumentError => e
        e.message
      end

      def report_only?
        mode == 'report'
      end

      def follow_up?
        BOOLEANS.fetch(@entry['follow_up'], false)
      end

      def secret
        text = @entry['secret']
        text.strip if text.is_a?(String) && text.strip.length >= SECRET_CHARACTERS_MIN
      end

      # @return [String, nil] the node that publishes the settings and runs the PuppetDB service
      def node
        @entry['node'].to_s.downcase if certname?(@entry['node'])
      end

      # @return [Hash] the value of the key reruns/settings
      # @raise [ArgumentError]
      def for_orchestrator
        check_node_settings
        check(COUNTS, 'a positive integer') { |value| value.is_a?(Integer) && value.positive? }
        durations = @entry.slice(*DURATIONS).to_h { |name, value| ["#{name}_ms", Durations.ms(value, name)] }
        types = types_that_wait
        { 'mode' => mode }.merge(durations, @entry.slice(*COUNTS), types.empty? ? {} : { 'wait_for_success' => types })
      end

      # @return [Array<String>, nil] options for `futurestore puppetdb`; nil if the service is not needed
      # @raise [ArgumentError]
      def service_options
        return if mode == 'off' || !(Puppet[:storeconfigs] || @entry.key?('puppetdb_url'))
        raise ArgumentError, SECRET_NEEDED unless secret

        check(%w[puppetdb_url], 'a URL such as https://puppetdb.example.com:8081') { |url| WORD.match?(url.to_s) && url.to_s.start_with?('http') }
        check(%w[puppetdb_options], "a list such as ['--recheck', '1m']") { |words| words.is_a?(Array) && words.map(&:to_s).all?(WORD) }
        # Without --nodes, selectors would start to match nodes that have no relay. A later --nodes overrides this one.
        ['--nodes', 'none.invalid', *puppetdb_urls.flat_map { |url| ['--url', url] }, *@entry['puppetdb_options']].map(&:to_s)
      end

      private

      def mode
        MODES[@entry['mode']]
      end

      def check_node_settings
        unknown = @entry.keys - KNOWN
        raise ArgumentError, "unknown setting #{unknown.first.inspect} (valid settings: #{KNOWN.join(', ')})" if unknown.any?
        raise ArgumentError, "expected a hash whose mode is on, report or off, got the mode #{@entry['mode'].inspect}" unless mode

        check(%w[follow_up exclude], 'true or false') { |value| BOOLEANS.key?(value) }
        check(%w[node], 'one certname') { |value| certname?(value) }
      end

      def certname?(value)
        (value.is_a?(String) || value.is_a?(Integer)) && value.to_s.match?(/\A[^\s,]+\z/)
      end

      # @return [Array<String>] as catalogs and PuppetDB spell them
      def types_that_wait
        check(%w[wait_for_success], "a list of resource types such as ['Haproxy::Balancermember']") do |names|
          names.is_a?(Array) && names.all? { |name| name.is_a?(String) && TYPE_NAME.match?(name) }
        end
        @entry.fetch('wait_for_success', []).map { |name| name.delete_prefix('::').split('::').map(&:capitalize).join('::') }.uniq
      end

      def check(names, expected)
        @entry.slice(*names).each { |name, value| raise ArgumentError, "#{name} must be #{expected}, not #{value.inspect}" unless yield(value) }
      end

      # @return [Array] in the order in which the compilers try them
      def puppetdb_urls
        return [] if @entry.fetch('puppetdb_options', []).any? { |word| word.to_s.match?(/\A--url(=|\z)/) }
        return [@entry['puppetdb_url']] if @entry.key?('puppetdb_url')

        require 'puppet/util/puppetdb'
        Puppet::Util::Puppetdb.config.server_urls
      end
    end
  end
end
