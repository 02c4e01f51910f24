/**
 * One await for explicit keys, and the rules for when it completes.
 *
 * An await lists alternatives: `[[a, b], [a, c]]` waits for a and b, or for a and c. An alternative is complete when all its keys have
 * usable values: ones that have not expired, and whose generation is at least `leastGeneration`.
 */
import type { Future } from '../../protocol/index.ts';
import type { FeedSource } from './types.ts';
import type { Connection, FeedRequest } from './subscription.ts';

/** How an await ends. */
export interface Verdict {
  /** The index of the first complete alternative, or of the one with the rejected future. */
  readonly alternative: number;
  /** The values that satisfy the await, or the one rejected future that makes it fail. */
  readonly futures: readonly Future[];
}

type Alternatives = readonly (readonly string[])[];

/** What an await waits for, and which of its keys have a usable value at present. */
interface Condition {
  readonly alternatives: Alternatives;
  readonly leastGeneration: number;
  /** How many alternatives must be complete. `undefined`: one, and a rejection ends the await at once. */
  readonly atLeast: number | undefined;
  /** Whether each slot's key has a usable value. A slot is an index into the flattened alternatives, so `[[a, b], [a, c]]` has four. */
  readonly isSlotSatisfied: boolean[];
  /** For each alternative: how many of its slots have no usable value yet. */
  readonly missingCounts: number[];
}

/** The usual await is for one key in any generation. Its condition is stored as just that key, which saves 300 bytes of arrays. */
type SingleKey = string;

const isSingleKey = (condition: SingleKey | Condition): condition is SingleKey =>
  typeof condition === 'string';

const conditionOf = (
  alternatives: Alternatives,
  leastGeneration: number,
  atLeast: number | undefined,
): SingleKey | Condition => {
  const onlyAlternative = alternatives.length === 1 ? alternatives[0] : undefined;
  const onlyKey = onlyAlternative?.length === 1 ? onlyAlternative[0] : undefined;
  if (onlyKey !== undefined && leastGeneration === 0) return onlyKey;
  return {
    alternatives,
    leastGeneration,
    atLeast,
    isSlotSatisfied: alternatives.flatMap((keys) => keys.map(() => false)),
    missingCounts: alternatives.map((keys) => keys.length),
  };
};

/** What an await waits for, as its request has it. */
export interface WaitDescription {
  /** Empty if there is a pattern. */
  readonly alternatives: Alternatives;
  readonly leastGeneration?: number;
  readonly atLeast?: number;
  readonly pattern?: string;
}

/**
 * One await. `noteChange` cheaply counts which keys have values, and reports when the await seems complete. `evaluate` then reads all keys
 * again and decides, because a value can pass its expiry time before the store reports that as a change.
 */
export class Wait implements FeedRequest {
  readonly connection: Connection;
  readonly request: number;
  readonly #condition: SingleKey | Condition;
  /** Cluster time when the await arrived. In seconds, which fit into a small integer: milliseconds would take 16 bytes more. */
  readonly sinceS: number;
  /**
   * The feed sets this. An await is `routed` once it is registered for the changes of its keys, and `queued` while an `evaluate` is due.
   * One field uses 16 bytes less than three booleans.
   */
  phase: 'new' | 'queued' | 'routed' | 'routed_and_queued' | 'over' = 'new';

  constructor(
    connection: Connection,
    request: number,
    alternatives: Alternatives,
    leastGeneration: number,
    atLeast: number | undefined,
    nowMs: number,
  ) {
    this.connection = connection;
    this.request = request;
    this.sinceS = Math.floor(nowMs / 1000);
    this.#condition = conditionOf(alternatives, leastGeneration, atLeast);
  }

  /** The await has been answered or cancelled. */
  get over(): boolean {
    return this.phase === 'over';
  }

  end(): void {
    this.phase = 'over';
  }

  get isRouted(): boolean {
    return this.phase === 'routed' || this.phase === 'routed_and_queued';
  }

  get isQueued(): boolean {
    return this.phase === 'queued' || this.phase === 'routed_and_queued';
  }

