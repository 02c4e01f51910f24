#!/bin/sh
# The task futurestore::patch: updates packages with apt or dnf, and says which versions have changed. patch.json has its parameters.
set -u
export LC_ALL=C DEBIAN_FRONTEND=noninteractive
# For the scripts of packages.
PATH=$PATH:/usr/local/sbin:/usr/sbin:/sbin
work=$(mktemp -d) || exit 1
trap 'rm -rf "$work"' EXIT

# Ends the task if the command fails. What the command prints is of interest only then.
quietly() {
  "$@" >"$work/log" 2>&1 || {
    code=$?
    tail -n 20 "$work/log" >&2
    exit "$code"
  }
}

# A file with a line for each change becomes the result.
result() {
  if [ -s "$1" ]; then changed=true; else
    changed=false
    echo 'nothing to update' >"$1"
  fi
  printf '{"_changed": %s, "_output": "%s"}\n' "$changed" "$(awk '{ printf "%s\\n", $0 }' "$1")"
  exit
}

# Both families have the same functions:
#   installed NAME…   the versions of these packages, or of all: a line 'NAME VERSION' for each
#   refresh           reads what the sources have
#   plan              writes to the file `planned` what `update` would do
#   would             what stands there, a line for each change
#   update            updates the packages in $names, or all
if command -v apt-get >/dev/null; then
  installed() {
    dpkg-query -W -f '${db:Status-Status} ${Package} ${Version}\n' "$@" 2>/dev/null | sed -n 's/^installed //p'
  }
  # Another program may be reading the lists. A source that can't be read is an error, because its updates would not be seen.
  refresh() {
    tries=60
    until apt-get -q -o APT::Update::Error-Mode=any update >"$work/lists" 2>&1; do
      tries=$((tries - 1))
      if [ "$tries" -eq 0 ] || ! grep -q 'Could not get lock' "$work/lists"; then
        cat "$work/lists"
        return 1
      fi
      sleep 5
    done
  }
  # Configuration files that somebody has changed stay as they are.
  apt() {
    apt-get -q -y -o DPkg::Lock::Timeout=600 -o Dpkg::Options::=--force-confdef -o Dpkg::Options::=--force-confold "$@"
  }
  # New kernels are new packages. Nothing is removed.
  update() {
    if [ -z "$names" ]; then apt --with-new-pkgs "$@" upgrade; else apt --only-upgrade "$@" install $names; fi
  }
  plan() {
    update --simulate >"$work/planned" || return
    # Inst libssl3 [3.0.14-1] (3.0.15-1 Debian-Security:12/stable-security [amd64])
    [ "$updates" = security ] || return 0
    names=$(sed -n 's/^Inst \([^ ]*\) \[[^]]*\] ([^)]*-[Ss]ecurity.*/\1/p' "$work/planned")
    if [ -z "$names" ]; then : >"$work/planned"; else update --simulate >"$work/planned"; fi
  }
  would() {
    sed -n -e 's/^Inst \([^ ]*\) \[\([^]]*\)\] (\([^ ]*\) .*/\1 \2 -> \3/p' -e 's/^Inst \([^ ]*\) (\([^ ]*\) .*/\1 new \2/p' "$work/planned"
  }
else
  dnf=$(command -v dnf || command -v yum) || {
    echo 'there is neither apt-get nor dnf on this machine' >&2
    exit 1
  }
  installed() {
    [ $# -gt 0 ] || set -- -a
    rpm -q --qf '%{NAME} %{VERSION}-%{RELEASE}\n' "$@" | grep -v ' is not installed$'
  }
  # By default, dnf may use lists that are two days old, and go on without a source that can't be read.
  refresh() { "$dnf" -q --refresh --setopt='*.skip_if_unavailable=False' makecache; }
  only() { if [ "$updates" = security ]; then echo --security; fi; }
  update() { "$dnf" -y $(only) upgrade $names; }
  # The exit code 100 says that there are updates.
  plan() { "$dnf" -q $(only) check-update $names >"$work/planned" || [ $? -eq 100 ]; }
  would() { awk '/^Obsoleting/ { exit } NF == 3 { print $1, "->", $2 }' "$work/planned"; }
fi

updates=${PT_updates:-all}
# ["openssl","libssl3"]
wanted=$(printf %s "${PT_packages:-}" | tr -d '[]"' | tr ',' ' ')
names=
if [ -n "$wanted" ]; then
  names=$(installed $wanted | cut -d ' ' -f 1 | sort -u)
  [ -n "$names" ] || result "$work/nothing"
fi
quietly refresh
quietly plan
would >"$work/would"
[ -s "$work/would" ] || result "$work/would"
if [ "${PT__noop:-false}" = true ]; then
  awk '{ print "would " ($2 == "new" ? "install " $1 " " $3 : "update " $0) }' "$work/would" >"$work/noop"
  result "$work/noop"
fi

installed | sort -u >"$work/before"
quietly update
installed | sort -u >"$work/after"
# Lines that only the second file has begin with a tab. A kernel can have several versions.
comm -3 "$work/before" "$work/after" | awk -F '[\t ]+' '
  /^\t/ { to[$2] = to[$2] " " $3; all[$2]; next }
  { from[$1] = from[$1] " " $2; all[$1] }
  END { for (name in all) print name (name in from ? from[name] : " new") (name in to ? (name in from ? " ->" : "") to[name] : " removed") }
' | sort >"$work/changes"
result "$work/changes"
