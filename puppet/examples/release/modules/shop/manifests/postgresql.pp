# A PostgreSQL instance. The `fill` command creates its `data` directory.
define shop::postgresql (String $fill, Array[String] $environment = []) {
  $dir = $facts['example_dir']
  $port = $facts['example_port']
  # As root, PostgreSQL refuses to run.
  $user = $facts['identity']['user'] ? { 'root' => 'postgres', default => undef }

  Exec { path => $facts['path'], provider => shell, cwd => "${dir}/postgresql", user => $user, environment => $environment }

  file { "${dir}/postgresql": ensure => directory, owner => $user, mode => '0700' }

  -> exec { 'fill the database': command => $fill, creates => "${dir}/postgresql/data/PG_VERSION" }

  -> exec { 'start PostgreSQL':
    command => "pg_ctl start --wait --pgdata data --log log --options \"-p ${port} -h 127.0.0.1 -k ''\"",
    unless  => 'pg_ctl status --pgdata data',
  }
}
