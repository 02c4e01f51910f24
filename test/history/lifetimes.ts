/** When the TTL of a value has certainly ended by the history's clock, according to the writes that set it. */
import type { Evidence } from './evidence.ts';
import { append, HighWater } from './lists.ts';

interface KeyLifetimes {
  /** By generation: the latest end that the writes called before a time have set. */
  readonly ends: ReadonlyMap<number, HighWater>;
  /** From then on, an unanswered write may renew any generation at any time. */
  readonly unknownFromMs: number;
}

export class Lifetimes {
  readonly #evidence: Evidence;
  readonly #keys = new Map<string, KeyLifetimes>();

  constructor(evidence: Evidence) {
    this.#evidence = evidence;
  }

  /** Considers the writes that were called up to `atMs`. Undefined if the history does not tell. */
  endOf(key: string, generation: number, atMs: number): number | undefined {
    let lifetimes = this.#keys.get(key);
    if (lifetimes === undefined) this.#keys.set(key, (lifetimes = this.#lifetimesOf(key)));
    const endMs = lifetimes.ends.get(generation)?.before(atMs + 1) ?? -Infinity;
    return endMs === -Infinity || lifetimes.unknownFromMs <= atMs ? undefined : endMs;
  }

  #lifetimesOf(key: string): KeyLifetimes {
    const writes = this.#evidence.writes(key);
    const grants = new Map<number, { atMs: number; value: number }[]>();
    const answeredValues = new Set(
      writes.flatMap(({ input, output }) => (output === 'unknown' ? [] : (input.value ?? []))),
    );
    let unknownFromMs = Infinity;
    for (const { source, input, output } of writes) {
      if (input.ttlMs === undefined) continue;
      const { callMs, returnMs = Infinity } = source;
      if (output !== 'unknown')
        append(grants, output.generation, {
          atMs: callMs,
          value: this.#afterRestores(callMs, returnMs + input.ttlMs),
        });
      else if (input.kind === 'touch' || answeredValues.has(input.value ?? ''))
        unknownFromMs = Math.min(unknownFromMs, callMs);
    }
    const ends = new Map([...grants].map(([generation, list]) => [generation, new HighWater(list)]));
    return { ends, unknownFromMs };
  }

  /** A restored value has what was left of its TTL at the snapshot. */
  #afterRestores(callMs: number, endMs: number): number {
    return this.#evidence.eras.restores.reduce(
      (end, { saveMs, lostMs, endMs: servesMs }) =>
        callMs <= lostMs && end >= saveMs ? end + servesMs - saveMs : end,
      endMs,
    );
  }
}
