description: Update packages on nodes, a few at a time, and restart the machines that need it
parameters:
  nodes: { type: TargetSpec, description: 'such as etcd*, or role=web' }
  updates: { type: "Enum['all', 'security']", default: all }
  packages: { type: 'Optional[Array[String[1]]]', description: 'only these, as ["openssl"]' }
  old_libraries:
    type: "Optional[Enum['report', 'restart', 'reboot']]"
    description: name the services that still use replaced libraries (default), restart them, or reboot the machine
  update_timeout: { type: 'Optional[String[1]]', description: for the update of one node (default 1h) }
  at_once: { type: 'Integer[1]', default: 1, description: how many nodes may be at work }
  turn:
    type: Optional[String[1]]
    description: the turn that the nodes share with their ordinary runs, as in futurestore_turn
  reboot:
    type: "Variant[Boolean, Enum['if_required'], Hash]"
    default: if_required
    description: false for never, or a map as the word reboot has it in a step
  check:
    type: Optional[String[1]]
    description: a command that fails until the node is healthy, such as curl -fs localhost/health
  check_tries: { type: 'Integer[1]', default: 60, description: one every 5 seconds }
  failures:
    type: 'Variant[Integer[0], Pattern[/%$/]]'
    default: 0
    description: after more of them no other node begins. A number, or a share such as 10%
timeout: 7d
steps:
  - name: healthy # Whoever updates a cluster that has lost a member could stop it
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
