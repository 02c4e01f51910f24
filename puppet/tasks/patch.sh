#!/bin/sh
# The task futurestore::patch: updates packages with apt or dnf, and reports the changed versions. patch.json defines its parameters.
set -u
export LC_ALL=C DEBIAN_FRONTEND=noninteractive
# Ubuntu's needrestart would restart services after each transaction, and hide their failures. The parameter old_libraries decides that.
export NEEDRESTART_SUSPEND=1
# For the scripts of packages.
PATH=$PATH:/usr/local/sbin:/usr/sbin:/sbin
work=$(mktemp -d) || exit 1
trap 'rm -rf "$work"' EXIT
# The result has a line for each of these: what has changed, packages that are kept back ('NAME VERSION'), and other things to look at.
for file in changes kept notes; do : >"$work/$file"; done

# The last line becomes the cause of the failure.
fail() {
  cat "$work/changes" >&2
  echo "$1" >&2
  exit 1
}

# Ends the task if the command fails. What the command prints is of interest only then.
quietly() {
  "$@" >"$work/log" 2>&1 || {
    code=$?
    tail -n 20 "$work/log" >&2
    exit "$code"
  }
}

# Lines become 'a, b, c'.
listed() { sort -u | awk '{ printf "%s%s", (NR > 1 ? ", " : ""), $0 }'; }

cannot_tell() { # reason, packages, remedy
  echo "updates are available for $2"
  echo "cannot identify security updates: $1. $3, or use updates=all"
  return 1
}

result() {
  if [ -s "$work/changes" ]; then changed=true; else changed=false; fi
  sed "s/\$/ is kept back by $manager/" "$work/kept" >>"$work/changes"
  [ -s "$work/changes" ] || echo 'nothing to update' >"$work/changes"
  output=$(cat "$work/changes" "$work/notes" | sed -e 's/[^ -~]/?/g' -e 's/["\\]/\\&/g' | awk '{ printf "%s\\n", $0 }')
  printf '{"_changed": %s, "_output": "%s"}\n' "$changed" "$output"
  exit
}

# A machine can have the other family's tools, too. What counts is which of them has installed it.
uses_apt() {
  command -v apt-get >/dev/null || return
  command -v rpm >/dev/null || return 0
  dpkg-query -W 2>/dev/null | grep -q . || ! rpm -qa 2>/dev/null | grep -q .
}

