# frozen_string_literal: true

# Returns all values whose keys match a pattern during compilation, with the node's permissions. With reruns on, the node runs again
# when the result changes. The compilation fails if the store is down.
#
# @example
#   futurestore::lookup_all('nodes/*/out/shop').each |$key, $address| {
#     haproxy::balancermember { $key.split('/')[1]: listening_service => 'shop', ipaddresses => $address }
#   }
Puppet::Functions.create_function(:'futurestore::lookup_all') do
  # @param pattern `*` matches one segment of a key, and a final `**` matches one or more.
  # @return [Hash[String, Any]] the keys and their values, sorted by key
  dispatch :lookup_all do
    param 'String[1]', :pattern
  end

  def lookup_all(pattern)
    require_relative '../../../puppet_x/futurestore/lookups' unless defined?(PuppetX::Futurestore::Lookups)
    require_relative '../../../puppet_x/futurestore/hiera_text' unless defined?(PuppetX::Futurestore::HieraText)
    PuppetX::Futurestore::HieraText.protect(pattern, PuppetX::Futurestore::Lookups.all(pattern))
  end
end
