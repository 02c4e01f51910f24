# Follows "Upgrading kubeadm clusters" in the Kubernetes documentation.
description: Upgrade Kubernetes, first the control plane and then one worker at a time
parameters:
  version: { type: 'Pattern[/\A[0-9a-z][0-9a-z._-]*\z/]' }
  first: { type: String, default: cp1, description: The control plane node that leads the upgrade }
  control_plane: { type: String, default: cp* }
  workers: { type: TargetSpec, default: worker* }
steps:
  - name: kubeadm
    command: install-version kubeadm $version
    targets: [$control_plane, $workers]
  - name: first
    command: kubeadm upgrade apply --yes v$version
    targets: $first
  - name: others
    command: kubeadm upgrade node
    targets: $control_plane and not $first
    concurrency: 1
  - name: control_plane
    plan: kubeadm_node
    for_each: { node: $control_plane }
    parameters: { version: $version, admin: $first }
  - name: configure_workers
    command: kubeadm upgrade node
    targets: $workers
  - name: workers
    plan: kubeadm_node
    for_each: { node: $workers }
    parameters: { version: $version, admin: $first }
