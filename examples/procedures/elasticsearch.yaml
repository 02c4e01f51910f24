# Follows "Rolling restart" in the Elasticsearch documentation.
description: Restart Elasticsearch with a new version, one node at a time
parameters:
  version: { type: 'Pattern[/\A[0-9a-z][0-9a-z._-]*\z/]' }
  nodes: { type: TargetSpec, default: es* }
steps:
  - name: restart
    plan: elasticsearch_node
    for_each: { node: $nodes }
    parameters: { version: $version }
