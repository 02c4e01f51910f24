# A machine is patched only while it is muted and has a snapshot. It keeps that snapshot until it is healthy. The groups do not overlap.
case $call in
  mute-alerts) add "muted.$NODE" ;;
  unmute-alerts) remove "muted.$NODE" ;;
  'vm-snapshot create')
    ! has "snapshot.$NODE" || violation 'replaced its snapshot'
    add "snapshot.$NODE"
    ;;
  'vm-snapshot delete')
    has "updated.$NODE" || violation 'lost its snapshot after a failed update'
    remove "snapshot.$NODE"
    ;;
  install-updates)
    has "snapshot.$NODE" || violation 'was patched without a snapshot'
    has "muted.$NODE" || violation 'was patched with its alerts on'
    case $NODE in lb*) all tried web1 web2 web3 || violation 'was patched before the first group' ;; esac
    add "tried.$NODE"
    ! has "broken.$NODE" && add "updated.$NODE"
    ;;
  *) unknown ;;
esac
