#!/usr/bin/env bash
# One boot of a host. `hosts.ts` starts it in new mount and network namespaces. It exits with 133 if the host has asked for a reboot.
#   boot.sh DEBIAN DISK NUMBER SWITCH_PID GROUP…
set -euo pipefail
debian=$1 disk=$2 number=$3 switch=$4

# nspawn must neither find this machine's systemd, nor leave its locks here.
mount -t tmpfs tmpfs /run
mount -t overlay overlay -o "lowerdir=$debian,upperdir=$disk/changes,workdir=$disk/work" "$disk/root"

# The port of an earlier boot stays until the kernel has removed its namespace.
nsenter --target "$switch" --net ip link delete "port$number" 2>/dev/null || true
# A fixed hardware address keeps the other hosts' ARP caches valid.
ip link add eth0 address "02:00:00:00:00:0$number" type veth peer name "port$number" netns "$switch"
nsenter --target "$switch" --net ip link set "port$number" master switch up
ip address add "192.0.2.$number/24" dev eth0
ip link set eth0 up
ip link set lo up

for group in "${@:5}"; do
  mkdir -p "$group"
  echo 0 >"$group/cgroup.procs"
done

# Uptime starts at 0, as on a real machine. The time of day is shared with this machine, so the host may not set it.
# A host would survive nspawn, unless nspawn is the first process of a PID namespace.
uptime=$(cut -d. -f1 /proc/uptime)
SYSTEMD_NSPAWN_UNIFIED_HIERARCHY=1 exec unshare --time --boottime "-$uptime" --monotonic "-$uptime" --pid --mount-proc --kill-child \
  systemd-nspawn --boot --quiet --directory="$disk/root" --machine="$(basename "$disk")" --keep-unit --register=no \
  --drop-capability=CAP_SYS_TIME --console=read-only --link-journal=no --resolv-conf=off --timezone=off
