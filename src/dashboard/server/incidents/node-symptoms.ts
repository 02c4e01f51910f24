/**
 * Symptoms for offline nodes, and for nodes whose last Puppet run failed (one per cause).
 *
 * A symptom is one observed problem, with a headline (`what`), advice and a link. The dashboard groups symptoms into
 * incidents by their `subject`, and by the subjects that could be their root cause (`because`).
 */
import { isInProgress } from '../../../orchestration/plans/engine/index.ts';
import type { NodeState } from '../../../orchestration/waits/index.ts';
import { nodeOfKey } from '../../../protocol/keys/index.ts';
import type { RowRange } from '../../models/index.ts';
import { nodesCoveredByPlans } from '../views/failed-targets.ts';
import type { Snapshot } from '../views/snapshot.ts';
import { failingNodes, lastFailedRuns } from './failed-runs.ts';
import { incidentIdOf } from './incidents.ts';
import type { Symptom } from './symptom.ts';
import { nameRangesText, pluralize } from './texts.ts';
import { unresolvedFailedRuns } from './unresolved-runs.ts';

interface Wording {
  readonly what: string;
  /** `nodes`: the node's name, or 'these nodes'. */
  readonly next: (nodes: string) => string;
}

/** The description and the advice for each outcome. */
const wordingByOutcome: Readonly<Record<string, Wording>> = {
  stuck: {
    what: 'failed in a deadlock',
    next: (nodes) => `Publish one of the values before the wait, then run Puppet on ${nodes} again.`,
  },
  lost: {
    what: 'lost the connection during a Puppet run',
    next: (nodes) => `Start the node or its relay, then run Puppet on ${nodes} again.`,
  },
  timed_out: {
    what: 'timed out',
    next: (nodes) => `Find out what took so long, then run Puppet on ${nodes} again.`,
  },
};
const defaultWording: Wording = {
  what: 'failed',
  next: (nodes) => `Fix the cause, then run Puppet on ${nodes} again.`,
};

const wordingFor = (status: string): Wording =>
  (Object.hasOwn(wordingByOutcome, status) ? wordingByOutcome[status] : undefined) ?? defaultWording;

type Inputs = Pick<Snapshot, 'nodes' | 'waits' | 'plans' | 'facts'>;

const offlineStatus = 'away';
/** A node that has been offline for longer was probably decommissioned. The node list still shows it. */
const offlineShownMs = 24 * 3600 * 1000;
/** The rows that a link to the node list shows. */
const firstRows: RowRange = { from: 0, count: 50 };

export const nodeSymptoms = (inputs: Inputs): readonly Symptom[] => [
  ...failureSymptoms(inputs),
  ...offlineSymptoms(inputs),
];

