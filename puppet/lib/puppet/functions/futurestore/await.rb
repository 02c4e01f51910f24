# frozen_string_literal: true

# Waits for a future and returns its value. Use it as a Deferred: the Puppet agent applies everything else first.
#
# @example Wait for a database's address
#   file { '/etc/app/db': content => Deferred('futurestore::await', ['nodes/db1/out/address']) }
# @example A secret, which makes its parameter sensitive
#   content => Deferred('futurestore::await', ['nodes/db1/out/password'])
# @example The first of two values, or a default after five minutes
#   Deferred('futurestore::await', [['nodes/a/out/url', 'nodes/b/out/url'], { any => true, timeout => '5m', 'default' => 'none' }])
Puppet::Functions.create_function(:'futurestore::await', Puppet::Functions::InternalFunction) do
  # @param keys One key, or several for an array of their values. With `any`, the first value to arrive is returned.
  # @param options
  #   `timeout` (seconds, or '90s', '10m') starts when nothing else is left to do. `default`: the result after a timeout,
  #   or if the future is rejected, but not in an outage. `any`: one of the keys is enough. `least_generation`: earlier generations are ignored.
  # @return [Any] a string, or data if the future is JSON
  dispatch :await do
    scope_param
    param 'Variant[String[1], Array[String[1], 1]]', :keys
    optional_param 'Hash[String[1], Any]', :options
  end

  def await(scope, keys, options = {})
    require_relative '../../../puppet_x/futurestore/functions' unless defined?(PuppetX::Futurestore::Functions)
    PuppetX::Futurestore::Functions.await(scope, keys, options)
  end
end
