description: Upgrade the kubelet of one node
parameters:
  node: { type: String }
  version: { type: String }
  admin: { type: String, description: The node that runs kubectl }
steps:
  - name: drain
    command: kubectl drain $node --ignore-daemonsets
    targets: $admin
  - name: kubelet
    command: install-version kubelet $version
    targets: $node
  - name: ready
    command: kubectl wait node $node --for condition=Ready --timeout 5m
    targets: $admin
  - name: uncordon
    command: kubectl uncordon $node
    targets: $admin
