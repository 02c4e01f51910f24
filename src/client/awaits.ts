/**
 * Builds await requests, and converts their answers to results.
 *
 * A request has either a key pattern or alternatives. An alternative is a set of keys, and is complete when all of them are resolved.
 */
import type { Wait } from '../protocol/waiting/index.ts';
import type { AnswerBody, Future, RequestOf } from '../protocol/index.ts';
import type { BlockingOptions } from './blocking.ts';
import { FutureRejectedError } from './base/index.ts';
import { unexpectedAnswer } from './requests.ts';
import type { RequestOptions } from './requests.ts';

export interface AwaitOptions extends RequestOptions {
  /** Ignore earlier generations. */
  readonly leastGeneration?: number;
  /**
   * True promises that this client settles nothing until the await ends. The cluster can then detect deadlocks, and one of the
   * waiters gets a CircularWaitError within a second. If only some of the client's keys are blocked, list them in `owes`.
   */
  readonly blocking?: boolean | BlockingOptions;
}

export interface AwaitManyOptions extends AwaitOptions {
  /** How many keys must have values, or how many alternatives must be complete. Default 1. */
  readonly atLeast?: number;
}

/** Several sets of keys. The await ends when all keys of one set are resolved. A single key is a set of one. */
export interface Alternatives {
  readonly anyOf: readonly (string | readonly string[])[];
}

/** One future for each key, in their order: for `['a', 'b']` a pair. */
export type FutureOfEach<Keys extends readonly string[]> = { readonly [Index in keyof Keys]: Future };

export interface AwaitedAlternative {
  /** The index of the alternative. */
  readonly alternative: number;
  /** In the order of the alternative's keys. */
  readonly futures: readonly Future[];
}

type KeySets = readonly (readonly string[])[];
type AwaitRequest = RequestOf<'await'>;

export const keySetsOf = ({ anyOf }: Alternatives): KeySets =>
  anyOf.map((set) => (typeof set === 'string' ? [set] : set));

/** A request that waits for the first complete set. */
export function awaitFirstRequest(sets: KeySets, { leastGeneration }: AwaitOptions): AwaitRequest {
  const alternatives = sets.map((set) => [...set]);
  return { kind: 'await', alternatives, ...(leastGeneration === undefined ? {} : { leastGeneration }) };
}

/** A request that waits for `atLeast` complete sets. */
export const awaitSomeRequest = (sets: KeySets, options: AwaitManyOptions): AwaitRequest => ({
  ...awaitFirstRequest(sets, options),
  atLeast: options.atLeast ?? 1,
});

/** A request that waits for `atLeast` resolved keys that match the pattern. It has no sets. */
export const awaitPatternRequest = (pattern: string, options: AwaitManyOptions): AwaitRequest => ({
  ...awaitSomeRequest([], options),
  pattern,
});

/** Converts the request to an entry of a waiting record, which the client publishes so that the cluster can detect deadlocks. */
export function toWaitingRecordEntry({
  alternatives,
  pattern,
  atLeast,
  leastGeneration,
}: AwaitRequest): Wait {
  const thresholds = {
    ...(atLeast !== undefined && { atLeast }),
    ...(leastGeneration !== undefined && { leastGeneration }),
  };
  return pattern === undefined
    ? { kind: 'sets', sets: alternatives, ...thresholds }
    : { kind: 'pattern', pattern, ...thresholds };
}

/** Converts the answer to an await. Throws FutureRejectedError if one of its futures was rejected. */
export function toAwaitedAlternative(body: AnswerBody): AwaitedAlternative {
  if (body.kind !== 'awaited') throw unexpectedAnswer(body, 'awaited');
  const rejected = body.futures.find((future) => future.state === 'rejected');
  if (rejected !== undefined) {
    const rejection = rejected.rejection ?? { code: 'REJECTED', message: '' };
    throw new FutureRejectedError(rejected.key, rejection, rejected.generation, rejected.producer);
  }
  return { alternative: body.alternative, futures: body.futures };
}

export const toAwaitedFutures = (body: AnswerBody): readonly Future[] => toAwaitedAlternative(body).futures;

export function toAwaitedFuture(body: AnswerBody): Future {
  const [future] = toAwaitedFutures(body);
  if (future === undefined) throw unexpectedAnswer(body, 'one future');
  return future;
}

/** Finds the complete alternatives in the answer to `awaitSomeRequest`, which has their futures in one flat list. */
export function toCompleteAlternatives(
  alternatives: KeySets,
  body: AnswerBody,
): readonly AwaitedAlternative[] {
  const byKey = new Map(toAwaitedFutures(body).map((future) => [future.key, future]));
  return alternatives.flatMap((keys, alternative) => {
    const futures = keys.flatMap((key) => byKey.get(key) ?? []);
    return futures.length === keys.length ? [{ alternative, futures }] : [];
  });
}
