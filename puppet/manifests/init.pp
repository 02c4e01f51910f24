# @summary Brings a node in: with a relay, and with a server if `servers` names the node.
#
# The same run of Puppet can already await values of other nodes, and publish its own.
#
# @param servers
#   The certnames of the nodes that are servers. They must be names under which all nodes reach them. After a server was added,
#   removed or replaced, a hash of certnames and the numbers that `futurestore member list` shows.
# @param cluster
#   A name for the cluster. A cluster that begins anew on empty disks needs a new one.
# @param administrators
#   The certnames that have all rights. Default: the Puppet server, which rules all nodes anyway.
# @param viewers
#   The certnames of people who may read everything and write nothing.
# @param realms
#   More realms for the policy file.
# @param policies
#   More policies for the policy file.
# @param bindings
#   More bindings for the policy file.
# @param policy_source
#   Which policies win if `futurestore acl apply` has applied others than Hiera's. Default: the servers' runs fail until you decide.
# @param endpoints
#   Where nodes reach the servers, if that is a load balancer, or if `futurestore init` has made the cluster.
# @param ca
#   The text of `ca/servers.pem`, if `futurestore init` has made the cluster. Default: the servers have certificates of Puppet's CA.
# @param ensure
#   `absent` takes everything off the node, with all data.
# @param supported
#   `false` leaves the node alone, and `true` sets it up whatever its system. Default: whether there is a package for its system, or
#   Futurestore is installed already.
class futurestore (
  Variant[Array[String[1]], Hash[String[1], Integer[1]]] $servers = [],
  String[1] $cluster = 'futurestore',
  Array[String[1]] $administrators = [$settings::certname],
  Array[String[1]] $viewers = [],
  Hash[String[1], Hash[String, Data]] $realms = {},
  Hash[String[1], Array[Hash[String, Data]]] $policies = {},
  Array[Hash[String, Data]] $bindings = [],
  Optional[Enum['hiera', 'acl']] $policy_source = undef,
  Optional[Array[Pattern[/\Awss:/], 1]] $endpoints = undef,
  Optional[Pattern[/-----BEGIN CERTIFICATE-----/]] $ca = undef,
  Enum['present', 'absent'] $ensure = 'present',
  Optional[Boolean] $supported = undef,
) {
  $is_supported = $supported ? {
    undef   => $facts.get('futurestore.installed') =~ NotUndef or futurestore::is_supported($facts['os']),
    default => $supported,
  }
  unless $is_supported {
    return()
  }

  # Certnames have no capitals. Puppet's `in` ignores that, but the keys of a hash and the servers do not.
  $members = $servers ? {
    Hash    => Hash($servers.map |$name, $number| { [$name.downcase, $number] }),
    default => Hash($servers.map |$index, $name| { [$name.downcase, $index + 1] }),
  }

  if $members.length < $servers.length {
    $names = ($servers ? { Hash => $servers.keys, default => $servers }).downcase
    $repeated = $members.keys.filter |$name| { ($names - [$name]).length + 1 < $names.length }
    fail("futurestore::servers names ${repeated.join(' and ')} twice: name each server once")
  }

  # Where the node's own Puppet has its certificate.
  $puppet = $facts.get('futurestore.puppet')
  unless $puppet {
    fail('the node has no fact `futurestore`: its agent must fetch plugins (pluginsync) before its run')
  }

  contain futurestore::package
  if $ensure == 'present' {
    contain futurestore::relay
    if $trusted['certname'] in $members {
      contain futurestore::server
    }
  }
}
