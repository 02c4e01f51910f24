# @summary Runs the relay with the node's Puppet certificate. Declared by `include futurestore`.
#
# @param orders
#   The `orders` section of the relay's profile. If it is empty, the node accepts no orders. For example,
#   `{ take => ['agent', 'file'], directories => ['/srv/releases'] }` also allows file transfers within that directory.
# @param group
#   The group whose members may use the relay, with all of the node's permissions. Default: Puppet's group on the Puppet server, and
#   root elsewhere.
# @param published_facts
#   The facts that selectors can use, such as `os.family`. Default: the operating system's name, family and release.
# @param proxy
#   The HTTP proxy through which the node reaches the servers, such as `http://proxy.example.com:3128`.
class futurestore::relay (
  Hash[String[1], Data] $orders = {},
  Optional[String[1]] $group = undef,
  Optional[Array[String[1]]] $published_facts = undef,
  Optional[Variant[String[1], Sensitive[String[1]]]] $proxy = undef,
) {
  include futurestore

  if $futurestore::is_supported and $futurestore::ensure == 'present' {
    $puppet = $futurestore::puppet
    $endpoints = $futurestore::server_urls
    if $endpoints == [] {
      fail('No Futurestore servers are configured: set futurestore::servers in Hiera')
    }

    $authority = $futurestore::ca ? {
      undef   => $puppet['authority'],
      default => 'servers.pem',
    }
    $profile = { 'endpoints' => $endpoints, 'ca' => $authority, 'cert' => $puppet['certificate'], 'key' => $puppet['key'] }
    # A node with a Puppet server has no local manifests, so the server compiles ordered classes.
    $classes = $trusted['authenticated'] ? {
      'remote' => { 'classes' => 'server' },
      default  => {},
    }
    $section = ($orders == {}) ? {
      true    => {},
      default => { 'orders' => $classes + $orders },
    }
    $told = $published_facts ? {
      undef   => {},
      default => { 'facts' => $published_facts },
    }
    $route = $proxy ? {
      undef   => {},
      default => { 'proxy' => $proxy.unwrap },
    }
    $text = futurestore::yaml($profile + $route + $section + $told)
    $has_password = $proxy =~ NotUndef and '@' in $route['proxy']

    $is_puppet_server = $trusted['authenticated'] == 'remote' and $trusted['certname'] in ($futurestore::compilers + [$settings::certname])
    $options = [$group, $is_puppet_server] ? {
      [undef, false] => '',
      [undef, true]  => ' --group puppet',
      default        => " --group ${group}",
    }
    $command = "/usr/bin/futurestore relay --profile /etc/futurestore/relay.yaml${options}"

    # Only root may write the files that control the relay.
    file {
      default:
        owner   => 'root',
        group   => 'root',
        mode    => '0644',
        require => Package['futurestore'],
        notify  => Service['futurestore-relay'];
      '/etc/futurestore/relay.yaml':
        content      => $has_password ? { true => Sensitive($text), default => $text },
        mode         => $has_password ? { true => '0600', default => '0644' },
        # An invalid setting would stop the relay on every node, and no order could fix that.
        validate_cmd => '/usr/bin/futurestore check-config --kind profile %';
      # /etc/default/futurestore is left to the administrator, who may have set up a server by hand.
      '/etc/systemd/system/futurestore-relay.service.d/options.conf':
        content => "# Puppet writes this file.\n[Service]\nExecStart=\nExecStart=${command}\n",
        notify  => Exec['/bin/systemctl daemon-reload # futurestore-relay'];
      '/etc/systemd/system/futurestore-relay.service.d':
        ensure => directory,
        mode   => '0755';
    }
    if $futurestore::ca {
      file { '/etc/futurestore/servers.pem':
        content => $futurestore::ca,
        before  => File['/etc/futurestore/relay.yaml'],
        notify  => Service['futurestore-relay'],
      }
    }

    # A relay that accepts orders must be able to change the node, so it has no sandbox unless the site asks for one.
    $is_sandboxed = $orders == {} or $orders['in_sandbox'] == true
    file { '/etc/systemd/system/futurestore-relay.service.d/sandbox.conf':
      ensure  => $is_sandboxed ? { true => absent, default => link },
      target  => '/dev/null',
      require => File['/etc/futurestore/relay.yaml'],
    }
    ~> exec { '/bin/systemctl daemon-reload # futurestore-relay':
      refreshonly => true,
    }
    ~> service { 'futurestore-relay':
      ensure => running,
      enable => true,
    }
  }
}
