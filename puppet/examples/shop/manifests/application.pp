# Publishes its address twice: at once for the database, and for the load balancer when it serves requests.
class shop::application {
  $out = "nodes/${trusted['certname']}/out"

  futurestore_value { "${out}/address": value => $facts['networking']['ip'] }

  file {
    '/etc/shop.ini': ensure => file, mode => '0600';
    '/usr/local/bin/shop': content => file('shop/shop.py'), mode => '0755';
    '/etc/systemd/system/shop.service': content => "[Service]\nExecStart=/usr/local/bin/shop\n";
  }
  -> ini_setting {
    default: path => '/etc/shop.ini', section => 'database', key_val_separator => '=';
    'host': setting => 'host', value => Deferred('futurestore::await', ['nodes/db1/out/address']);
    'password': setting => 'password', value => Sensitive(Deferred('futurestore::await', ['nodes/db1/out/password']));
  }
  ~> service { 'shop': ensure => running }
  # Every Puppet run checks, so that a shop that failed in the previous run is not announced by this one.
  -> exec { 'wait until the shop answers':
    command => '/usr/bin/curl -sSf --retry 30 --retry-delay 1 --retry-all-errors http://127.0.0.1:8080/',
    unless  => '/usr/bin/curl -sSf http://127.0.0.1:8080/',
  }
  -> futurestore_value { "${out}/serving": value => $facts['networking']['ip'] }
}
