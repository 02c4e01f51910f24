# @summary Installs the package. Use the class `futurestore`.
# @api private
class futurestore::package {
  include futurestore
  contain futurestore::repository

  if $futurestore::ensure == 'absent' {
    # Remove the node from selectors such as `web*` immediately. Purge the package even if the servers are down or refuse the node.
    # Only the relay knows the servers that it has discovered. But it can publish the record again until it stops, hence the second delete.
    $socket = '/run/futurestore-relay/relay.sock'
    $delete = "/usr/bin/futurestore delete --timeout 5s nodes/${trusted['certname']}/relay"
    $commands = [
      "test -S ${socket} && FUTURESTORE_SOCKET=${socket} ${delete}",
      '/bin/systemctl stop futurestore-relay',
      "${delete} --profile /etc/futurestore/relay.yaml || true",
    ]
    exec { 'delete the record of this node from futurestore':
      command     => $commands.join('; '),
      provider    => shell,
      # Without a cache directory, the command leaves no compiled code in root's home.
      environment => ['XDG_CACHE_HOME=/dev/null/none'],
      onlyif      => "test -x /usr/bin/futurestore && test -S ${socket} -o -f /etc/futurestore/relay.yaml",
    }
    -> package { 'futurestore': ensure => purged }
    # Only Debian's packages remove these themselves.
    -> futurestore::removal { 'the configuration and the data':
      paths => [
        '/etc/futurestore', '/etc/default/futurestore.rpmsave', '/etc/default/futurestore.rpmnew',
        '/etc/systemd/system/futurestore-relay.service.d', '/etc/systemd/system/futurestore-server.service.d',
        '/etc/systemd/system/futurestore-puppetdb.service.d', '/var/cache/futurestore-restore',
        '/var/lib/futurestore-relay', '/var/lib/futurestore-server-marks', '/var/lib/futurestore-console',
        '/var/lib/futurestore-server',
      ],
    }
    -> user { ['futurestore', 'futurestore-console', 'futurestore-puppetdb']: ensure => absent }
  } else {
    $installed = $facts.dig('futurestore', 'installed')
    $wanted = $futurestore::version ? { undef => futurestore::module_version(), default => $futurestore::version }
    if $futurestore::repository and !$wanted {
      fail(@(END/L))
        The futurestore module is a checkout of its sources, so it cannot choose a package from futurestore::repository. Set \
        futurestore::version, or install the module that `npm run package` builds
        |-END
    }
    $file = unless $futurestore::repository or $futurestore::version {
      futurestore::package_file($facts['os']['family'], $facts['os']['architecture'])
    }
    # The version to install from a repository in this Puppet run, if any.
    $upgrade = if $futurestore::version or ($futurestore::repository and !$installed) {
      if $wanted != $installed { $wanted.regsubst('-', '~') }
    } elsif !$file {
      futurestore::upgrade_from($installed)
    }

    $installs_file = $file and $file['version'].regsubst('~', '-') != $installed
    $changes_version = $installed and ($installs_file or $upgrade)
    if $futurestore::repository::import_key and ($installs_file or $upgrade) {
      exec { 'import the key of futurestore':
        command  => $futurestore::repository::import_key,
        provider => shell,
        path     => ['/usr/bin', '/bin'],
        require  => Class['futurestore::repository'],
        before   => Package['futurestore'],
      }
    }

    if $installs_file {
      # The archive is not kept on the node.
      $archive = "/var/cache/${file['name']}"
      file { $archive:
        source => "puppet:///modules/futurestore/${file['name']}",
        backup => false,
      }
      -> package { 'futurestore': ensure => $file['version'], source => $archive }
      ~> exec { "/bin/rm ${archive}": refreshonly => true }
    } elsif $upgrade {
      # The node's package lists may be older than the package.
      exec { 'refresh the package lists for futurestore':
        command  => $futurestore::repository::refresh,
        require  => Class['futurestore::repository'],
        provider => shell,
        path     => ['/usr/bin', '/bin'],
      }
      -> package { 'futurestore': ensure => $upgrade }
    } else {
      # Without a repository, the package manager reports only that the package is unknown.
      unless $installed {
        notify { 'futurestore has no package file':
          message => @("END"/L),
            The futurestore module has no package for ${facts['os']['family']} ${facts['os']['architecture']}, so it must come from \
            a package repository. Set futurestore::repository, or copy the packages built by `npm run package` into the module's \
            `files` directory on the Puppet server.
            |-END
          before  => Package['futurestore'],
        }
      }
      package { 'futurestore': ensure => installed }
      if $futurestore::repository {
        # Reports a wrong URL or key now rather than at the next upgrade, and lets dnf import the key.
        exec { 'check the repository of futurestore':
          command     => $futurestore::repository::refresh,
          provider    => shell,
          path        => ['/usr/bin', '/bin'],
          refreshonly => true,
          subscribe   => Class['futurestore::repository'],
        }
      }
    }

    file { '/etc/futurestore':
      ensure  => directory,
      owner   => 'root',
      group   => 'root',
      mode    => '0755',
      require => Package['futurestore'],
    }
  }
}
