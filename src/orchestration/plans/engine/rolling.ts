/**
 * Protects a service during a rolling step, which takes its targets (the service's members) down a few at a time, for example to reboot
 * them. It takes none down while more members than `max_failures` are down for another reason.
 *
 * Example: a step reboots web1, web2 and web3 one at a time, with `max_failures: 0`, and web3 is offline. web3 is then "in doubt", so web1
 * waits while web3 is sent a probe: an order that runs the step's health check, or that changes nothing. If the probe passes, web3 is "up"
 * and web1 starts. If it fails, web3 is "down" and the step stops.
 *
 * Being offline only puts a member in doubt. Only the stored results of orders decide that it is down, so every server and every viewer
 * comes to the same conclusion, and a step that has ended stays ended.
 */
import { orderKey } from '../../../protocol/keys/index.ts';
import { isOk, isNodeWork, isSigned, concurrencyOf, type Step, type Work } from '../model/index.ts';
import { patchTask } from '../records/index.ts';
import type { OrderFacts, StateFacts } from './facts.ts';
import { wasNeverBegun } from './order-state.ts';
import { countsAsFailed, type TargetState } from './target-state.ts';
import * as words from './words.ts';

/** Larger steps do not check every member before each start, because the number of such orders grows quadratically. */
export const checkedMembersMax = 32;

type Disruption = Pick<Step, 'work' | 'reboot' | 'turn'>;

/** Whether the step reboots or patches. */
const isMaintenance = ({ work }: Disruption): boolean =>
  work.kind === 'reboot' || (work.kind === 'task' && work.name === patchTask);

/** A step with a turn (a permit that few nodes can hold at once) is assumed to disrupt its targets. */
export const takesMembersDown = (step: Disruption): boolean =>
  step.reboot !== undefined || step.turn !== undefined || isMaintenance(step);

export const isRolling = (step: Step): boolean =>
  takesMembersDown(step) && !step.noop && concurrencyOf(step) < step.targets.length;

export interface Probe {
  readonly key: string;
  readonly work: Work;
  readonly noop: boolean;
  /** The earliest cluster time to send it. 0: at once. */
  readonly atMs: number;
}

interface InDoubt {
  readonly kind: 'in doubt';
  readonly why: string;
  /** The probe to send. Absent if an order that will settle the doubt has already been sent. */
  readonly probe?: Probe;
}

interface Down {
  readonly kind: 'down';
  readonly why: string;
}

type Health = { readonly kind: 'up' } | InDoubt | Down;

const up: Health = { kind: 'up' };
const notResponding: InDoubt = { kind: 'in doubt', why: words.memberNotResponding };

/** Why a target must not start yet. */
interface Hold {
  readonly reason: string;
  readonly probes: readonly Probe[];
}

/** An order for the step's work that its member has not claimed (started) yet. */
export interface UnclaimedOrder {
  readonly key: string;
  /** Too many other members have gone down since the order was issued, so it must be withdrawn. */
  readonly isUnsafe: boolean;
}

/** The health of the members that are not working on the step now. It is built anew for each decision. */
export class RollingMembers {
  readonly #maxFailures: number;
  /** The members that are down or in doubt. */
  readonly #unhealthy = new Map<string, InDoubt | Down>();
  /** Members that have not started the step, and are offline or have let an order end unclaimed. */
  readonly #silent = new Set<string>();
  /** Silent members with an open order. They are in doubt too, but need no probe: claiming that order will show that they are up. */
  readonly #ordered = new Set<string>();
  readonly unclaimed: readonly UnclaimedOrder[];
  /** The indexes of targets that have claimed none of their orders so far, and are due to get another one. */
  readonly retrying: number[] = [];

