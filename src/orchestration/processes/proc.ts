/** Processes of this machine, as /proc shows them. */
import { existsSync, readdirSync, readFileSync, readlinkSync } from 'node:fs';

export interface ProcessId {
  readonly pid: number;
  /** In ticks since the boot. It tells a process from a later one with the same number. */
  readonly startedAt: string;
}

/** A process as /proc/PID/stat shows it. */
export interface ProcessStat extends ProcessId {
  readonly parent: number;
  readonly session: number;
}

/** Reads a process's status. Undefined if there is no such process, or if it is a zombie. */
export const readProcessStat = (pid: number): ProcessStat | undefined => {
  let stat: string;
  try {
    stat = readFileSync(`/proc/${pid}/stat`, 'latin1');
  } catch {
    return undefined;
  }
  // The second field is the name in brackets, and may contain spaces and brackets.
  const fields = stat.slice(stat.lastIndexOf(')') + 2).split(' ');
  const [state, parent, , session] = fields;
  const startedAt = fields[19];
  if (state === 'Z' || state === 'X' || startedAt === undefined) return undefined;
  return { pid, startedAt, parent: Number(parent), session: Number(session) };
};

export const hasProc = (): boolean => existsSync('/proc/self');

export const everyProcess = (): readonly ProcessStat[] =>
  (hasProc() ? readdirSync('/proc') : [])
    .filter((name) => /^[0-9]+$/.test(name))
    .flatMap((name) => readProcessStat(Number(name)) ?? []);

/** How processes are looked up. The simulation has its own. */
export interface ProcessTable {
  everyProcess(): readonly ProcessStat[];
  isAlive(process: ProcessId): boolean;
}

export const processId = (pid: number): ProcessId | undefined => {
  const found = readProcessStat(pid);
  return found && { pid, startedAt: found.startedAt };
};

export const isAlive = ({ pid, startedAt }: ProcessId): boolean =>
  readProcessStat(pid)?.startedAt === startedAt;

export const systemProcesses: ProcessTable = { everyProcess, isAlive };

/**
 * The boot id in the name of a service's private /tmp. A container has a boot id of its own, but systemd's sandbox mounts a new /proc,
 * which has that of the machine below. Outside a container, both are the same.
 */
export const sandboxBootId = (mountinfo: string): string | undefined =>
  /\/systemd-private-(\w{8})(\w{4})(\w{4})(\w{4})(\w{12})-\S+ \/tmp /.exec(mountinfo)?.slice(1).join('-');

/** Changes with each boot. */
export const ownBootId = (): string => {
  if (!hasProc()) throw new Error('this system has no /proc: run relays and turns on Linux');
  return (
    sandboxBootId(readFileSync('/proc/self/mountinfo', 'utf8')) ??
    readFileSync('/proc/sys/kernel/random/boot_id', 'utf8').trim()
  );
};

/** The identifier of this process's PID namespace. Empty if it cannot be read. */
export const ownPidNamespace = (): string => {
  try {
    return readlinkSync('/proc/self/ns/pid');
  } catch {
    return '';
  }
};
