/**
 * What becomes of a node that was left half-way (`half-way.ts`), if a loop does not start it.
 *
 * For example, `replicas` and then `leader` run the same sub-plan, and db2 is left drained in `replicas`. It becomes the leader before the
 * run is resumed. `leader` will take it, but until then it keeps its slot in `replicas`. If the other replicas need that slot, the run fails.
 */
import { concurrencyOf, type Step } from '../model/index.ts';
import type { HalfWay } from './half-way.ts';
import type { PreparedIteration, PreparedStep } from './prepared-run.ts';
import type { StepState } from './step-state.ts';
import type { TargetState } from './target-state.ts';
import { failedState, skippedState, waitingState } from './unstarted-targets.ts';
import * as words from './words.ts';

/** `taken`: an earlier loop has dealt with it. `undecided`: one may still do so. `deferred`: a later loop may. `stranded`: none will. */
type Fate = 'taken' | 'undecided' | 'deferred' | 'stranded';

const fateOf = (
  node: string,
  { earlierLoops, laterLoop }: HalfWay,
  earlier: ReadonlyMap<string, StepState>,
): Fate => {
  const states = earlierLoops.flatMap((name) => earlier.get(name) ?? []);
  if (states.some(({ loop }) => loop?.hasDealtWith(node))) return 'taken';
  if (states.some(({ outcome }) => outcome === undefined)) return 'undecided';
  return laterLoop === undefined ? 'stranded' : 'deferred';
};

/** For a loop whose condition is false: whether it has to wait for such a node (`undecided`), or to fail (`stranded`). */
export const fateInExcludedLoop = (
  { iterations = [] }: PreparedStep,
  earlier: ReadonlyMap<string, StepState>,
): 'undecided' | 'stranded' | undefined => {
  const fates = new Set(iterations.map(({ node, halfWay }) => halfWay && fateOf(node, halfWay, earlier)));
  return (['undecided', 'stranded'] as const).find((fate) => fates.has(fate));
};

/** `state` says why the loop does not start the node. */
export interface PassedOver {
  readonly iteration: PreparedIteration;
  readonly halfWay: HalfWay;
  readonly state: TargetState;
}

interface PassedOverNodes {
  /** By the node's index. */
  readonly states: ReadonlyMap<number, TargetState>;
  readonly stranded: ReadonlySet<string>;
  /** How many slots they keep. */
  readonly slots: number;
  /** Set if they keep all nodes from starting that are not half-way themselves. */
  readonly stateOfOthers: TargetState | undefined;
}

/** `othersWait` is set if the loop has nodes to start that are not half-way. */
export const passedOverNodes = (
  step: Step,
  nodes: readonly PassedOver[],
  othersWait: boolean,
  earlier: ReadonlyMap<string, StepState>,
): PassedOverNodes => {
  const fates = nodes.map((one) => ({ ...one, fate: fateOf(one.iteration.node, one.halfWay, earlier) }));
  const slots = fates.filter(({ fate }) => fate === 'deferred').length;
  const undecided = fates.find(({ fate }) => fate === 'undecided');
  if (undecided !== undefined) {
    const waiting = waitingState(words.waitsForStep(undecided.halfWay.earlierLoops.join(', ')));
    const states = new Map(nodes.map(({ iteration }) => [iteration.index, waiting]));
    return { states, stranded: new Set(), slots, stateOfOthers: waiting };
  }
  const lacksSlot = othersWait && slots >= concurrencyOf(step);
  const states = new Map<number, TargetState>();
  const stranded = new Set<string>();
  for (const { iteration, halfWay, state, fate } of fates) {
    const { node, index } = iteration;
    const { leftIn, laterLoop } = halfWay;
    states.set(index, state);
    if (fate === 'taken' || (fate === 'deferred' && !lacksSlot)) continue;
    const reason =
      laterLoop === undefined
        ? words.noLongerSelected(node, leftIn, state.reason ?? '')
        : words.selectedTooLate(node, leftIn, laterLoop);
    states.set(index, failedState(reason));
    stranded.add(node);
  }
  const stateOfOthers = stranded.size === 0 ? undefined : skippedState(words.besideStrandedNode);
  return { states, stranded, slots, stateOfOthers };
};
