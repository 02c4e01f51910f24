/**
 * The processes that continue a program's work if the program is killed. The kernel gives an orphan a new parent, so they must be noted
 * while the program is still running.
 *
 * The roots are the program's own processes. A session is a Unix session, as created by `setsid`.
 */
import type { ProcessId, ProcessTable, ProcessStat } from './proc.ts';

export interface Descendant extends ProcessId {
  /** The process ID of its nearest ancestor among the program's own processes. */
  readonly root: number;
}

/**
 * The children of `root`, and their descendants in the same session. A child may have its own session, because Puppet starts each command
 * in one. Further down, a new session indicates a daemon, which is a result of the work and not part of it.
 */
const descendantsOf = (root: number, all: readonly ProcessStat[]): readonly Descendant[] => {
  const found = new Set(all.filter(({ parent }) => parent === root));
  // The set grows while it is iterated.
  for (const { pid, session } of found)
    for (const candidate of all)
      if (candidate.parent === pid && candidate.session === session) found.add(candidate);
  return [...found].map(({ pid, startedAt }) => ({ pid, startedAt, root }));
};

/**
 * Returns the updated list of descendants, given the `previous` one. Those of a living root are looked up afresh. Those of a dead root can
 * no longer be found through their parent, so the previous ones are kept for as long as they live.
 */
export const trackDescendants = (
  roots: readonly ProcessId[],
  previous: readonly Descendant[],
  table: ProcessTable,
): readonly Descendant[] => {
  const nonRoots = table.everyProcess().filter(({ pid }) => roots.every((root) => root.pid !== pid));
  // `isAlive` must come after the scan above: if a root exits during the scan, its children may be listed under their new parent.
  return roots.flatMap((root) =>
    table.isAlive(root)
      ? descendantsOf(root.pid, nonRoots)
      : previous.filter((one) => one.root === root.pid && table.isAlive(one)),
  );
};

const noParent = 0;

/** Also true if `pid` is the ancestor itself. */
export const descendsFrom = (pid: number, ancestor: number, table: ProcessTable): boolean => {
  const parents = new Map(table.everyProcess().map((entry) => [entry.pid, entry.parent]));
  const ancestors = new Set([pid]);
  // Walks up the tree: the loop also visits each parent that it adds.
  for (const current of ancestors) ancestors.add(parents.get(current) ?? noParent);
  return ancestors.has(ancestor);
};
