# frozen_string_literal: true

require 'puppet/util/package/version/debian'

# Returns the module's version in package notation, unless that or a newer version is installed.
Puppet::Functions.create_function(:'futurestore::upgrade_from', Puppet::Functions::InternalFunction) do
  dispatch :upgrade_from do
    scope_param
    param 'Optional[String]', :installed
    return_type 'Optional[String]'
  end

  def upgrade_from(scope, installed)
    return if installed.nil?

    own = call_function_with_scope(scope, 'futurestore::module_version')
    if own.nil?
      Puppet.warn_once('futurestore', 'futurestore checkout', 'Futurestore upgrades no packages, because its module is a checkout of the ' \
        'sources. Set futurestore::version, or install the module that `npm run package` builds', :default, :default)
      return
    end
    # Both kinds of packages write 1.0.0-rc.1 as 1.0.0~rc.1, which comes before 1.0.0.
    own, installed = [own, installed].map { |version| version.sub('-', '~') }
    own unless own == installed || newer?(installed, own)
  end

  # Commit hashes have no order, so between two builds with the same number, the module's wins. A site's own suffix has one.
  def newer?(*versions)
    versions = versions.map { |version| version.sub(/\+.*/, '') } if versions.any?(/\+g\h+(\.|\z)/)
    one, other = versions.map { |version| Puppet::Util::Package::Version::Debian.parse(version) }
    one > other
  end
end
