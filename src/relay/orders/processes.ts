/** Finds and stops the process tree of an order. */
import { readFileSync } from 'node:fs';
import process from 'node:process';
import { setTimeout as sleep } from 'node:timers/promises';
import { everyProcess, isAlive } from '../../orchestration/processes/index.ts';
import type { ProcessId, ProcessStat } from '../../orchestration/processes/index.ts';
import { isInTransaction } from './package-transactions.ts';

/** The roots and their descendants. A daemon that has detached has a new parent, so it is not a descendant. */
const treeOf = (
  all: readonly ProcessStat[],
  isRoot: (entry: ProcessStat) => boolean,
): ReadonlySet<ProcessStat> => {
  const found = new Set(all.filter(isRoot));
  // Iterating over a Set also visits the entries added meanwhile, so this finds the children's children too.
  for (const { pid } of found) for (const entry of all) if (entry.parent === pid) found.add(entry);
  return found;
};

/** The ids of a process and its descendants. Empty if it has exited. */
export const pidsOfTree = (root: number): readonly number[] =>
  [...treeOf(everyProcess(), ({ pid }) => pid === root)].map(({ pid }) => pid);

/** Returns a test for whether a process is one of these. It also compares start times, because process ids are reused. */
const membershipTest = (processes: Iterable<ProcessId>): ((entry: ProcessId) => boolean) => {
  const starts = new Map([...processes].map(({ pid, startedAt }) => [pid, startedAt]));
  return ({ pid, startedAt }) => starts.get(pid) === startedAt;
};

const sendSignal = (processes: Iterable<ProcessId>, signal: 'SIGTERM' | 'SIGKILL'): void => {
  for (const entry of processes) {
    try {
      if (isAlive(entry)) process.kill(entry.pid, signal);
    } catch {
      // It has ended meanwhile.
    }
  }
};

const pollMs = 50;

/**
 * Stops a process and its descendants: with SIGTERM, and after `graceMs` with SIGKILL. Puppet starts each command in a session of its
 * own, so a signal to its process group would not reach them.
 */
export const stopProcessTree = async (root: number, graceMs: number): Promise<void> => {
  const processesAtStart = everyProcess();
  const existedAtStart = membershipTest(processesAtStart);
  let tree = treeOf(processesAtStart, ({ pid }) => pid === root);
  // The Unix sessions that this process or a member of the tree leads. A session's id is the pid of its leader.
  const ownSessions = new Set([process.pid]);
  sendSignal(tree, 'SIGTERM');
  const killAtMs = performance.now() + graceMs;
  while (tree.size > 0) {
    for (const { pid, session } of tree) if (pid === session) ownSessions.add(session);
    await sleep(pollMs);
    const aliveBeforeScan = new Set([...tree].filter(isAlive));
    const currentTree = rescanTree(tree, ownSessions, existedAtStart);
    // A member that exits during a scan may leave a child that the scan misses. So if a scan finds nothing although members were alive
    // just before it, they stay in the tree, which causes one more scan.
    tree = currentTree.size > 0 ? currentTree : aliveBeforeScan;
    if (performance.now() >= killAtMs) sendSignal(tree, 'SIGKILL');
  }
};

/**
 * Finds the members of `previousTree` that are still running, their orphans, and the descendants of both.
 *
 * An orphan is left if a member starts a child and exits between two scans. It is recognised by its session. The same session can also
 * contain daemons that had detached before the tree was told to stop; those and their children are left running.
 */
const rescanTree = (
  previousTree: ReadonlySet<ProcessStat>,
  ownSessions: ReadonlySet<number>,
  existedAtStart: (entry: ProcessId) => boolean,
): ReadonlySet<ProcessStat> => {
  const all = everyProcess();
  const wasMember = membershipTest(previousTree);
  const inOwnSessions = all.filter(({ session }) => ownSessions.has(session));
  const olderDaemons = treeOf(inOwnSessions, (entry) => existedAtStart(entry) && !wasMember(entry));
  const possibleOrphans = new Set(inOwnSessions.filter((entry) => !olderDaemons.has(entry)));
  return treeOf(all, (entry) => wasMember(entry) || possibleOrphans.has(entry));
};

/**
 * Kills what is left of a Unix session whose leader has died, with its descendants. `isOurs` recognises the order's processes by their
 * environment, since the id may have been reused. Returns false, and kills nothing, if one is in a package manager's transaction.
 */
export const killSession = (leader: number, isOurs: (environment: string) => boolean): boolean => {
  const remaining = treeOf(
    everyProcess(),
    ({ pid, session }) => session === leader && isOurs(environmentOf(pid)),
  );
  if ([...remaining].some(({ pid }) => isInTransaction(pid))) return false;
  sendSignal(remaining, 'SIGKILL');
  return true;
};

const environmentOf = (pid: number): string => {
  try {
    return readFileSync(`/proc/${pid}/environ`, 'utf8');
  } catch {
    return '';
  }
};
