# Follows plans/init.pp of EncoreTechnologies/puppet-patching.
description: Patch one group of machines after the other
parameters:
  first: { type: TargetSpec, default: test* }
  second: { type: TargetSpec, default: prod* }
  reboot: { type: "Variant[Boolean, Enum['if_required']]", default: if_required }
  failures:
    type: 'Variant[Integer[0], Pattern[/%$/]]'
    default: 100%
    description: How many machines of a group may fail. Within that limit the run succeeds, and cannot be resumed
steps:
  - name: first
    plan: os_patching_group
    parameters: { nodes: $first, reboot: $reboot, failures: $failures }
  - name: second
    plan: os_patching_group
    parameters: { nodes: $second, reboot: $reboot, failures: $failures }
