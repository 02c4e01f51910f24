/** The command that reboots the machine, and the checks for whether updates require a reboot. */
import type { Order, RebootWork } from '../../orchestration/plans/model/index.ts';
import { puppetPath } from '../../orchestration/work/index.ts';
import { notNeededExitCode } from './task.ts';
import type { Command } from './task.ts';

/**
 * Shell code that defines two things for the fragments below: `$started`, the boot time, and `new_kernels`, which lists the kernel versions
 * that were installed since then. In all fragments, `root` is a prefix for the machine's paths, and is empty except in tests.
 */
const sharedDefinitions = (root: string): string => `
started=$(sed -n 's/^btime //p' /proc/stat)
new_kernels() {
  for kernel in '${root}'/boot/vmlinuz-*; do
    if [ -e "$kernel" ] && [ "$(stat -c %Z "$kernel")" -gt "$started" ]; then echo "\${kernel##*/vmlinuz-}"; fi
  done
}
`;

/** The packages whose update requires a reboot, according to Red Hat's `needs-restarting -r`. */
const corePackages =
  'kernel kernel-core kernel-rt glibc linux-firmware microcode_ctl systemd dbus dbus-broker dbus-daemon';

/**
 * Shell code that exits with `notNeededExitCode` unless updates require a reboot. It checks, in this order:
 *
 * 1. The marker file that packages create on Debian and Ubuntu.
 * 2. Whether there is a new kernel, because not all kernel packages report the need.
 * 3. The output of `needs-restarting`. Its exit code is of no use, because 1 means both "required" and "failed".
 * 4. Whether rpm has installed one of `corePackages` since the boot.
 */
const exitUnlessNeeded = (root: string): string => `
needed() {
  if [ -e '${root}/run/reboot-required' ]; then
    echo "needed by $(sort -u '${root}/run/reboot-required.pkgs' 2>/dev/null | tr '\\n' ' ')"
    return 0
  fi
  [ -z "$(new_kernels)" ] || return 0
  for ask in 'dnf needs-restarting' 'needs-restarting'; do
    command -v "\${ask%% *}" >/dev/null || continue
    case "$(LC_ALL=C $ask -r 2>&1)" in
      *'Reboot is required'*) return 0;;
      *'Reboot should not be necessary'*) return 1;;
    esac
  done
  command -v rpm >/dev/null || return 1
  packages=$(rpm -qa --qf '%{INSTALLTIME} %{NAME}\\n' ${corePackages}) || {
    echo "cannot determine whether a reboot is required: both needs-restarting and rpm failed"
    exit 1
  }
  echo "$packages" | awk -v started="$started" '$1 > started { print "needed by " $2; found = 1 } END { exit !found }'
}
needed || { echo 'no update requires a reboot'; exit ${notNeededExitCode}; }
`;

/**
 * Shell code that waits up to five minutes for shutdown inhibitors, such as a running package manager, because `systemctl` ignores them
 * for root. `inhibitors` prints those that block a shutdown, and fails if there are none (`grep .`). It reads two formats:
 *
 * - The first three awk rules read RHEL 8's paragraphs, which have the lines `Who: dnf`, `What: shutdown`, `Why: …` and `Mode: block`.
 * - The last rule prints the matching rows of a table, such as `dnf 0 root 812 dnf shutdown Updating block`.
 */
const waitForInhibitors = `
inhibitors() {
  LC_ALL=C systemd-inhibit --list 2>/dev/null | awk '
    $1 == "Who:" { who = $0; sub(/^ *Who: /, "", who) }
    $1 == "What:" { what = $2 }
    $1 == "Mode:" && $2 == "block" && what ~ /shutdown/ { print who }
    $1 != "Why:" && /shutdown.* block(-weak)? *$/' | grep .
}
tries=300
while who=$(inhibitors); do
  tries=$((tries - 1))
  if [ "$tries" -eq 0 ]; then echo "the reboot is inhibited by: $who"; exit 1; fi
  sleep 1
done
`;

/** Shell code that fails if a new kernel has no initramfs, as when /boot is full. Machines that never have one are exempt. */
const refuseUnbootable = (root: string): string => `
if ls '${root}/boot' 2>/dev/null | grep -Eq '^init(rd|ramfs).*-[0-9]'; then
  for version in $(new_kernels); do
    for image in "initramfs-$version.img" "initrd.img-$version" "initrd-$version"; do
      [ -s '${root}/boot/'"$image" ] && continue 2
    done
    echo "not rebooted: the new kernel $version has no initramfs in /boot. Free some space there, and reinstall or remove that kernel"
    exit 1
  done
fi
`;

export const rebootCommand = (
  { message, ifRequired }: RebootWork,
  { noop, purpose }: Pick<Order, 'noop' | 'purpose'>,
  systemctl: string,
  root = '',
): Command => ({
  title: 'the reboot',
  program: '/bin/sh',
  arguments: [
    '-c',
    [
      sharedDefinitions(root),
      ifRequired === true ? exitUnlessNeeded(root) : '',
      noop ? '' : waitForInhibitors,
      refuseUnbootable(root),
      noop ? '' : 'exec "$1" reboot --message="$2"',
    ].join(''),
    // The script's $0, $1 and $2.
    'reboot',
    systemctl,
    message ?? `Futurestore: ${purpose}`,
  ],
  environment: { PATH: puppetPath() },
  reboots: true,
  ...(noop && { would: 'would reboot the machine' }),
});
