# One of three etcd members. It publishes its peer URL, awaits all three URLs, and restarts when its settings change.
class etcd::member (String $quota) {
  $dir = $facts['example_dir']
  $port = Integer($facts['example_port'])
  $node = $facts['example_node']
  $peer_url = "http://127.0.0.1:${$port + 1}"
  $names = ['etcd1', 'etcd2', 'etcd3']

  futurestore_value { "nodes/${node}/out/etcd/peer-url": value => $peer_url }

  file { "${dir}/etcd.yaml":
    content => Deferred('inline_epp', [
      file('etcd/etcd.yaml.epp'),
      {
        'name'     => $node,
        'url'      => "http://127.0.0.1:${port}",
        'peer_url' => $peer_url,
        'quota'    => $quota,
        'names'    => $names,
        'urls'     => Deferred('futurestore::await', [$names.map |$name| { "nodes/${name}/out/etcd/peer-url" }]),
      },
    ]),
  }

  ~> exec { 'restart etcd':
    path        => $facts['path'],
    provider    => shell,
    cwd         => $dir,
    refreshonly => true,
    command     => @("END"/$L),
      kill \$(cat etcd.pid)
      while curl -so /dev/null ${peer_url}; do sleep 0.05; done
      setsid etcd --config-file etcd.yaml >>etcd.log 2>&1 &
      echo \$! >etcd.pid
      | END
  }
}
