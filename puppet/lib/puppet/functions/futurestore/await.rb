# frozen_string_literal: true

# Returns the value of a future as soon as there is one. Use it as a Deferred: the agent does everything else first.
#
# @example The address of a database, as soon as it is known
#   file { '/etc/app/db': content => Deferred('futurestore::await', ['nodes/db1/out/address']) }
# @example A secret
#   content => Sensitive(Deferred('futurestore::await', ['nodes/db1/out/password']))
# @example The first of two values; if none comes within five minutes, a default
#   Deferred('futurestore::await', [['nodes/a/out/url', 'nodes/b/out/url'], { any => true, timeout => '5m', default => 'none' }])
Puppet::Functions.create_function(:'futurestore::await', Puppet::Functions::InternalFunction) do
  # @param keys A key; or several, for an array of their values in the same order. With `any`, the first value that comes.
  # @param options
  #   `timeout` (seconds, or '90s', '10m') starts when nothing else is left to do. `default`: the value if none comes in time,
  #   or if the future is rejected. `any`: one of the keys is enough. `least_generation`: earlier generations do not count.
  # @return [Any] a text, or data if the future is JSON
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
