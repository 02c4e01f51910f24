/**
 * Finds the last run of a plan on each node, and which nodes those runs have left half-way (`half-way.ts`). The last run is the last one
 * that has started a loop or a limited step there: a run on other nodes repairs nothing.
 *
 * A start warns of such nodes, and a run that has waited stops for them. Both read the plan's runs from the store, the unfinished ones
 * first and then the last to end, for as long as `dependsOn` says so. A node that was never rolled keeps that true to the end,
 * so they list the older results all at once, and parse only the runs that `relevanceOf` selects.
 */
import type { Future } from '../../../protocol/index.ts';
import { parseOrderKey } from '../../../protocol/keys/index.ts';
import type { PlanResult } from '../plan.ts';
import { quickLookAt } from '../records/rolled-nodes.ts';
import { cancellationRecord } from '../runs/cancellation.ts';
import type { RunFacts } from './facts.ts';
import { rolledNodes } from './half-way.ts';
import { cancelledResult } from './result.ts';
import { rolloutOfOrder, rolloutsOf } from './rollouts.ts';

export interface LeftHalfWay {
  readonly run: string;
  readonly outcome: PlanResult['outcome'];
  readonly endedAtMs: number;
  readonly nodes: ReadonlySet<string>;
}

interface Visit {
  readonly atMs: number;
  /** Set if the run has ended with the node half-way. */
  readonly leftBy: Omit<LeftHalfWay, 'nodes'> | undefined;
}

/** Where the run stands. Until the leader has recorded a cancellation, its result may be out of date, so the orders are preferred. */
const resultSoFar = (facts: RunFacts): PlanResult => {
  const { result } = facts;
  if (result === undefined) return cancelledResult(facts, '');
  return (result.cancelledAtMs === undefined ? cancellationRecord(facts, 0) : undefined) ?? result;
};

/** By node. Others can pass a run at its approval, so the order of the runs' ends need not be that of their work on a node. */
const lastOrderTimes = ({ run, orders }: RunFacts): ReadonlyMap<string, number> => {
  const times = new Map<string, number>();
  for (const [key, { orderedAtMs }] of orders) {
    const node = parseOrderKey(key)?.node ?? '';
    if (orderedAtMs > (times.get(node) ?? -1) && rolloutOfOrder(run, key) !== undefined)
      times.set(node, orderedAtMs);
  }
  return times;
};

/** So many of the latest results are read one by one, since they usually answer for all nodes. */
export const recentRunCount = 10;

export class LastRuns {
  readonly #nodes: ReadonlySet<string> | undefined;
  /** The runs that the asking run resumes. It continues with their nodes itself. */
  readonly #resumed = new Set<string | undefined>();
  readonly #visits = new Map<string, Visit>();

  /** Without `nodes`, all nodes count. `resumes` is the id of the run that the asking run resumes. */
  constructor(nodes: ReadonlySet<string> | undefined, resumes: string | undefined) {
    this.#nodes = nodes;
    this.#resumed.add(resumes);
  }

  /** Whether a run that had ended by this time can change the answer. */
  dependsOn(endedAtMs: number): boolean {
    return this.#nodes === undefined || [...this.#nodes].some((node) => this.#isOpen(node, endedAtMs));
  }

  /** Whether the run with this result can change the answer. `if_inheriting`: only if `mayInheritHalfWayNodes` holds for it. */
  relevanceOf(id: string, result: Future | undefined): 'none' | 'if_inheriting' | 'possible' {
    if (result?.value === undefined || this.#resumed.has(id)) return 'possible';
    const look = quickLookAt(result.value);
    if (look === undefined || look.nodes.some((node) => this.#isOpen(node, result.changedAtMs)))
      return 'possible';
    return look.isComplete ? 'none' : 'if_inheriting';
  }

  /** Whether to read the run's orders before `add`. Those of a run that succeeded in one go add nothing. */
  needsOrdersOf({ run, result, endedAtMs = Infinity }: RunFacts): boolean {
    if (result?.outcome === 'ok' && !run.plan.steps.some(({ work }) => work.kind === 'approve')) return false;
    return [...rolloutsOf(run).nodes].some((node) => this.#isOpen(node, endedAtMs));
  }

  add(facts: RunFacts): void {
    const { id, run, result, endedAtMs } = facts;
    const isResumed = this.#resumed.has(id);
    if (isResumed) this.#resumed.add(run.resumes?.run);
    if (![...rolloutsOf(run).nodes].some((node) => this.#isOpen(node, endedAtMs ?? Infinity))) return;
    const { begun, halfWay } = rolledNodes(run, resultSoFar(facts));
    const times = lastOrderTimes(facts);
    const end =
      result && !isResumed ? { run: id, outcome: result.outcome, endedAtMs: endedAtMs ?? 0 } : undefined;
    for (const node of begun) {
      // Only a finished run loses its orders.
      const atMs = times.get(node) ?? endedAtMs;
      if (atMs !== undefined && this.#isOpen(node, atMs))
        this.#visits.set(node, { atMs, leftBy: halfWay.has(node) ? end : undefined });
    }
  }

  get leftHalfWay(): readonly LeftHalfWay[] {
    const byRun = new Map<string, LeftHalfWay & { readonly nodes: Set<string> }>();
    for (const [node, { leftBy }] of this.#visits) {
      if (leftBy === undefined) continue;
      const left = byRun.get(leftBy.run) ?? { ...leftBy, nodes: new Set() };
      byRun.set(leftBy.run, left);
      left.nodes.add(node);
    }
    return [...byRun.values()];
  }

  #isOpen(node: string, atMs: number): boolean {
    return (this.#nodes?.has(node) ?? true) && atMs > (this.#visits.get(node)?.atMs ?? -1);
  }
}
