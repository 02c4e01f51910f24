/**
 * One symptom for each offline node. Its subject is the node, whether or not clients wait for it, so the incident keeps its id and its
 * notes. The page folds many of these incidents into one row: see `offline-groups.ts`.
 */
import { isInProgress } from '../../../orchestration/plans/engine/index.ts';
import { principalDisplayName, type NodeState } from '../../../orchestration/waits/index.ts';
import { nodeOfKey } from '../../../protocol/keys/index.ts';
import type { Snapshot } from '../views/snapshot.ts';
import type { Symptom } from './symptom.ts';

type Inputs = Pick<Snapshot, 'nodes' | 'waits' | 'plans' | 'facts'>;

/** A node that has been offline for longer was probably decommissioned. The node list still shows it. */
const offlineShownMs = 24 * 3600 * 1000;

export const offlineSymptoms = (inputs: Inputs): readonly Symptom[] => {
  const { nodes, waits, plans, facts } = inputs;
  const stuckCauses = waits.causes.map(({ missing }) => missing).filter(({ isStalled }) => isStalled);
  const blocking = new Set(stuckCauses.map(({ node }) => node));
  const isRecent = ({ sinceMs = 0 }: NodeState): boolean => sinceMs > facts.nowMs - offlineShownMs;
  const offline = nodes.sorted.filter(
    (state) => state.connection.kind === 'away' && (blocking.has(state.node) || isRecent(state)),
  );
  if (offline.length === 0) return [];

  const rebooting = rebootingNodes(plans);
  // A stuck wait with the cause `gone` has its own symptom, which already says that the node is offline.
  const reportedByWait = new Set(stuckCauses.filter(({ cause }) => cause === 'gone').map(({ node }) => node));
  const awaited = awaitedNodes(inputs);
  return offline
    .filter(({ node }) => !rebooting.has(node) && !reportedByWait.has(node))
    .map(({ node, sinceMs }): Symptom => ({
      ...offlineFields(node, facts),
      severity: blocking.has(node) ? 'bad' : 'caution',
      blocked: [],
      moment: 'since',
      ...(sinceMs !== undefined && { sinceMs }),
      effect: awaited.has(node) ? '' : 'No client is waiting for it.',
      advice: blocking.has(node)
        ? `Start ${node} or its relay (the dashboard cannot do this), then run Puppet on it.`
        : 'If this is unexpected, start the node or its relay. The dashboard cannot do this.',
      detailsLink: { text: `View ${node}`, topic: { kind: 'node', node } },
      actions: (offers) => (awaited.has(node) ? [] : offers.toForget(node, facts.plans.turns.queues)),
    }));
};

/** The fields of every symptom which reports that the node is offline. */
export const offlineFields = (
  node: string,
  facts: Inputs['facts'],
): Pick<Symptom, 'subject' | 'offlineNode' | 'because' | 'broken' | 'what' | 'wasOverAtMs'> => {
  const wasOverAtMs = lastWriteMs(node, facts);
  return {
    subject: `node ${node}`,
    offlineNode: node,
    because: [],
    broken: [node],
    what: `${node} is offline`,
    ...(wasOverAtMs !== undefined && { wasOverAtMs }),
  };
};

/**
 * When the node last wrote to the store. Undefined for a client that is not a node. The time of its disconnection would not do: that is
 * derived from its grace period, which starts again when all servers restart.
 */
const lastWriteMs = (node: string, { nodes }: Inputs['facts']): number | undefined => {
  const record = nodes.nodeRecords.get(node);
  const connection = nodes.connections.get(node);
  if (record === undefined && connection === undefined) return undefined;
  if (record?.ownSchedule !== undefined) return record.ownSchedule.lastReportMs ?? 0;
  // The servers end a lost run, and reject the future of a lost connection.
  const ownRuns = [...(nodes.runs.get(node)?.values() ?? [])].filter(
    ({ future, run }) => run.status !== 'lost' && principalDisplayName(future.producer) === node,
  );
  return Math.max(
    record?.writtenAtMs ?? 0,
    connection?.state === 'pending' ? connection.changedAtMs : 0,
    ...ownRuns.map(({ run }) => run.changedAtMs),
  );
};

/** The nodes that some client waits for, even if the wait is not stuck, as when it has alternatives. */
const awaitedNodes = ({ waits, facts }: Inputs): ReadonlySet<string | undefined> => {
  const pending = [...facts.waits.futuresByPattern.values()]
    .flat()
    .filter(({ state }) => state === 'pending');
  return new Set([
    ...waits.missing.map(({ node }) => node),
    ...pending.map(({ producer }) => principalDisplayName(producer)),
  ]);
};

/** The nodes that a plan is rebooting. The plan reports any that do not return. */
const rebootingNodes = ({ runs }: Inputs['plans']): ReadonlySet<string> => {
  const nodes = new Set<string>();
  const unfinishedRuns = runs.filter((run) => run.facts.result === undefined);
  for (const run of unfinishedRuns)
    for (const [key, stored] of run.facts.orders)
      if (stored.order?.work.kind === 'reboot' && isInProgress(stored)) nodes.add(nodeOfKey(key) ?? '');
  return nodes;
};

/** Whether the node's relay would be refused. Only a viewer who may read the revocations can tell. */
export const isRevoked = ({ facts, offers }: Pick<Snapshot, 'facts' | 'offers'>, node: string): boolean => {
  const { connections, nodeRecords } = facts.nodes;
  return [connections.get(node)?.producer, nodeRecords.get(node)?.producer].some(
    (writer) => writer !== undefined && offers.revoked.has(writer) && principalDisplayName(writer) === node,
  );
};

/** `nodes`: the node's name, or 'these nodes'. */
export const revokedAdvice = (nodes: string): string =>
  `Access is revoked for ${nodes}, so starting a relay will not help. Restore access on the node’s page, or forget the node if it is gone.`;
