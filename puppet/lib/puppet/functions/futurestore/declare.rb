# frozen_string_literal: true

# Declares a future that another program on this node will publish, such as one that Puppet starts. If the Puppet run
# finishes without the value, waiting nodes are notified. Use it as a Deferred.
#
# @example
#   notify { 'declare the ticket': message => Deferred('futurestore::declare', ['nodes/web1/out/ticket', { deadline => '10m' }]) }
Puppet::Functions.create_function(:'futurestore::declare', Puppet::Functions::InternalFunction) do
  # @param key The key.
  # @param options
  #   `deadline` (seconds, or '90s', '10m'): the value may arrive after the Puppet run, until this deadline. Without one, the
  #   future is rejected if it has no value when the Puppet run finishes.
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
