# Waits until this node's etcd member has rejoined its cluster. Fails if the process has exited.
class etcd::healthy {
  exec { 'etcd is healthy':
    path     => $facts['path'],
    provider => shell,
    cwd      => $facts['example_dir'],
    command  => @("END"/$L),
      until curl -s http://127.0.0.1:${facts['example_port']}/health | grep '"true"'; do
        kill -0 \$(cat etcd.pid) || { tail -n 1 etcd.log; exit 1; }
        sleep 0.1
      done
      | END
  }
}
