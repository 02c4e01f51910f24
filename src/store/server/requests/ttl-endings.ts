/**
 * Finds the writes that may end the TTL of an equal value: a `resolve` with `supersede` and no TTL. Only these get the command that older
 * servers cannot read, so that other writes do not prevent a rollback.
 *
 * It misses a TTL that another server has just logged, and this one has not applied yet. All servers then keep that TTL.
 */
import type { Operation } from '../../../protocol/index.ts';
import type { Store } from '../../state/index.ts';
import type { InFlight } from './in-flight.ts';

export class TtlEndings {
  /** The keys that get a TTL from an unanswered write of this server, oldest first. */
  readonly #coming = new Map<string, InFlight>();

  /** Call it for each write, in the order of submission. */
  mayEndTtl(inFlight: InFlight, operations: readonly Operation[], store: Store): boolean {
    let mayEnd = false;
    for (const operation of operations) {
      const { kind, key } = operation;
      if (kind !== 'resolve' && kind !== 'touch') continue;
      if (operation.ttlMs !== undefined) {
        this.#coming.delete(key);
        this.#coming.set(key, inFlight);
      } else if (operation.kind === 'resolve' && operation.supersede) {
        const { expiresAtMs, value } = store.get(key) ?? {};
        const isEqualWithTtl =
          expiresAtMs !== undefined && value !== undefined && Buffer.compare(value, operation.value) === 0;
        mayEnd ||= isEqualWithTtl || this.#coming.has(key);
      }
    }
    return mayEnd;
  }

  forgetAnswered(): void {
    for (const [key, { isFinished }] of this.#coming) {
      if (!isFinished) return;
      this.#coming.delete(key);
    }
  }
}
