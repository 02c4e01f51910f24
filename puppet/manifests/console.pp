# @summary Runs the console on the nodes that the Hiera entry `futurestore::console` lists. Use the class `futurestore`.
# @api private
class futurestore::console {
  include futurestore

  $console = futurestore::console_settings()
  $certname = $trusted['certname']
  $config = '/etc/futurestore/console.yaml'

  if $certname in $console['nodes'] {
    $puppet = $futurestore::puppet
    # The console must not hold a key that has more permissions than its own.
    if !$console['tls'] and ($certname in $futurestore::members or $certname in $futurestore::administrators) {
      fail(@("END"/L))
        The console on ${certname} cannot use the node's Puppet certificate, because the node is a Futurestore server or administrator. \
        Set tls in futurestore::console, or choose another node
        |-END
    }
    if !$console['url'] and $console['nodes'].length > 1 {
      fail('futurestore::console lists several nodes: set url to the address of their load balancer')
    }

    # It does not run as the servers' user, which can read a server's key.
    group { 'futurestore-console': ensure => present, system => true }
    -> user { 'futurestore-console':
      ensure => present,
      system => true,
      gid    => 'futurestore-console',
      home   => '/nonexistent',
      shell  => '/usr/sbin/nologin',
    }

    # The console's user cannot read the original files.
    $tls = $console.get('tls', { 'cert' => $puppet['certificate'], 'key' => $puppet['key'] })
    if $tls !~ Hash {
      fail('tls in futurestore::console needs cert and key')
    }
    ($tls.keys - ['cert', 'key']).each |$name| {
      warning("Futurestore: ${name} under tls in futurestore::console is ignored: remove it (valid settings: cert, key)")
    }
    $originals = {
      'console-servers.pem' => [$futurestore::ca, $puppet['authority']].filter |$one| { $one =~ NotUndef }[0],
      'console-tls.pem'     => $tls['cert'],
      'console-tls.key'     => $tls['key'],
    }
    $private = {
      'owner'     => 'root',
      'group'     => 'futurestore-console',
      'mode'      => '0640',
      'backup'    => false,
      'show_diff' => false,
      'require'   => Package['futurestore'],
      'notify'    => Service['futurestore-console'],
    }
    $originals.each |$name, $original| {
      $from = $original ? {
        /-----BEGIN/ => { 'content' => Sensitive($original) },
        String       => { 'source' => $original, 'links' => 'follow' },
        default      => fail('tls in futurestore::console needs cert and key'),
      }
      file { "/etc/futurestore/${name}": * => $private + $from + { 'ensure' => file, 'before' => File[$config] } }
    }

    $settings = {
      'url'     => "https://${certname}:7480",
      'servers' => { 'endpoints' => $futurestore::server_urls, 'ca' => 'console-servers.pem' },
    } + ($console - 'nodes') + { 'tls' => { 'cert' => 'console-tls.pem', 'key' => 'console-tls.key' } }
    file { $config:
      content      => Sensitive(futurestore::yaml($settings)),
      validate_cmd => '/usr/bin/futurestore check-config --kind console %',
      *            => $private,
    }
    service { 'futurestore-console':
      ensure => running,
      enable => true,
    }
  } else {
    # A node that is no longer listed must not keep the key. A console that was set up by hand stays.
    exec { "/bin/systemctl disable --now futurestore-console && rm -f ${config} /etc/futurestore/console-*":
      onlyif   => "grep -qs '^# Puppet writes this file' ${config}",
      provider => shell,
      path     => ['/usr/bin', '/bin'],
    }
  }
}
