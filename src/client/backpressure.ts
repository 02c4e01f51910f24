/**
 * Decides when a subscription must stop receiving changes because its reader is too slow. When its buffer is full, the subscription is
 * suspended: the client cancels it at the server, and subscribes again when the reader has taken most of the buffer.
 *
 * Strict limits could keep a slow reader from ever catching up:
 *
 * 1. The buffer fills while the subscription is catching up, so the subscription is suspended.
 * 2. By the time it resumes, the server can no longer continue where it stopped. The server resets it: it sends the whole present state.
 * 3. That state fills the buffer, which leads back to step 1.
 *
 * So after step 2, the buffer has no limits until the subscription has caught up.
 */
import type { ChangeBuffer } from './change-buffer.ts';

const bufferedChangesMax = 16_384;
const bufferedBytesMax = 16 * 1024 * 1024;
const resumeBelowShare = 0.25;

export class Backpressure {
  #mode: 'limited' | 'limited_until_reset' | 'unlimited' = 'limited';

  /** The subscription was suspended before it had caught up. */
  onCatchUpInterrupted(): void {
    this.#mode = 'limited_until_reset';
  }

  onReset(): void {
    if (this.#mode === 'limited_until_reset') this.#mode = 'unlimited';
  }

  onCaughtUp(): void {
    this.#mode = 'limited';
  }

  mustSuspend({ size, bytes }: ChangeBuffer): boolean {
    if (this.#mode === 'unlimited') return false;
    return size > bufferedChangesMax || bytes > bufferedBytesMax;
  }

  mayResume({ size, bytes }: ChangeBuffer): boolean {
    return size <= bufferedChangesMax * resumeBelowShare && bytes <= bufferedBytesMax * resumeBelowShare;
  }
}
