#!/usr/bin/env bash
# Becomes a machine: systemd on a copy of this machine's files, which are written nowhere else. `machines.ts` starts it in namespaces of
# its own, and gives it a network.
#   machine.sh DIRECTORY NAME [HIERARCHY]
# HIERARCHY is where this machine has mounted systemd's control groups, of version 1 or 2. The default is that of version 1.
set -e
directory=$1 name=$2 hierarchy=${3:-/sys/fs/cgroup/systemd}
root=$directory/root
mkdir -p "$directory"/{changes,work,root}
mount --make-rprivate /
mount -t overlay overlay -o "lowerdir=/,upperdir=$directory/changes,workdir=$directory/work" "$root"

# systemd ends services by their control group, so each machine has one of its own.
group=$hierarchy/$(basename "$directory")
mkdir -p "$group"
echo 0 >"$group/cgroup.procs"

mount -t proc proc "$root/proc"
mount -t sysfs -o ro sysfs "$root/sys"
for place in run tmp sys/fs/cgroup dev; do mount -t tmpfs -o mode=755 tmpfs "$root/$place"; done
chmod 1777 "$root/tmp"
mkdir -p "$root$hierarchy"
mount --bind "$group" "$root$hierarchy"
# With version 2, systemd must also see its group as the root in /proc.
namespace=()
[ ! -e "$group/cgroup.controllers" ] || namespace=(unshare --cgroup)
(
  cd "$root/dev"
  mkdir pts shm
  for device in null:3 zero:5 full:7 random:8 urandom:9; do
    mknod -m 666 "${device%:*}" c 1 "${device#*:}"
  done
  mknod -m 666 tty c 5 0
  mount -t devpts -o newinstance,ptmxmode=0666 devpts pts
  ln -s pts/ptmx ptmx
  ln -s /proc/self/fd fd
)

# What makes Puppet start faster (see ruby.ts). Its cache is the only directory that is shared with this machine.
repository=$(dirname "$0")/../..
for place in test/support/ruby:ro node_modules/.cache:rw; do
  mkdir -p "$repository/${place%:*}" "$root/run/tests/${place%:*}"
  mount --bind -o "${place#*:}" "$repository/${place%:*}" "$root/run/tests/${place%:*}"
done

# Each boot has an id, as in other containers.
cat /proc/sys/kernel/random/uuid >"$directory/boot_id"
mount --bind "$directory/boot_id" "$root/proc/sys/kernel/random/boot_id"

# None of this machine's own services begins, and nothing reaches for the kernel. What a test has enabled since the first boot stays.
units=$root/etc/systemd/system
[ -e "$directory/booted" ] || rm -rf "$units"/*.wants
touch "$directory/booted"
ln -sf /lib/systemd/system/basic.target "$units/default.target"
for unit in systemd-sysctl.service systemd-modules-load.service systemd-remount-fs.service systemd-udevd.service \
  systemd-udev-trigger.service proc-sys-fs-binfmt_misc.automount sys-kernel-debug.mount sys-kernel-tracing.mount \
  sys-kernel-config.mount sys-fs-fuse-connections.mount dev-hugepages.mount dev-mqueue.mount; do
  ln -sf /dev/null "$units/$unit"
done
# On some virtual machines, Facter would look for a cloud's metadata service.
mkdir -p "$root/etc/facter"
echo 'facts: { blocklist: [EC2, az_metadata, gce, cloud] }' >"$root/etc/facter/facter.conf"
echo "$name" >"$root/etc/hostname"
hostname "$name"
exec "${namespace[@]}" env -i container=lxc PATH=/usr/sbin:/usr/bin:/sbin:/bin chroot "$root" /lib/systemd/systemd --log-target=journal
