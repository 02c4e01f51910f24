# The shop's database. It publishes its connection details, with a generated password, as a PostgreSQL service file.
class shop::primary {
  $dir = $facts['example_dir']
  $service = "[shop]\\nhost=127.0.0.1\\nport=${facts['example_port']}\\nuser=shop\\ndbname=postgres\\npassword="

  shop::postgresql { 'primary':
    fill => "umask 077; openssl rand -hex 12 >password && printf '${service}%s\\n' \$(cat password) >service && initdb --username shop --pwfile password --auth scram-sha-256 --encoding UTF8 --locale C data",
  }

  -> exec { 'make the table of sales':
    path        => $facts['path'],
    provider    => shell,
    environment => "PGSERVICEFILE=${dir}/postgresql/service",
    command     => 'psql service=shop -c "create table sales (version text)"',
    unless      => 'psql service=shop -c "select from sales"',
  }

  -> futurestore_value { 'nodes/db1/out/database/service': source => "${dir}/postgresql/service", sensitive => true }
}
