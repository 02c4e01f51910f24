# @summary Installs the relay, a server if `servers` lists the node, and a console if `futurestore::console` in Hiera does.
#
# The Puppet run that installs the relay can already await and publish values.
#
# @param servers
#   The servers' certnames, which all nodes must be able to connect to. Append names to add servers. After you remove or replace
#   one, use a hash of certnames and the numbers from `futurestore member list`.
# @param cluster
#   The cluster's name. To start again with empty disks, choose a new one.
# @param administrators
#   Certnames with all permissions. Default: the Puppet server, which already controls all nodes.
# @param compilers
#   The certnames of all Puppet servers that compile catalogs, if there are several. They may read all values, for lookups and reruns.
# @param viewers
#   The certnames of people who may read everything but sensitive values, and write nothing.
# @param realms
#   Additional realms for the policy file.
# @param policies
#   Additional policies for the policy file.
# @param bindings
#   Additional bindings for the policy file.
# @param restrict_sensitive
#   A node reads another node's sensitive value only if it is in the value's `sealed_for`, or if a rule in `policies` allows it. With
#   `false`, every node can read the unsealed ones.
# @param policy_source
#   Which policies win if `futurestore acl apply` has overridden Hiera's. Default: the servers' Puppet runs fail until you decide.
# @param endpoints
#   The addresses that nodes connect to, for a load balancer or a cluster created by `futurestore init`.
# @param ca
#   The content of `ca/servers.pem`, for a cluster created by `futurestore init`. Default: Puppet's CA.
# @param repository
#   The URL of the directory that `npm run package -- --key ID` wrote. Nodes install the package from there.
# @param repository_key
#   The content of the repository's `repository.asc`. Default: the key that the module was built with.
# @param version
#   The exact version to install from a repository, even if a newer one is installed. System updates then leave it alone. Default:
#   the module's version, or a newer one that is already installed.
# @param ensure
#   `absent` removes the package and all data.
# @param supported
#   `false` skips the node, and `true` installs on any system. Default: true if a package exists for the node's system, or if
#   Futurestore is already installed.
class futurestore (
  Variant[Array[String[1]], Hash[String[1], Integer[1]]] $servers = [],
  String[1] $cluster = 'futurestore',
  Array[String[1]] $administrators = [$settings::certname],
  Array[String[1]] $compilers = [],
  Array[String[1]] $viewers = [],
  Hash[String[1], Hash[String, Data]] $realms = {},
  Hash[String[1], Array[Hash[String, Data]]] $policies = {},
  Array[Hash[String, Data]] $bindings = [],
  Boolean $restrict_sensitive = true,
  Optional[Enum['hiera', 'acl']] $policy_source = undef,
  Optional[Array[Pattern[/\Awss:/], 1]] $endpoints = undef,
  Optional[Pattern[/-----BEGIN CERTIFICATE-----/]] $ca = undef,
  Optional[Pattern[/\A(https?|file):\/\/[\w.~:\/@%+=\[\]-]+\z/]] $repository = undef,
  Optional[Pattern[/\A-----BEGIN PGP PUBLIC KEY BLOCK-----\r?\n/]] $repository_key = undef,
  Optional[Pattern[/\A\d+\.\d+\.\d+(-[a-z\d.]+)?(\+[a-z\d.]+)?\z/]] $version = undef,
  Enum['present', 'absent'] $ensure = 'present',
  Optional[Boolean] $supported = undef,
) {
  futurestore::cache_manifests()

  $is_supported = $supported ? {
    undef   => $facts.dig('futurestore', 'installed') =~ NotUndef or futurestore::is_supported($facts['os']),
    default => $supported,
  }
  unless $is_supported {
    return()
  }

  $members = futurestore::members($servers)

  # A node classifier may declare futurestore::relay first. The other classes then see its parameters, but not yet its variables.
  $server_urls = $endpoints ? { undef => $members.map |$name, $_| { "wss://${name}:7421" }, default => $endpoints }

  # The paths of the node's Puppet certificate, key and CA.
  $puppet = $facts.dig('futurestore', 'puppet')
  unless $puppet {
    fail('the fact `futurestore` is missing: the Puppet agent must download plugins (pluginsync) before it requests a catalog')
  }

  contain futurestore::package
  if $ensure == 'present' {
    $reruns_node = futurestore::start_reruns(($compilers + [$settings::certname])[0])
    contain futurestore::relay
    if $trusted['certname'] in $members {
      contain futurestore::server
    }
    if futurestore::console_settings() {
      contain futurestore::console
    }
    if ($reruns_node and $trusted['certname'] == $reruns_node) or $facts.dig('futurestore', 'puppetdb_service') {
      contain futurestore::reruns
    }
  }
}
