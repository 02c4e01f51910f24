# The first control plane node leads. No kubelet is newer than an API server, or restarts with pods on it. One node is drained at a time.
case $call in
  'install-version kubeadm 2') add "kubeadm.$NODE" ;;
  'kubeadm upgrade '*)
    has "kubeadm.$NODE" || violation 'ran the old kubeadm'
    [ "$2" = apply ] || has configured.lb1 || violation 'was upgraded before the first control plane node'
    add "configured.$NODE"
    ;;
  'kubectl drain '*)
    add "drained.$2"
    only drained "$2" || violation "drained $2 while another node was drained"
    ;;
  'install-version kubelet 2')
    all configured lb1 lb2 "$NODE" || violation 'got a kubelet that is newer than the control plane'
    has "drained.$NODE" || violation 'restarted with pods on it'
    restart
    ! has "broken.$NODE"
    ;;
  'kubectl wait node '*) wait_until_up "$3" ;;
  'kubectl uncordon '*)
    ! has "down.$2" || violation "uncordoned $2 while it was down"
    remove "drained.$2"
    ;;
  *) unknown ;;
esac
