/**
 * The state of an order, decoded from its result future. Readers use this state, and only this file knows how it is stored.
 *
 * offered → claimed → started → ended or lost. An order that never runs is withdrawn, missed or refused instead.
 */
import { withoutColours } from '../../../lib/text/index.ts';
import { noBytes } from '../../../lib/values/index.ts';
import { orchestratorName } from '../../../protocol/events/index.ts';
import { rejectionCodes, type Future } from '../../../protocol/index.ts';
import { interruptsRelay, type Order, type OrderResult } from '../model/index.ts';
import { readOrderResult } from '../records/index.ts';
import * as words from './words.ts';

interface Open {
  readonly result?: undefined;
  readonly endedAtMs?: undefined;
}

interface Finished {
  readonly result: OrderResult;
  /** Cluster time. */
  readonly endedAtMs: number;
  readonly begunAtMs?: undefined;
}

type OpenOrderState =
  /** It waits for its node. `isMissedLater`: this is a past state, and the node never claimed it. */
  | (Open & { readonly kind: 'offered'; readonly begunAtMs?: undefined; readonly isMissedLater?: true })
  /** `claimed`: the node prepares it. `started`: the work may have begun, so it is never started again. */
  | (Open & { readonly kind: 'claimed' | 'started'; readonly begunAtMs: number });

export type FinishedOrderState =
  /** It was taken back before its work began. The node gets another order, and this one is no attempt. */
  | (Finished & { readonly kind: 'withdrawn' })
  /** The orchestrator ended it before the node had claimed it. */
  | (Finished & { readonly kind: 'missed' })
  /** The relay does not accept this work, usually because of its profile. */
  | (Finished & { readonly kind: 'refused' })
  /** The work's outcome is unknown. `mayStillRun`: the node's session expired, so nobody has seen the work stop. */
  | (Finished & { readonly kind: 'lost'; readonly mayStillRun: boolean })
  /** Any other end, including a cancellation. */
  | (Finished & { readonly kind: 'ended' });

export type OrderState = OpenOrderState | FinishedOrderState;

/** The node has taken the order, and has not finished it. */
export const isInProgress = ({ kind }: OrderState): boolean => kind === 'claimed' || kind === 'started';

/** The order has finished without the node's verdict, and nothing ran. */
export const wasNeverBegun = ({ kind }: OrderState): boolean => kind === 'withdrawn' || kind === 'missed';

/** False only if it is certain that nothing has run or will run. A node can claim an offered order at any moment. */
export const mayBegin = (state: OrderState): boolean =>
  state.kind === 'offered' ? state.isMissedLater !== true : !wasNeverBegun(state);

/** The order's status, in the words of a target's status. */
export const orderStatusOf = (state: OrderState): OrderResult['outcome'] | 'ordered' | 'working' =>
  state.result?.outcome ?? (state.kind === 'offered' ? 'ordered' : 'working');

/** The state of an order that has this result. `producer` is that of the result's future. */
export const finishedOrderState = (
  result: OrderResult,
  endedAtMs: number,
  producer?: string,
): FinishedOrderState => {
  const { outcome, refusal, isWithdrawn, wasLost } = result;
  if (isWithdrawn === true) return { kind: 'withdrawn', result, endedAtMs };
  // A node becomes the producer with its claim. The orchestrator is the producer only if there was none, or if it overwrote the result
  // of a lost node.
  if (producer === orchestratorName && wasLost !== true) return { kind: 'missed', result, endedAtMs };
  if (outcome === 'lost') return { kind: 'lost', mayStillRun: false, result, endedAtMs };
  return { kind: outcome === 'failed' && refusal !== undefined ? 'refused' : 'ended', result, endedAtMs };
};

/** Whether the result was rejected because its node's session expired. Needs no value, unlike `orderStateOf`. */
export const isResultOfLostNode = ({ rejection }: Future): boolean =>
  rejection?.code === rejectionCodes.producerLost;

const resultWith = (outcome: OrderResult['outcome'], cause: string): OrderResult => ({
  outcome,
  cause,
  runs: [],
});

const resultIn = ({ state, value = noBytes, rejection }: Future): OrderResult => {
  if (state === 'resolved') {
    const read = readOrderResult(value);
    if (!read.ok) return resultWith('failed', words.unreadable('result', read.problem));
    const { cause, runs } = read.value;
    // The parsed list has room for 16 more ids, in each of a run's thousands of results.
    const result = runs.length === 0 ? read.value : { ...read.value, runs: runs.slice() };
    // A task's error and Puppet's messages can have colours.
    return cause === undefined ? result : { ...result, cause: withoutColours(cause) };
  }
  if (rejection?.code === rejectionCodes.deadlineExceeded) return resultWith('timed_out', rejection.message);
  return resultWith('failed', rejection?.message ?? words.resultExpired);
};

/** `result` is the order's result future, if there is one. */
export const orderStateOf = (result: Future | undefined): OrderState => {
  if (result === undefined) return { kind: 'offered' };
  const { state, changedAtMs, deadlineAtMs, producer } = result;
  // The start is marked with a deadline that never comes, because policies allow no other change to a pending result.
  if (state === 'pending')
    return { kind: deadlineAtMs === undefined ? 'claimed' : 'started', begunAtMs: changedAtMs };
  if (!isResultOfLostNode(result)) return finishedOrderState(resultIn(result), changedAtMs, producer);
  const lost = resultWith('lost', words.nodeLost);
  return { kind: 'lost', mayStillRun: true, result: lost, endedAtMs: changedAtMs };
};

/** The order makes the cause of a loss more precise. Any other state is returned as it is. */
export const withCauseOfLoss = (state: OrderState, order: Order | undefined): OrderState => {
  if (state.kind !== 'lost' || !state.mayStillRun) return state;
  const cause =
    order !== undefined && interruptsRelay(order) ? words.relayDidNotReturn(order) : words.nodeLost;
  return { ...state, result: resultWith('lost', cause) };
};
