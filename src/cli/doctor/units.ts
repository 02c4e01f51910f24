/** Asks systemd about the services of this machine: whether their users can read their files, and whether the server waits for the clock. */
import { execFile } from 'node:child_process';
import { existsSync } from 'node:fs';
import process from 'node:process';
import { promisify } from 'node:util';
import { errorMessage } from '../../lib/values/index.ts';
import { failed, ok, unknown, type Finding } from './findings.ts';

const execute = promisify(execFile);

/** A unit's properties, by their names in `systemctl show`. */
type Properties = Readonly<Partial<Record<string, string>>>;

/** Undefined if systemd does not run this machine, or has no such unit. */
export type ShowUnit = (unit: string) => Promise<Properties | undefined>;

const properties =
  'LoadState,ActiveState,Job,ExecStart,User,Group,SupplementaryGroups,DynamicUser,AmbientCapabilities';

export const systemdUnits =
  (timeoutMs: number): ShowUnit =>
  async (unit) => {
    if (!existsSync('/run/systemd/system')) return undefined;
    const { stdout } = await execute('systemctl', ['show', `--property=${properties}`, unit], {
      timeout: timeoutMs,
    });
    const pairs = [...stdout.matchAll(/^(\w+)=(.*)$/gm)].map(
      ([, name = '', value]) => [name, value] as const,
    );
    const shown: Properties = Object.fromEntries(pairs);
    return shown['LoadState'] === 'loaded' ? shown : undefined;
  };

/** A service, and the file with its settings. */
export interface Service {
  readonly unit: 'futurestore-server' | 'futurestore-relay';
  readonly file: string;
  /** The file is where the unit looks for it, even if ExecStart names it only through a variable. */
  readonly isInstalled: boolean;
}

/** Undefined if no unit uses the file, as for a program that is started by hand. */
const unitOf = async (show: ShowUnit, { unit, file, isInstalled }: Service): ReturnType<ShowUnit> => {
  const shown = await show(unit);
  return isInstalled || shown?.['ExecStart']?.includes(` ${file} `) === true ? shown : undefined;
};

const noAnswer = (unit: string, error: unknown): Finding =>
  unknown(`systemd did not describe ${unit} (${errorMessage(error).trim()}): run systemctl status ${unit}`);

interface Account {
  readonly uid: number;
  readonly group: string | number;
  readonly groups: readonly (string | number)[];
}

/** Undefined if there is no such user. */
const accountOf = async (user: string, unit: Properties): Promise<Account | undefined> => {
  const numbers = async (option: string): Promise<number[]> =>
    (await execute('id', [option, '--', user])).stdout.trim().split(' ').map(Number);
  const [uid] = await numbers('-u').catch(() => []);
  if (uid === undefined) return undefined;
  const [primary = uid, ...others] = await numbers('-G');
  const named = (text = ''): (string | number)[] =>
    (text.match(/\S+/g) ?? []).map((name) => (/^\d+$/.test(name) ? Number(name) : name));
  const [group = primary] = named(unit['Group']);
  return { uid, group, groups: [group, ...others, ...named(unit['SupplementaryGroups'])] };
};

/**
 * Returns why `read` fails for the account, and throws if this process cannot act as it. `read` must be synchronous, because the whole
 * process has the account's permissions meanwhile.
 */
const problemAs = ({ uid, group, groups }: Account, read: () => void): string | undefined => {
  const [ownGroup = 0, ownGroups = []] = [process.getegid?.(), process.getgroups?.()];
  process.setgroups?.(groups);
  try {
    process.setegid?.(group);
    process.seteuid?.(uid);
    try {
      read();
      return undefined;
    } catch (error) {
      return errorMessage(error);
    }
  } finally {
    process.seteuid?.(0);
    process.setegid?.(ownGroup);
    process.setgroups?.(ownGroups);
  }
};

/**
 * Repeats `read`, which has succeeded for the caller, as the service's user: root can read keys that the service cannot. There are no
 * findings if the service runs as root, or not under systemd.
 */
export const checkServiceUser = async (
  show: ShowUnit,
  service: Service,
  read: () => void,
): Promise<readonly Finding[]> => {
  const { unit: name, file } = service;
  let unit: Properties | undefined;
  try {
    unit = await unitOf(show, service);
  } catch (error) {
    return [noAnswer(name, error)];
  }
  const user = unit?.['User'] ?? '';
  const readsAllFiles = unit?.['AmbientCapabilities']?.includes('cap_dac_') === true;
  if (unit === undefined || ['', 'root', '0'].includes(user) || readsAllFiles) return [];
  const account = await accountOf(user, unit);
  if (account === undefined)
    return [
      unit['DynamicUser'] === 'yes'
        ? unknown(`the user of ${name} exists only while it runs: see journalctl -u ${name}`)
        : failed(
            `${name} runs as ${user}, but there is no such user: complete the installation, and unpack futurestore host-files again`,
          ),
    ];
  const readable = [ok(`${user}, the user of ${name}, can read ${file} and its certificates and keys`)];
  if (process.geteuid?.() === account.uid) return readable;
  let problem: string | undefined;
  try {
    problem = problemAs(account, read);
  } catch (error) {
    return [unknown(`cannot act as ${user}, the user of ${name} (${errorMessage(error)}): run this as root`)];
  }
  if (problem === undefined) return readable;
  return [
    failed(
      `${name} would fail as its user ${user} (${problem}): let that user read the file and enter its directories, or unpack futurestore host-files again`,
    ),
  ];
};

const isQueued = (unit: Properties | undefined): boolean =>
  (unit?.['Job'] ?? '') !== '' && unit?.['ActiveState'] === 'inactive';

/** Explains a server that systemd has not started yet. Undefined if it is not waiting for the clock. */
export const clockWait = async (show: ShowUnit, service: Service): Promise<Finding | undefined> => {
  if (!isQueued(await unitOf(show, service)) || !isQueued(await show('time-sync.target'))) return undefined;
  return failed(
    `${service.unit} has not started, because it is waiting for the clock (time-sync.target), without a time limit: see timedatectl and systemctl list-jobs. If date shows the right time, run systemctl start --job-mode=ignore-dependencies ${service.unit}`,
  );
};