# Both families have the same functions:
#   installed         the versions of all packages: a line 'NAME VERSION' for each
#   packaged_files    the files of all packages, each at the end of a line
#   updatable NAME…   the names of those that are installed, and not on hold
#   refresh           reads what the sources have
#   plan              writes to the file `planned` what `update` would do
#   would             what is planned, a line for each change
#   foresee           with noop: leaves in the file `would` only what can be installed
#   download          fetches the packages, and changes nothing else
#   update            updates the packages in $names, or all
#   review            after the update: looks for what the package manager has passed over
#   refuse_damage     fails if an installation has not finished. After a failed update the versions are new already
# `plan`, `foresee` or `review` fills the file `kept`.
if uses_apt; then
  manager=apt
  installed() {
    dpkg-query -W -f '${db:Status-Status} ${Package} ${Version}\n' | sed -n 's/^installed //p'
  }
  packaged_files() { dpkg-query -S '/*'; }
  states() { dpkg-query -W -f '${db:Status-Want} ${db:Status-Status} ${binary:Package}\n' "$@" 2>/dev/null; }
  updatable() { states "$@" | awk '$1 != "hold" && $2 == "installed" { print $3 }'; }
  # A trigger builds the initramfs, for example.
  half_way() { states | awk '$2 ~ /^(half-|unpacked|triggers-)/ { print $3 }'; }
  wait_for_dpkg() { apt-get -q -o DPkg::Lock::Timeout=600 check >/dev/null 2>&1; }
  refuse_damage() {
    # Another program may still be installing them.
    [ -z "$(half_way)" ] || wait_for_dpkg
    broken=$(half_way | listed)
    [ -z "$broken" ] || fail "an earlier installation did not finish: $broken. Repair it with: dpkg --configure -a"
  }
  # apt does not wait for another program that fetches lists or packages.
  patiently() {
    tries=60
    until "$@" >"$work/attempt" 2>&1; do
      tries=$((tries - 1))
      if [ "$tries" -eq 0 ] || ! grep -q 'Could not get lock' "$work/attempt"; then
        cat "$work/attempt"
        return 1
      fi
      sleep 5
    done
  }
  # A source that can't be read is an error, because its updates would not be seen. apt only warns, and before version 2 has no option for that.
  refresh() {
    patiently apt-get -q update || return
    ! grep '^W: Failed to fetch' "$work/attempt"
  }
  # Configuration files that somebody has changed stay as they are.
  apt() {
    apt-get -q -y --no-remove -o DPkg::Lock::Timeout=600 -o Dpkg::Options::=--force-confdef -o Dpkg::Options::=--force-confold "$@"
  }
  # New kernels are new packages. Nothing is removed.
  upgrade() {
    if [ -z "$names" ]; then apt --with-new-pkgs "$@" upgrade; else apt --only-upgrade "$@" install $names; fi
  }
  # `check` waits for another installation, so that the update itself does not have to.
  download() { wait_for_dpkg; patiently upgrade --download-only; }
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
  has_security_source() {
    apt-get indextargets --format '$(RELEASE) $(SUITE) $(LABEL)' 'Created-By: Packages' | grep -qi -e -security
  }
  plan() {
    upgrade --simulate >"$work/planned" || return
    kept_back >"$work/kept"
    [ "$updates" = security ] || return 0
    if ! has_security_source; then
      why='this machine has no package source named *-security'
      waiting=$({ would; cat "$work/kept"; } | cut -d ' ' -f 1 | listed)
      [ -z "$waiting" ] || { cannot_tell "$why" "$waiting" 'Add such a source'; return; }
      echo "$why, so it may not be offered security updates" >>"$work/notes"
    fi
    cp "$work/kept" "$work/all-kept"
    lacking_fixes "$work/all-kept" | sort -u >"$work/kept"
    names=$(with_fixes | sort -u)
    if [ -z "$names" ]; then : >"$work/planned"; else upgrade --simulate >"$work/planned"; fi
  }
  would() {
    sed -n -e 's/^Inst \([^ ]*\) \[\([^]]*\)\] (\([^ ]*\) .*/\1 \2 -> \3/p' -e 's/^Inst \([^ ]*\) (\([^ ]*\) .*/\1 new \2/p' "$work/planned"
  }
  foresee() { :; }
  review() { :; }
