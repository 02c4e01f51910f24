# PostgreSQL accepts only the application servers, so it waits for their addresses. They wait for its address and password.
class shop::database (Array[String] $clients = ['app1', 'app2']) {
  $out = "nodes/${trusted['certname']}/out"

  class { 'postgresql::globals': version => $facts['installed_postgresql'] }
  class { 'postgresql::server': listen_addresses => '*' }

  $clients.each |$client| {
    $address = futurestore::placeholder("nodes/${client}/out/address", { 'type' => 'ipv4' })
    postgresql::server::pg_hba_rule { $client:
      type        => 'host',
      database    => 'shop',
      user        => 'shop',
      address     => "${address}/32",
      auth_method => 'md5',
    }
  }

  Class['postgresql::server']
  -> postgresql::server::role { 'shop': }
  -> postgresql::server::database { 'shop': owner => 'shop' }
  -> exec { 'set a random password':
    command  => 'new=$(openssl rand -hex 16) && printf %s $new >new && echo "ALTER ROLE shop PASSWORD \'$new\'" | psql -v ON_ERROR_STOP=1 && mv new password',
    provider => shell,
    user     => 'postgres',
    umask    => '077',
    cwd      => '/var/lib/postgresql',
    creates  => '/var/lib/postgresql/password',
  }
  -> futurestore_value {
    "${out}/address": value => $facts['networking']['ip'];
    "${out}/password": source => '/var/lib/postgresql/password', sensitive => true;
  }
}
