# frozen_string_literal: true

require_relative '../../../puppet_x/futurestore/compile_checks' unless defined?(PuppetX::Futurestore::CompileChecks)
require_relative '../../../puppet_x/futurestore/manifest_cache' unless defined?(PuppetX::Futurestore::ManifestCache)

# Keeps this module's parsed manifests for later compilations, and starts the checks of awaits. Each further function would slow
# down every compilation. Use the class `futurestore`.
# @api private
Puppet::Functions.create_function(:'futurestore::cache_manifests') do
  def cache_manifests
    PuppetX::Futurestore::CompileChecks.start
    PuppetX::Futurestore::ManifestCache.install
  end
end
