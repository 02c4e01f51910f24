# What parameters.rb needs to make a valid resource of each type. $id is unique for each case, $dir is its directory, and $id-user exists.
#   base:    the parameters of each resource
#   values:  the value to test, by a pattern of parameter names. Otherwise it is that of base, a keyword of the type, or one of the list below
#   with:    more parameters, by such a pattern, without which the tested one is invalid or has no effect
#   files:   files that exist before the run
#   beside:  other resources of the case. before: the resource that the case's dependent requires

values:
  [
    tangerine-$id,
    $dir/tangerine,
    '7',
    7,
    true,
    192.0.2.7,
    '10:30',
    7/sec,
    '02:00:00:00:00:07',
    NEW,
    LOCAL,
    ASSURED,
    DE,
    srcip,
  ]

# Puppet's internal containers, and `resources`, which would purge the resources of other cases.
omitted: [component, resources, stage, whit]

types:
  a2mod: { base: { ensure: present } }
  anchor: { base: {} }
  concat_file:
    base: { path: $dir/old, tag: $id }
    beside: 'concat_fragment { ''$id a'': target => ''$id'', content => ''{"a":1}'', order => 9; ''$id b'': target => ''$id'', content => ''{"b":2}'' }'
    values:
      { owner|group: daemon, mode: '0640', backup: .bak, validate_cmd: /bin/true % tangerine, format: json }
    files: &old { old: "old\n" }
  concat_fragment:
    base: { target: $id, content: plum }
    beside: "concat_file { '$id': path => '$dir/old', tag => '$id' } concat_fragment { '$id head': target => '$id', content => 'head', order => 5 }"
    before: Concat_file['$id']
    values: { source: $dir/other, order: '1' }
    with: { source: { content: null } }
    files: { old: old, other: other }
  cron:
    base: { ensure: present, command: /bin/echo plum, user: $id-user }
    values:
      {
        minute|hour|weekday|month|monthday: ['1', '2'],
        special: daily,
        environment: [A=1, B=tangerine],
        target: $id-user,
      }
  exec:
    base: { command: /bin/echo plum }
    beside: "<~ notify { 'refresh of $id': }"
    values:
      returns: ['2', '1']
      path: [/bin, /tangerine]
      user|group: daemon
      cwd: $dir
      refresh|unless: /bin/true tangerine
      onlyif: [/bin/true, /bin/false tangerine]
      environment: [A=1, B=tangerine]
      umask: '027'
      creates: $dir/old
      provider: shell
    with: { returns: { command: /bin/false } }
    files: *old
  file:
    base: { ensure: file, path: $dir/old, content: plum }
    values:
      owner|group: daemon
      mode: '0640'
      backup: .bak
      target: $dir/tangerine
      source: [$dir/missing, $dir/tree]
      recurselimit: '1'
      ignore: [none, a]
      staging_location: $dir/tree
      validate_cmd: /bin/true % tangerine
      checksum_value: 01d09d19c2139a46aebfb577780d123d7396e97201bc7ead210a2ebff8239dee
    with:
      target: { ensure: link, content: null }
      source|recurse|recurselimit|max_files|ignore|purge|sourceselect|links:
        { ensure: directory, path: $dir/copy, content: null, recurse: true, source: [$dir/tree, $dir/more] }
      checksum_value|source_permissions: { content: null, source: $dir/tree/a }
      force: { ensure: absent, path: $dir/tree, content: null }
      validate_replacement: { validate_cmd: /bin/true FILE, validate_replacement: FILE }
    files: { old: "old\n", tree/a: a, tree/deep/b: b, more/c: c, copy/stale: stale }
  file_line:
    base: { path: $dir/old, line: host=plum }
    values: { match|after: ^first, encoding: iso-8859-1 }
    with:
      {
        replace.*|multiple|match_for_absence: { match: ^first },
        replace_all.*: { multiple: true },
        append_on_no_match: { match: none },
      }
    files: { old: "first\nlast\n" }
  filebucket:
    base: { path: $dir/bucket }
    values: { port: '8140' }
  firewall:
    title: 100 $id
    base: { proto: tcp }
    values:
      name: 100 $id
      source|destination|ct(orig|repl)(src|dst)|gateway|todest|tosource|to|mask: 192.0.2.7
      (src|dst)_range: 192.0.2.1-192.0.2.7
      '[sd]?port': ['80', '443']
      (ct)?state: [NEW, RELATED]
      uid|gid: daemon
      tcp_flags: SYN,ACK SYN
      icmp: echo-request
      ipset: tangerine src
      string_hex: '|f4 6d|'
      stat_probability: 1
      log_level: '4'
      set_dscp_class: af11
      date_st(art|op): '2030-01-19T04:17:07'
      u32: 0x4&0x1fff=0x0
    with:
      stat_(mode|every|packet): { stat_mode: nth, stat_every: 2 }
      stat_probability: { stat_mode: random }
      uid|gid: { chain: OUTPUT }
      burst: { limit: 7/sec }
      r(seconds|eap|hitcount|ttl|name|source|dest)|mask: { recent: update, rseconds: 5 }
      string.*: { string_algo: bm }
      todest: { jump: DNAT, table: nat }
      tosource: { jump: SNAT, table: nat }
      checksum_fill: { jump: CHECKSUM, table: mangle }
      set_mark: { jump: MARK, table: mangle }
      log_.*: { jump: LOG }
      queue_.*: { jump: NFQUEUE }
      zone|helper|notrack: { jump: CT, table: raw }
      ctmask|nfmask: { restore_mark: true }
      connlimit_mask: { connlimit_above: 5 }
      hashlimit_.*: { hashlimit_name: limit, hashlimit_upto: 7/sec }
      hashlimit_above: { hashlimit_upto: null }
      hop_limit|is(hasmorefrags|lastfrag|firstfrag): { protocol: IPv6 }
  firewallchain:
    title: $id:filter:IPv4
    base: { ensure: present }
    values: { name: $id:filter:IPv4, ignore: [one, tangerine], policy: null } # Only the shared built-in chains have a policy.
  group:
    base: { ensure: present }
    values: { gid: '7007', members: [bin, daemon] }
  host:
    base: { ensure: present, ip: 192.0.2.7, target: $dir/hosts }
    values: { host_aliases: [one, tangerine] }
    files: { hosts: "192.0.2.1\t$id\n" }
  ini_setting:
    base: { path: $dir/ini, section: db, setting: host, value: plum }
    values: { indent_width: 4, key_val_separator: ':' }
    files: &ini { ini: "[db]\nhost = old\n" }
  ini_subsetting:
    base: { path: $dir/ini, section: db, setting: host, subsetting: name, value: plum }
    values: { quote_char: '"', .*separator: ':' }
    files: *ini
  loginctl_user: { base: { linger: enabled } }
  mount:
    title: $dir/disk
    base: { ensure: defined, device: 'plum:/export', fstype: nfs, options: ro, target: $dir/fstab }
    values: { name: $dir/other, pass|dump: '1' }
    files: { fstab: "old:/export\t$dir/disk\tnfs\trw\t0\t0\n" }
  mysql_database: { base: { ensure: present } }
  mysql_datadir:
    title: $dir/data
    base: { ensure: present, user: daemon }
    values: { datadir: $dir/other, defaults_extra_file: $dir/my.cnf }
    files: { my.cnf: '' }
  mysql_grant:
    title: $id@localhost/shop.*
    base: { ensure: present, user: $id@localhost, table: shop.*, privileges: [SELECT, INSERT] }
    values: { name: $id@localhost/shop.*, options: [GRANT] }
  mysql_login_path: { base: { ensure: present, owner: root, host: plum }, values: { name: $id } }
  mysql_plugin: { base: { ensure: present, soname: plum.so } }
  mysql_user:
    title: $id@localhost
    base: { ensure: present }
    values: { name: $id@tangerine, tls_options: [SSL], max_.*: '7' }
  notify:
    base: { message: hello }
    # The compiler itself reads tags, stages and relationships.
    metaparameters: [alias, loglevel, noop, schedule]
    values: { loglevel: warning, noop: true, schedule: never, alias|name: other-$id }
  package:
    base: { ensure: 1.2.3 }
    values: { (un)?install_options: [-q, tangerine], responsefile: $dir/old, mark: hold }
    with: { source: { ensure: present, provider: dpkg } }
    files: *old
  postgresql_conf:
    base: { ensure: present, key: $id, value: plum, target: $dir/server.conf }
    values: { name: other_$id }
    files: { server.conf: "$id = old\n" }
  postgresql_conn_validator:
    base: { ensure: present, psql_path: /run/programs/psql, run_as: daemon, tries: 1, sleep: 0 }
    values: { connect_settings: { PGHOST: tangerine } }
  postgresql_psql:
    base: { command: SELECT plum, psql_user: daemon, psql_group: daemon }
    values:
      {
        connect_settings: { PGHOST: tangerine },
        environment: [A=1, B=tangerine],
        search_path: [public, tangerine],
        cwd: $dir,
      }
  postgresql_replication_slot: { base: { ensure: present }, values: { name: other_$id } }
  schedule:
    base: {}
    beside: "-> notify { 'scheduled by $id': schedule => '$id' }"
    values:
      {
        name: $id,
        range: '0:00 - 23:59:59',
        period: never,
        weekday: [Mon, Tue, Wed, Thu, Fri, Sat, Sun],
        repeat: '7',
      }
  service:
    base: { ensure: running, provider: systemd }
    values: { restart|start|status|stop: /bin/true tangerine, path: [/bin, /etc] }
  ssh_authorized_key:
    base: { ensure: present, type: ssh-rsa, key: plum, user: root, target: $dir/keys }
    values: { drop_privileges: true, options: [no-pty, 'from="tangerine"'] }
    files: { keys: "ssh-rsa old $id\n" }
  sshkey:
    title: $id@ssh-rsa
    base: { ensure: present, type: ssh-rsa, key: plum, target: $dir/known }
    values: { name: $id, host_aliases: [one, tangerine] }
    files: { known: "$id ssh-rsa old\n" }
  systemd_purge_units:
    title: $dir
    base: {}
    values: { ensure: purged, path: $dir/units, unit_types: [timer, service] }
    files: { a.service: unit, units/b.service: unit }
  tidy:
    base: { path: $dir/logs, recurse: true }
    values: { matches: [none, a.log], max_files: 7, age: 1d, size: 3b }
    files: { logs/a.log: a, logs/b.log: longer }
  user:
    base: { ensure: present }
    values:
      {
        uid: '7007',
        gid: daemon,
        groups: [bin, daemon],
        shell: /bin/sh,
        home: $dir/tangerine,
        expiry: '2040-01-01',
        purge_ssh_keys: [$dir/keys],
      }
    with: { purge_ssh_keys: { name: $id-user } }
    files: { keys: "ssh-rsa old stale-$id\n" }
