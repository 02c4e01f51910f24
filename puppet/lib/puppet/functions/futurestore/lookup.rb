# frozen_string_literal: true

# Returns a future's current value during compilation, with the node's permissions. With reruns on, the node runs again when the value
# arrives, changes or disappears. The compilation fails if the store is down.
#
# @example
#   $primary = futurestore::lookup('shared/db/primary', { 'default' => undef })
Puppet::Functions.create_function(:'futurestore::lookup') do
  # @param key The key.
  # @param options `default`: the result if the future has no value. Without it, a missing value is an error.
  # @return [Any] a string, or data if the future is JSON
  dispatch :lookup do
    param 'String[1]', :key
    # Without quotes, `default` is a keyword.
    optional_param "Hash[Variant[Enum['default'], Default], Any]", :options
  end

  def lookup(key, options = {})
    require_relative '../../../puppet_x/futurestore/lookups' unless defined?(PuppetX::Futurestore::Lookups)
    require_relative '../../../puppet_x/futurestore/hiera_text' unless defined?(PuppetX::Futurestore::HieraText)
    PuppetX::Futurestore::HieraText.protect(key, PuppetX::Futurestore::Lookups.one(key, options.transform_keys(&:to_s)))
  end
end
