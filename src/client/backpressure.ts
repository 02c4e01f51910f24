/**
 * Decides when a subscription must stop receiving changes because its reader is too slow. When its buffer is full, the subscription is
 * suspended: the client cancels it at the server, and subscribes again when the reader has taken most of the buffer.
 *
 * Each suspension interrupts the server's catch-up, and the next one has a later target. With strict limits, a reader that is slower than
 * the writers would never catch up. So the limits are lifted until it has, once an interrupted catch-up has reached its first target, or
 * has been reset. The buffer then holds at most the keys that have changed meanwhile, or after a reset the whole state. The limits are
 * also lifted while the buffer `isStarved`.
 */
import type { Push } from '../protocol/index.ts';
import type { ChangeBuffer } from './change-buffer.ts';

const bufferedChangesMax = 16_384;
const bufferedBytesMax = 16 * 1024 * 1024;
const resumeBelowShare = 0.25;

export class Backpressure {
  #mode: 'limited' | 'interrupted' | 'unlimited' = 'limited';
  /** The target of the first catch-up since the subscription was last caught up. */
  #firstTarget: number | undefined;

  /** The subscription was suspended before it had caught up. */
  onCatchUpInterrupted(): void {
    this.#mode = 'interrupted';
  }

  onReset(): void {
    this.#firstTarget = undefined;
    if (this.#mode === 'interrupted') this.#mode = 'unlimited';
  }

  /** A push that does not complete the catch-up. */
  onCatchingUp({ revision, catchingUpTo }: Push): void {
    this.#firstTarget ??= catchingUpTo;
    if (this.#mode === 'interrupted' && revision >= (this.#firstTarget ?? Infinity)) this.#mode = 'unlimited';
  }

  onCaughtUp(): void {
    this.#mode = 'limited';
    this.#firstTarget = undefined;
  }

  mustSuspend({ size, bytes, isStarved }: ChangeBuffer): boolean {
    if (this.#mode === 'unlimited' || isStarved) return false;
    return size > bufferedChangesMax || bytes > bufferedBytesMax;
  }

  mayResume({ size, bytes }: ChangeBuffer): boolean {
    return size <= bufferedChangesMax * resumeBelowShare && bytes <= bufferedBytesMax * resumeBelowShare;
  }
}
