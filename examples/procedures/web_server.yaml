description: Take one web server out of service, update it, and put it back
parameters:
  node: { type: String }
  version: { type: String }
steps:
  - name: mute
    command: mute-alerts $node
    targets: mon*
  - name: drain
    command: drain-server $node
    targets: lb*
  - name: update
    command: install-version shop $version
    targets: $node
    check: { command: shop-is-healthy, tries: 10, try_sleep: 1s }
  - name: enable
    command: enable-server $node
    targets: lb*
  - name: unmute
    command: unmute-alerts $node
    targets: mon*
    always: true # also after a failure