else
  manager=dnf
  dnf=$(command -v dnf || command -v yum) || fail 'neither apt-get nor dnf is installed'
  # dnf 5 would cut its lines at 80 characters.
  export DNF5_FORCE_COLUMNS=250 FORCE_COLUMNS=250
  # rpm forgets that a scriptlet has failed. This file has a line 'NAME TRANSACTION' for each such package, until it is installed again.
  failed_scriptlets=/var/lib/futurestore-failed-scriptlets
  installed() { rpm -q --qf '%{NAME} %{VERSION}-%{RELEASE}\n' -a; }
  packaged_files() { rpm -qal; }
  # The Puppet module writes this file for futurestore::version. With apt, it pins the package instead.
  held=
  [ ! -e /etc/dnf/futurestore-module.held ] || held=futurestore
  updatable() { rpm -q --qf '%{NAME}\n' "$@" | grep -v ' is not installed$' | grep -vxF "$held"; }
  duplicates() { "$dnf" -q check --duplicates >"$work/duplicates" 2>&1 && return 1; grep -q 'duplicate with' "$work/duplicates"; }
  is_rpm_busy() { [ -n "$(find /proc/[0-9]*/fd -lname '*/.rpm.lock' 2>/dev/null)" ]; }
  refuse_duplicates() {
    duplicates || return 0
    # Another program may be half way through its transaction.
    tries=600
    while [ "$((tries -= 1))" -gt 0 ] && is_rpm_busy; do sleep 1; done
    duplicates || return 0
    tail -n 20 "$work/duplicates" >&2
    fail 'an earlier installation did not finish: packages are installed in two versions. See `dnf check`, and repair it with `dnf remove --duplicates`, or remove the old versions and reinstall the new ones'
  }
  last_installation() { rpm -q --qf '%{NAME} %{INSTALLTID}\n' "$1" | grep -v ' is not installed$' | sort | tail -n 1; }
  refuse_damage() {
    [ -e "$failed_scriptlets" ] || return 0
    broken=$(while read -r name transaction; do
      [ "$(last_installation "$name")" != "$name $transaction" ] || echo "$name"
    done <"$failed_scriptlets" | listed)
    [ -z "$broken" ] || fail "a scriptlet of $broken failed in an earlier update. Fix the cause and run \`dnf reinstall\` for the package, or remove $failed_scriptlets if it is harmless"
    [ "$noop" = true ] || rm -f "$failed_scriptlets"
  }
  # By default, dnf may use lists that are two days old, and go on without a source that can't be read.
  refresh() { "$dnf" -q --refresh --setopt='*.skip_if_unavailable=False' makecache; }
  # dnf 5 accepts it only after the command.
  only() { if [ "$updates" = security ]; then echo --security; fi; }
  # With best=True, as on RHEL, one update that cannot be installed would block all others.
  upgrade() { "$dnf" --setopt=best=False upgrade "$@" $(only) ${held:+--exclude=$held} $names; }
  # A line 'NAME.ARCHITECTURE ->|new VERSION REPOSITORY' for each update. The exit code 100 means that there are some.
  # Below 'Obsoleting Packages', each new package is followed by indented lines with those that it replaces. dnf 4 wraps long lines.
  pending() {
    "$dnf" -q check-update ${held:+--exclude=$held} "$@" $names >"$work/pending" || [ $? -eq 100 ] || return
    awk '
      /^Obsoleting/ { replaces = 1 }
      /^[^ ]/ { count = 0; is_package = $1 ~ /\.[a-z0-9_]+$/ }
      is_package && count < 3 {
        for (i = 1; i <= NF; i++) field[++count] = $i
        if (count == 3 && !seen[field[1]]++) print field[1], (replaces ? "new" : "->"), field[2], field[3]
      }' "$work/pending"
  }
  has_advisories() { "$dnf" -q "$@" updateinfo list --all 2>/dev/null | grep -v '^Name ' | grep -q .; }
  # Without advisories (updateinfo), dnf finds no security update. That is usual for repositories of third parties, so they are only named.
  check_advisories() {
    pending >"$work/all" || return
    for repository in $(cut -d ' ' -f 4 "$work/all" | sort -u); do
      has_advisories --repo="$repository" && continue
      why="the repository $repository has no advisories (updateinfo)"
      waiting=$(awk -v repository="$repository" '$4 == repository { print $1 }' "$work/all" | listed)
      if "$dnf" -q --repo="$repository" repoquery glibc 2>/dev/null | grep -q . || ! has_advisories; then
        cannot_tell "$why" "$waiting" 'Mirror it with its metadata'
        return
      fi
      echo "cannot determine whether the updates for $waiting are security updates: $why" >>"$work/notes"
    done
  }
  plan() {
    if grep -qs '^PLATFORM_ID="platform:al2023"' /etc/os-release && ! grep -qsx latest /etc/dnf/vars/releasever; then
      echo 'Amazon Linux offers only the packages of one release: /etc/dnf/vars/releasever selects a newer one' >>"$work/notes"
    fi
    [ "$updates" != security ] || check_advisories || return
    pending $(only) >"$work/planned"
  }
  would() { cut -d ' ' -f 1-3 "$work/planned"; }
  # For lines of `pending` or `would`.
  note_kept() {
    awk '$2 == "->" { print $1 }' | while read -r package; do
      rpm -q --qf '%{NAME} %{VERSION}-%{RELEASE}\n' "$package" | tail -n 1
    done | sort -u >"$work/kept"
  }
  # check-update also lists what dnf skips because of a missing dependency. The table of the transaction has the rest.
  foresee() {
    upgrade --assumeno >"$work/table" 2>&1 || grep -q '^Operation aborted' "$work/table" || {
      cat "$work/table"
      return 1
    }
    awk -v skipped="$work/skipped" '
      NR == FNR { if (/^[^ ]/) is_done = /^(Upgrading|Installing)/; else if (is_done) done[$1]; next }
      { name = $1; sub(/\.[^.]*$/, "", name); if (name in done) print; else print >skipped }
    ' "$work/table" "$work/would" >"$work/possible"
    cp "$work/possible" "$work/would"
    [ ! -e "$work/skipped" ] || note_kept <"$work/skipped"
  }
  download() { upgrade -y --downloadonly; }
  # Before rpm 6, dnf succeeds although a scriptlet has failed, such as the one that builds the initramfs of a new kernel.
  update() {
    upgrade -y >"$work/transaction" 2>&1
    code=$?
    failure='[Ee]rror in [^ ]* scriptlet|scriptlet failed|lua script failed'
    if ! grep -Eq "$failure" "$work/transaction"; then
      cat "$work/transaction"
      return "$code"
    fi
    # dnf 4: Error in POSTTRANS scriptlet in rpm package kernel-core
    # dnf 5: >>> Non-critical error in %posttrans scriptlet: kernel-core-0:6.12.1-1.fc41.x86_64
    broken=$(sed -n -e 's/.*Error in [^ ]* scriptlet in rpm package \([^ ]*\).*/\1/p' \
      -e 's/.*rror in [^ ]* scriptlet: \([^ ]*\)-[0-9]*:.*/\1/p' "$work/transaction")
    for name in $broken; do last_installation "$name" >>"$failed_scriptlets"; done
    grep -E -B 6 -A 4 "$failure" "$work/transaction" | tail -n 19
    echo "a scriptlet of $(printf '%s\n' "${broken:-a package}" | listed) failed, so the installation may be incomplete. Fix the cause, and run \`dnf reinstall\` for the package"
    return 1
  }
  review() { pending $(only) >"$work/left" && note_kept <"$work/left"; }