/** Each offline node that others wait for gets its own symptom. The remaining offline nodes share one. */
const offlineSymptoms = ({ nodes, waits, plans, facts }: Inputs): readonly Symptom[] => {
  const stuckCauseByNode = new Map<string, string>();
  for (const { missing } of waits.causes)
    if (missing.isStalled && missing.node !== undefined) stuckCauseByNode.set(missing.node, missing.cause);
  const isAwaited = ({ node }: NodeState): boolean => stuckCauseByNode.has(node);
  // A stuck wait with the cause `gone` has its own symptom, which already says that the node is offline.
  const isReportedByWait = ({ node }: NodeState): boolean => stuckCauseByNode.get(node) === 'gone';
  const isRecent = ({ sinceMs = 0 }: NodeState): boolean => sinceMs > facts.nowMs - offlineShownMs;

  const offline = nodes.sorted.filter(
    (state) => state.status === offlineStatus && (isAwaited(state) || isRecent(state)),
  );
  if (offline.length === 0) return [];
  const rebooting = rebootingNodes(plans);
  const toReport = offline.filter((state) => !rebooting.has(state.node) && !isReportedByWait(state));
  return [
    ...toReport.filter(isAwaited).map(offlineWithWaiters),
    ...offlineWithoutWaiters(toReport.filter((state) => !isAwaited(state))),
  ];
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

const offlineWithWaiters = ({ node, sinceMs }: NodeState): Symptom => ({
  subject: `node ${node}`,
  severity: 'bad',
  because: [],
  broken: [node],
  blocked: [],
  what: `${node} is offline`,
  moment: 'since',
  ...(sinceMs !== undefined && { sinceMs }),
  effect: '',
  advice: `Start ${node} or its relay (the dashboard cannot do this), then run Puppet on it.`,
  detailsLink: { text: `View ${node}`, topic: { kind: 'node', node } },
});

/** One warning for all offline nodes that no client waits for. */
const offlineWithoutWaiters = (offline: readonly NodeState[]): readonly Symptom[] => {
  const [first] = offline;
  if (first === undefined) return [];
  const names = offline.map(({ node }) => node);
  return [
    {
      subject: 'failure away',
      severity: 'caution',
      because: [],
      broken: names,
      blocked: [],
      what: `${nameRangesText(names)} ${pluralize(names.length, 'is', 'are')} offline`,
      moment: 'since',
      sinceMs: Math.min(...offline.map(({ sinceMs = Infinity }) => sinceMs)),
      effect: `No client is waiting for ${names.length === 1 ? 'it' : 'them'}.`,
      advice: 'If this is unexpected, start the node or its relay. The dashboard cannot do this.',
      detailsLink:
        names.length === 1
          ? { text: `View ${first.node}`, topic: { kind: 'node', node: first.node } }
          : { text: 'All offline nodes', topic: { kind: 'nodes', filter: offlineStatus, window: firstRows } },
      actions: (offers) => (names.length === 1 ? offers.toForget(first.node) : []),
    },
  ];
};

/** Moves `sinceMs` back to the start that the incident history has recorded, if the incident is still active there. */
const earliestStartMs = ({ history }: Inputs['facts'], incidentId: string, sinceMs: number): number => {
  const lastOccurrence = history.records.get(incidentId)?.times[0];
  const isActive = lastOccurrence !== undefined && lastOccurrence.untilMs === undefined;
  return isActive ? Math.min(sinceMs, lastOccurrence.sinceMs) : sinceMs;
};

/** One symptom for each cause of failed Puppet runs. */
const failureSymptoms = ({ nodes, plans, facts }: Inputs): readonly Symptom[] => {
  const failed = lastFailedRuns(nodes.sorted);
  const reportedByPlanSymptoms = nodesCoveredByPlans(
    failed,
    nodes.byName,
    plans.runs,
    unresolvedFailedRuns(plans, facts.nowMs),
  );
  const failuresByCause = failingNodes(
    nodes.sorted,
    (node) => failed.has(node) && !reportedByPlanSymptoms.has(node),
  );
  return failuresByCause.map(({ cause, runs, sinceMs, isStartKnown }): Symptom => {
    const subject = `failure ${cause}` as const;
    // `runs` has the last run of each node. They failed for the same cause, so the first describes them all.
    const [{ status, detail }] = runs;
    const names = runs.map(({ node }) => node);
    const [firstName = ''] = names;
    const { what, next } = wordingFor(status);
    return {
      subject,
      severity: 'bad',
      because: status === 'lost' ? names.map((node) => `node ${node}` as const) : [],
      broken: names,
      blocked: [],
      what: `${nameRangesText(names)} ${what}`,
      moment: 'at',
      // The start is unknown if the failures reach back to the oldest of the few runs that a node keeps.
      sinceMs: isStartKnown ? sinceMs : earliestStartMs(facts, incidentIdOf(subject), sinceMs),
      wasOverBefore: isStartKnown,
      effect: detail === '' ? `Outcome of the last Puppet run: ${status}.` : detail,
      advice: next(names.length === 1 ? firstName : 'these nodes'),
      detailsLink:
        names.length === 1
          ? { text: `Puppet runs on ${firstName}`, topic: { kind: 'node', node: firstName } }
          : {
              text: 'All nodes with this outcome',
              topic: { kind: 'nodes', filter: status, window: firstRows },
            },
      actions: (offers) => offers.toRun(names, plans, facts.nodes),
    };
  });
};
