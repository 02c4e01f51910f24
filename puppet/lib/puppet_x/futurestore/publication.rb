# frozen_string_literal: true

require 'openssl'
require_relative 'opaque' unless defined?(PuppetX::Futurestore::Opaque)
require_relative 'values' unless defined?(PuppetX::Futurestore::Values)

module PuppetX
  module Futurestore
    # What this machine has last published for a futurestore_value. The record is in Puppet's state.yaml, so a rebuilt machine has none.
    #
    # For a command, `outputs` has the digests of the stored output, and of later ones that may still be in the relay's queue.
    class Publication
      include Opaque

      # @param resource [Puppet::Type]
      def initialize(resource)
        @resource = resource
        @digests = {}
      end

      # @param name [String] state, fingerprint or definition
      def [](name)
        fields[name]
      end

      # Whether this machine has published the resolved future's value.
      def covers?(future)
        return unidentified? unless fields['outputs']
        # It was sealed for an earlier key of this node.
        return future['generation'] == fields['generation'] if future['sealedProblem']

        fields['outputs'].include?(digest(Values.bytes(future), true))
      end

      # Called before a command's output is sent. It is saved at once: a killed run must not leave a value without a record.
      def sending(output)
        return if unidentified?

        self.fields = fields.merge('outputs' => fields['outputs'].to_a | [digest(output, true)])
        Puppet::Util::Storage.store if @resource.catalog&.host_config?
      end

      # @param record [Hash] replaces the earlier one
      def save(record)
        from_command = @resource[:command] && @resource[:ensure] == :resolved
        self.fields = from_command ? record.merge(fields.slice('outputs', 'generation')) : record
      end

      # The servers have this output of the command.
      def stored(output, generation)
        self.fields = fields.merge('outputs' => [digest(output, true)], 'generation' => generation)
      end

      # Slow for secrets, so that they cannot be guessed from state.yaml.
      def digest(text, secret)
        @digests[[text.b, secret]] ||=
          OpenSSL::KDF.pbkdf2_hmac(text, salt: "#{Puppet[:certname]} #{@resource[:key]}", iterations: secret ? 50_000 : 1, length: 32,
                                         hash: 'sha256').unpack1('H*')
      end

      private

      # The record of a `value` or a `source`, or one that version 0.5 wrote, says only that this machine has published the key. That is
      # enough: running the command to make sure could repeat its effects.
      def unidentified?
        fields['state'] == 'resolved' && !fields['outputs']
      end

      # Version 0.5 keeps the record in the resource's entry, which a new title would lose.
      def fields
        Puppet::Util::Storage.cache(@resource)[:futurestore_published] || entry[:futurestore_published] || {}
      end

      def fields=(record)
        Puppet::Util::Storage.cache(@resource).delete(:futurestore_published)
        # Puppet prunes an entry `statettl` after it was checked. A command's record must last as long as its value.
        entry.replace({ futurestore_published: record, checked: (Time.now unless @resource[:command]) }.compact)
      end

      def entry
        Puppet::Util::Storage.cache("futurestore #{@resource[:key]}")
      end
    end
  end
end
