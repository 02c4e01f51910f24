# frozen_string_literal: true

# Waits until enough matching keys have values, and returns all matching keys that have one. Use it as a Deferred. In the
# pattern, `*` matches one segment of a key, and a final `**` matches one or more.
#
# @example
#   $web = Deferred('futurestore::list', ['nodes/*/out/web/address', { at_least => 10 }])
#   content => Deferred('inline_epp', ['<% $web.each |$key, $address| { %>server <%= $address %><% } %>', { 'web' => $web }])
Puppet::Functions.create_function(:'futurestore::list', Puppet::Functions::InternalFunction) do
  # @param pattern The pattern.
  # @param options `at_least`: how many values are enough (default 1). `timeout`: how long to wait once nothing else is left to do.
  #   `default`: the result after a timeout, but not in an outage.
  # @return [Hash[String, Any]] the keys and their values, sorted by key
  dispatch :list do
    scope_param
    param 'String[1]', :pattern
    optional_param 'Hash[String[1], Any]', :options
  end

  def list(scope, pattern, options = {})
    require_relative '../../../puppet_x/futurestore/functions' unless defined?(PuppetX::Futurestore::Functions)
    PuppetX::Futurestore::Functions.list(scope, pattern, options)
  end
end
