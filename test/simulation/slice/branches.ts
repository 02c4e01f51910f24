/** The rare branches that the slice must reach. The names are those that `npm run simulate -- --counters` prints. */
import type { Feature } from '../mutations/mutation.ts';
import type { Plan } from '../plan.ts';
import type { Counts } from '../statistics.ts';
import type { Kind } from './cases.ts';

export interface Branch {
  readonly name: string;
  /** Where to search for a seed that reaches it. */
  readonly kind: Kind;
  readonly needs: readonly Feature[];
  readonly suits?: (plan: Plan) => boolean;
}

const branch = (name: string, kind: Kind, ...needs: Feature[]): Branch => ({ name, kind, needs });

/** After a longer pause, the others have elected a new leader. */
const pausesLeaderBriefly = ({ faults, electionTimeoutMs, servers }: Plan): boolean =>
  servers.length > 2 &&
  faults.some(
    (fault) =>
      fault.kind === 'pause' &&
      fault.target === 'leader' &&
      fault.forMs > 0.6 * electionTimeoutMs &&
      fault.forMs < electionTimeoutMs,
  );

export const rareBranches: readonly Branch[] = [
  // Refusals of writes, subscriptions and streams.
  branch('refused by the size limit', 'default', 'limits'),
  branch('refused by a quota of the file', 'default', 'limits'),
  branch('refused by an applied quota', 'default', 'apply_policies'),
  branch('refusal logged: INVALID_ARGUMENT', 'default', 'limits'),
  branch('refusal logged: PERMISSION_DENIED', 'default', 'apply_policies'),
  branch('expired keys deleted', 'default', 'limits'),
  branch('subscription refused', 'default', 'apply_policies'),
  branch('stream refused', 'default', 'hasTransfers'),
  // Refusals of servers.
  branch('link refused', 'default', 'old-disk-copies'),
  branch('link refused: removed', 'default', 'member-changes'),
  branch('damage found at the start', 'default', 'flip_bit'),
  branch('damage found while running', 'default', 'wrong_record'),
  branch('outdated disk refused at the start', 'default', 'old-disk-copies'),
  branch('server ended as outdated', 'default', 'old-disk-copies'),
  branch('server ended for its disk', 'default', 'full_disk'),
  // Handovers.
  branch('handover: slow disk', 'liveness', 'disk_slow'),
  { ...branch('handover: paused process', 'default', 'pause'), suits: pausesLeaderBriefly },
  branch('handover: too few connections', 'liveness', 'one_link_cut'),
  branch('transfer leader: done', 'default', 'lost-handover'),
  branch('drain: done', 'default', 'drain_server'),
  // Resets and resumptions.
  branch('push: reset', 'default', 'absent-subscribers'),
  branch('subscription resumed', 'default'),
  branch('stream resumed', 'default', 'hasTransfers'),
  branch('agent replaced', 'default', 'copy_agent'),
  branch('agent shut out', 'default', 'revoke'),
  // Snapshots.
  branch('log compacted', 'default'),
  branch('snapshot installed', 'default', 'snapshot-races'),
  branch('snapshot not delivered', 'default', 'snapshot-races'),
  branch('readers: restore', 'readers', 'restore'),
  // Pauses of the grace clock.
  branch('grace paused: new leader', 'default'),
  branch('grace paused: overloaded gateway', 'default', 'hasProducersSequel'),
  branch('grace paused: stalled leader', 'liveness', 'all_disks_slow'),
];

export const unreached = (counts: Counts, branches = rareBranches): readonly Branch[] =>
  branches.filter(({ name }) => counts.get(name) === 0);

export const reachText = (counts: Counts): string =>
  rareBranches.map(({ name }) => `${name.padEnd(44)} ${String(counts.get(name)).padStart(12)}`).join('\n');

/** A complaint if a count is zero; otherwise undefined. */
export const reachProblem = (counts: Counts, wasSearched: boolean): string | undefined => {
  const names = unreached(counts).map(({ name }) => `"${name}"`);
  if (names.length === 0) return undefined;
  if (wasSearched)
    return `no seed was found that reaches ${names.join(', ')}: if the product still has such a branch, correct its counter, or its scenario in test/simulation/slice/branches.ts`;
  return `no seed of the slice reaches ${names.join(', ')} any more: run npm run simulate -- --find-slice, and commit the new seeds`;
};
