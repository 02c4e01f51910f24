# frozen_string_literal: true

require 'json'
require 'puppet/util/package/version/debian'

# Returns the module's version in package notation, if it is newer than the installed version.
Puppet::Functions.create_function(:'futurestore::upgrade_from', Puppet::Functions::InternalFunction) do
  dispatch :upgrade_from do
    scope_param
    param 'Optional[String]', :installed
    return_type 'Optional[String]'
  end

  def upgrade_from(scope, installed)
    return if installed.nil?

    # Read each time, because r10k replaces the file below a running Puppet server.
    own = JSON.parse(File.read(scope.environment.module('futurestore').metadata_file))['version']
    # Both kinds of packages write 1.0.0-rc.1 as 1.0.0~rc.1, which comes before 1.0.0.
    own, installed = [own, installed].map { |version| version.sub('-', '~') }
    version = Puppet::Util::Package::Version::Debian
    own if version.parse(own) > version.parse(installed)
  end
end
