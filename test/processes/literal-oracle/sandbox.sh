#!/usr/bin/env bash
# Runs a command on a copy of this machine's files that is discarded afterwards. oracle.ts starts it in namespaces without a network.
#   sandbox.sh SHARED COMMAND…
# The command can change only the directory SHARED, and the cache of compiled Ruby.
set -eu
[ $$ = 1 ] || { echo 'sandbox.sh must be the first process of its namespaces' >&2; exit 1; }
shared=$1 layers=$1/layers
root=$layers/root
mkdir -p "$layers" node_modules/.cache
mount -t tmpfs tmpfs "$layers"
mkdir "$layers"/{changes,work,root}
mount -t overlay overlay -o "lowerdir=/,upperdir=$layers/changes,workdir=$layers/work" "$root"
mount -t proc -o ro proc "$root/proc"
mount -t sysfs -o ro sysfs "$root/sys"
for place in dev run srv; do mount -t tmpfs -o mode=755 tmpfs "$root/$place"; done
for device in null:3 random:8 urandom:9; do mknod -m 666 "$root/dev/${device%:*}" c 1 "${device#*:}"; done
for place in "$PWD:ro" "$PWD/node_modules/.cache:rw" "$shared:rw"; do
  mkdir -p "$root${place%:*}"
  mount --bind -o "${place##*:}" "${place%:*}" "$root${place%:*}"
done

# Providers need these to exist. recorder.rb intercepts the calls.
mkdir -p "$root/run/programs" "$root/run/systemd/system" "$root/etc/facter/facts.d"
for program in {ip,ip6,eb}tables{,-save} mysql{,d,admin,_config_editor,_install_db} mariadb{,d,-admin} my_print_defaults psql loginctl systemctl \
  a2enmod a2dismod apache2ctl nginx haproxy useradd usermod userdel groupadd groupmod groupdel chage chpasswd mount umount; do
  ln -s /bin/true "$root/run/programs/$program"
done
# What the packages would bring.
mkdir -p "$root"/etc/apache2/{conf.d,{mods,sites}-{available,enabled}} "$root/etc/haproxy"
echo 'haproxy:x:999:999::/:/bin/false' >>"$root/etc/passwd"
echo 'haproxy:x:999:' >>"$root/etc/group"
ln -sf /bin/true "$root/usr/sbin/a2dismod"
# The provider of cron writes through a pipe: crontab -u CASE-user -
printf '#!/bin/sh\ncat >"/srv/${2%%-user}/crontab"\n' >"$root/run/programs/crontab"
chmod +x "$root/run/programs/crontab"
cp "$(dirname "$0")/facts.yaml" "$root/etc/facter/facts.d/"
# The provider of services looks at the name of the first process.
ln -s /bin/sh "$root/run/programs/systemd"
# Large catalogs otherwise spend much of their time in the garbage collector.
export RUBY_GC_HEAP_FREE_SLOTS=1000000 RUBY_GC_{OLD,}MALLOC_LIMIT{,_MAX}=128000000
PATH=/run/programs:/usr/sbin:/sbin:$PATH LANG=C.UTF-8 exec chroot "$root" systemd -c '"$@"; exit' sh "${@:2}"
