# @summary Points apt or dnf at `futurestore::repository`, and holds `futurestore::version`. Use the class `futurestore`.
# @api private
class futurestore::repository {
  # A site may have a source of its own that is called `futurestore`.
  $id = 'futurestore-module'
  $url = $futurestore::repository
  $family = $facts['os']['family']
  # System updates must not move a node away from this version.
  $held = if $futurestore::version and $futurestore::ensure == 'present' { $futurestore::version.regsubst('-', '~') }

  if $family == 'Debian' {
    $key_file = "/usr/share/keyrings/${id}.asc"
    $source_file = "/etc/apt/sources.list.d/${id}.list"
    $source = "deb [signed-by=${key_file}] ${url} stable main\n"
    $refresh_all = 'apt-get update'
    $refresh_own = @("END"/L)
      apt-get update -o Dir::Etc::SourceList=${source_file} -o Dir::Etc::SourceParts=- -o APT::Get::List-Cleanup=0 \
      -o APT::Update::Error-Mode=any
      |-END
    $hold_file = "/etc/apt/preferences.d/${id}"
    # From 1000 on, any upgrade would also downgrade.
    $hold = "Package: futurestore\nPin: version ${held}\nPin-Priority: 999\n"
  } else {
    $key_file = "/etc/pki/rpm-gpg/RPM-GPG-KEY-${id}"
    $source_file = "/etc/yum.repos.d/${id}.repo"
    # dnf has no setting for all repositories outside its main file. So the task futurestore::patch looks for this one.
    $hold_file = "/etc/dnf/${id}.held"
    $hold = "${held}\n"
    $only_held = if $held { "includepkgs=futurestore-${held}\n" }
    # An outage of this repository must not block other packages.
    $source = @("END")
      [${id}]
      name=Futurestore
      baseurl=${url}
      gpgkey=file://${key_file}
      gpgcheck=1
      repo_gpgcheck=1
      skip_if_unavailable=1
      ${only_held}
      |-END
    # The same goes for rpm. From version 6 on, it also refuses a package file whose key it lacks. The installation reports a failure.
    $rpm_import = @("END"/$)
      db=\$(mktemp -d) && rpm --dbpath "\$db" --import ${key_file} &&
      for key in \$(rpm --dbpath "\$db" -qa --qf '%{NAME}-%{VERSION} '); do
        [ "\$(rpm -q --qf '%{DESCRIPTION}' \$key)" = "\$(rpm --dbpath "\$db" -q --qf '%{DESCRIPTION}' \$key)" ] ||
          { rpm -e --allmatches \$key; rpm --import ${key_file}; }
      done
      rm -rf "\$db"
      | END
    $refresh_all = 'dnf clean expire-cache'
    # dnf does not import a key again that it knows, and so would miss a new subkey or expiry date.
    $refresh_own = "rm -rf /var/cache/*dnf*/${id}-????????????????/pubring && dnf -y makecache --refresh --repo=${id} --setopt=${id}.skip_if_unavailable=0"
  }

  # The key comes with the catalog, so nodes need not trust the web server. rpm also needs it for the module's package files.
  $key = if $futurestore::ensure == 'present' and ($url or $family == 'RedHat') {
    $futurestore::repository_key.lest || { find_file('futurestore/repository.asc').then |$path| { file($path) } }
  }
  # To run before an installation.
  $import_key = if $key and $family != 'Debian' { $rpm_import }
  $public = { 'owner' => 'root', 'group' => 'root', 'mode' => '0644' }

  if $key {
    file { $key_file: content => $key, * => $public }
  } else {
    file { $key_file: ensure => absent }
  }
  if $held and $family in ['Debian', 'RedHat'] {
    file { $hold_file: content => "# Puppet writes this file.\n${hold}", * => $public }
  } else {
    file { $hold_file: ensure => absent }
  }

  if $url and $futurestore::ensure == 'present' {
    unless $key {
      fail(@(END/L))
        futurestore::repository is set, but this module has no signing key. Install the module that `npm run package -- --key ID` \
        builds, or set futurestore::repository_key to the content of repository.asc
        |-END
    }
    file { $source_file:
      content   => "# Puppet writes this file.\n${source}",
      # The URL may contain a password.
      show_diff => false,
      require   => File[$key_file],
      *         => $public,
    }
    $refresh = $refresh_own
  } else {
    file { $source_file: ensure => absent }
    # Another source may be broken, which must not block an upgrade.
    $refresh = "${refresh_all} || true"
  }
}
