# The leader never restarts, and hands over only while all members are up. One member is down at a time, and it serves no reads.
case $call in
  patroni-role) if has "leader.$NODE"; then echo leader; else echo replica; fi ;;
  'patroni-reads off') add "no-reads.$NODE" ;;
  'patroni-reads on')
    ! has "down.$NODE" || violation 'got reads while it was down'
    remove "no-reads.$NODE"
    ;;
  'install-version postgresql 2')
    ! has "leader.$NODE" || violation 'restarted while it was the leader'
    has "no-reads.$NODE" || violation 'restarted while it got reads'
    restart
    ;;
  'patroni-wait-for streaming') wait_until_up "$NODE" ;;
  'patronictl switchover --force')
    only down none || violation 'switched over while a member was down'
    if has leader.web2; then next=web1; else next=web2; fi
    remove leader.*
    add "leader.$next"
    ;;
  *) unknown ;;
esac
