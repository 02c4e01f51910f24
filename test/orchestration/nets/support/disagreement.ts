/** Whatever the analyses say of a net, held against its plain state space. */
import { check, findDeadlock } from '../../../../src/orchestration/nets/analysis/check.ts';
import { conflictFreeRun } from '../../../../src/orchestration/nets/analysis/conflict-free.ts';
import { provablyTerminates, firedInRuns } from '../../../../src/orchestration/nets/analysis/ending.ts';
import { findGrowth, strictlyCovers } from '../../../../src/orchestration/nets/analysis/growth.ts';
import { placeBounds } from '../../../../src/orchestration/nets/analysis/place-bounds.ts';
import { workflowOf } from '../../../../src/orchestration/nets/analysis/workflow.ts';
import type { Incidence } from '../../../../src/orchestration/nets/incidence.ts';
import { enabledTransitions, replay } from '../../../../src/orchestration/nets/token-game.ts';
import { allReach, hasCycle, plainSpace } from './plain-explorer.ts';

const options = { memoryBytes: 2 ** 22, timeUsed: () => 0 };

/** More markings are taken for a sign of growth, which is then asked for. */
const statesMax = 800;

const isDead = (net: Incidence, trace: readonly number[]): boolean => {
  const played = replay(net, trace);
  return !('stuckAt' in played) && enabledTransitions(net, played.marking).length === 0;
};

const grows = (net: Incidence, trace: readonly number[], repeatsFrom: number): boolean => {
  const whole = replay(net, trace);
  const before = replay(net, trace.slice(0, repeatsFrom));
  return !('stuckAt' in whole) && strictlyCovers(whole.marking, before.marking);
};

/** undefined: all answers are right. Else the first one that is wrong. */
export const disagreement = (net: Incidence): string | undefined => {
  const space = plainSpace(net, statesMax);
  const found = check(net, options);
  const growth = findGrowth(net, () => false);
  if (growth !== undefined && !grows(net, growth.trace, growth.repeatsFrom)) return 'growth that is none';
  if (space === undefined) {
    if (found.isBounded === undefined || found.isBounded) return undefined;
    const { trouble } = found;
    return trouble !== undefined && grows(net, trouble.trace, trouble.repeatsFrom ?? -1)
      ? undefined
      : 'the trace of the growth';
  }
  if (growth !== undefined || found.isBounded !== true) return 'it is bounded';
  if (found.states !== space.markings.length) return `it has ${space.markings.length} markings`;
  const bounds = placeBounds(net);
  if (space.markings.some((marking) => marking.some((tokens, place) => tokens > (bounds[place] ?? 0))))
    return 'a place has more tokens than its bound';
  const most = Math.max(...space.markings.flatMap((marking) => [...marking]));
  if (found.tokensMax !== most) return `some place has ${most} tokens`;

  const workflow = workflowOf(net);
  const end = workflow?.end.join();
  const dead = space.next.flatMap((next, state) => (next.length === 0 ? [state] : []));
  const deadlocks = dead.filter((state) => space.markings[state]?.join() !== end);
  if (found.hasDeadlock !== deadlocks.length > 0) return 'deadlocks of the state space';
  const shortest = Math.min(...deadlocks.map((state) => space.depth[state] ?? 0));
  if (found.hasDeadlock) {
    const trace = found.trouble?.trace ?? [];
    if (found.trouble?.kind !== 'deadlock' || !isDead(net, trace)) return 'the trace to the deadlock';
    if (trace.length !== shortest) return `a deadlock is ${shortest} steps away`;
  }
  const quick = findDeadlock(net, options);
  if (quick === undefined) return 'the quick search is undecided';
  if ((quick !== false) !== dead.length > 0) return 'deadlocks of the quick search';
  if (quick !== false && !isDead(net, quick)) return "the quick search's trace";
  const quickInWorkflow = findDeadlock(net, options, workflow?.end);
  if (workflow !== undefined && (quickInWorkflow !== false) !== deadlocks.length > 0)
    return 'deadlocks of the quick search beside the end';

  const run = conflictFreeRun(net);
  if (run !== undefined) {
    if (dead.length !== 1 || run.marking.join() !== space.markings[dead[0] ?? 0]?.join())
      return 'the only run';
    if (run.trace.length !== space.depth[dead[0] ?? 0]) return 'the length of the only run';
    if (new Set(run.trace).size !== space.fired.size) return 'transitions of the only run';
  }
  if (found.deadTransitions?.length !== net.transitionCount - space.fired.size) return 'dead transitions';

  if (provablyTerminates(net)) {
    // A run that ends never comes back to a marking.
    if (hasCycle(space)) return 'its runs need not end';
    const fired = firedInRuns(net, () => false);
    if (fired.some((isFired, transition) => isFired === 1 && !space.fired.has(transition)))
      return 'some transition never fires';
  }

  const ends = dead.filter((state) => space.markings[state]?.join() === end);
  const isSound =
    workflow !== undefined &&
    ends.length === 1 &&
    allReach(space, ends[0] ?? 0) &&
    space.fired.size === net.transitionCount;
  if (found.isSound !== isSound) return `soundness is ${isSound}`;
  if (workflow !== undefined && !isSound && found.deadTransitions.length === 0 && found.trouble === undefined)
    return 'no trace for a net that is not sound';
  return undefined;
};
