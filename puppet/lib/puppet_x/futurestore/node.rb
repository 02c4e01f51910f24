# frozen_string_literal: true

require 'digest'
require 'json'

module PuppetX
  module Futurestore
    # Collects the facts that the module's classes need about a node.
    module Node
      MANIFEST = '/usr/lib/futurestore/package.json'
      # A server leaves a file here as soon as it has data. The name has its number and the id of its cluster.
      MARKS = '/var/lib/futurestore-server-marks'
      MARK = /\Aserver-(?<number>\d+)-of-(?<cluster>\h+)-has-data\z/.freeze
      SERVER_SETTINGS = '/etc/futurestore/server.yaml'
      # The class futurestore::server has the same pattern.
      MEMBERS = /^  members:\n(  [- ] .*\n)*/.freeze
      RERUN_FILES = '/etc/futurestore/reruns'
      FILES = { 'certificate' => :hostcert, 'key' => :hostprivkey, 'authority' => :localcacert }.freeze

      # @return [Hash] `installed`: the version of the package; `puppet`: where the agent has its certificate; `numbers`: the number of
      #   this node's server, by the id of its cluster; `server_settings`: the checksum of its settings without the list of members;
      #   `puppetdb_service`: whether the module has set that up here; `placeholders`: whether the node can replace them
      def self.facts
        { 'installed' => installed, 'puppet' => puppet, 'numbers' => numbers, 'server_settings' => server_settings,
          'puppetdb_service' => File.directory?(RERUN_FILES) || nil, 'placeholders' => (Hooks.active? if defined?(Hooks)) }.compact
      end

      def self.installed
        JSON.parse(File.read(MANIFEST))['version'] if File.exist?(MANIFEST)
      rescue JSON::ParserError, SystemCallError
        nil
      end
      private_class_method :installed

      def self.numbers
        marks = Dir.children(MARKS).map { |name| MARK.match(name) }.compact
        # A server that has replaced another one on this machine has the higher number.
        marks.map { |mark| [mark[:cluster], mark[:number].to_i] }.sort.to_h
      rescue SystemCallError
        nil
      end
      private_class_method :numbers

      def self.server_settings
        Digest::SHA256.hexdigest(File.binread(SERVER_SETTINGS).sub(MEMBERS, ''))
      rescue SystemCallError
        nil
      end
      private_class_method :server_settings

      def self.puppet
        FILES.transform_values { |name| Puppet[name] } if Puppet.settings.app_defaults_initialized?
      end
      private_class_method :puppet
    end
  end
end
