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

# A file with a line for each change becomes the result. Packages that are kept back are no change, but somebody has to look at them.
result() {
  if [ -s "$1" ]; then changed=true; else changed=false; fi
  [ ! -s "$work/kept" ] || sed 's/$/ is kept back by apt/' "$work/kept" >>"$1"
  [ -s "$1" ] || echo 'nothing to update' >"$1"
  printf '{"_changed": %s, "_output": "%s"}\n' "$changed" "$(awk '{ printf "%s\\n", $0 }' "$1")"
  exit
}

# Both families have the same functions:
#   installed         the versions of all packages: a line 'NAME VERSION' for each
#   updatable NAME…   the names of those that are installed, and not on hold
#   unfinished        the names of packages whose installation has failed half way
#   refresh           reads what the sources have
#   plan              writes to the file `planned` what `update` would do, and to the file `kept` what apt would keep back
#   would             what stands there, a line for each change
#   update            updates the packages in $names, or all
if command -v apt-get >/dev/null; then
  installed() {
    dpkg-query -W -f '${db:Status-Status} ${Package} ${Version}\n' | sed -n 's/^installed //p'
  }
  states() { dpkg-query -W -f '${db:Status-Want} ${db:Status-Status} ${binary:Package}\n' "$@" 2>/dev/null; }
  updatable() { states "$@" | awk '$1 != "hold" && $2 == "installed" { print $3 }'; }
  half_way() { states | awk '$2 ~ /^(half-|unpacked)/ { print $3 }'; }
  # Another program may still be installing them. `check` changes nothing, and waits for its lock.
  unfinished() {
    [ -z "$(half_way)" ] || apt-get -q -o DPkg::Lock::Timeout=600 check >/dev/null 2>&1
    half_way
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
    apt-get -q -y --no-remove -o DPkg::Lock::Timeout=600 -o Dpkg::Options::=--force-confdef -o Dpkg::Options::=--force-confold "$@"
  }
  # New kernels are new packages. Nothing is removed.
  upgrade() {
    if [ -z "$names" ]; then apt --with-new-pkgs "$@" upgrade; else apt --only-upgrade "$@" install $names; fi
  }
  # apt takes a package that is named for one that somebody wants, and `autoremove` would then keep it for ever.
  update() {
    automatic=
    [ -z "$names" ] || automatic=$(apt-mark showauto $names)
    upgrade
    code=$?
    [ -z "$automatic" ] || apt-mark auto $automatic >/dev/null
    return "$code"
  }
  # Of the lines 'NAME VERSION' in a file, those for which there is a fix for security.
  lacking_fixes() {
    [ -s "$1" ] || return 0
    # libssl3 | 3.0.15-1 | http://deb.debian.org/debian-security bookworm-security/main amd64 Packages
    apt-cache madison $(cut -d ' ' -f 1 "$1") |
      awk 'NR == FNR { present[$1] = $2; next } $6 ~ /-security\// && $NF == "Packages" { print $1, $3, present[$1] }' "$1" - |
      while read -r name fixed present; do
        if dpkg --compare-versions "$fixed" gt "$present"; then echo "$name $present"; fi
      done
  }
  # Of the planned updates, those that bring a fix for security. A newer ordinary update can have overtaken the fix, and has it, too.
  with_fixes() {
    # Inst libssl3 [3.0.14-1] (3.0.15-1 Debian-Security:12/stable-security [amd64])
    sed -n 's/^Inst \([^ ]*\) \[[^]]*\] ([^)]*-[Ss]ecurity.*/\1/p' "$work/planned"
    sed -n 's/^Inst \([^ ]*\) \[\([^]]*\)\].*/\1 \2/p' "$work/planned" >"$work/present"
    lacking_fixes "$work/present" | cut -d ' ' -f 1
  }
  # A line 'NAME VERSION' for each package that the plan keeps back. apt also lists those on hold, but that is what somebody wants.
  kept_back() {
    for name in $(awk '/^[^ ]/ { is_list = /have been kept back:$/; next } is_list' "$work/planned"); do
      dpkg-query -W -f '${db:Status-Want} ${Version}\n' "$name" |
        awk -v name="$name" '$1 == "install" { print name, $2; exit }'
    done
  }
  plan() {
    upgrade --simulate >"$work/planned" || return
    kept_back >"$work/kept"
    [ "$updates" = security ] || return 0
    cp "$work/kept" "$work/all-kept"
    lacking_fixes "$work/all-kept" | sort -u >"$work/kept"
    names=$(with_fixes | sort -u)
    if [ -z "$names" ]; then : >"$work/planned"; else upgrade --simulate >"$work/planned"; fi
  }
  would() {
    sed -n -e 's/^Inst \([^ ]*\) \[\([^]]*\)\] (\([^ ]*\) .*/\1 \2 -> \3/p' -e 's/^Inst \([^ ]*\) (\([^ ]*\) .*/\1 new \2/p' "$work/planned"
  }
else
  dnf=$(command -v dnf || command -v yum) || {
    echo 'there is neither apt-get nor dnf on this machine' >&2
    exit 1
  }
  installed() { rpm -q --qf '%{NAME} %{VERSION}-%{RELEASE}\n' -a; }
  updatable() { rpm -q --qf '%{NAME}\n' "$@" | grep -v ' is not installed$'; }
  unfinished() { :; }
  # By default, dnf may use lists that are two days old, and go on without a source that can't be read.
  refresh() { "$dnf" -q --refresh --setopt='*.skip_if_unavailable=False' makecache; }
  only() { if [ "$updates" = security ]; then echo --security; fi; }
  update() { "$dnf" -y $(only) upgrade $names; }
  # The exit code 100 says that there are updates.
  plan() { "$dnf" -q $(only) check-update $names >"$work/planned" || [ $? -eq 100 ]; }
  # Below 'Obsoleting Packages', each new package is followed by indented lines with those that it replaces.
  would() {
    awk '/^Obsoleting/ { replaces = 1 } /^[^ ]/ && NF == 3 && !seen[$1]++ { print $1, replaces ? "new" : "->", $2 }' "$work/planned"
  }
fi

# After an update that has failed, the versions are new already. That must not count as a success.
nothing() {
  broken=$(unfinished | tr '\n' ' ')
  [ -n "$broken" ] || result "$work/nothing"
  echo "an earlier installation has not ended: ${broken% }. Repair it with: dpkg --configure -a" >&2
  exit 1
}

updates=${PT_updates:-all}
# ["openssl","libssl3"]
wanted=$(printf %s "${PT_packages:-}" | tr -d '[]"' | tr ',' ' ')
names=
if [ -n "${PT_packages:-}" ]; then
  [ -z "$wanted" ] || names=$(updatable $wanted | sort -u)
  [ -n "$names" ] || nothing
fi
quietly refresh
quietly plan
would >"$work/would"
[ -s "$work/would" ] || nothing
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
