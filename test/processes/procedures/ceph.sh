# One daemon is down at a time. OSDs restart after all monitors, and only with noout. The release is required once all OSDs have it.
case $call in
  'install-version ceph-mon 2') restart ;;
  'install-version ceph-osd 2')
    all updated lb1 lb2 || violation 'was upgraded before the monitors'
    has noout || violation 'restarted without noout'
    restart
    ;;
  'ceph-wait-for '*) wait_until_up "$NODE" ;;
  'ceph osd set noout') add noout ;;
  'ceph osd unset noout') remove noout ;;
  'ceph osd require-osd-release 2')
    all updated web1 web2 web3 || violation 'required a release that an OSD lacks'
    add release-required
    ;;
  *) unknown ;;
esac
