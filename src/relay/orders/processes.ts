/** Processes of this machine, as /proc shows them. */
import { readdirSync, readFileSync } from 'node:fs';
import process from 'node:process';
import { setTimeout as sleep } from 'node:timers/promises';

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

/** The processes, their children, their children, and so on. Daemons that they have started are not among them. */
const treeOf = (...roots: readonly number[]): readonly ProcessId[] => {
  const all = everyProcess();
  const found = new Set(all.filter(({ pid }) => roots.includes(pid)));
  // The set grows while it is walked.
  for (const { pid } of found) for (const one of all) if (one.parent === pid) found.add(one);
  return [...found];
};

const send = (processes: readonly ProcessId[], signal: 'SIGTERM' | 'SIGKILL'): void => {
  for (const one of processes) {
    try {
      if (isAlive(one)) process.kill(one.pid, signal);
    } catch {
      // It has ended meanwhile.
    }
  }
};

const lookAgainMs = 20;

/**
 * Ends a process and its descendants: with SIGTERM, and after `graceMs` with SIGKILL. Puppet starts each command in a session of its
 * own, so a signal to its process group would not reach them.
 */
export const endTree = async (root: number, graceMs: number): Promise<void> => {
  let tree = treeOf(root);
  send(tree, 'SIGTERM');
  const endMs = performance.now() + graceMs;
  while (tree.some(isAlive)) {
    if (performance.now() >= endMs) {
      // Those that are left may have started others, and the root may be gone.
      tree = treeOf(...tree.filter(isAlive).map(({ pid }) => pid));
      send(tree, 'SIGKILL');
    }
    await sleep(lookAgainMs);
  }
};

/** Kills what is left of a session whose leader has died, and the descendants of that. */
export const killSession = (leader: number, isOurs: (environment: string) => boolean): void => {
  for (const { pid, session } of everyProcess())
    if (session === leader && isOurs(environmentOf(pid))) send(treeOf(pid), 'SIGKILL');
};

const environmentOf = (pid: number): string => {
  try {
    return readFileSync(`/proc/${pid}/environ`, 'utf8');
  } catch {
    return '';
  }
};
