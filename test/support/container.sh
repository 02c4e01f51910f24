#!/bin/sh
# container.sh ROOT SOURCE:TARGET:MODE… -- COMMAND…
# In new mount and PID namespaces: makes ROOT read-only, mounts the volumes in it, and becomes COMMAND, which enters it.
set -eu
root=$1
shift
mount --bind "$root" "$root"
mkdir -p "$root/proc" "$root/dev"
mount -t proc proc "$root/proc"
touch "$root/dev/null"
mount --bind /dev/null "$root/dev/null"
while [ "$1" != -- ]; do
  target=${1#*:}
  mkdir -p "$root${target%:*}"
  mount --bind -o "${1##*:}" "${1%%:*}" "$root${target%:*}"
  shift
done
shift
mount -o remount,bind,ro "$root"
exec "$@"
