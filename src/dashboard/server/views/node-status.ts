/**
 * The status of each node as all pages show it. Besides the node's connection and Puppet runs, it reflects a stuck wait and a kept turn,
 * which cannot be part of the nodes' snapshot because the waits are derived from that.
 */
import { bySeverity, holderProblem, type NodeState } from '../../../orchestration/waits/index.ts';
import { noPuppetRun } from '../../models/index.ts';
import { isKept } from '../incidents/turn-symptoms.ts';
import type { NodesSnapshot } from './nodes-snapshot.ts';
import type { Snapshot } from './snapshot.ts';

type Inputs = Pick<Snapshot, 'facts' | 'waits' | 'nodes'>;

/** The pages' words for the statuses that JSON output spells otherwise. A node without Puppet runs may still do other work. */
const words: ReadonlyMap<string, string> = new Map([
  ['away', 'offline'],
  ['no run', noPuppetRun],
]);

type Problem = Required<Pick<NodeState, 'status' | 'detail' | 'sinceMs'>>;

const problemsByNode = ({ facts, waits }: Inputs): ReadonlyMap<string, Problem> => {
  const problems = new Map<string, Problem>();
  for (const [node, waitsOfNode] of waits.byNode) {
    const stuck = waitsOfNode.find(({ waiter, missing }) => waiter.isStalled && missing.isStalled);
    if (stuck === undefined) continue;
    problems.set(node, { status: 'stuck', detail: stuck.missing.explanation, sinceMs: stuck.waiter.sinceMs });
  }
  const { queues } = facts.plans.turns;
  for (const turn of queues.names)
    for (const holder of queues.get(turn).filter(isKept))
      problems.set(holder.node, {
        status: 'keeps its turn',
        detail: `${turn}: ${holderProblem(holder) ?? ''}`,
        sinceMs: (holder.atWork ?? holder.granted).changedAtMs,
      });
  return problems;
};

const inPageWords = (state: NodeState): NodeState => {
  const word = words.get(state.status);
  return word === undefined ? state : { ...state, status: word };
};

/** A node's own failure says more than what follows from a failure, so it is kept and comes first. */
const withProblems = (
  nodes: readonly NodeState[],
  problems: ReadonlyMap<string, Problem>,
): readonly NodeState[] => {
  const {
    failed = [],
    affected = [],
    others = [],
  } = Object.groupBy(nodes.map(inPageWords), ({ node, tone }) => {
    if (tone === 'bad') return 'failed';
    return problems.has(node) ? 'affected' : 'others';
  });
  const marked = affected.map((state): NodeState => ({ ...state, ...problems.get(state.node), tone: 'bad' }));
  return [...failed, ...marked.sort(bySeverity), ...others];
};

interface Cached extends NodesSnapshot {
  readonly waits: Inputs['waits'];
  readonly turns: Inputs['facts']['plans']['turns'];
}

const cache = new WeakMap<NodesSnapshot, Cached>();

export const shownNodes = (inputs: Inputs): NodesSnapshot => {
  const { nodes, waits } = inputs;
  const { turns } = inputs.facts.plans;
  const cached = cache.get(nodes);
  if (cached?.waits === waits && cached.turns === turns) return cached;
  const sorted = withProblems(nodes.sorted, problemsByNode(inputs));
  const shown = { sorted, byName: new Map(sorted.map((state) => [state.node, state])), waits, turns };
  cache.set(nodes, shown);
  return shown;
};
