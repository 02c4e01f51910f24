description: Update one Patroni member, after a switchover if it is the leader
lockstep: true
parameters:
  node: { type: String }
  version: { type: String }
steps:
  # Ask again: a resumed run finishes a member that was left half-way, even if it has become the leader since.
  - name: role
    command: patroni-role
    targets: $node
    repeat_on_resume: true
  - name: switchover
    command: patronictl switchover --force
    targets: $node
    when: role.output == leader
  - name: stop_reads
    command: patroni-reads off
    targets: $node
    repeat_on_resume: true # the resumed run may have updated this member as a replica, and allowed reads
  - name: update
    command: install-version postgresql $version
    targets: $node
    check: { command: patroni-wait-for streaming }
  - name: allow_reads
    command: patroni-reads on
    targets: $node