fi

# Writes to the files `services` and `processes` the names of those that have a library or program loaded which an update has replaced.
find_old_libraries() {
  : >"$work/services"
  : >"$work/processes"
  grep -sH '^[^ ]* ..x. .* (deleted)$' /proc/[0-9]*/maps >"$work/deleted"
  [ -s "$work/deleted" ] || return 0
  # Programs also load temporary files. Names are compared without directory and digits, because both can change with the version.
  packaged_files 2>/dev/null | awk '
    function stem(path) { sub(/.*\//, "", path); gsub(/[-._0-9]/, "", path); return path }
    NR == FNR {
      if (/ \/(memfd:|dev\/|SYSV)/) next
      split($1, place, "/")
      sub(/(;[0-9a-f]+|\.dpkg-(new|tmp))? \(deleted\)$/, "")
      users[stem($0)] = users[stem($0)] place[3] "\n"
      next
    }
    (name = stem($0)) != "" && name in users { printf "%s", users[name] }
  ' "$work/deleted" - | sort -u | while read -r pid; do
    # The task ends by itself, and a container has its own packages.
    [ "$pid" != $$ ] && [ "$pid" != "$PPID" ] && [ "/proc/$pid/root" -ef / ] || continue
    service_of "$pid" | grep . >>"$work/services" || cat "/proc/$pid/comm" >>"$work/processes" 2>/dev/null
  done
}

service_of() { sed -n 's|.*/system\.slice/\([^/]*\.slice/\)*\([^/]*\.service\).*|\2|p' "/proc/$1/cgroup" 2>/dev/null | tail -n 1; }

# A restart of these would end sessions, containers or the network, repeat a job, or end this task.
may_restart() {
  case $1 in
    dbus* | systemd-logind.* | *getty@* | gdm* | lightdm.* | sddm.* | xdm.* | emergency.* | rescue.*) return 1 ;;
    network* | NetworkManager.* | ifup@* | docker.* | containerd.* | "$(service_of $$)") return 1 ;;
  esac
  [ "$(systemctl show -p Type -p RefuseManualStop -- "$1" | grep -c -e =oneshot -e =yes)" -eq 0 ]
}

