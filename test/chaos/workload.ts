/** Draws the keys and the writes of the load. All clients write to the same keys. */
import {
  declareOperation,
  deleteOperation,
  rejectOperation,
  resolveOperation,
  touchOperation,
  type Operation,
} from '../../src/client/index.ts';
import type { HistorySeen, HistoryWrite, HistoryWritten } from '../history/index.ts';

/** Clients use a set of keys for this long, and then the next one. So the history of a key stays short enough to check. */
const epochMs = 3_000;
const keysPerEpoch = 16;
/** A few keys are used all the time, so that their histories span many faults. */
const steadyKeys = 4;
const steadyShare = 0.02;

type Last = HistorySeen | HistoryWritten;

export class KeySpace {
  readonly #startedMs: number;
  /** The last state of each key that any client saw, for preconditions that may hold. */
  readonly #last = new Map<string, Last>();

  constructor(startedMs: number) {
    this.#startedMs = startedMs;
  }

  draw(random: () => number, nowMs: number): string {
    if (random() < steadyShare) return `chaos/steady/${Math.floor(random() * steadyKeys)}`;
    const epoch = Math.floor((nowMs - this.#startedMs) / epochMs);
    return `chaos/${epoch}/${Math.floor(random() * keysPerEpoch)}`;
  }

  saw(key: string, seen: Last): void {
    this.#last.set(key, seen);
  }

  last(key: string): Last | undefined {
    return this.#last.get(key);
  }
}

const preconditions = (
  random: () => number,
  last: Last | undefined,
): Pick<HistoryWrite, 'ifRevision' | 'ifGeneration' | 'ifAbsent'> => {
  const kind = random();
  if (last === undefined || last.state === 'absent') return kind < 0.3 ? { ifAbsent: true } : {};
  if (kind < 0.15) return { ifRevision: last.revision };
  if (kind < 0.3) return { ifGeneration: last.generation };
  return {};
};

const durationMs = (random: () => number): number => 300 + Math.floor(random() * 1500);

/** `label` is unique to this write. */
export const drawWrite = (
  random: () => number,
  key: string,
  label: string,
  last: Last | undefined,
): Operation => {
  const kind = random();
  const conditions = preconditions(random, last);
  const ttl = random() < 0.1 ? { ttlMs: durationMs(random) } : {};
  if (kind < 0.2) {
    return declareOperation(key, {
      tied: false,
      renew: random() < 0.3,
      ...(random() < 0.2 ? { deadlineMs: durationMs(random) } : {}),
      ...conditions,
    });
  }
  const supersede = random() < 0.4;
  if (kind < 0.75) return resolveOperation(key, label, { supersede, ...ttl, ...conditions });
  if (kind < 0.85) return rejectOperation(key, { code: 'GIVEN_UP', supersede, ...ttl, ...conditions });
  if (kind < 0.93) return touchOperation(key, durationMs(random), conditions);
  return deleteOperation(key, conditions);
};
