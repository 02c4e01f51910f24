# A server restarts only while it is muted and drained on all balancers. A balancer lacks at most one server, and gets no unhealthy one.
case $call in
  'mute-alerts '*) add "muted.$1" ;;
  'unmute-alerts '*) remove "muted.$1" ;;
  'drain-server '*)
    add "drained-$NODE.$1"
    only "drained-$NODE" "$1" || violation "drained $1 while another server was drained"
    ;;
  'enable-server '*)
    ! has "down.$1" || violation "enabled $1 while it was down"
    remove "drained-$NODE.$1"
    ;;
  'install-version shop 2')
    has "drained-lb1.$NODE" && has "drained-lb2.$NODE" || violation 'restarted while it got requests'
    has "muted.$NODE" || violation 'restarted with its alerts on'
    restart
    ! has "broken.$NODE"
    ;;
  shop-is-healthy) wait_until_up "$NODE" ;;
  *) unknown ;;
esac
