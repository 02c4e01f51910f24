# frozen_string_literal: true

require 'puppet/util/package/version/debian'

# Finds the newest package for a node in the module's `files` directory, by the file names that `npm run package` produces.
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
    version = /(?<version>\d[\da-zA-Z.+~-]*)/
    name = family == 'Debian' ? /\Afuturestore_#{version}_#{architecture}\.deb\z/ : /\Afuturestore-#{version}-1\.#{architecture}\.rpm\z/
    found = Dir.exist?(files) ? Dir.children(files).map { |one| name.match(one) }.compact : []
    # Both kinds of packages write 1.0.0-rc.1 as 1.0.0~rc.1, which comes before 1.0.0.
    newest = found.max_by { |one| Puppet::Util::Package::Version::Debian.parse(one[:version]) }
    newest && { 'name' => newest.to_s, 'version' => newest[:version] }
  end
end
