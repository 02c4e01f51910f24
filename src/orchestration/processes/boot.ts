/** Asks systemd whether the machine's boot has finished. The relay starts early in a boot, so its own start does not show that. */
import { execFile } from 'node:child_process';
import { existsSync } from 'node:fs';
import process from 'node:process';

interface BootJob {
  readonly unit: string;
  /** Otherwise it waits for other jobs. */
  readonly isRunning: boolean;
}

export interface Boot {
  /** systemd's state, such as 'starting'. Undefined if the boot has finished, even with failed units, or if there is no systemd to ask. */
  unfinishedState(): Promise<string | undefined>;
  jobs(): Promise<readonly BootJob[]>;
  /** Undefined if systemd has not answered. Empty if there is no systemd to ask. */
  failedUnits(): Promise<readonly string[] | undefined>;
}

const systemctlTimeoutMs = 5000;
/** In a chroot, `systemctl` prints 'offline'. */
const finishedStates: ReadonlySet<string> = new Set(['running', 'degraded', 'offline']);
const unitsNamedMax = 5;

/** What `systemctl` prints, whatever its exit code. Undefined on a machine without systemd. `root` is empty except in tests. */
export const askSystemd = (question: readonly string[], root = ''): Promise<string | undefined> =>
  new Promise<string | undefined>((resolve) => {
    if (!existsSync(`${root}/run/systemd/system`)) resolve(undefined);
    else
      execFile('systemctl', question, { timeout: systemctlTimeoutMs }, (error, stdout) =>
        resolve(error?.code === 'ENOENT' ? undefined : stdout.trim()),
      );
    // `execFile` throws some errors, such as ENOMEM, and passes others to its callback. In both cases systemd has not answered.
  }).catch(() => '');

/** Only root can reach systemd without D-Bus. */
const canReachSystemd = (root: string): boolean =>
  existsSync(`${root}/run/dbus/system_bus_socket`) ||
  (process.geteuid?.() === 0 && existsSync(`${root}/run/systemd/private`));

export const systemBoot = (root = ''): Boot => ({
  unfinishedState: async () => {
    const state = await askSystemd(['is-system-running'], root);
    if (state === undefined || finishedStates.has(state)) return undefined;
    if (state !== '' && state !== 'unknown') return state;
    // A busy systemd answers later. One that this process cannot reach never does.
    return canReachSystemd(root) ? 'not responding' : undefined;
  },
  jobs: async () => {
    const table = (await askSystemd(['list-jobs', '--no-legend', '--full'], root)) ?? '';
    // The columns are JOB, UNIT, TYPE and STATE.
    return [...table.matchAll(/^ *\d+ +(\S+) +\S+ +(\S+)/gm)].map(([, unit = '', state]) => ({
      unit,
      isRunning: state === 'running',
    }));
  },
  failedUnits: async () => {
    // With its legend, even an empty list differs from no answer.
    const table = await askSystemd(['list-units', '--state=failed', '--plain', '--full'], root);
    if (table === '' && canReachSystemd(root)) return undefined;
    // The columns are UNIT, LOAD, ACTIVE, SUB and DESCRIPTION.
    return [...(table ?? '').matchAll(/^ *(\S+) +\S+ +failed /gm)].map(([, unit = '']) => unit);
  },
});

const unitsText = (jobs: readonly BootJob[]): string => {
  const named = jobs.slice(0, unitsNamedMax).map(({ unit }) => unit);
  return named.join(', ') + (jobs.length > named.length ? ` and ${jobs.length - named.length} more` : '');
};

/** For example: 'systemd is starting; running jobs: chrony-wait.service; waiting jobs: multi-user.target'. */
export const describeBoot = (state: string, jobs: readonly BootJob[]): string => {
  const running = jobs.filter(({ isRunning }) => isRunning);
  // Services first, because they tell more than the targets that they belong to.
  const waiting = jobs
    .filter(({ isRunning }) => !isRunning)
    .toSorted((one, other) => Number(one.unit.endsWith('.target')) - Number(other.unit.endsWith('.target')));
  return [
    `systemd is ${state === 'maintenance' ? 'in rescue or emergency mode' : state}`,
    ...(running.length > 0 ? [`running jobs: ${unitsText(running)}`] : []),
    ...(waiting.length > 0 ? [`waiting jobs: ${unitsText(waiting)}`] : []),
  ].join('; ');
};
