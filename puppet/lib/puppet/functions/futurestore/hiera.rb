# frozen_string_literal: true

# Reads a Hiera level from a future, so that regular Puppet runs keep what an order has set. Anyone who may publish the future
# controls the data, so only the keys listed in hiera.yaml are used, and `%{…}` in their values is not expanded.
#
# @example hiera.yaml
#   - name: Values set by releases
#     data_hash: futurestore::hiera
#     uri: nodes/%{trusted.certname}/out/release
#     options: { keys: ['profile::shop::version'] }
Puppet::Functions.create_function(:'futurestore::hiera') do
  # @param options `uri`: the key of the future. `keys`: the Hiera keys that it may set. `socket`: the relay's socket on the
  #   Puppet server, by default the one in futurestore.yaml in Puppet's confdir.
  dispatch :hiera do
    param "Struct[{uri => String[1], keys => Array[String[1], 1], Optional['socket'] => String[1]}]", :options
    param 'Puppet::LookupContext', :context
  end

  argument_mismatch :wrong_options do
    param 'Hash', :options
    param 'Puppet::LookupContext', :context
  end

  def hiera(options, context)
    require_relative '../../../puppet_x/futurestore/observer' unless defined?(PuppetX::Futurestore::Observer)
    require_relative '../../../puppet_x/futurestore/compiler_relay' unless defined?(PuppetX::Futurestore::CompilerRelay)
    require_relative '../../../puppet_x/futurestore/hiera_text' unless defined?(PuppetX::Futurestore::HieraText)
    # For cached_catalog.rb on the node.
    PuppetX::Futurestore::Compilation.current&.compiler&.catalog&.tag('futurestore_hiera')
    inputs = PuppetX::Futurestore::Observer.inputs
    future = inputs.reading('key', options['uri']) { PuppetX::Futurestore::CompilerRelay.at(options['socket']).future(options['uri'], cached: false) }
    inputs.key(options['uri'], future)
    return {} unless future && future['state'] == 'resolved'

    refuse_secret_of_another_node(options['uri'], context) if future['sensitive']
    data = PuppetX::Futurestore::Values.to_puppet(future)
    raise Puppet::DataBinding::LookupError, "#{options['uri']} is not a hash, so it cannot be used as a Hiera level" unless data.is_a?(Hash)

    text = PuppetX::Futurestore::HieraText
    text.escaped(text.protect(options['uri'], data.slice(*options['keys'])))
  rescue PuppetX::Futurestore::Failure => e
    raise Puppet::DataBinding::LookupError, "Hiera cannot read #{options['uri']}: #{e.message}"
  end

  # The Puppet server reads a level with its own permissions, and not with the node's.
  def refuse_secret_of_another_node(key, context)
    publisher = key[%r{\Anodes/([^/]+)/out/}, 1]
    return if publisher.nil? || publisher == context.interpolate('%{trusted.certname}')

    raise Puppet::DataBinding::LookupError,
          "#{key} is a sensitive value of another node, so it cannot be a Hiera level: give this node sealed_for or a rule, and read it with a Deferred"
  end

  def wrong_options(_options, _context)
    "this level of hiera.yaml needs 'uri' (the key of a future) and, under 'options', 'keys' (the Hiera keys that the future may set)"
  end
end
