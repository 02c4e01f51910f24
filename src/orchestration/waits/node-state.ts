/**
 * A node's status: its connection, current work and last Puppet run. All pages and commands show this one state.
 *
 * Each relay keeps a connection future pending. `producerGoneSinceMs` is set on it while the relay is disconnected, and it is rejected when
 * the relay's session expires. `away` means offline.
 */
import type { Future } from '../../protocol/index.ts';
import { nodeGoneAfterMs, nodeOfKey } from '../../protocol/keys/index.ts';
import type { NodeRun } from './node-runs.ts';

/** `connections`: from a listing of `connectionsPattern`. */
export const offlineNodes = (connections: readonly Future[]): ReadonlySet<string> => {
  const nodes = new Set<string>();
  for (const { key, state, producerGoneSinceMs } of connections) {
    const isConnected = state === 'pending' && producerGoneSinceMs === undefined;
    if (isConnected) continue;
    const node = nodeOfKey(key);
    if (node !== undefined) nodes.add(node);
  }
  return nodes;
};

/** What the store has about a node. */
export interface NodeFacts {
  readonly node: string;
  /** The relay writes this at startup and once a day. */
  readonly nodeRecord?: NodeRecordFacts;
  /** The connection future. It must come from `list` or `get`, because subscriptions do not report lost connections. */
  readonly connection?: Pick<Future, 'state' | 'changedAtMs' | 'producerGoneSinceMs'>;
  /** Unfinished runs first, then newest first. */
  readonly runs: readonly NodeRun[];
  /** A fallback for when policies hide the connection. */
  readonly heard?: ConnectionHint;
}

export interface NodeRecordFacts {
  readonly writtenAtMs: number;
  /** How long the session of its relay lasts without a connection. */
  readonly sessionGraceMs?: number;
  /** The node has no relay, and its runs are read from PuppetDB. */
  readonly ownSchedule?: { readonly lastReportMs?: number };
}

/** A connection status inferred from one of the node's pending futures or open awaits. */
export type ConnectionHint =
  { readonly kind: 'connected' } | { readonly kind: 'away'; readonly sinceMs: number };

export type Connection =
  | { readonly kind: 'connected' }
  | { readonly kind: 'away'; readonly sinceMs: number }
  | { readonly kind: 'unknown' };

/** Severity for display. 'bad': the node needs attention. 'off': there is nothing to report. */
export type NodeTone = 'bad' | 'waiting' | 'busy' | 'off' | 'good';

export interface NodeState {
  readonly node: string;
  readonly tone: NodeTone;
  readonly connection: Connection;
  /** 'away' (offline), 'no run', or the status of the latest run. */
  readonly status: string;
  /** The cause, or what the node waits for. May be empty. */
  readonly detail: string;
  /** Since when it has this status. Absent if there was never a run. */
  readonly sinceMs?: number;
  /** When the node last did something that the store knows of. Absent if it is connected, or has never done anything. */
  readonly lastSeenMs?: number;
  /** Unfinished runs first, then newest first. */
  readonly runs: readonly NodeRun[];
}

/** Four missed runs, at the Puppet agent's default interval of 30 minutes. */
const overdueAfterMs = 2 * 3600 * 1000;

/** Assumed if the node record has no session grace period. */
const defaultGraceMs = 10 * 60 * 1000;

const tones: Readonly<Record<string, NodeTone>> = {
  changed: 'good',
  unchanged: 'good',
  applying: 'busy',
  waiting: 'waiting',
  cancelled: 'off',
  skipped: 'off',
  unknown: 'off',
  'no run': 'off',
};

/** For the status of a node or a run. All outcomes that are not listed are failures. */
export const toneOf = (status: string): NodeTone =>
  (Object.hasOwn(tones, status) ? tones[status] : undefined) ?? 'bad';

const severityRanks: Readonly<Record<NodeTone, number>> = { bad: 0, waiting: 1, busy: 2, off: 3, good: 4 };

