/** Symptoms for offline nodes, and for nodes whose last Puppet run failed (one per cause). */
import type { NodeState } from '../../../orchestration/waits/index.ts';
import { nodeOfKey } from '../../../protocol/keys/index.ts';
import type { Window } from '../../models/index.ts';
import { toldByPlans } from '../views/failed-targets.ts';
import type { Picture } from '../views/picture.ts';
import { failingNodes, lastFailedRuns } from './failed-runs.ts';
import { incidentIdOf } from './incidents.ts';
import { failedPlans } from './plan-symptoms.ts';
import type { Symptom } from './symptom.ts';
import { rangesText, verb } from './texts.ts';

interface Words {
  readonly what: string;
  /** `them`: the node's name, or 'these nodes'. */
  readonly next: (them: string) => string;
}

/** For each outcome: what is said of the nodes, and what to do. */
const words: Readonly<Record<string, Words>> = {
  stuck: {
    what: 'failed in a deadlock',
    next: (them) => `Publish one of the values before the wait, then run Puppet on ${them} again.`,
  },
  lost: {
    what: 'lost the connection during a Puppet run',
    next: (them) => `Start the node or its relay, then run Puppet on ${them} again.`,
  },
  timed_out: {
    what: 'timed out',
    next: (them) => `Find out what took so long, then run Puppet on ${them} again.`,
  },
};
const usual: Words = { what: 'failed', next: (them) => `Fix the cause, then run Puppet on ${them} again.` };

const wordsFor = (status: string): Words =>
  (Object.hasOwn(words, status) ? words[status] : undefined) ?? usual;

type Parts = Pick<Picture, 'nodes' | 'waits' | 'plans' | 'facts'>;

/** A node that has been away for longer has probably been shut down for good. The list of nodes still shows it. */
const awayShownMs = 24 * 3600 * 1000;
const firstRows: Window = { from: 0, count: 50 };

export const nodeSymptoms = (parts: Parts): readonly Symptom[] => [
  ...failedNodes(parts),
  ...awayNodes(parts),
];

/** Nodes that are away. Each one that others wait for is an incident of its own. */
const awayNodes = ({ nodes, waits, plans, facts }: Parts): readonly Symptom[] => {
  /** By whom the missing values would come, and whether the symptom of the wait says already that the node is away. */
  const awaited = new Map(
    waits.causes.flatMap(({ missing: { cause, isStalled, node } }) =>
      isStalled && node !== undefined ? [[node, cause === 'gone'] as const] : [],
    ),
  );
  const away = nodes.sorted.filter(
    ({ node, status, sinceMs = 0 }) =>
      status === 'away' && (awaited.has(node) || sinceMs > facts.nowMs - awayShownMs),
  );
  const expected = away.length === 0 ? new Set() : restartingNodes(plans);
  const all = away.filter(({ node }) => !expected.has(node));
  const missed = all.filter(({ node }) => awaited.get(node) === false);
  return [
    ...missed.map(({ node, sinceMs }): Symptom => ({
      of: `node ${node}`,
      weight: 'bad',
      because: [],
      broken: [node],
      held: [],
      what: `${node} is offline`,
      moment: 'since',
      ...(sinceMs !== undefined && { sinceMs }),
      effect: '',
      next: `Start ${node} or its relay (the dashboard cannot do this), then run Puppet on it.`,
      more: { text: `View ${node}`, topic: { kind: 'node', node } },
    })),
    ...unmissed(all.filter(({ node }) => !awaited.has(node))),
  ];
};

/** A plan restarts their machines, and says so if one does not come back. */
const restartingNodes = ({ runs }: Parts['plans']): ReadonlySet<string> => {
  const nodes = new Set<string>();
  for (const { facts } of runs)
    for (const [key, { order, begunAtMs, result }] of facts.result === undefined ? facts.orders : [])
      if (order?.work.kind === 'reboot' && begunAtMs !== undefined && result === undefined)
        nodes.add(nodeOfKey(key) ?? '');
  return nodes;
};

/** Nobody waits for them, so one line is enough. */
const unmissed = (away: readonly NodeState[]): readonly Symptom[] => {
  const [first] = away;
  if (first === undefined) return [];
  const names = away.map(({ node }) => node);
  return [
    {
      of: 'failure away',
      weight: 'caution',
      because: [],
      broken: names,
      held: [],
      what: `${rangesText(names)} ${verb(names.length, 'is', 'are')} offline`,
      moment: 'since',
      sinceMs: Math.min(...away.map(({ sinceMs = Infinity }) => sinceMs)),
      effect: `No client is waiting for ${names.length === 1 ? 'it' : 'them'}.`,
      next: 'If this is unexpected, start the node or its relay. The dashboard cannot do this.',
      more:
        names.length === 1
          ? { text: `View ${first.node}`, topic: { kind: 'node', node: first.node } }
          : { text: 'All offline nodes', topic: { kind: 'nodes', filter: 'away', window: firstRows } },
      actions: (offers) => (names.length === 1 ? offers.toForget(first.node) : []),
    },
  ];
};

/** A node keeps only its last few runs, so only the history knows when a long incident began. Infinity if it has none that goes on. */
const writtenSinceMs = ({ history }: Parts['facts'], id: string): number => {
  const latest = history.records.get(id)?.times[0];
  return latest === undefined || latest.untilMs !== undefined ? Infinity : latest.sinceMs;
};

const failedNodes = ({ nodes, plans, facts }: Parts): readonly Symptom[] => {
  const failed = lastFailedRuns(nodes.sorted);
  const told = toldByPlans(failed, nodes.byName, plans.runs, failedPlans(plans, facts.nowMs));
  const failing = failingNodes(nodes.sorted, (node) => failed.has(node) && !told.has(node));
  return failing.map(({ cause, runs, sinceMs, wasOverBefore }): Symptom => {
    const of = `failure ${cause}` as const;
    const [{ status, detail }] = runs;
    const names = runs.map(({ node }) => node);
    const [only = ''] = names;
    const { what, next } = wordsFor(status);
    return {
      of,
      weight: 'bad',
      because: status === 'lost' ? names.map((node) => `node ${node}` as const) : [],
      broken: names,
      held: [],
      what: `${rangesText(names)} ${what}`,
      moment: 'at',
      sinceMs: wasOverBefore ? sinceMs : Math.min(sinceMs, writtenSinceMs(facts, incidentIdOf(of))),
      wasOverBefore,
      effect: detail === '' ? `Outcome of the last Puppet run: ${status}.` : detail,
      next: next(names.length === 1 ? only : 'these nodes'),
      more:
        names.length === 1
          ? { text: `Puppet runs on ${only}`, topic: { kind: 'node', node: only } }
          : {
              text: 'All nodes with this outcome',
              topic: { kind: 'nodes', filter: status, window: firstRows },
            },
      actions: (offers) => offers.toRun(names, plans, facts.nodes),
    };
  });
};
