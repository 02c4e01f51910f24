# @summary Restarts the servers one at a time. Use the class `futurestore`.
# @api private
#
# A turn needs a majority of the servers. So a server that is down, or has no leader, restarts without one: it serves no clients, and its
# restart may restore the majority.
#
# @param admin
#   The address at which this server answers `/readyz`.
class futurestore::server_turn (
  String $admin,
) {
  $address = shellquote($admin.regsubst(/\A\[?(.*?)\]?:(\d+)\z/, '\1/\2'))
  # Every supported system has bash, but not curl.
  $ask = "(exec 3<>/dev/tcp/${address} && printf 'GET /readyz HTTP/1.0\\r\\n\\r\\n' >&3 && timeout 5 cat <&3)"
  # Fails only if there is no leader for longer than an election takes.
  $has_leader = "(for _ in {1..15}; do ${ask} | grep -q 'no leader is known' || exit 0; sleep 1; done; exit 1)"
  $path = ['/usr/bin', '/bin']

  exec { 'stop futurestore-server if it has no leader':
    command     => 'systemctl stop futurestore-server',
    unless      => shellquote('bash', '-c', $has_leader),
    path        => $path,
    refreshonly => true,
    subscribe   => File['/etc/futurestore/server.yaml', '/etc/futurestore/policy.yaml'],
    before      => Service['futurestore-server'],
  }

  exec { 'futurestore-server is ready':
    command     => shellquote('bash', '-c', "${ask} | grep '^HTTP/1.. 200'"),
    path        => $path,
    refreshonly => true,
    tries       => 600,
    try_sleep   => 0.5,
  }

  # A new package restarts the server by itself. This stand-in is refreshed first, so the turn covers that restart, too. It counts as
  # stopped where no turn can be had, since the relay is started only after the package.
  $archive = getvar('futurestore::package::archive')
  if $futurestore::package::changes_version {
    $upgrade = [Service['futurestore-upgrade']]
    service { 'futurestore-upgrade':
      provider  => base,
      status    => shellquote('/bin/bash', '-c', "systemctl is-active futurestore-server && systemctl is-active futurestore-relay && ${has_leader}"),
      restart   => '/bin/true',
      subscribe => $archive ? { undef => Exec['refresh the package lists for futurestore'], default => File[$archive] },
      before    => Package['futurestore'],
    }
  } else {
    $upgrade = []
  }

  futurestore_turn { 'futurestore-server':
    guards => [Service['futurestore-server']] + $upgrade,
    until  => Exec['futurestore-server is ready'],
  }
}
