description: Update packages on nodes, a few at a time, and reboot the nodes that need it
parameters:
  nodes: { type: TargetSpec, description: 'the nodes to update, such as etcd* or role=web' }
  updates: { type: "Enum['all', 'security']", default: all }
  packages:
    { type: 'Optional[Array[String[1]]]', description: 'update only these packages, such as ["openssl"]' }
  old_libraries:
    type: "Optional[Enum['report', 'restart', 'reboot']]"
    description: report services that still use replaced libraries (default), restart them, or reboot the node
  update_timeout: { type: 'Optional[String[1]]', description: time limit for each node (default 1h) }
  at_once: { type: 'Integer[1]', default: 1, description: how many nodes to update at once }
  turn:
    type: Optional[String[1]]
    description: the name of a futurestore_turn to share with regular Puppet runs
  reboot:
    type: "Variant[Boolean, Enum['if_required'], Hash]"
    default: if_required
    description: false to never reboot, or a map with the options of a step's reboot keyword
  check:
    type: Optional[String[1]]
    description: a command that fails until the node is healthy, such as curl -fs localhost/health
  check_tries: { type: 'Integer[1]', default: 60, description: attempts at 5-second intervals }
  failures:
    type: 'Variant[Integer[0], Pattern[/%$/]]'
    default: 0
    description: how many nodes may fail before no more are started. A number, or a percentage such as 10%
timeout: 7d
steps:
  - name: healthy # Updating a cluster that has already lost a member could take it down
    command: $check
    targets: $nodes
    repeat_on_resume: true
    tries: 3
    try_sleep: 5s
    max_failures: $failures
  - name: update
    task: futurestore::patch
    parameters: { updates: $updates, packages: $packages, old_libraries: $old_libraries }
    timeout: $update_timeout
    targets: $nodes
    wait_for_all: true
    concurrency: $at_once
    turn: { name: $turn, at_most: $at_once }
    reboot: $reboot
    check: { command: $check, tries: $check_tries, try_sleep: 5s }
    max_failures: $failures
