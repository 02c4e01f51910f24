# frozen_string_literal: true

# Elects one node: returns the name of the first node that claimed the key. Use it as a Deferred.
#
# @example
#   $primary = Deferred('futurestore::claim', ['shared/database/primary'])
Puppet::Functions.create_function(:'futurestore::claim', Puppet::Functions::InternalFunction) do
  # @param key The key. The policies must let the nodes `get` and `resolve` it.
  # @param options `ttl`: how long the claim lasts unless the node renews it. Default: until the key is deleted.
  # @return [String] the name of the node that holds the claim
  dispatch :claim do
    scope_param
    param 'String[1]', :key
    optional_param 'Hash[String[1], Any]', :options
  end

  def claim(scope, key, options = {})
    require_relative '../../../puppet_x/futurestore/functions' unless defined?(PuppetX::Futurestore::Functions)
    PuppetX::Futurestore::Functions.claim(scope, key, options)
  end
end
