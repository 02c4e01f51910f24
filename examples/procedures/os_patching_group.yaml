description: Patch a group of machines, ten at a time
parameters:
  nodes: { type: TargetSpec }
  reboot: { type: "Variant[Boolean, Enum['if_required']]" }
  failures: { type: 'Variant[Integer[0], Pattern[/%$/]]' }
steps:
  - name: mute
    command: mute-alerts
    targets: $nodes
    repeat_on_resume: true # unmute has undone it
  - name: patch
    plan: os_patching_node
    for_each: { node: $nodes }
    parameters: { reboot: $reboot }
    concurrency: 10
    max_failures: $failures
  - name: unmute
    command: unmute-alerts
    targets: $nodes
    always: true
