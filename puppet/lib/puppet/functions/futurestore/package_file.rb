# frozen_string_literal: true

require 'puppet/util/package'

# The newest package for a node in the module's folder `files`, as `npm run package` names it.
Puppet::Functions.create_function(:'futurestore::package_file', Puppet::Functions::InternalFunction) do
  dispatch :package_file do
    scope_param
    param 'String', :family
    param 'String', :architecture
    return_type 'Optional[Struct[{name => String, version => String}]]'
  end

  def package_file(scope, family, architecture)
    files = scope.environment.module('futurestore')&.path.to_s + '/files'
    # Facter has Debian's word for amd64, but the kernel's for arm64.
    architecture = 'arm64' if family == 'Debian' && architecture == 'aarch64'
    name = family == 'Debian' ? /\Afuturestore_(?<version>.+)_#{architecture}\.deb\z/ : /\Afuturestore-(?<version>.+)-1\.#{architecture}\.rpm\z/
    found = Dir.exist?(files) ? Dir.children(files).map { |one| name.match(one) }.compact : []
    newest = found.max { |one, other| Puppet::Util::Package.versioncmp(one[:version], other[:version]) }
    newest && { 'name' => newest.to_s, 'version' => newest[:version] }
  end
end
