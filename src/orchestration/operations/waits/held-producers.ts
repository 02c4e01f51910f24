/**
 * Finds the producers that a plan keeps from running while one of its own nodes awaits their value.
 *
 * For example, a canary awaits a value of web2, whose `agent` step comes after the canary's. The plan cannot reach that step, and no rerun
 * overtakes the plan, so nothing is working on the value.
 */
import { nodeOfKey } from '../../../protocol/keys/index.ts';
import { isLoop, concurrencyOf, isOutcome, type PlanView, type Step } from '../../plans/model/index.ts';
import { dependenciesOf, runsAgent, type RunFacts } from '../../plans/engine/index.ts';
import type { PlanHold, StoredRecord } from '../../waits/index.ts';

/** By waiting node: the nodes whose keys it awaits. */
const awaitedNodesByWaiter = (records: readonly StoredRecord[]): ReadonlyMap<string, ReadonlySet<string>> => {
  const awaited = new Map<string, Set<string>>();
  for (const { key, record } of records) {
    const waiter = nodeOfKey(key) ?? '';
    const producers = awaited.get(waiter) ?? new Set();
    awaited.set(waiter, producers);
    for (const wait of record.waits)
      if (wait.kind === 'sets') for (const one of wait.sets.flat()) producers.add(nodeOfKey(one) ?? '');
  }
  return awaited;
};

/** The names of the steps that depend on this one, directly or not. A step names only earlier ones. */
const dependentsOf = ({ name, iteration }: Step, steps: readonly Step[]): ReadonlySet<string> => {
  const ownLoop = steps.find((step) => step.name === iteration?.loop);
  const dependents = new Set<string>();
  // A node that is blocked in a loop's only slot holds up the loop's other nodes.
  const isInBlockedLoop = ({ iteration: other }: Step): boolean =>
    other !== undefined &&
    (other.loop === ownLoop?.name
      ? other.node !== iteration?.node && concurrencyOf(ownLoop) === 1
      : dependents.has(other.loop));
  const isBlocked = (other: string): boolean =>
    other === name || other === ownLoop?.name || dependents.has(other);
  for (const step of steps)
    if (isInBlockedLoop(step) || dependenciesOf(step).some(isBlocked)) dependents.add(step.name);
  return dependents;
};

interface UnfinishedStep {
  readonly step: Step;
  readonly isWaiting: boolean;
}

const unfinishedStepsByNode = (
  steps: readonly Step[],
  view: PlanView,
): ReadonlyMap<string, readonly UnfinishedStep[]> => {
  const unfinished = steps.flatMap((step, index) =>
    (isLoop(step) ? [] : (view.steps[index]?.targets ?? []))
      .filter(({ status }) => !isOutcome(status))
      .map(({ node, status }) => ({ node, step, isWaiting: status === 'waiting' })),
  );
  return Map.groupBy(unfinished, ({ node }) => node);
};

/** By producer. `records` are the waiting records of all nodes. */
export const heldProducers = (
  { plan, id, run }: RunFacts,
  view: PlanView,
  records: readonly StoredRecord[],
): ReadonlyMap<string, PlanHold> => {
  const holds = new Map<string, PlanHold>();
  const { steps } = run.plan;
  if (records.length === 0 || !steps.some((step) => runsAgent(run, step))) return holds;
  const unfinished = unfinishedStepsByNode(steps, view);
  for (const [waiter, producers] of awaitedNodesByWaiter(records)) {
    const blocked = unfinished.get(waiter)?.find(({ isWaiting }) => !isWaiting)?.step;
    if (blocked === undefined) continue;
    const later = dependentsOf(blocked, steps);
    for (const producer of producers) {
      const own = unfinished.get(producer) ?? [];
      const agentStep = own.find(({ step }) => runsAgent(run, step))?.step;
      // A node that has finished the blocked step itself can move on without the others.
      const staysBehind = own.every(({ step, isWaiting }) => isWaiting && later.has(step.name));
      if (agentStep !== undefined && staysBehind)
        holds.set(producer, { plan, run: id, step: agentStep.name, blockedStep: blocked.name });
    }
  }
  return holds;
};
