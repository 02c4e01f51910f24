# @summary Writes a configuration file as soon as the database has published its port.
class demo::web {
  $port = Deferred('futurestore::await', ['nodes/demo-db/out/puppet-port'])

  file { "${facts['demo_home']}/puppet-app.conf":
    content => Deferred('sprintf', ["database port %s\n", $port]),
  }
}
