/**
 * Symptoms for offline nodes, and for nodes whose last Puppet run failed (one per cause).
 *
 * A symptom is one observed problem, with a headline (`what`), advice and a link. The dashboard groups symptoms into
 * incidents by their `subject`, and by the subjects that could be their root cause (`because`).
 */
import type { RowRange } from '../../models/index.ts';
import { earliestStartMs } from '../history/continuity.ts';
import { nodesCoveredByPlans } from '../views/failed-targets.ts';
import type { Snapshot } from '../views/snapshot.ts';
import { failingNodes, lastFailedRuns } from './failed-runs.ts';
import { incidentIdOf } from './incidents.ts';
import { offlineSymptoms } from './offline-symptoms.ts';
import type { Symptom } from './symptom.ts';
import { nameRangesText } from './texts.ts';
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

/** The rows that a link to the node list shows. */
const firstRows: RowRange = { from: 0, count: 50 };

export const nodeSymptoms = (inputs: Inputs): readonly Symptom[] => [
  ...failureSymptoms(inputs),
  ...offlineSymptoms(inputs),
];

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
    // The start is unknown if the failures reach back to the oldest of the few runs that a node keeps.
    const record = facts.history.records.get(incidentIdOf(subject));
    const startMs = isStartKnown ? sinceMs : earliestStartMs({ sinceMs }, record);
    return {
      subject,
      severity: 'bad',
      because: status === 'lost' ? names.map((node) => `node ${node}` as const) : [],
      broken: names,
      blocked: [],
      what: `${nameRangesText(names)} ${what}`,
      moment: 'at',
      sinceMs: startMs,
      wasOverAtMs: startMs,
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
