/**
 * On the leader, deletes expired keys while the store is more than half full, oldest first. Otherwise a program that uses a new key for each
 * short-lived value would fill the store with keys that have no value.
 */
import { isKeptWhenExpired } from '../../../protocol/keys/index.ts';
import type { Store } from '../../state/index.ts';
import type { Commands } from '../requests/commands.ts';
import type { SizeLimit } from './size-limit.ts';

export interface EvictionOptions {
  readonly sizeLimit: SizeLimit;
  readonly commands: Commands;
  /** Asks for another iteration. */
  readonly schedule: () => void;
}

export class Eviction {
  readonly #options: EvictionOptions;
  /** The keys that last changed up to this revision have been examined. An expiry gives a key a later one. */
  #examinedUpTo = 0;
  /** The number of the last `evict` command. */
  #commandNumber = 0;

  constructor(options: EvictionOptions) {
    this.#options = options;
  }

  /** Examines one page of keys. Call it after each iteration of the leader. */
  advance(store: Store): void {
    const { sizeLimit, commands, schedule } = this.#options;
    if (!sizeLimit.isNear(0) || this.#examinedUpTo >= store.revision) return;
    if (commands.isPending(this.#commandNumber)) return;
    const page = store.expiredAfter(this.#examinedUpTo);
    this.#examinedUpTo = page.upTo;
    const keys = page.keys.filter((key) => !isKeptWhenExpired(key));
    if (keys.length > 0) this.#commandNumber = commands.submit({ kind: 'evict', keys }).number;
    else if (page.upTo < store.revision) schedule();
  }
}
