/**
 * The views of the node list and of one node: its status, waits, values to publish and Puppet runs.
 *
 * The snapshot's `facts` are the dashboard's raw data; only a node record has Puppet facts. A `tone` selects a status's colour.
 */
import {
  principalDisplayName,
  placeText,
  toneOf,
  type NodeRun,
  type NodeState,
  type RunOutcome,
} from '../../../orchestration/waits/index.ts';
import type { NodeRecord } from '../../../orchestration/plans/model/index.ts';
import type {
  NodeWait,
  OutdatedValue,
  UnpublishedKey,
  PuppetRunRow,
  StatusTone,
  ViewOf,
  RowRange,
} from '../../models/index.ts';
import { selectNodesByFilter } from './chosen-nodes.ts';
import { lastOrderOf } from './last-orders.ts';
import { recentOrdersOf } from './node-orders.ts';
import { shownNodes } from './node-status.ts';
import { nodeReruns } from './reruns.ts';
import type { Snapshot } from './snapshot.ts';
import { rowsInRange } from './rows.ts';
import { allTurns, turnsText } from './turns.ts';

const connectionTexts = { connected: 'connected', away: 'offline', unknown: 'connection unknown' };

const factsShown = 4;

/** The node's operating system, and then its variables and other Puppet facts: ['Debian 12', 'role: web']. */
const factTexts = (node: string, record: NodeRecord | undefined): readonly string[] => {
  const {
    'os.family': osFamily,
    'os.name': osName,
    'os.release.major': osRelease,
    ...otherFacts
  } = record?.facts ?? {};
  const osText = [osName ?? osFamily, osRelease].filter(Boolean).join(' ');
  const texts = osText === '' ? [] : [osText];
  for (const [name, value] of Object.entries({ ...record?.variables, ...otherFacts })) {
    // Omit values that only repeat the node's name.
    if (value !== node) texts.push(`${name}: ${value}`);
  }
  return texts.slice(0, factsShown);
};

type Counts = ViewOf<'nodes'>['counts'];

/** The counts by status for each list of nodes. Most viewers look at the same unfiltered list. */
const countsCache = new WeakMap<readonly NodeState[], Counts>();

const countsOf = (nodes: readonly NodeState[]): Counts => {
  const cached = countsCache.get(nodes);
  if (cached !== undefined) return cached;
  const counts = new Map<string, { tone: StatusTone; count: number }>();
  for (const { status, tone } of nodes) {
    const count = counts.get(status) ?? { tone, count: 0 };
    count.count += 1;
    counts.set(status, count);
  }
  const all = Object.fromEntries(counts);
  countsCache.set(nodes, all);
  return all;
};

/** Applies the filter as a selector, such as `role=web`. If it is not a usable selector, searches for it in names, statuses and connections. */
const filterNodes = (
  snapshot: Snapshot,
  filter: string,
): { readonly shown: readonly NodeState[]; readonly selectorProblem?: string | undefined } => {
  const allNodes = shownNodes(snapshot).sorted;
  if (filter === '') return { shown: allNodes };
  const namesOrProblem = selectNodesByFilter(snapshot, filter);
  if (typeof namesOrProblem === 'object')
    return { shown: allNodes.filter(({ node }) => namesOrProblem.has(node)) };
  const searchText = filter.toLowerCase();
  // The status also matches as `futurestore nodes --json` spells it.
  const statusesOf = ({ node, status }: NodeState): readonly string[] => [
    status,
    snapshot.nodes.byName.get(node)?.status ?? '',
  ];
  const shown = allNodes.filter(
    (state) =>
      state.node.toLowerCase().includes(searchText) ||
      statusesOf(state).some((status) => status.toLowerCase().includes(searchText)) ||
      connectionTexts[state.connection.kind] === searchText,
  );
  return { shown, selectorProblem: namesOrProblem };
};

export const nodesView = (
  snapshot: Snapshot,
  { filter, window }: { readonly filter: string; readonly window: RowRange },
): ViewOf<'nodes'> => {
  const { shown, selectorProblem } = filterNodes(snapshot, filter);
  const turns = allTurns(snapshot);
  return {
    kind: 'nodes',
    nodes: rowsInRange(shown, window, (state) => {
      const { node, tone, status, detail, sinceMs, connection } = state;
      const lastOrder = lastOrderOf(snapshot.plans, node);
      const aboutParts = [
        connection.kind === 'away' ? '' : connectionTexts[connection.kind],
        ...factTexts(node, snapshot.facts.nodes.nodeRecords.get(node)),
        turnsText(turns, node),
      ];
      return {
        id: node,
        node,
        tone,
        status,
        detail,
        ...(sinceMs !== undefined && { sinceMs }),
        about: aboutParts.filter(Boolean).join(' · '),
        ...(lastOrder && { lastOrder }),
      };
    }),
    counts: countsOf(shown),
    ...(shown.length === 0 && selectorProblem !== undefined && { problem: selectorProblem }),
  };
};

