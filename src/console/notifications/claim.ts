/**
 * A lock that lets only one console deliver notifications to a destination. A console holds it by declaring a future, and loses it when
 * that future is no longer pending. The servers reject the future when the console's session is lost, or at its deadline. The deadline
 * frees the claim of a console that hangs, or that never learned that its write succeeded.
 */
import { declareOperation, deleteOperation } from '../../client/index.ts';
import { hasErrorCode } from '../../protocol/index.ts';
import { destinationKey, timeoutMs, type NotifyClient } from './outbox.ts';

const leaseMs = 30_000;
/** The claim is extended when less time remains, so that it outlasts an election. */
const remainingMsMin = 20_000;

export class Claim {
  readonly #key: string;
  /** The generation of the future that this console last declared. */
  #ownGeneration: number | undefined;

  constructor(destination: string) {
    this.#key = destinationKey(destination, 'claim');
  }

  /** Takes or extends the claim, and returns its generation. Undefined: another console has it. */
  async hold(client: NotifyClient, nowMs: number): Promise<number | undefined> {
    const current = await client.get(this.#key, { timeoutMs });
    const isHeld = current?.state === 'pending';
    if (isHeld) {
      if (current.generation !== this.#ownGeneration) return undefined;
      const remainingMs = (current.deadlineAtMs ?? 0) - nowMs;
      if (remainingMs >= remainingMsMin) return current.generation;
    }
    // Declaring our own pending future extends its deadline. For a free claim, `renew` starts the future's next generation.
    const condition = current === undefined ? { ifAbsent: true } : { ifGeneration: current.generation };
    const operation = declareOperation(this.#key, { ...condition, renew: !isHeld, deadlineMs: leaseMs });
    try {
      const [result] = (await client.batch([operation], { timeoutMs })).results;
      this.#ownGeneration = result?.state === 'pending' ? result.generation : undefined;
    } catch (error) {
      if (!hasErrorCode(error, 'PRECONDITION_FAILED')) throw error;
      this.#ownGeneration = undefined;
    }
    return this.#ownGeneration;
  }

  /** Lets another console take over at once. */
  async release(client: NotifyClient): Promise<void> {
    if (this.#ownGeneration === undefined) return;
    await client.batch([deleteOperation(this.#key, { ifGeneration: this.#ownGeneration })], {
      timeoutMs: 1000,
    });
  }
}
