# A streaming replica of the database. It starts as soon as the primary has published its connection details.
class shop::replica {
  $service = "${facts['example_dir']}/service"

  file { $service:
    mode    => '0600',
    owner   => $facts['identity']['user'] ? { 'root' => 'postgres', default => undef },
    content => Sensitive(Deferred('futurestore::await', ['nodes/db1/out/database/service'])),
  }

  -> shop::postgresql { 'replica':
    fill        => 'pg_basebackup --dbname service=shop --pgdata data --write-recovery-conf --checkpoint fast',
    environment => ["PGSERVICEFILE=${service}"],
  }
}