/** The status at the top of a node's page. A node without a state may still be known from its waits. */
const headlineOf = (
  state: NodeState | undefined,
  waits: readonly NodeWait[],
): Pick<ViewOf<'node'>, 'isKnown' | 'tone' | 'status'> => {
  if (state !== undefined) return { isKnown: true, tone: state.tone, status: state.status };
  if (waits.some(({ isStalled }) => isStalled)) return { isKnown: true, tone: 'bad', status: 'stuck' };
  if (waits.length > 0) return { isKnown: true, tone: 'waiting', status: 'waiting' };
  return { isKnown: false, tone: 'off', status: 'unknown' };
};

/** When the node went offline or, if its connection is unknown, when it was last active. */
const lastContactOf = (state: NodeState | undefined): Pick<ViewOf<'node'>, 'awaySinceMs' | 'lastSeenMs'> => {
  if (state === undefined) return {};
  const { connection, lastSeenMs } = state;
  if (connection.kind === 'away') return { awaySinceMs: connection.sinceMs };
  return connection.kind === 'unknown' && lastSeenMs !== undefined ? { lastSeenMs } : {};
};

export const nodeView = (snapshot: Snapshot, { node }: { readonly node: string }): ViewOf<'node'> => {
  const state = shownNodes(snapshot).byName.get(node);
  const waits = nodeWaits(snapshot, node);
  const [latestRun] = state?.runs ?? [];
  const principal = principalOf(snapshot, node);
  const lastFinishedRun = state?.runs.find(({ isRunning }) => !isRunning);
  const reruns = nodeReruns(snapshot, node);
  const isOffline = state?.connection.kind === 'away';
  return {
    kind: 'node',
    node,
    ...headlineOf(state, waits),
    ...lastContactOf(state),
    facts: detailsOf(snapshot, node, principal, latestRun),
    waits,
    owes: pendingKeysOf(snapshot, node),
    orders: recentOrdersOf(snapshot, node),
    runs: (state?.runs ?? []).map(runRow),
    restartsOwed: restartsOf(lastFinishedRun?.outcome),
    outdated: outdatedOf(snapshot, lastFinishedRun),
    ...(reruns && { reruns }),
    actions: [
      ...(isOffline ? snapshot.offers.toForget(node, snapshot.facts.plans.turns.queues) : []),
      ...snapshot.offers.forNode(node, principal, snapshot.plans, snapshot.facts.nodes),
    ],
  };
};

/** The node's identity as `realm:name`, from its runs, record or waits. What others wrote for it is ignored. */
const principalOf = ({ facts, waits }: Snapshot, node: string): string | undefined => {
  const runs = [...(facts.nodes.runs.get(node)?.values() ?? [])];
  const writers = [...runs.map(({ future }) => future.producer), facts.nodes.nodeRecords.get(node)?.producer];
  const own = writers.find((writer) => writer !== undefined && principalDisplayName(writer) === node);
  return own ?? waits.byNode.get(node)?.[0]?.waiter.principal;
};

/** One row for each wait, with all of its keys and its `place` in the manifest. */
const nodeWaits = ({ waits }: Snapshot, node: string): readonly NodeWait[] => {
  const rows = new Map<string, NodeWait>();
  for (const { waiter, missing } of waits.byNode.get(node) ?? []) {
    const { record, index, wait, sinceMs } = waiter;
    const id = `${record} ${index}`;
    const place = placeText(wait);
    // A wait is listed once for each missing key. Keep the first key's explanation, since it is the most urgent.
    if (rows.has(id)) continue;
    rows.set(id, {
      id,
      ...(place !== undefined && { place }),
      ...(wait.kind === 'sets'
        ? { keys: [...new Set(wait.sets.flat())] }
        : { keys: [], pattern: wait.pattern }),
      sinceMs,
      story: missing.explanation,
      advice: missing.advice,
      isStalled: waiter.isStalled && missing.isStalled,
    });
  }
  return [...rows.values()];
};

