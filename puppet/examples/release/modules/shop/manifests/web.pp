# One of the shop's web servers. It awaits the database's connection details, and publishes its own address for the load balancer.
class shop::web (String $version) {
  $dir = $facts['example_dir']
  $address = "127.0.0.1:${facts['example_port']}"

  file {
    "${dir}/shop.py": source => 'puppet:///modules/shop/shop.py';
    "${dir}/service":
      mode    => '0600',
      content => Sensitive(Deferred('futurestore::await', ['nodes/db1/out/database/service']));
    "${dir}/pages":
      ensure  => directory,
      recurse => true,
      purge   => true,
      source  => "puppet:///modules/shop/releases/${version}";
  }

  -> exec { "run version ${version}":
    path        => $facts['path'],
    provider    => shell,
    cwd         => $dir,
    environment => "PGSERVICEFILE=${dir}/service",
    unless      => "curl -fs http://${address}/version | grep -qx '${version}'",
    command     => @("END"/$L),
      kill \$(cat shop.pid)
      while curl -so /dev/null http://${address}/version; do sleep 0.05; done
      setsid python3 shop.py ${address} ${version} >shop.log 2>&1 &
      echo \$! >shop.pid
      until curl -fs http://${address}/version; do kill -0 \$(cat shop.pid) || exit 1; sleep 0.05; done
      | END
  }

  -> futurestore_value { "nodes/${facts['example_node']}/out/shop/address": value => $address }
}
