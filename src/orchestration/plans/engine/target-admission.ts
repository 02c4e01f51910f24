/**
 * Decides which of a step's waiting targets start now, within the step's limits on concurrency and failures. A target starts when its state
 * has `next`, the order to issue.
 *
 * A rolling step takes its targets (the members of a service) down a few at a time. It also holds a target back until extra orders (probes)
 * have shown that the other members are healthy, and it stops if too many of them are down.
 */
import assert from 'node:assert/strict';
import { isAdHoc, concurrencyOf, type Step } from '../model/index.ts';
import type { StateFacts } from './facts.ts';
import type { PreparedStep } from './prepared-run.ts';
import { isRolling, RollingMembers, type Probe, type UnclaimedOrder } from './rolling.ts';
import { admissionOf, overtakenMaxOf, type Admission } from './rules.ts';
import type { EarlierTargets } from './step-values.ts';
import type { TargetState } from './target-state.ts';
import { holdersFirst, nodesBlockingTurn, othersWaitForTurn, stateWithTurn } from './turns.ts';
import {
  aboutToStart,
  skippedState,
  stateWithFirstOrder,
  stepWithValues,
  waitingState,
} from './unstarted-targets.ts';

/** A target that has yet to get its first order. */
export interface NewTarget {
  /** Its index in `step.targets`. */
  readonly index: number;
  /** Its state while it waits for earlier steps. Undefined if it is ready to start. */
  readonly stateAtGate: TargetState | undefined;
}

export interface TargetsBeforeAdmission {
  /** In the order of `step.targets`. The admission updates this array. */
  readonly states: TargetState[];
  readonly newTargets: readonly NewTarget[];
  /** The indexes of the targets whose orders were withdrawn before their nodes started them. They must be admitted again. */
  readonly withdrawn: readonly number[];
  readonly running: number;
  /** How many targets have finished without success, including skipped ones. */
  readonly failed: number;
}

interface AdmissionResult {
  readonly states: readonly TargetState[];
  /** Targets wait for a concurrency slot. The engine then withdraws the order of a node that does not start, to free its slot. */
  readonly hasQueue: boolean;
  readonly probes: readonly Probe[];
  /** In a rolling step: the orders that their nodes have not started yet. */
  readonly unclaimed: readonly UnclaimedOrder[] | undefined;
}

const maxFailuresAdvice = 'raise --max-failures to continue after failures';

/** An instance serves one call of `admitAll`. */
export class TargetAdmission {
  readonly #facts: StateFacts;
  readonly #step: Step;
  readonly #firstOrderKeys: readonly string[];
  readonly #earlier: EarlierTargets;
  readonly #targets: TargetsBeforeAdmission;
  /** The health of a rolling step's members. Undefined if it need not be checked. */
  readonly #members: RollingMembers | undefined;
  /** Includes the targets that have been admitted so far. */
  #running: number;
  /** Whether one more target may start: 'now', 'later' or 'never'. */
  #admission: Admission;
  /** The state of a target that `#admission` turns away. Thousands of targets can share this one object. */
  #blockedState: TargetState;
  #probes: readonly Probe[] = [];
  #hasQueue = false;

  constructor(
    facts: StateFacts,
    prepared: PreparedStep,
    earlier: EarlierTargets,
    targets: TargetsBeforeAdmission,
  ) {
    const { states, newTargets, withdrawn, running, failed } = targets;
    const { step, firstOrders } = prepared;
    this.#facts = facts;
    this.#step = step;
    this.#firstOrderKeys = firstOrders;
    this.#earlier = earlier;
    this.#targets = targets;
    this.#running = running;
    const admission = admissionOf(step, { running, failed }, facts.window);
    const namesOption =
      admission.kind === 'never' && failed > (step.maxFailures ?? Infinity) && isAdHoc(facts.run.plan);
    this.#admission = namesOption
      ? { ...admission, reason: `${admission.reason}: ${maxFailuresAdvice}` }
      : admission;
    this.#blockedState = stateWhenBlocked(this.#admission);
    const unfinishedCount = newTargets.length + withdrawn.length + running;
    const checksHealth = isRolling(step) && !facts.run.noop && unfinishedCount > 0;
    this.#members = checksHealth ? new RollingMembers(facts, step, states, firstOrders) : undefined;
  }