/** The keys that the node has declared but not settled. Those with the most waiters come first. */
const pendingKeysOf = ({ facts, waits }: Snapshot, node: string): readonly UnpublishedKey[] => {
  const owed = new Map<string, UnpublishedKey>();
  const add = (key: string, place: string | undefined, sinceMs: number): void => {
    owed.set(key, {
      id: key,
      key,
      ...(place !== undefined && { place }),
      waiters: waits.byKey.get(key)?.waiters.length ?? 0,
      sinceMs,
    });
  };
  // Pending futures of this node that some client awaits.
  for (const [key, future] of facts.waits.states)
    if (future?.state === 'pending' && principalDisplayName(future.producer) === node && waits.byKey.has(key))
      add(key, undefined, future.changedAtMs);
  // Keys that the node's waiting records promise to publish after its own waits.
  for (const { stored, writtenAtMs } of facts.waits.records.values())
    if (principalDisplayName(stored.principal) === node)
      for (const pending of stored.record.owes)
        add(pending.key, placeText(pending), facts.waits.states.get(pending.key)?.changedAtMs ?? writtenAtMs);
  return [...owed.values()].sort((a, b) => b.waiters - a.waiters || a.sinceMs - b.sinceMs);
};

const runRow = ({ id, status, detail, changedAtMs, isRunning }: NodeRun): PuppetRunRow => ({
  id,
  run: id,
  tone: toneOf(status),
  status,
  detail,
  sinceMs: changedAtMs,
  isGoingOn: isRunning,
});

/** The resources, such as 'Service[nginx]', whose restart was due in this Puppet run but has not happened. */
const restartsOf = (outcome: RunOutcome | undefined): readonly string[] => {
  const due: unknown = outcome?.['restarts_due'];
  return Array.isArray(due) ? due.filter((resource): resource is string => typeof resource === 'string') : [];
};

/** The values that have been replaced since the Puppet run used them. */
const outdatedOf = ({ facts }: Snapshot, run: NodeRun | undefined): readonly OutdatedValue[] =>
  (run?.used ?? []).flatMap(({ key, generation }) => {
    const currentGeneration = facts.waits.states.get(key)?.generation ?? 0;
    return currentGeneration > generation
      ? [{ id: key, key, used: generation, present: currentGeneration }]
      : [];
  });

interface Detail {
  readonly name: string;
  readonly text: string;
}

const nodeRecordDetails = (record: NodeRecord): readonly Detail[] => {
  const hasRelay = record.ownSchedule === undefined;
  return [
    { name: 'Relay', text: hasRelay ? record.version : 'none (the Puppet agent runs on its own schedule)' },
    { name: 'Accepted orders', text: record.takes.length === 0 ? 'none' : record.takes.join(', ') },
    ...(record.sandboxed ? [{ name: 'Refused in its sandbox', text: record.sandboxed.join(', ') }] : []),
    ...Object.entries(record.variables).map(([name, text]) => ({ name, text })),
    ...Object.entries(record.facts ?? {}).map(([name, text]) => ({ name: `facts.${name}`, text })),
  ];
};

const environmentOf = (run: NodeRun | undefined): string | undefined => {
  const catalog = run?.outcome?.['catalog'];
  if (typeof catalog !== 'object' || catalog === null || !('environment' in catalog)) return undefined;
  return typeof catalog.environment === 'string' ? catalog.environment : undefined;
};

/** The labelled values at the top of a node's page. */
const detailsOf = (
  { facts, waits, offers, nodes }: Snapshot,
  node: string,
  principal: string | undefined,
  latestRun: NodeRun | undefined,
): readonly Detail[] => {
  const details: Detail[] = [];
  const connection = nodes.byName.get(node)?.connection.kind ?? 'unknown';
  if (connection !== 'unknown') details.push({ name: 'Connection', text: connectionTexts[connection] });
  const turns = turnsText(allTurns({ facts }), node);
  if (turns !== '') details.push({ name: 'Turns', text: turns });
  const nodeRecord = facts.nodes.nodeRecords.get(node);
  if (nodeRecord !== undefined) details.push(...nodeRecordDetails(nodeRecord));
  if (principal !== undefined && offers.revoked.has(principal))
    details.push({ name: 'Access', text: 'revoked' });
  // The node's server is known only if one has reported an open await of this node.
  const server = waits.byNode.get(node)?.find(({ waiter }) => waiter.open !== undefined)?.waiter.open?.server;
  if (server !== undefined) details.push({ name: 'Connected to', text: server });
  const environment = environmentOf(latestRun);
  if (environment !== undefined) details.push({ name: 'Environment', text: environment });
  return details;
};

/** The keys that the node's last finished Puppet run used. */
export const keysUsedBy = (state: NodeState | undefined): readonly string[] =>
  state?.runs.find(({ isRunning }) => !isRunning)?.used.map(({ key }) => key) ?? [];