/** Sorts the most severe first, then by name. */
export const bySeverity = (a: NodeState, b: NodeState): number =>
  severityRanks[a.tone] - severityRanks[b.tone] || (a.node < b.node ? -1 : 1);

/** Only for such a node does `isGone` depend on the future at `offlineTimeKey`. */
export const isLongOffline = (connection: NodeFacts['connection'], nowMs: number): boolean =>
  connection?.state === 'rejected' && nowMs - connection.changedAtMs >= nodeGoneAfterMs;

/**
 * Such a node is not listed. Its record has expired, and the servers have not deleted its other keys yet.
 * `countedAtMs`: when they last counted its time offline.
 */
export const isGone = (
  { nodeRecord, connection, heard }: NodeFacts,
  countedAtMs: number | undefined,
  nowMs: number,
): boolean =>
  nodeRecord === undefined &&
  heard === undefined &&
  isLongOffline(connection, nowMs) &&
  (countedAtMs === undefined || nowMs - countedAtMs >= nodeGoneAfterMs);

export const nodeState = (facts: NodeFacts, nowMs: number): NodeState => {
  const { node, runs } = facts;
  const connection = connectionOf(facts, nowMs);
  const [latest] = runs;
  const lastSeenMs = connection.kind === 'connected' ? undefined : lastSignOfLifeMs(facts, connection);
  const common = {
    node,
    connection,
    runs,
    ...(lastSeenMs !== undefined && { lastSeenMs }),
  };
  if (connection.kind === 'away')
    return {
      ...common,
      tone: 'bad',
      status: 'away',
      detail: offlineDetail(latest),
      sinceMs: connection.sinceMs,
    };
  if (latest === undefined) return { ...common, tone: 'off', status: 'no run', detail: '' };
  const { status, detail, changedAtMs: sinceMs } = latest;
  return { ...common, tone: toneOf(status), status, detail, sinceMs };
};

const offlineDetail = (latest: NodeRun | undefined): string => {
  if (latest === undefined) return '';
  return latest.isRunning ? `Puppet run ${latest.id} had not finished` : `last Puppet run: ${latest.status}`;
};

const connectionOf = ({ nodeRecord, connection, heard: hint }: NodeFacts, nowMs: number): Connection => {
  // A node without a relay has no connection. It is shown as offline when its Puppet report is overdue.
  if (nodeRecord?.ownSchedule !== undefined) {
    const { lastReportMs } = nodeRecord.ownSchedule;
    return lastReportMs !== undefined && nowMs - lastReportMs > overdueAfterMs
      ? { kind: 'away', sinceMs: lastReportMs }
      : { kind: 'unknown' };
  }
  if (connection === undefined) return hint ?? { kind: 'unknown' };
  const { state, changedAtMs, producerGoneSinceMs } = connection;
  // The future was rejected when the session expired, so the connection was lost one grace period earlier, not counting its pauses.
  if (state !== 'pending')
    return { kind: 'away', sinceMs: changedAtMs - (nodeRecord?.sessionGraceMs ?? defaultGraceMs) };
  return producerGoneSinceMs === undefined
    ? { kind: 'connected' }
    : { kind: 'away', sinceMs: producerGoneSinceMs };
};

const lastSignOfLifeMs = ({ nodeRecord, runs }: NodeFacts, connection: Connection): number | undefined => {
  // The servers end a lost run, so that is no sign of life from the node.
  const times = runs.filter(({ status }) => status !== 'lost').map(({ changedAtMs }) => changedAtMs);
  if (connection.kind === 'away') times.push(connection.sinceMs);
  if (nodeRecord !== undefined) {
    // A node without a relay does not write its own record, so its last Puppet report is used instead.
    const { ownSchedule, writtenAtMs } = nodeRecord;
    const reportedAtMs = ownSchedule === undefined ? writtenAtMs : ownSchedule.lastReportMs;
    if (reportedAtMs !== undefined) times.push(reportedAtMs);
  }
  const latestMs = Math.max(0, ...times);
  return latestMs === 0 ? undefined : latestMs;
};
