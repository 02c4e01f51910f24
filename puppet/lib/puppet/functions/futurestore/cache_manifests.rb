# frozen_string_literal: true

require_relative '../../../puppet_x/futurestore/manifest_cache' unless defined?(PuppetX::Futurestore::ManifestCache)

# Keeps this module's parsed manifests for later compilations. Use the class `futurestore`.
# @api private
Puppet::Functions.create_function(:'futurestore::cache_manifests') do
  def cache_manifests
    PuppetX::Futurestore::ManifestCache.install
  end
end
