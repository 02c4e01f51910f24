#!/usr/bin/env bash
# Prints the directory of a minimal Debian 12 with systemd, sshd, cron and Puppet, and makes it first unless ~/.cache/futurestore has it.
# Hosts reach no mirror, so its apt has a local one with the packages that a test may install.
set -euo pipefail

make() { # directory
  local mirror checks_expiry=true
  read -r mirror < <(apt-get indextargets --format '$(REPO_URI)' 'Created-By: Packages' 'Label: Debian') || true
  # The mirror may be a snapshot, whose index has expired. That is accepted only if this machine's own apt accepts it.
  eval "$(apt-config shell checks_expiry Acquire::Check-Valid-Until/b)"
  mmdebstrap --quiet --variant=apt --include=systemd,systemd-sysv,libpam-systemd,dbus,openssh-server,cron,puppet-agent \
    --aptopt='Acquire::Languages "none"' --aptopt='Acquire::Retries "3"' --aptopt="Acquire::Check-Valid-Until \"$checks_expiry\"" \
    --dpkgopt=force-unsafe-io --dpkgopt='path-exclude=/usr/share/'{locale,doc,'man/*'}'/*' \
    --customize-hook='mkdir -p "$1/srv/mirror/partial" && APT_CONFIG=$MMDEBSTRAP_APT_CONFIG apt-get -qq install --download-only \
      -o "Dir::Cache::Archives=$1/srv/mirror" -o APT::Sandbox::User=root libatomic1 curl' \
    bookworm "$1" ${mirror:+"$mirror"}
  cd "$1/srv/mirror"
  for file in *.deb; do
    dpkg-deb --field "$file"
    printf 'Filename: ./%s\nSize: %s\nSHA256: %s\n\n' "$file" "$(stat -c %s "$file")" "$(sha256sum <"$file" | cut -c1-64)"
  done >Packages
  echo 'deb [trusted=yes] copy:/srv/mirror ./' >"$1/etc/apt/sources.list"
  : >"$1/etc/resolv.conf"
  : >"$1/etc/machine-id"
  rm -f "$1"/etc/systemd/system/timers.target.wants/*
  # There is no Puppet server, and no cloud to ask for facts.
  systemctl --quiet --root="$1" disable puppet
  mkdir -p "$1/etc/facter"
  echo 'facts: { blocklist: [EC2, az_metadata, gce, cloud] }' >"$1/etc/facter/facter.conf"
}

if [ "${1:-}" = make ]; then
  make "$2"
  exit
fi

cache=${XDG_CACHE_HOME:-$HOME/.cache}/futurestore
root=$cache/hosts-$(declare -f make | sha256sum | cut -c1-16)
mkdir -p "$cache"
exec 7>"$cache/hosts.lock"
flock 7
if [ ! -e "$root" ]; then
  rm -rf --one-file-system "$cache"/hosts-*
  # In its own namespace, so that no mount is left in the cache if it is killed.
  unshare --mount "$0" make "$root.partial" >&2 7>&-
  mv "$root.partial" "$root"
fi
echo "$root"
