# A node restarts only while allocation is off, and no other node's shards are still recovering. Recovery needs allocation.
case $call in
  'es-allocation primaries') add no-allocation ;;
  'es-allocation all') remove no-allocation ;;
  'install-version elasticsearch 2')
    has no-allocation || violation 'restarted with allocation on'
    add "recovering.$NODE"
    only recovering "$NODE" || violation 'restarted before the cluster was green'
    restart
    ;;
  'es-wait-for joined') wait_until_up "$NODE" ;;
  'es-wait-for green') ! has no-allocation && only down none && remove recovering.* ;;
  *) unknown ;;
esac
