/**
 * Reads and writes the futures of a node's turn, through a client or a relay.
 *
 * A turn is a named permit that only a limited number of nodes can hold at once. A node writes a request, and the orchestrator grants it.
 * One program of the node uses the turn at a time. A program is "busy" while it waits for another one of its node, and "queued" while the
 * node waits for the grant.
 */
import { errorDefinitions, FuturestoreError } from '../protocol/index.ts';
import type { Future, Operation, OperationResult } from '../protocol/index.ts';
import {
  turnAtWorkKey,
  turnGrantedKey,
  turnKey,
  turnPlanKey,
  turnWaitReasonKey,
} from '../protocol/keys/index.ts';
import type { NodeTurn, TurnOutcome, TurnStep } from '../protocol/waiting/index.ts';
import { textOf } from './values.ts';

/** Access to the store, as a client or a relay provides it. */
export interface TurnPort {
  get(key: string): Promise<Future | undefined>;
  /** Applies the operations atomically. Without it they are written one by one, and a crash can come between two of them. */
  batch?(operations: readonly Operation[]): Promise<unknown>;
  write(operation: Operation): Promise<OperationResult>;
  /** Waits until the future is resolved in this generation or a later one. `signal`: the answer is no longer needed. */
  settled(key: string, leastGeneration: number, signal?: AbortSignal): Promise<unknown>;
  pause(ms: number, signal?: AbortSignal): Promise<void>;
}

/** What `advanceTurn` needs. For a port without `batch`, use `sequentialBatch`. */
export type TurnStore = Pick<TurnPort, 'get'> & Required<Pick<TurnPort, 'batch'>>;

export type TurnName = Pick<NodeTurn, 'node' | 'turn'>;

/** The delay before a failed request is retried. */
export const turnRetryMs = 1000;
/** How often a program checks whether another one of its node has finished. */
export const turnBusyMs = 1000;
/** How often a queued program checks that its request still exists. A restore or another program can remove it without notice. */
export const turnQueuedMs = 5000;

const codeOf = (error: unknown): string => (error instanceof FuturestoreError ? error.code : '');

const unknownOutcomeCodes: ReadonlySet<string> = new Set([
  'SESSION_EXPIRED',
  'STALE_REQUEST',
  'OUTCOME_UNKNOWN',
]);

/** Whether a failed read or write can succeed when it is repeated. */
export const isTransient = (error: unknown): error is FuturestoreError =>
  error instanceof FuturestoreError &&
  (errorDefinitions[error.code].retryable || unknownOutcomeCodes.has(error.code));

/**
 * Reads the node's four futures for the turn: its `request`, the grant (`granted`), the status of the program that uses it (`atWork`), and
 * the request of a `plan`.
 */
export const readNodeTurn = async (store: Pick<TurnStore, 'get'>, name: TurnName): Promise<NodeTurn> => {
  const { node, turn } = name;
  const keys = [turnKey, turnGrantedKey, turnAtWorkKey, turnPlanKey].map((keyOf) => keyOf(node, turn));
  const [request, granted, atWork, plan] = await Promise.all(keys.map((key) => store.get(key)));
  return { node, turn, request, granted, atWork, plan };
};

/** Reads the turn's futures and writes what `decide` returns, until that is an outcome. After any error it can be called again. */
export const advanceTurn = async (
  store: TurnStore,
  name: TurnName,
  decide: (view: NodeTurn) => TurnStep | Promise<TurnStep>,
): Promise<TurnOutcome> => {
  for (;;) {
    const step = await decide(await readNodeTurn(store, name));
    if (step.kind !== 'write') return step;
    try {
      await store.batch(step.operations);
    } catch (error) {
      // A failed precondition means that the futures have changed, so read them again.
      if (codeOf(error) !== 'PRECONDITION_FAILED') throw error;
    }
  }
};

/** Explains the outcome `busy`. `order` is the order that blocks the turn, or undefined if another program blocks it. */
export const whyBusy = (node: string, order: string | undefined): string =>
  order === undefined
    ? `another program on ${node} is using the turn`
    : `the order ${order} was cancelled, timed out or lost, but is still running`;

/** The orchestrator's explanation of why the node is still queued. For a new request (`isNew`), a missing explanation is normal. */
export const whyQueued = async (
  store: Pick<TurnStore, 'get'>,
  { node, turn }: TurnName,
  isNew = false,
): Promise<string> => {
  const explanationFuture = await store.get(turnWaitReasonKey(node, turn));
  if (explanationFuture?.state === 'resolved') return textOf(explanationFuture);
  return isNew
    ? 'the request is queued'
    : 'no server has answered the request: check the leader with futurestore status';
};

/**
 * Whether a retried write has failed as it would if its earlier attempt had succeeded. Another program may have changed the key instead.
 * It is still safe to continue with the batch, because its conditional write of the turn's request then fails, too.
 */
const looksAlreadyApplied = (error: unknown): boolean =>
  ['PRECONDITION_FAILED', 'NOT_FOUND'].includes(codeOf(error));

/** Emulates `batch` for ports that lack it. `pauseOrThrow` waits after a transient error, and rethrows any other. */
export const sequentialBatch =
  (port: Pick<TurnPort, 'write'>, pauseOrThrow: (error: unknown) => Promise<void>): TurnStore['batch'] =>
  async (operations) => {
    for (const operation of operations) {
      let isRetry = false;
      for (;;) {
        try {
          await port.write(operation);
          break;
        } catch (error) {
          if (isRetry && looksAlreadyApplied(error)) break;
          await pauseOrThrow(error);
          isRetry = true;
        }
      }
    }
  };
