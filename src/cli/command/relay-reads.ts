/**
 * Keeps a command from taking a cached value for the current one. In an outage the relay's routes answer from the cache, so the command
 * discards such an answer, and asks again until its time limit.
 */
import { setTimeout as sleep } from 'node:timers/promises';
import { FuturestoreError } from '../../protocol/index.ts';
import { stayedConnected, type RelayConnection } from './relay-connection.ts';
import type { JsonFuture } from './relay-json.ts';

/** The response to a read. */
export interface ReadAnswer {
  readonly future?: JsonFuture;
  readonly futures?: readonly JsonFuture[];
  readonly from?: 'cache';
}

export interface ReadLimits {
  /** Absent: no limit. */
  readonly timeoutMs?: number | undefined;
  readonly signal?: AbortSignal | undefined;
}

const retryMs = 250;

export const futuresOf = ({ future, futures = [] }: ReadAnswer): readonly JsonFuture[] =>
  future === undefined ? futures : [future];

/** Calls `ask`, with the time that is left, until its answer is current. */
export const currentAnswer = async (
  ask: (timeoutMs: number | undefined) => Promise<ReadAnswer>,
  connection: () => Promise<RelayConnection>,
  { timeoutMs, signal }: ReadLimits,
): Promise<ReadAnswer> => {
  const endMs = performance.now() + (timeoutMs ?? Infinity);
  const leftMs = (): number => Math.ceil(endMs - performance.now());
  let before: RelayConnection | undefined;
  for (let limitMs = timeoutMs; ; limitMs &&= Math.max(1, leftMs())) {
    const answer = await ask(limitMs);
    if (answer.from !== 'cache') return answer;
    const after = await connection();
    if (stayedConnected(before, after)) return answer;
    before = after;
    if (after.connected) continue;
    if (leftMs() <= 0) throw onlyCachedError(answer, after);
    await sleep(Math.min(retryMs, leftMs()), undefined, { signal });
  }
};

const onlyCachedError = (answer: ReadAnswer, { last_error: error }: RelayConnection): FuturestoreError => {
  const why = error === undefined ? '' : ` (${error.message})`;
  const text =
    `the relay reaches no server${why}, and its cached value of ${futuresOf(answer)[0]?.key ?? 'the key'} may be outdated: ` +
    'try again later, or read that value with get --stale or await --stale';
  return new FuturestoreError('UNAVAILABLE', text);
};
