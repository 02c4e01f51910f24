description: Start an etcd cluster, or reconfigure it one member at a time
parameters:
  quota: { type: String, description: How many bytes etcd may store }
  at_once: { type: Integer, default: 1, description: New members wait for each other and must start together }
steps:
  - name: member
    apply: etcd::member
    parameters: { quota: $quota }
    targets: etcd*
    concurrency: $at_once
    check: etcd::healthy # a member that fails it stops the others
