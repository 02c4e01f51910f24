/**
 * Finds the writes that may end the TTL of an equal value: a `resolve` with `supersede` and no TTL. Only these get the command that older
 * servers cannot read, so that other writes do not prevent a rollback.
 *
 * It misses a TTL that another server has just logged, and this one has not applied yet. All servers then keep that TTL.
 */
import type { Operation } from '../../../protocol/index.ts';
import type { Store } from '../../state/index.ts';
import type { Commands } from './commands.ts';
import type { InFlight } from './in-flight.ts';

type Resolve = Extract<Operation, { readonly kind: 'resolve' }>;

const setsSameValue = (other: Operation, { key, value }: Resolve): boolean =>
  other.kind === 'resolve' && other.key === key && Buffer.compare(other.value, value) === 0;

export class TtlEndings {
  readonly #commands: Pick<Commands, 'somePendingOperation'>;
  /** The keys that get a TTL from an unanswered write of this server, oldest first. */
  readonly #coming = new Map<string, InFlight>();

  constructor(commands: Pick<Commands, 'somePendingOperation'>) {
    this.#commands = commands;
  }

  /** Call it for each write, just before it is submitted. */
  mayEndTtl(inFlight: InFlight, operations: readonly Operation[], store: Store): boolean {
    let mayEnd = false;
    for (const operation of operations) {
      const { kind, key } = operation;
      if (kind !== 'resolve' && kind !== 'touch') continue;
      if (operation.ttlMs !== undefined) {
        this.#coming.delete(key);
        this.#coming.set(key, inFlight);
      } else if (operation.kind === 'resolve' && operation.supersede) {
        mayEnd ||= this.#mayMeetOwnValueWithTtl(operation, operations, store);
      }
    }
    return mayEnd;
  }

  #mayMeetOwnValueWithTtl(operation: Resolve, batch: readonly Operation[], store: Store): boolean {
    const { expiresAtMs, value } = store.get(operation.key) ?? {};
    const isTtlComing = this.#coming.has(operation.key);
    if (expiresAtMs === undefined && !isTtlComing) return false;
    if (value !== undefined && Buffer.compare(value, operation.value) === 0) return true;
    const isSame = (other: Operation): boolean => other !== operation && setsSameValue(other, operation);
    return isTtlComing && (batch.some(isSame) || this.#commands.somePendingOperation(isSame));
  }

  forgetAnswered(): void {
    for (const [key, { isFinished }] of this.#coming) {
      if (!isFinished) return;
      this.#coming.delete(key);
    }
  }
}