  get keyCount(): number {
    return isSingleKey(this.#condition) ? 1 : this.#condition.isSlotSatisfied.length;
  }

  describe(): WaitDescription {
    const condition = this.#condition;
    if (isSingleKey(condition)) return { alternatives: [[condition]] };
    const { alternatives, leastGeneration, atLeast } = condition;
    return {
      alternatives,
      ...(leastGeneration > 0 && { leastGeneration }),
      ...(atLeast !== undefined && { atLeast }),
    };
  }

  /** Visits the key of each slot, so a key can be visited more than once. */
  eachKey(visit: (key: string) => void): void {
    if (isSingleKey(this.#condition)) visit(this.#condition);
    else for (const keys of this.#condition.alternatives) for (const key of keys) visit(key);
  }

  /** Reads all keys as they are at `nowMs` and corrects the counters. Returns how the await ends, if it does. */
  evaluate(source: FeedSource, nowMs: number): Verdict | undefined {
    const condition = this.#condition;
    if (isSingleKey(condition)) {
      const future = freshOf(condition, source, nowMs);
      const ends = future !== undefined && (this.isSatisfiedBy(future) || this.isRejectedBy(future));
      return ends ? { alternative: 0, futures: [future] } : undefined;
    }
    let slot = 0;
    const complete: Verdict[] = [];
    const rejected: Verdict[] = [];
    for (const [alternative, keys] of condition.alternatives.entries()) {
      const futures: Future[] = [];
      let rejection: Future | undefined;
      for (const key of keys) {
        const future = freshOf(key, source, nowMs);
        const isSatisfied = this.isSatisfiedBy(future);
        updateSlot(condition, slot, alternative, isSatisfied);
        slot += 1;
        if (future === undefined) continue;
        if (isSatisfied) futures.push(future);
        else if (this.isRejectedBy(future)) rejection ??= future;
      }
      if (futures.length === keys.length) complete.push({ alternative, futures });
      if (rejection !== undefined) rejected.push({ alternative, futures: [rejection] });
    }
    return verdictOf(condition, complete, rejected);
  }

  /** Call it for a change of one of its keys. Returns whether the await may be complete now. */
  noteChange(key: string, future: Future | undefined): boolean {
    const isSatisfied = this.isSatisfiedBy(future);
    const condition = this.#condition;
    if (isSingleKey(condition)) return isSatisfied;
    let completeCount = 0;
    let slot = 0;
    for (let alternative = 0; alternative < condition.alternatives.length; alternative += 1) {
      for (const candidate of condition.alternatives[alternative] ?? []) {
        if (candidate === key) updateSlot(condition, slot, alternative, isSatisfied);
        slot += 1;
      }
      if (condition.missingCounts[alternative] === 0) completeCount += 1;
    }
    return completeCount >= (condition.atLeast ?? 1);
  }

  /** Whether the future has a usable value. The caller must have applied its TTL, with `source.fresh`. */
  isSatisfiedBy(future: Future | undefined): boolean {
    return (
      future !== undefined && future.state === 'resolved' && hasRequiredGeneration(future, this.#condition)
    );
  }

  isRejectedBy(future: Future): boolean {
    return future.state === 'rejected' && hasRequiredGeneration(future, this.#condition);
  }
}

/** The await's result, or undefined if it must keep waiting. The first complete alternative wins over a rejected one. */
const verdictOf = (
  { alternatives, atLeast }: Condition,
  complete: readonly Verdict[],
  rejected: readonly Verdict[],
): Verdict | undefined => {
  const [first] = complete;
  if (atLeast === undefined) return first ?? rejected[0];
  if (first !== undefined && complete.length >= atLeast) {
    // A key can be in several alternatives.
    const futuresByKey = new Map<string, Future>();
    for (const { futures } of complete) for (const future of futures) futuresByKey.set(future.key, future);
    return { alternative: first.alternative, futures: [...futuresByKey.values()] };
  }
  const canStillComplete = alternatives.length - rejected.length >= atLeast;
  return canStillComplete ? undefined : rejected[0];
};

const hasRequiredGeneration = ({ generation }: Future, condition: SingleKey | Condition): boolean =>
  isSingleKey(condition) || generation >= condition.leastGeneration;

/** The key's future as of `nowMs`: expired if its TTL has ended. */
const freshOf = (key: string, source: FeedSource, nowMs: number): Future | undefined => {
  const present = source.get(key);
  const future = present === undefined ? undefined : source.fresh(present, nowMs);
  return future;
};

const updateSlot = (
  { isSlotSatisfied, missingCounts }: Condition,
  slot: number,
  alternative: number,
  isSatisfied: boolean,
): void => {
  if (isSlotSatisfied[slot] === isSatisfied) return;
  isSlotSatisfied[slot] = isSatisfied;
  missingCounts[alternative] = (missingCounts[alternative] ?? 0) + (isSatisfied ? -1 : 1);
};
