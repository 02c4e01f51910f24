# Follows update_pgcluster.yml of autobase.
description: Update a Patroni cluster, the replicas first, and the leader after a switchover
parameters:
  version: { type: 'Pattern[/\A[0-9a-z][0-9a-z._-]*\z/]' }
  members: { type: TargetSpec, default: db* }
steps:
  - name: role
    command: patroni-role # prints leader or replica
    targets: $members
    repeat_on_resume: true # a failover may have changed the roles
  - name: replicas
    plan: patroni_member
    for_each: { node: $members }
    parameters: { version: $version }
    when: role.output == replica
  - name: leader
    plan: patroni_member
    for_each: { node: $members }
    parameters: { version: $version }
    when: role.output == leader
