# @summary Publishes the settings for reruns and runs the PuppetDB service, on one node. Use the class `futurestore`.
# @api private
class futurestore::reruns {
  include futurestore

  $reruns = $trusted['certname'] ? { $futurestore::reruns_node => futurestore::rerun_settings(), default => {} }
  $directory = '/etc/futurestore/reruns'
  $drop_in = '/etc/systemd/system/futurestore-puppetdb.service.d'

  if $reruns['orchestrator'] {
    # Reruns have the writer's permissions. With its name in the value, a new node rewrites settings that are otherwise the same.
    futurestore_value { 'reruns/settings': value => $reruns['orchestrator'] + { 'node' => $trusted['certname'] } }
    # The policy that allows it may be new in this run.
    if $trusted['certname'] in $futurestore::members {
      Class['futurestore::server'] -> Class['futurestore::reruns']
    }
  }

  if $reruns['service_options'] {
    # It does not run as the servers' user, which must not read the secret.
    group { 'futurestore-puppetdb': ensure => present, system => true }
    -> user { 'futurestore-puppetdb':
      ensure => present,
      system => true,
      gid    => 'futurestore-puppetdb',
      home   => '/nonexistent',
      shell  => '/usr/sbin/nologin',
      before => Service['futurestore-puppetdb'],
    }

    $puppet = $futurestore::puppet
    $route = $futurestore::relay::proxy ? { undef => {}, default => { 'proxy' => $futurestore::relay::proxy.unwrap } }
    $profile = $route + {
      'endpoints' => $futurestore::server_urls,
      'ca'        => $futurestore::ca ? { undef => 'ca.pem', default => '../servers.pem' },
      'cert'      => 'certificate.pem',
      'key'       => 'key.pem',
    }
    # The service's user cannot read Puppet's files.
    file {
      default:
        owner     => 'root',
        group     => 'futurestore-puppetdb',
        mode      => '0640',
        links     => follow,
        backup    => false,
        show_diff => false,
        require   => File['/etc/futurestore/relay.yaml'],
        notify    => Service['futurestore-puppetdb'];
      $directory:
        ensure => directory;
      "${directory}/ca.pem":
        source => $puppet['authority'];
      "${directory}/certificate.pem":
        source => $puppet['certificate'];
      "${directory}/key.pem":
        source => $puppet['key'];
      "${directory}/secret":
        content => Sensitive($reruns['secret']);
      "${directory}/profile.yaml":
        content => Sensitive(futurestore::yaml($profile));
    }

    $unit = @("END"/L)
      # Puppet writes this file.
      [Service]
      User=futurestore-puppetdb
      Group=futurestore-puppetdb
      ExecStart=
      ExecStart=/usr/bin/futurestore puppetdb --profile ${directory}/profile.yaml --reruns-secret ${directory}/secret \
      --ca ${directory}/ca.pem --certificate ${directory}/certificate.pem --key ${directory}/key.pem \
      ${reruns['service_options'].join(' ')}
      | END
    file { $drop_in: ensure => directory, mode => '0755' }
    -> file { "${drop_in}/reruns.conf": content => $unit, mode => '0644' }
    ~> exec { '/bin/systemctl daemon-reload # futurestore-puppetdb': refreshonly => true }
    ~> service { 'futurestore-puppetdb':
      ensure => running,
      enable => true,
    }
  } elsif $facts.get('futurestore.puppetdb_service') {
    service { 'futurestore-puppetdb': ensure => stopped, enable => false }
    -> futurestore::removal { 'the files of the PuppetDB service': paths => ["${drop_in}/reruns.conf", $directory] }
    ~> exec { '/bin/systemctl daemon-reload # futurestore-puppetdb': refreshonly => true }
  }
}
