# @summary Manages a server's policy file, and its conflicts with `futurestore acl apply`. Use the class `futurestore`.
# @api private
class futurestore::policy {
  include futurestore

  $console = futurestore::console_policies(futurestore::console_settings(), $futurestore::policies.keys)
  $compilers = [$futurestore::compilers, $futurestore::reruns_node] ? {
    [[], String] => [$settings::certname],
    default      => $futurestore::compilers.downcase,
  }

  $additions = { 'realms' => $futurestore::realms, 'policies' => $futurestore::policies }
  $additions.each |$section, $given| {
    if $given['console'] and $console[$section]['console'] {
      warning("Futurestore: console in futurestore::${section} is ignored, because futurestore::console uses that name: rename it")
    }
  }

  $has_default_administrator = $futurestore::administrators == [$settings::certname]
  if $compilers.length > 1 and $has_default_administrator and !lookup('futurestore::administrators', { 'default_value' => undef }) {
    warning(@(END/L))
      The default administrator is whichever Puppet server compiles this catalog, so the policies can change and restart the server in \
      each Puppet run. Set futurestore::administrators in Hiera
      |-END
  }

  file { '/etc/futurestore/policy.yaml':
    owner        => 'futurestore',
    group        => 'futurestore',
    mode         => '0640',
    content      => epp('futurestore/policy.yaml.epp', {
        'is_managed'     => $futurestore::policy_source != 'acl',
        'administrators' => $futurestore::administrators.downcase,
        'viewers'        => $futurestore::viewers.downcase - $futurestore::administrators.downcase,
        'compilers'      => $compilers - $futurestore::administrators.downcase,
        'reruns_nodes'   => [$futurestore::reruns_node] - [undef] - $futurestore::administrators.downcase,
        'realms'         => $futurestore::realms + $console['realms'],
        'policies'       => $futurestore::policies + $console['policies'],
        'bindings'       => $futurestore::bindings + $console['bindings'],

        'restrict_sensitive' => $futurestore::restrict_sensitive,
    }),
    # A server does not start with invalid policies, so the servers would stop one after another.
    validate_cmd => '/usr/bin/futurestore check-config --kind policy %',
    require      => File['/etc/futurestore/puppet-ca.pem', '/etc/futurestore/puppet-crl.pem'],
    notify       => Service['futurestore-server'],
  }

  $recover = '/usr/bin/futurestore acl recover --config /etc/futurestore/server.yaml'
  # Unless policy_source is set, applied policies are not replaced: they may have rules that Hiera lacks.
  $advice = @("END"/L)
    futurestore acl apply has overridden the policies in Hiera, so an administrator who is removed from Hiera keeps all permissions. \
    Set futurestore::policy_source to hiera (Puppet replaces the applied policies) or to acl (the applied policies are kept)
    |-END
  if $futurestore::policy_source != 'acl' {
    exec { 'futurestore: the policies of Hiera are in force':
      command     => $futurestore::policy_source ? { 'hiera' => $recover, default => "${recover} --check; echo '${advice}'; exit 1" },
      onlyif      => "${recover} --check; test \$? -eq 7",
      provider    => shell,
      # Without a cache directory, the command leaves no compiled code in root's home.
      environment => ['XDG_CACHE_HOME=/dev/null/none'],
      logoutput   => true,
      require     => File['/etc/futurestore/policy.yaml'],
    }
  }
}
