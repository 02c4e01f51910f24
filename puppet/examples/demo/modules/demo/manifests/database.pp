# @summary Pretends to start a database, and then publishes its port.
class demo::database {
  exec { 'start the database':
    command => '/bin/sleep 3',
  }
  -> futurestore_value { 'nodes/demo-db/out/puppet-port':
    value => '5432',
    ttl   => '1m',
  }
}
