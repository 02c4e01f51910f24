# The haproxy module renders its templates at compile time, so the addresses are placeholders.
class shop::balancer (Array[String] $members = ['app1', 'app2']) {
  include haproxy

  haproxy::listen { 'shop': ipaddress => '127.0.0.1', ports => [80], mode => 'http', collect_exported => false }

  $members.each |$member| {
    haproxy::balancermember { $member:
      listening_service => 'shop',
      server_names      => $member,
      ipaddresses       => futurestore::placeholder("nodes/${member}/out/serving", { 'type' => 'ipv4' }),
      ports             => [8080],
    }
  }
}
