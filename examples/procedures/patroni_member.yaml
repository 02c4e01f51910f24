description: Update one Patroni member, after a switchover if it is the leader
parameters:
  node: { type: String }
  version: { type: String }
steps:
  # Ask again, because the roles can change while other members are updated.
  - name: role
    command: patroni-role
    targets: $node
    repeat_on_resume: true
  - name: switchover
    command: patronictl switchover --force
    targets: $node
    when: role.output == leader
    repeat_on_resume: true # the member may be the leader again
  - name: stop_reads
    command: patroni-reads off
    targets: $node
  - name: update
    command: install-version postgresql $version
    targets: $node
    check: { command: patroni-wait-for streaming }
  - name: allow_reads
    command: patroni-reads on
    targets: $node
