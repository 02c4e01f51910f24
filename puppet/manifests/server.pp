# @summary Runs a server with the node's Puppet certificate. Declared by `include futurestore` on the nodes that
#   `futurestore::servers` lists. The Hiera entry `futurestore::server::restore` restores a backup.
#
# @param settings
#   Additional settings for `server.yaml`. A section such as `agents` is merged with the module's.
# @param backup
#   Scheduled, encrypted snapshots: `to_keys`, and optionally `directory`, `every` and `keep`. The module creates an absolute `directory`
#   if it is missing, and lets the service write there.
# @param crl_source
#   The `source` of a current copy of the CA's `ca_crl.pem`. Needed only if the CA has `enable-infra-crl` and does not compile the
#   servers' catalogs itself.
class futurestore::server (
  Hash[String[1], Data] $settings = {},
  Optional[String[1]] $crl_source = undef,
  Optional[Hash[String[1], Data]] $backup = undef,
) {
  include futurestore

  if $futurestore::is_supported and $futurestore::ensure == 'present' {
    $certname = $trusted['certname']
    $members = $futurestore::members
    unless $certname in $members {
      fail("${certname} is not a Futurestore server: add it to futurestore::servers in Hiera")
    }

    # The new package restarts this server, which the others would then refuse.
    $installed = $facts.dig('futurestore', 'installed')
    if $members.length > 1 and $futurestore::package::changes_version and $installed =~ /\A0\.[0-4]\./ {
      fail(@("END"/L))
        ${certname} runs Futurestore ${installed}, and servers before 0.5 cannot work beside this release. Upgrade with the module of \
        0.5 first. Or disable Puppet on all servers, stop futurestore-server on all, install the new package on each, and enable Puppet
        |-END
    }

    # A restored cluster needs a new id. It depends on the checksum, so servers with different snapshots cannot form a cluster.
    $restore = futurestore::restore_settings()
    $first_id = $settings.get('cluster.id', sha256("futurestore ${futurestore::cluster}")[0, 32])
    $cluster = $restore ? { undef => $first_id, default => sha256("${first_id} ${restore['sha256']}")[0, 32] }

    # A server does not start with another member's data, so shortening or sorting the list would stop the servers one after another.
    $number = $facts.dig('futurestore', 'numbers', $cluster)
    if $futurestore::servers =~ Array and $number and $number != $members[$certname] {
      fail(@("END"/L))
        ${certname} is Futurestore server ${number}, but is at position ${members[$certname]} in futurestore::servers. Use a hash with \
        the numbers from `futurestore member list`, such as { ${certname}: ${number}, ... }
        |-END
    }

    # Nor does it start with another cluster's data.
    $running = $facts.dig('futurestore', 'cluster_id')
    $is_serving = $facts.dig('futurestore', 'connected') and $running in $facts.get('futurestore.numbers', {})
    if $is_serving and $running != $cluster {
      fail(@("END"/L))
        futurestore::server::restore or futurestore::cluster has changed, but ${certname} belongs to a cluster that is still running. \
        Undo the change. To replace the cluster, first stop all servers and move /var/lib/futurestore-server/data aside
        |-END
    }

    $puppet = $futurestore::puppet
    $configuration = {
      'cluster'       => {
        'id'      => $cluster,
        'members' => $members.map |$member, $id| {
          { 'id' => $id, 'name' => $member, 'peers' => "${member}:7431", 'agents' => "wss://${member}:7421" }
        },
      },
      'member'        => $members[$certname],
      'data'          => 'data',
      # Member numbers or a restore imply existing data. A server with an empty disk gets it from the others.
      'join'          => $futurestore::servers =~ Hash or $restore =~ Hash,
      'agents'        => { 'listen' => '0.0.0.0:7421', 'cert' => 'server.pem', 'key' => 'server.key' },
      'peers'         => { 'listen' => '0.0.0.0:7431', 'ca' => 'puppet-ca.pem', 'cert' => 'server.pem', 'key' => 'server.key' },
      'admin'         => { 'listen' => '127.0.0.1:7441' },
      'policy'        => 'policy.yaml',
    }
    $all_settings = $backup ? { undef => $settings, default => $settings + { 'backup' => $backup } }
    $added = Hash($all_settings.map |$key, $value| {
      [$key, [$configuration[$key], $value] ? { [Hash, Hash] => $configuration[$key] + $value, default => $value }]
    })
    $merged = $configuration + $added
    $server_yaml = $merged + { 'cluster' => $merged['cluster'] + { 'id' => $cluster } }

    # With an explicit `join`, the administrator has decided that the data comes from the other servers.
    unless $number or $settings['join'] {
      class { 'futurestore::server_data':
        configuration => $server_yaml,
        require       => Package['futurestore'],
        before        => File['/etc/futurestore/server.yaml'],
      }
      contain futurestore::server_data
    }

    $list = $crl_source ? {
      undef   => {
        'content' => Deferred('futurestore::revocation_list', ['/etc/futurestore/puppet-crl.pem', futurestore::ca_revocation_list()]),
      },
      default => { 'source' => $crl_source },
    }

    # The server runs as its own user, which cannot read Puppet's files. It reloads these copies without a restart.
    file {
      default:
        owner   => 'futurestore',
        group   => 'futurestore',
        mode    => '0640',
        require => Package['futurestore'];
      '/etc/futurestore/server.pem':
        source => $puppet['certificate'];
      '/etc/futurestore/server.key':
        source    => $puppet['key'],
        mode      => '0600',
        backup    => false,
        show_diff => false;
      '/etc/futurestore/puppet-ca.pem':
        source => $puppet['authority'];
      '/etc/futurestore/puppet-crl.pem':
        * => $list;
    }
    contain futurestore::policy

    # The service's sandbox lets it write only below /var/lib/futurestore-server.
    $directory = $all_settings['backup'] ? { Hash => $all_settings['backup']['directory'], default => undef }
    $drop_in = '/etc/systemd/system/futurestore-server.service.d'
    if $directory =~ Pattern[/\A\//] {
      if $directory !~ /\A(\/[\w.@+-]+)+\/?\z/ or $directory =~ /\A\/(home|root|tmp|var\/tmp|run\/user)(\/|\z)/ {
        fail(@("END"/L))
          The server cannot save backups in ${directory}: choose a dedicated directory, such as /srv/futurestore-backups, with \
          no spaces, and outside /home, /root, /tmp and /var/tmp, which its sandbox hides
          |-END
      }
      # An existing directory, such as /var/backups, keeps its owner. A missing parent may be a share that is not mounted.
      exec { "/usr/bin/install -d -o futurestore -g futurestore -m 700 ${directory}":
        creates => $directory,
        onlyif  => "/usr/bin/test -d ${directory.regsubst(/[^\/]+\/?\z/, '')}",
        require => Package['futurestore'],
      }
      -> file { $drop_in: ensure => directory, mode => '0755' }
      # The `-` prefix lets the server start even if the directory is missing.
      $sandbox = { 'content' => "# Puppet writes this file.\n[Service]\nReadWritePaths=-${directory}\n", 'mode' => '0644' }
    } else {
      $sandbox = { 'ensure' => absent }
    }
    file { "${drop_in}/backup.conf": * => $sandbox }
    ~> exec { '/bin/systemctl daemon-reload # futurestore-server': refreshonly => true }
    ~> Service['futurestore-server']

    # The server reloads its list of members, so that a single server keeps running while others are added. An older version does not.
    $content = futurestore::yaml($server_yaml)
    $other_settings = sha256($content.regsubst(/^  members:\n(  [- ] .*\n)*/, ''))
    $reloads = $futurestore::version in [undef, futurestore::module_version()] and !$settings.get('cluster.members')
    $is_only_list = $reloads and $other_settings == $facts.get('futurestore.server_settings')

    # An invalid setting must not reach the file: the server would fail to restart.
    file { '/etc/futurestore/server.yaml':
      owner        => 'futurestore',
      group        => 'futurestore',
      mode         => '0640',
      content      => $content,
      validate_cmd => '/usr/bin/futurestore check-config --kind server %',
      require      => File['/etc/futurestore/server.pem', '/etc/futurestore/server.key', '/etc/futurestore/policy.yaml'],
      notify       => $is_only_list ? { true => [], default => Service['futurestore-server'] },
    }
    -> service { 'futurestore-server':
      ensure => running,
      enable => true,
    }

    if $members.length > 1 {
      class { 'futurestore::server_turn': admin => $server_yaml['admin']['listen'] }
      contain futurestore::server_turn
    }
  }
}
