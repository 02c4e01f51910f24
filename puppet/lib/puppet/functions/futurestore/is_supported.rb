# frozen_string_literal: true

# Returns whether a package exists for an operating system. If not, logs one warning per kind of system, not one per Puppet run.
Puppet::Functions.create_function(:'futurestore::is_supported') do
  dispatch :supported? do
    param 'Optional[Hash]', :os
    return_type 'Boolean'
  end

  def supported?(os)
    name, family, architecture = (os || {}).values_at('name', 'family', 'architecture')
    release = os&.dig('release', 'major')
    return true if %w[Debian RedHat].include?(family) && %w[amd64 x86_64 arm64 aarch64].include?(architecture) && !too_old?(name, release)

    system = [name || 'an unknown system', release, architecture].compact.join(' ')
    Puppet.warn_once('futurestore', "futurestore #{system}", "Futurestore does not support #{system}, so the class futurestore does " \
      'nothing on such nodes. To try it anyway, set futurestore::supported: true', :default, :default)
    false
  end

  # The packages need glibc 2.28.
  def too_old?(name, release)
    first = { 'Debian' => 10, 'Ubuntu' => 19, 'Amazon' => 2023 }.fetch(name) { %w[RedHat CentOS OracleLinux Scientific].include?(name) ? 8 : 0 }
    release.to_s.match?(/\A\d/) && release.to_i < first
  end
end