  /**
   * `facts` has the run's stored orders. `states` and `firstOrderKeys` are parallel to `step.targets`: each target's state before this
   * decision starts any of them, and the key of its first order.
   */
  constructor(
    facts: StateFacts,
    step: Step,
    states: readonly TargetState[],
    firstOrderKeys: readonly string[],
  ) {
    this.#maxFailures = step.maxFailures ?? 0;
    const round = probeRoundOf(facts, states, firstOrderKeys);
    const unclaimedKeyByNode = new Map<string, string>();
    const offlineOrDown = new Set<string>();
    for (const [index, state] of states.entries()) {
      const node = step.targets[index] ?? '';
      const isOffline = facts.offline?.has(node) === true;
      const hasFinished = state.outcome !== undefined;
      if (!hasFinished) {
        const claim = claimStatusOf(facts, step, node);
        // The step itself has taken this member down, so its health does not matter.
        if (claim.kind === 'claimed') continue;
        if (isOffline || claim.missedOrders > 0) this.#silent.add(node);
        if (claim.kind === 'open order') {
          unclaimedKeyByNode.set(node, claim.key);
          this.#markOrdered(node);
          if (isOffline) offlineOrDown.add(node);
          continue;
        }
        if (state.attempt > 0) this.retrying.push(index);
      }
      const health = healthOf(facts, step, { node, state, round });
      if (health.kind === 'up') continue;
      this.#unhealthy.set(node, health);
      if (isOffline || health.kind === 'down') offlineOrDown.add(node);
    }
    this.unclaimed = [...unclaimedKeyByNode].map(([node, key]) => {
      const othersUnavailable = offlineOrDown.has(node) ? offlineOrDown.size - 1 : offlineOrDown.size;
      return { key, isUnsafe: othersUnavailable > this.#maxFailures };
    });
  }

  /** Whether the step could continue without one more member. */
  get toleratesAnotherDown(): boolean {
    return this.#unhealthy.size < this.#maxFailures;
  }

  /** Why no further target starts, if too many members are down. */
  get stopReason(): string | undefined {
    const down = [...this.#unhealthy].filter(([, { kind }]) => kind === 'down');
    const [first] = down;
    if (first === undefined || down.length <= this.#maxFailures) return undefined;
    const [node, { why }] = first;
    return words.memberIsDown(node, why, down.length - 1);
  }

  /** Why the target must wait, with the probes to send. Undefined if it may start; it is then recorded as having an order. */
  holdOrAdmit(node: string): Hold | undefined {
    const hold = this.#holdFor(node);
    if (hold === undefined) this.#markOrdered(node);
    return hold;
  }

  /** A target waits while too many other members would be down if all those in doubt turned out to be. */
  #holdFor(target: string): Hold | undefined {
    const inDoubt: (InDoubt & { readonly node: string })[] = [];
    let downCount = 0;
    for (const [node, health] of this.#unhealthy) {
      if (node === target) continue;
      if (health.kind === 'down') downCount += 1;
      else inDoubt.push({ node, ...health });
    }
    for (const node of this.#ordered) if (node !== target) inDoubt.push({ node, ...notResponding });

    const [first] = inDoubt;
    // With no member in doubt there is nothing to wait for. `stopReason` covers the members that are down.
    if (first === undefined) return undefined;
    if (downCount + inDoubt.length <= this.#maxFailures) return undefined;
    return {
      reason: words.waitsForMember(first.node, first.why, inDoubt.length - 1),
      probes: inDoubt.flatMap(({ probe }) => probe ?? []),
    };
  }

  /** Records that the member has an order for the step, which takes the place of a probe. */
  #markOrdered(node: string): void {
    this.#unhealthy.delete(node);
    if (this.#silent.has(node)) this.#ordered.add(node);
  }
}

/** Counts the starts and finishes of targets so far. The count is part of a probe's key, so each such event outdates all probes. */
const probeRoundOf = (
  facts: StateFacts,
  states: readonly TargetState[],
  firstOrderKeys: readonly string[],
): number => {
  let starts = 0;
  let finishes = 0;
  for (const [index, { outcome }] of states.entries()) {
    const firstOrder = facts.orders.get(firstOrderKeys[index] ?? '');
    if (firstOrder === undefined) continue;
    starts += 1;
    if (outcome !== undefined) finishes += 1;
  }
  return starts + finishes;
};

/** Whether a member has claimed an order for the step's work. `missedOrders` counts the orders that have ended unclaimed. */
type ClaimStatus =
  | { readonly kind: 'claimed' }
  | { readonly kind: 'open order'; readonly key: string; readonly missedOrders: number }
  | { readonly kind: 'no open order'; readonly missedOrders: number };

/** Reads the member's orders `STEP.1`, `STEP.2`, … up to the first one that it has not missed. */
const claimStatusOf = (facts: StateFacts, step: Step, node: string): ClaimStatus => {
  for (let missedOrders = 0; ; missedOrders += 1) {
    const key = orderKey(node, facts.id, `${step.name}.${missedOrders + 1}`);
    const order = facts.orders.get(key);
    if (order === undefined) return { kind: 'no open order', missedOrders };
    if (order.kind === 'offered') return { kind: 'open order', key, missedOrders };
    if (!wasNeverBegun(order)) return { kind: 'claimed' };
  }
};

interface Member {
  readonly node: string;
  readonly state: TargetState;
  readonly round: number;
}

const healthOf = (facts: StateFacts, step: Step, member: Member): Health => {
  const { attempt, reason = '', neverBegun } = member.state;
  // A member that is left out may well be in service, or not, so it is probed like one that has yet to start.
  if (countsAsFailed(member.state)) {
    // With a turn and no `maxFailures`, a member whose work has failed keeps that turn, which already holds the others back, so it is not
    // also counted as down.
    const reliesOnTurn = step.turn !== undefined && step.maxFailures === undefined;
    if (!reliesOnTurn || neverBegun === true) return { kind: 'down', why: reason };
    if (attempt > 0) return up;
  }
  return healthFromProbes(facts, step, member);
};

/**
 * The check that a probe of the member runs, if any. A step's check usually tests what its work has set up, so it applies only once that
 * work has succeeded. The check of a reboot or a patch tests general health, so it applies at any time.
 */
const checkForProbe = (step: Step, { outcome }: TargetState): Step['check'] => {
  const hasSucceeded = outcome !== undefined && isOk(outcome);
  return hasSucceeded || isMaintenance(step) ? step.check : undefined;
};

/** Replays the member's stored probes of this round. If none is running or shows it to be down, decides whether it needs another. */
const healthFromProbes = (facts: StateFacts, step: Step, { node, state, round }: Member): Health => {
  const check = checkForProbe(step, state);
  const isOffline = facts.offline?.has(node) === true;
  // This member is not working on the step, so only a missed order can be the reason for a planned retry (`next`).
  const hasMissedOrder = state.next !== undefined;
  const isSilent = isOffline || hasMissedOrder;
  const needsRoutineCheck = check !== undefined && step.targets.length <= checkedMembersMax;
  const { probeOrders, nextKey } = storedProbes(facts, step, node, round);

  let needsProbe = isSilent || needsRoutineCheck;
  let why = isSilent ? words.memberNotResponding : words.memberCheckRunning;
  let failedChecks = 0;
  let nextProbeAtMs = 0;
  for (const { kind, result, endedAtMs } of probeOrders) {
    if (result === undefined) {
      const hasResponded = kind !== 'offered' || failedChecks > 0;
      return hasResponded ? { kind: 'in doubt', why } : notResponding;
    }
    if (kind === 'withdrawn') {
      needsProbe = true;
      continue;
    }
    const cause = words.causeSentence(result.cause, result.outcome);
    if (kind === 'missed' || kind === 'lost') return { kind: 'down', why: cause };
    if (check === undefined || isOk(result.outcome)) {
      // The probe has passed: without a check, any response does. Another is needed only if the node is offline now.
      needsProbe = isOffline;
      continue;
    }
    why = words.checkFailed(cause);
    failedChecks += 1;
    if (failedChecks >= check.tries) return { kind: 'down', why };
    needsProbe = true;
    nextProbeAtMs = endedAtMs + check.trySleepMs;
  }

  if (!needsProbe) return up;
  const work = check?.work ?? reachabilityProbeWork(step);
  const probe = { key: nextKey, work, noop: check === undefined, atMs: nextProbeAtMs };
  return { kind: 'in doubt', why, probe };
};

/** The member's orders `STEP.probeROUND.1`, `STEP.probeROUND.2`, …, and the key that the next one would get. */
const storedProbes = (
  facts: StateFacts,
  step: Step,
  node: string,
  round: number,
): { readonly probeOrders: readonly OrderFacts[]; readonly nextKey: string } => {
  const probeOrders: OrderFacts[] = [];
  for (;;) {
    const key = orderKey(node, facts.id, `${step.name}.probe${round}.${probeOrders.length + 1}`);
    const order = facts.orders.get(key);
    if (order === undefined) return { probeOrders, nextKey: key };
    probeOrders.push(order);
  }
};

/**
 * The work of a probe without a check. It is sent with `noop`, and any response shows that the node is up, even a refusal. Signed work is
 * replaced with the command `true`, because the probe would use up its signature. So is an approval, which no node can execute.
 */
const reachabilityProbeWork = (step: Step): Work =>
  !isNodeWork(step.work) || isSigned(step) ? { kind: 'command', command: 'true' } : step.work;
