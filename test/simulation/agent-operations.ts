/** Draws the operations, values and preconditions that an agent writes. */
import {
  declareOperation,
  deleteOperation,
  rejectOperation,
  resolveOperation,
  touchOperation,
  type Operation,
} from '../../src/client/index.ts';
import type { Plan } from './plan.ts';
import type { Random } from './random.ts';

export class AgentOperations {
  readonly #agent: number;
  readonly #random: Random;
  readonly #valueBytesMax: number;
  readonly #hasSecrets: boolean;
  readonly #hasBriefValues: boolean;
  #count = 0;
  /** How often the agent was started. */
  lives = 0;
  /** The last generation and revision that the agent saw of each key, for preconditions. */
  readonly #seen = new Map<string, { readonly generation: number; readonly revision: number }>();

  constructor(agent: number, random: Random, { valueBytesMax, limits }: Plan) {
    this.#agent = agent;
    this.#random = random;
    this.#valueBytesMax = valueBytesMax;
    this.#hasBriefValues = limits?.hasBriefValues === true;
    this.#hasSecrets = limits?.hasSecrets === true;
  }

  saw(key: string, seen: { readonly generation: number; readonly revision: number }): void {
    this.#seen.set(key, seen);
  }

  /** undefined if the agent never saw this key. */
  generationOf(key: string): number | undefined {
    return this.#seen.get(key)?.generation;
  }

  /** A value that was never written before. */
  value(): string {
    this.#count += 1;
    const filler = this.#random.whole(0, this.#valueBytesMax);
    return `${this.#agent}.${this.lives}.${this.#count}${filler > 8 ? ` ${'x'.repeat(filler)}` : ''}`;
  }

  /** A write that succeeds whatever the key has now. */
  replacement(key: string): Operation {
    return resolveOperation(key, this.value(), { supersede: true, sensitive: this.#hasSecrets });
  }

  operation(key: string): Operation {
    const random = this.#random;
    const [ttlShare, ttlMsMin, ttlMsMax] = this.#hasBriefValues ? [0.7, 10, 200] : [0.3, 300, 6000];
    const ttl = random.chance(ttlShare) ? { ttlMs: random.whole(ttlMsMin, ttlMsMax) } : {};
    const conditions = random.chance(0.15) ? this.#conditions(key) : {};
    const draw = random.next();
    const sensitive = this.#hasSecrets && draw < 0.1;
    if (draw < 0.33)
      return resolveOperation(key, this.value(), { supersede: true, sensitive, ...ttl, ...conditions });
    if (draw < 0.53) return resolveOperation(key, this.value(), { ...ttl, ...conditions });
    if (draw < 0.76) {
      return declareOperation(key, {
        renew: random.chance(0.6),
        tied: random.chance(0.5),
        ...(random.chance(0.4) && { deadlineMs: random.whole(200, 6000) }),
        ...conditions,
      });
    }
    if (draw < 0.84) {
      return rejectOperation(key, { code: 'FAILED', supersede: random.chance(0.5), ...ttl, ...conditions });
    }
    if (draw < 0.93) return deleteOperation(key, conditions);
    return touchOperation(key, random.whole(300, 6000), conditions);
  }

  #conditions(key: string): { ifRevision?: number; ifGeneration?: number; ifAbsent?: boolean } {
    const seen = this.#seen.get(key);
    const draw = this.#random.next();
    if (draw < 0.3 || seen === undefined) return { ifAbsent: true };
    return draw < 0.65 ? { ifRevision: seen.revision } : { ifGeneration: seen.generation };
  }
}