handle_old_libraries() {
  find_old_libraries
  refused=
  if [ "$old_libraries" = restart ] && [ -s "$work/services" ]; then
    for service in $(sort -u "$work/services"); do
      may_restart "$service" || continue
      if [ "$noop" = true ]; then
        echo "would restart $service" >>"$work/changes"
      elif systemctl try-restart -- "$service" >&2; then
        echo "restarted $service" >>"$work/changes"
      else
        refused="$refused $service"
      fi
    done
    [ -z "$refused" ] || fail "these services failed to restart:$refused. See \`systemctl status\`"
    find_old_libraries
  fi
  for kind in services processes; do
    [ ! -s "$work/$kind" ] || echo "$kind that still use old libraries: $(listed <"$work/$kind")" >>"$work/notes"
  done
  # The step `reboot: if_required` looks for this file on all systems.
  if [ "$old_libraries" = reboot ] && [ -s "$work/services" -o -s "$work/processes" ]; then
    if [ "$noop" = true ]; then
      echo 'would mark the machine for a reboot' >>"$work/changes"
    else
      echo '*** System restart required ***' >/run/reboot-required || exit
      echo old-libraries >>/run/reboot-required.pkgs
      echo 'marked the machine for a reboot' >>"$work/changes"
    fi
  fi
}

finish() {
  refuse_damage
  handle_old_libraries
  result
}

updates=${PT_updates:-all}
old_libraries=${PT_old_libraries:-report}
noop=${PT__noop:-false}
[ "$manager" != dnf ] || refuse_duplicates
# ["openssl","libssl3"]. Bolt passes a parameter without a value as null.
names=
if [ "${PT_packages:-null}" != null ]; then
  wanted=$(printf %s "$PT_packages" | tr -d '[]"' | tr ',' ' ')
  [ -z "$wanted" ] || names=$(updatable $wanted | sort -u)
  [ -n "$names" ] || finish
fi
quietly refresh
quietly plan
would >"$work/would"
[ -s "$work/would" ] || finish
if [ "$noop" = true ]; then
  quietly foresee
  awk '{ print "would " ($2 == "new" ? "install " $1 " " $3 : "update " $0) }' "$work/would" >"$work/changes"
  handle_old_libraries
  result
fi

quietly download
installed | sort -u >"$work/before"
# The relay does not end a process that has a file of this name open. So the outcome of the transaction is always examined and recorded.
exec 9>"$work/futurestore-uninterruptible"
quietly update 9>&-
installed | sort -u >"$work/after"
# Lines that only the second file has begin with a tab. A kernel can have several versions.
comm -3 "$work/before" "$work/after" | awk -F '[\t ]+' '
  /^\t/ { to[$2] = to[$2] " " $3; all[$2]; next }
  { from[$1] = from[$1] " " $2; all[$1] }
  END { for (name in all) print name (name in from ? from[name] : " new") (name in to ? (name in from ? " ->" : "") to[name] : " removed") }
' | sort >"$work/changes"
quietly review
finish
