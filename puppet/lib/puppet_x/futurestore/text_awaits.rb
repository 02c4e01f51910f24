# frozen_string_literal: true

require_relative 'errors'

module PuppetX
  module Futurestore
    # Detects an await that was interpolated into a string at compile time, as in "http://${host}/" or in a template. Its value is unknown
    # then, so Puppet writes the call itself into the string: `Deferred({'name' => 'futurestore::await' …`. A PuppetDB query returns
    # such text, too, for another catalog's await or placeholder.
    module TextAwaits
      # How Puppet, `to_yaml`, Ruby's `inspect` and `to_python` write a Deferred that is, or contains, a call of ours.
      # Puppet's text may since have been escaped, or its case changed.
      WRITTEN = Regexp.union(/Deferred\\*\(\\*\{\W{1,6}name\W{1,8}=\\*>.*futurestore::/mi, %r{!ruby/object.*name: futurestore::}m,
                             '@name="futurestore::', '{"__ptype": "Deferred", "name": "futurestore::').freeze
      # The function and its first key.
      CALL = %r{futurestore::(await|get|declare|placeholder)\W{1,20}arguments\W{1,20}([A-Za-z0-9._~@:=/-]+)}.freeze

      # @return [String] what a catalog records in place of a placeholder. Every version of `find` knows this form.
      def self.label(key)
        "Deferred({'name' => 'futurestore::placeholder', 'arguments' => ['#{key}']})"
      end

      # @return [String, nil] the first text in the value that contains such a call
      def self.find(value)
        case value
        when String then value if (value.include?('futurestore::') || value.include?('FUTURESTORE::')) && value.match?(WRITTEN)
        when Array then find_in(value)
        when Hash then find_in(value.to_a)
        when Puppet::Pops::Types::PSensitiveType::Sensitive then find(value.unwrap)
        else find(value.arguments) if deferred?(value)
        end
      end

      # @return [String] what is wrong and how to write it. It does not quote the text, which may contain a secret.
      def self.advice(parameter, text)
        key, call = called(text)
        if call.include?('futurestore::placeholder')
          return "#{parameter} contains another catalog's placeholder for #{key}, as a PuppetDB query returns it. Only that catalog's " \
                 "node gets the value: read #{key} here too, with futurestore::placeholder or futurestore::lookup"
        end

        "#{parameter} is a string that was built at compile time, when the value of #{key} is not known. " \
          'For a host name, an address or a token, use futurestore::placeholder instead of the Deferred, with ' \
          "{ 'type' => 'token' } for a secret. For other values that are no secrets, use futurestore::lookup. " \
          "Or build the string on the node: #{parameter} => Deferred('sprintf', ['…%s…', #{call}]), or for a template " \
          "Deferred('inline_epp', ['…<%= $value %>…', { 'value' => #{call} }])"
      end

      # @return [String] the same for a title, which no agent can make
      def self.title_advice(text)
        key, = called(text)
        "the title contains the value of #{key}, which is not known when the catalog is compiled. Choose a title without it, " \
          'or use futurestore::lookup'
      end

      # @return [Array(String, String)] the key, and the call as a manifest has it
      def self.called(text)
        _, function, key = CALL.match(text).to_a
        [key || 'a future', "Deferred('futurestore::#{function || 'await'}', ['#{key || 'KEY'}'])"]
      end
      private_class_method :called

      def self.find_in(values)
        values.each do |one|
          text = find(one)
          return text if text
        end
        nil
      end
      private_class_method :find_in

      def self.deferred?(value)
        value.instance_of?(Puppet::Pops::Types::TypeFactory.deferred.implementation_class)
      end
      private_class_method :deferred?
    end
  end
end
