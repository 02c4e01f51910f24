/**
 * The view of all turns, with the same information as `futurestore turns`.
 *
 * A turn is a named, cluster-wide semaphore, with a queue of the nodes that hold it or wait for it.
 * A node "has" its turn while it uses it. It "keeps" the turn if it stopped without releasing it, which blocks the queue.
 */
import { turnEntries, type TurnEntry } from '../../../orchestration/operations/index.ts';
import type { TurnParticipant } from '../../../orchestration/waits/index.ts';
import type { StatusTone, ViewOf, RowRange } from '../../models/index.ts';
import type { Snapshot } from './snapshot.ts';
import { rowsInRange } from './rows.ts';

const tones: Readonly<Record<TurnEntry['status'], StatusTone>> = {
  'has its turn': 'busy',
  'keeps its turn': 'bad',
  waits: 'waiting',
  released: 'off',
};

/** Each queue's entries. A queue is replaced whenever it changes, so the cache is never stale. */
const entriesCache = new WeakMap<readonly TurnParticipant[], readonly TurnEntry[]>();

export const allTurns = ({ facts }: Pick<Snapshot, 'facts'>): readonly TurnEntry[] => {
  const { queues } = facts.plans.turns;
  return [...queues.names].toSorted().flatMap((turn) => {
    const queue = queues.get(turn);
    const entries = entriesCache.get(queue) ?? turnEntries(queue);
    entriesCache.set(queue, entries);
    return entries;
  });
};

const verbs: Partial<Record<TurnEntry['status'], string>> = {
  'has its turn': 'holds',
  'keeps its turn': 'keeps',
  waits: 'waits for',
};

/** Such as 'holds galera, waits for haproxy'. Empty if the node has no turn. */
export const turnsText = (all: readonly TurnEntry[], node: string): string => {
  const phrases: string[] = [];
  for (const entry of all) {
    const verb = verbs[entry.status];
    if (entry.node === node && verb !== undefined) phrases.push(`${verb} ${entry.turn}`);
  }
  return phrases.join(', ');
};

export const turnsView = (
  snapshot: Snapshot,
  { window }: { readonly window: RowRange },
): ViewOf<'turns'> => ({
  kind: 'turns',
  turns: rowsInRange(allTurns(snapshot), window, ({ turn, node, status, detail, sinceMs }) => ({
    id: `${turn} ${node}`,
    turn,
    node,
    tone: tones[status],
    status,
    detail,
    sinceMs,
    actions: status === 'keeps its turn' ? snapshot.offers.toRelease(turn, node) : [],
  })),
});
