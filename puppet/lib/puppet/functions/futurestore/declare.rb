# frozen_string_literal: true

# Declares a future that another program on this node will publish, for example one that the run starts. If the run ends
# without the value, the nodes that wait for it are told. Use it as a Deferred.
#
# @example
#   notify { 'the ticket is on its way': message => Deferred('futurestore::declare', ['nodes/web1/out/ticket', { deadline => '10m' }]) }
Puppet::Functions.create_function(:'futurestore::declare', Puppet::Functions::InternalFunction) do
  # @param key The key.
  # @param options
  #   `deadline` (seconds, or '90s', '10m'): the value may come after the run, within this time. Without a deadline the future
  #   is rejected if there is no value when the run ends.
  # @return [String] the key
  dispatch :declare do
    scope_param
    param 'String[1]', :key
    optional_param 'Hash[String[1], Any]', :options
    return_type 'String'
  end

  def declare(scope, key, options = {})
    require_relative '../../../puppet_x/futurestore/functions' unless defined?(PuppetX::Futurestore::Functions)
    PuppetX::Futurestore::Functions.declare(scope, key, options)
  end
end
