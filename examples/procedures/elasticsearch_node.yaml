description: Restart one Elasticsearch node, without moving its shards
parameters:
  node: { type: String }
  version: { type: String }
steps:
  - name: disable_allocation
    command: es-allocation primaries # asks the cluster, so it also works while this node's service is down
    targets: $node
  - name: update
    command: install-version elasticsearch $version
    targets: $node
    check: { command: es-wait-for joined }
  - name: enable_allocation
    command: es-allocation all
    targets: $node
    always: true
  - name: green
    command: es-wait-for green
    targets: $node
