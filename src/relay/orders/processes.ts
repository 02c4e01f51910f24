/** Processes of this machine, as /proc shows them. */
import { readdirSync, readFileSync } from 'node:fs';
import process from 'node:process';
import { setTimeout as sleep } from 'node:timers/promises';
import { isInTransaction } from './package-transactions.ts';

export interface ProcessId {
  readonly pid: number;
  /** In ticks since the boot. It tells a process from a later one with the same number. */
  readonly startedAt: string;
}

export interface Shown extends ProcessId {
  readonly parent: number;
  readonly session: number;
}

/** Undefined if there is no such process, or only its exit code is left. */
export const shown = (pid: number): Shown | undefined => {
  let text: string;
  try {
    text = readFileSync(`/proc/${pid}/stat`, 'latin1');
  } catch {
    return undefined;
  }
  // The second field is the name in brackets, and may contain spaces and brackets.
  const fields = text.slice(text.lastIndexOf(')') + 2).split(' ');
  const [state, parent, , session] = fields;
  const startedAt = fields[19];
  if (state === 'Z' || state === 'X' || startedAt === undefined) return undefined;
  return { pid, startedAt, parent: Number(parent), session: Number(session) };
};

export const processId = (pid: number): ProcessId | undefined => {
  const found = shown(pid);
  return found && { pid, startedAt: found.startedAt };
};

export const isAlive = ({ pid, startedAt }: ProcessId): boolean => shown(pid)?.startedAt === startedAt;

const everyProcess = (): readonly Shown[] =>
  readdirSync('/proc')
    .filter((name) => /^[0-9]+$/.test(name))
    .flatMap((name) => shown(Number(name)) ?? []);

/** The roots and their descendants. Daemons that they have started are not among them. */
const treeOf = (all: readonly Shown[], isRoot: (one: Shown) => boolean): ReadonlySet<Shown> => {
  const found = new Set(all.filter(isRoot));
  // The set grows while it is walked.
  for (const { pid } of found) for (const one of all) if (one.parent === pid) found.add(one);
  return found;
};

/** The ids of a process and its descendants. Empty if it has exited. */
export const pidsOfTree = (root: number): readonly number[] =>
  [...treeOf(everyProcess(), ({ pid }) => pid === root)].map(({ pid }) => pid);

const isAmong = (processes: Iterable<ProcessId>): ((one: ProcessId) => boolean) => {
  const starts = new Map([...processes].map(({ pid, startedAt }) => [pid, startedAt]));
  return ({ pid, startedAt }) => starts.get(pid) === startedAt;
};

const send = (processes: Iterable<ProcessId>, signal: 'SIGTERM' | 'SIGKILL'): void => {
  for (const one of processes) {
    try {
      if (isAlive(one)) process.kill(one.pid, signal);
    } catch {
      // It has ended meanwhile.
    }
  }
};

const lookAgainMs = 50;

/**
 * Stops a process and its descendants: with SIGTERM, and after `graceMs` with SIGKILL. Puppet starts each command in a session of its
 * own, so a signal to its process group would not reach them.
 *
 * A process can start a child and exit between two scans. The orphan is found by its session, if this process or a member of the tree
 * leads it. Daemons that were there before are left running.
 */
export const endTree = async (root: number, graceMs: number): Promise<void> => {
  const before = everyProcess();
  let tree = treeOf(before, ({ pid }) => pid === root);
  const wasThere = isAmong(before);
  const leaders = new Set([process.pid]);
  send(tree, 'SIGTERM');
  const endMs = performance.now() + graceMs;
  while (tree.size > 0) {
    for (const { pid, session } of tree) if (pid === session) leaders.add(pid);
    await sleep(lookAgainMs);
    const isMember = isAmong(tree);
    // Checked before the scan: a member that exits during the scan may leave a child that the scan misses.
    const living = [...tree].filter(isAlive);
    const all = everyProcess();
    const inSessions = all.filter(({ session }) => leaders.has(session));
    const spared = treeOf(inSessions, (one) => wasThere(one) && !isMember(one));
    const found = treeOf(all, (one) => isMember(one) || (leaders.has(one.session) && !spared.has(one)));
    tree = found.size > 0 ? found : new Set(living);
    if (performance.now() >= endMs) send(tree, 'SIGKILL');
  }
};

/** Kills what is left of a session whose leader has died, and the descendants of that, unless they are changing packages. */
export const killSession = (leader: number, isOurs: (environment: string) => boolean): void => {
  const left = treeOf(everyProcess(), ({ pid, session }) => session === leader && isOurs(environmentOf(pid)));
  if (![...left].some(({ pid }) => isInTransaction(pid))) send(left, 'SIGKILL');
};

const environmentOf = (pid: number): string => {
  try {
    return readFileSync(`/proc/${pid}/environ`, 'utf8');
  } catch {
    return '';
  }
};
