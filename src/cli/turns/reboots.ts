/** Recognises a command that reboots the machine. Such a command returns at once, while the node's services are still healthy. */
import { spawnSync } from 'node:child_process';
import { existsSync, statSync } from 'node:fs';
import { basename } from 'node:path';

/** With these options, the programs only print, warn, log or cancel. */
const harmlessOptions = new Set([
  '--help',
  '--dry-run',
  '--when=cancel',
  '--when=show',
  '-w',
  '--wtmp-only',
  '-k',
  '-c',
]);

/** Whether the command line is a known way to reboot, such as `systemctl reboot`. */
export const isRebootCommand = ([program = '', ...words]: readonly string[]): boolean => {
  if (words.some((word) => harmlessOptions.has(word))) return false;
  const name = basename(program);
  if (name === 'systemctl') {
    const subcommand = words.find((word) => !word.startsWith('-'));
    return subcommand === 'reboot' || subcommand === 'kexec';
  }
  if (name === 'shutdown') return words.includes('-r') || words.includes('--reboot');
  return name === 'reboot';
};

const shutdownScheduledAtMs = (): number | undefined =>
  statSync('/run/systemd/shutdown/scheduled', { throwIfNoEntry: false })?.mtimeMs;

const systemctlTimeoutMs = 5000;

const isStopping = (): boolean =>
  existsSync('/run/systemd/system') &&
  spawnSync('systemctl', ['is-system-running'], {
    encoding: 'utf8',
    timeout: systemctlTimeoutMs,
  }).stdout?.trim() === 'stopping';

/** For scripts that reboot only sometimes. The returned function reports whether a shutdown is under way or was newly scheduled. */
export const watchForShutdown = (): (() => boolean) => {
  const initialMs = shutdownScheduledAtMs();
  return () => {
    const latestMs = shutdownScheduledAtMs();
    const isNewlyScheduled = latestMs !== undefined && latestMs !== initialMs;
    return isNewlyScheduled || isStopping();
  };
};
