# Follows infrastructure-playbooks/rolling_update.yml of ceph-ansible.
description: Upgrade Ceph, first the monitors and then the OSD hosts, one at a time
parameters:
  version: { type: 'Pattern[/\A[0-9a-z][0-9a-z._-]*\z/]', description: 'The release, such as squid' }
  monitors: { type: TargetSpec, default: ceph-mon* }
  osds: { type: TargetSpec, default: ceph-osd* }
  admin: { type: TargetSpec, default: ceph-mon1, description: One node with the admin keyring }
steps:
  - name: monitors
    command: install-version ceph-mon $version
    targets: $monitors
    concurrency: 1
    check: { command: ceph-wait-for quorum }
    repeat_on_resume: false # unset_noout does not undo it
  - name: set_noout
    command: ceph osd set noout
    targets: $admin
    repeat_on_resume: true # unset_noout has undone it
  - name: osds
    command: install-version ceph-osd $version
    targets: $osds
    concurrency: 1
    check: { command: ceph-wait-for clean }
  - name: unset_noout
    command: ceph osd unset noout
    targets: $admin
    always: true
  - name: require_release
    command: ceph osd require-osd-release $version
    targets: $admin
