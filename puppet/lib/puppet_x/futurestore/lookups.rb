# frozen_string_literal: true

require 'puppet/ssl/oids'
require_relative 'compiler_relay'
require_relative 'observer'
require_relative 'values'

module PuppetX
  module Futurestore
    # Reads futures during a compilation, with the permissions of the node whose catalog it is.
    module Lookups
      class << self
        def one(key, options)
          future, = read('key', key) { |inputs, futures| inputs.key(key, futures.first) }
          return data(future) if future

          options.fetch('default') do
            raise Failure.new("#{key} has no value: publish it first, or set a default with " \
                              "futurestore::lookup('#{key}', { 'default' => ... })", code: 'NO_VALUE')
          end
        end

        # @return [Hash{String => Object}] sorted by key
        def all(pattern)
          found = read('pattern', pattern) { |inputs, futures| inputs.pattern(pattern, futures) }
          found.to_h { |future| [future['key'], data(future)] }
        end

        private

        def read(kind, name)
          compilation = Compilation.current
          raise Failure, 'lookups work only during compilation: in a Deferred, use futurestore::get or futurestore::list' unless compilation

          # A missing value may end the compilation before `include futurestore`.
          Observer.start
          compilation.lookups[[kind, name]] ||= begin
            request = identity(compilation.compiler.node).merge(kind => name)
            compilation.inputs.reading(kind, name) { CompilerRelay.new.lookup(request) }.tap { |futures| yield(compilation.inputs, futures) }
          end
        rescue Failure => e
          raise Failure.new("cannot look up #{name}: #{e.message}#{hint(e)}", code: e.code)
        end

        def hint(failure)
          if failure.code == 'PERMISSION_DENIED' && failure.message.include?('acl.get')
            ' (add this Puppet server to futurestore::compilers)'
          elsif failure.code == 'INVALID_ARGUMENT' && (key = failure.message[/(\S+) is sensitive/, 1])
            ". In a string or a module's template, use futurestore::placeholder('#{key}', { 'type' => 'token' })"
          end
        end

        # From the certificate: a node can report any facts.
        def identity(node)
          certname, extensions = node.trusted_data.to_h.values_at('certname', 'extensions')
          raise Failure.new('the node has no certname, so its permissions are unknown', code: 'UNAUTHENTICATED') unless certname

          known = Puppet::SSL::Oids::PUPPET_OIDS + Puppet::SSL::Oids.parse_custom_oid_file(Puppet[:trusted_oid_mapping_file]).to_a
          oids = known.to_h { |oid, short_name, _| [short_name, oid] }
          { 'node' => certname, 'extensions' => extensions.to_h.to_h { |name, value| [oids.fetch(name, name), value.to_s] } }
        end

        # A catalog cannot hold a string that is not UTF-8.
        def data(future)
          value = Values.to_puppet(future)
          return value unless value.is_a?(String)

          text = value.dup.force_encoding('UTF-8')
          text.valid_encoding? ? text : Puppet::Pops::Types::PBinaryType::Binary.from_binary_string(value)
        end
      end
    end
  end
end
