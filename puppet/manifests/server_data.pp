# @summary Restores a server that has no data, or keeps it from replacing a lost cluster with an empty one. Use the class `futurestore`.
# @api private
#
# The servers ask each other before they found a cluster, so this check is for the case that no listed server remembers it.
# A failure here leaves `server.yaml` and the service unchanged. The rest of the catalog is applied, since it may mount the backups.
#
# @param configuration
#   The content of `server.yaml`.
class futurestore::server_data (
  Hash $configuration,
) {
  $id = $configuration['cluster']['id']
  $restore = futurestore::restore_settings()
  $known = futurestore::known_cluster()
  $is_known = $known and $known['id'] == $id
  $is_down = $known and !$known['has_leader']
  $is_numbered = $futurestore::servers =~ Hash
  # A new name beside one of the cluster's servers. It waits for that server by itself.
  $earlier = $configuration['cluster']['members'].filter |$member| { $known and $member['agents'] in $known['servers'] }
  $is_new = !$earlier.empty and $earlier.all |$member| { $member['id'] != $configuration['member'] }
  # Only new names, which would ask only each other. Advertised addresses, such as a load balancer's, do not show who the servers are.
  $has_names = $is_known and $configuration['agents']['advertise'].empty and !$known['servers'].empty
  $replaces_all = $has_names and $earlier.empty and !$configuration['join'] and $known['servers'].all |$url| { $url =~ /:7421\z/ }
  $move = $replaces_all ? {
    false => '',
    true  => @("END"/L),
      futurestore::servers lists none of the present servers (${known['servers'].join(', ')}). If they still have the data, put their \
      names back, and follow "Move off the Puppet server" in docs/getting-started/puppet-server.md
      |-END
  }
  # Where the cluster is running, or the server has been added to it, the data comes from the other servers.
  $restores = $restore and !$is_known and !$is_numbered

  $state = '/var/lib/futurestore-server'
  $marker = "${state}-marks/server-${configuration['member']}-of-${id}-has-data"
  $data = $configuration['data'] ? { /\A\// => $configuration['data'], default => "${state}/${configuration['data']}" }

  if $is_known and $is_new and !$is_numbered {
    $problem = undef
  } elsif $is_known and $is_down {
    $problem = @("END"/L)
      ${trusted['certname']} has no data, but the Futurestore cluster ${id} existed before, and the Puppet server reaches no leader \
      of it. The server is not started, because it could form an empty cluster. If most servers still have their data, start them. \
      Otherwise restore the latest backup: futurestore snapshot restore FILE prints the Hiera entry futurestore::server::restore. \
      To start empty on purpose, set futurestore::cluster to a new name, without that entry. ${move}
      |-END
  } elsif $replaces_all {
    $problem = "${trusted['certname']} is not started, because it would found a second Futurestore cluster. ${move}"
  } elsif $is_numbered and $is_down {
    $problem = 'A restored or new cluster numbers its servers from 1: change futurestore::servers to a list of names'
  } elsif $restores and !$restore['source'] {
    $problem = @("END"/L)
      futurestore::server::restore has no source: add it. If only ${trusted['certname']} has lost its data, run \
      futurestore member replace ${trusted['certname']} instead
      |-END
  } else {
    $problem = undef
  }

  if $problem {
    exec { 'futurestore: the server has its data':
      command  => "echo ${shellquote($problem)}; exit 1",
      provider => shell,
      # Data that was copied here by hand has no marker yet.
      creates  => $is_known ? { true => "${data}/CURRENT", default => $marker },
    }
  } elsif $restores {
    $files = '/var/cache/futurestore-restore'
    $private = { 'owner' => 'root', 'group' => 'futurestore', 'mode' => '0640', 'backup' => false, 'show_diff' => false }
    file { $files: ensure => directory, * => $private }
    -> file { "${files}/server.yaml": content => futurestore::yaml($configuration), * => $private }
    -> file { "${files}/snapshot": ensure => file, source => $restore['source'], links => follow, * => $private }
    -> Exec['futurestore: restore the snapshot']

    # The key is written last, and is removed even if the restore fails.
    if $restore['key_file'] {
      File["${files}/snapshot"]
      -> file { "${files}/key": ensure => file, links => follow, * => $private + $restore['key_file'] }
      -> Exec['futurestore: restore the snapshot']
    }
    $key = $restore['key_file'] ? { undef => '', default => '--key key' }
    exec { 'futurestore: restore the snapshot':
      # A cached catalog can be applied again after the restore.
      command     => @("END"/L),
        trap 'rm -f ${files}/key ${files}/snapshot ${files}/server.yaml; rmdir ${files} || true' EXIT; test -e ${marker} && exit; \
        install -d -o futurestore -g futurestore -m 700 ${state} ${state}-marks && \
        runuser -u futurestore -- futurestore snapshot restore snapshot ${key} --sha256 ${restore['sha256']} \
        --config server.yaml --data-in ${state}
        |-END
      cwd         => $files,
      environment => ["STATE_DIRECTORY=${state}-marks"],
      path        => ['/usr/bin', '/bin', '/usr/sbin', '/sbin'],
      provider    => shell,
      umask       => '077',
      timeout     => 0,
      logoutput   => true,
    }
  }
}
