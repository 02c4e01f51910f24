description: Patch one machine. If that fails, it keeps its snapshot
parameters:
  node: { type: String }
  reboot: { type: "Variant[Boolean, Enum['if_required']]" }
steps:
  - name: snapshot
    command: vm-snapshot create
    targets: $node
  - name: update
    command: install-updates
    targets: $node
    reboot: $reboot
  - name: delete_snapshot
    command: vm-snapshot delete
    targets: $node