  admitAll(): AdmissionResult {
    const members = this.#members;
    if (members !== undefined) {
      const { stopReason } = members;
      if (stopReason === undefined) this.#holdRetriesForProbes(members);
      else this.#stopRollingStep(members, stopReason);
    }
    const { withdrawn, failed } = this.#targets;
    const overtakesLeft = overtakenMaxOf(this.#step) - withdrawn.length - failed;
    const blockers = nodesBlockingTurn(this.#facts, this.#step);
    const keepsPlace = (index: number): boolean =>
      blockers.length > 0 ? blockers.includes(this.#nodeAt(index)) : overtakesLeft < 0;
    this.#admitWithdrawnTargets(withdrawn.filter(keepsPlace));
    this.#admitNewTargets();
    this.#admitWithdrawnTargets(withdrawn.filter((index) => !keepsPlace(index)));
    // Freeing the slot of a node that does not start is pointless in a step that cannot continue without that node.
    const canSpareNode = overtakesLeft > 0 && (members === undefined || members.toleratesAnotherDown);
    const isQueued = (this.#hasQueue && canSpareNode) || othersWaitForTurn(this.#facts, this.#step);
    return {
      states: this.#targets.states,
      hasQueue: isQueued && blockers.length === 0,
      probes: this.#probes,
      unclaimed: members?.unclaimed,
    };
  }

  /**
   * A target in `members.retrying` has a slot and another try, but its node has started none of its orders. Its retry would take one more
   * member down, so it waits for probes like a first order.
   */
  #holdRetriesForProbes(members: RollingMembers): void {
    for (const index of members.retrying) {
      const hold = members.holdOrAdmit(this.#nodeAt(index));
      if (hold === undefined) continue;
      this.#targets.states[index] = { ...this.#stateAt(index), next: undefined, reason: hold.reason };
      this.#probes = hold.probes;
    }
  }

  /** Too many members are down, so neither a new target nor a retry may start. */
  #stopRollingStep({ retrying }: RollingMembers, reason: string): void {
    // A working target outdates the probes when it finishes, and new probes could lift the stop. A skipped target must stay skipped, so the
    // stop becomes final only when no target is working.
    const workingCount = this.#running - retrying.length;
    const isFinal = workingCount === 0;
    if (this.#admission.kind !== 'never') this.#setAdmission({ kind: isFinal ? 'never' : 'later', reason });
    for (const index of retrying) {
      const heldState = { ...this.#stateAt(index), next: undefined, reason };
      this.#targets.states[index] = isFinal
        ? { ...heldState, status: 'timed_out', outcome: 'timed_out' }
        : heldState;
    }
  }

  #admitNewTargets(): void {
    const { states, newTargets } = this.#targets;
    // Targets that already hold the step's turn (a cluster-wide semaphore) go first, because they would block the others.
    for (const { index, stateAtGate } of holdersFirst(this.#facts, this.#step, newTargets)) {
      if (this.#admission.kind === 'never') {
        states[index] = this.#blockedState;
      } else if (stateAtGate !== undefined) {
        states[index] = stateAtGate;
      } else if (this.#admission.kind === 'later') {
        states[index] = this.#blockedState;
        this.#hasQueue = true;
      } else {
        const step = stepWithValues(this.#step, this.#earlier, this.#nodeAt(index));
        this.#admit(index, stateWithFirstOrder(step, this.#firstOrderKeys[index] ?? ''));
      }
    }
  }

  #admitWithdrawnTargets(withdrawn: readonly number[]): void {
    const { states } = this.#targets;
    for (const index of withdrawn) {
      if (this.#admission.kind === 'now') this.#admit(index, this.#stateAt(index));
      else states[index] = this.#blockedState;
    }
  }

  /** Gives the target a concurrency slot. It may still have to wait for its turn, or for probes. */
  #admit(index: number, readyState: TargetState): void {
    const { states, failed } = this.#targets;
    const node = this.#nodeAt(index);
    const state = stateWithTurn(this.#facts, this.#step, node, readyState);
    const waitsForTurn = state.next === undefined;
    // Probe the members only once the target holds its turn, because the wait for that can be long.
    const hold = waitsForTurn ? undefined : this.#members?.holdOrAdmit(node);
    this.#running += 1;
    assert(this.#running <= concurrencyOf(this.#step), 'a step would admit more nodes than it allows');
    assert(
      failed <= (this.#step.maxFailures ?? Infinity),
      'a step would admit a node after too many failures',
    );
    if (hold === undefined) {
      states[index] = state;
      this.#setAdmission(admissionOf(this.#step, { running: this.#running, failed }, this.#facts.window));
    } else {
      states[index] = { ...waitingState(hold.reason), runs: readyState.runs, awaitsMembers: true };
      this.#probes = hold.probes;
      this.#setAdmission({ kind: 'later', reason: hold.reason });
    }
  }

  #setAdmission(admission: Admission): void {
    this.#admission = admission;
    this.#blockedState = stateWhenBlocked(admission);
  }

  #nodeAt(index: number): string {
    return this.#step.targets[index] ?? '';
  }

  #stateAt(index: number): TargetState {
    return this.#targets.states[index] ?? aboutToStart;
  }
}

const stateWhenBlocked = (admission: Admission): TargetState => {
  // No target is blocked, so this state is not used.
  if (admission.kind === 'now') return aboutToStart;
  return admission.kind === 'later' ? waitingState(admission.reason) : skippedState(admission.reason);
};
