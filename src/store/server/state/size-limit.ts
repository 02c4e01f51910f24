/** The limit on the store's size, which keeps the state within the servers' memory. The log enforces it (`commands/size-check.ts`). */
import { amountOfBytes } from '../../../lib/text/index.ts';
import type { Holder, Store } from '../../state/index.ts';
import type { Logger } from '../environment.ts';

/** From this share of the limit on, writes carry the limit into the log, and expired keys are deleted. Refusals begin at 80 %. */
const nearShare = 0.5;
/** A server does not see the unapplied writes of the others, so it counts its own for this many servers. */
const serversMax = 8;
const warningShare = 0.7;
const namedHolders = 3;

export interface SizeLimitOptions {
  readonly ownLimitBytes: number;
  /** Every server stores everything, so the lowest limit applies. */
  readonly peerLimitsBytes: () => readonly number[];
  readonly store: () => Store;
  readonly logger: Logger;
}

export class SizeLimit {
  readonly #options: SizeLimitOptions;
  #limitBytes: number;
  #largestHolders: readonly Holder[] = [];

  constructor(options: SizeLimitOptions) {
    this.#options = options;
    this.#limitBytes = options.ownLimitBytes;
  }

  get limitBytes(): number {
    return this.#limitBytes;
  }

  /** Empty unless the store is nearly full. */
  get largestHolders(): readonly Holder[] {
    return this.#largestHolders;
  }

  get warnings(): readonly string[] {
    if (this.#largestHolders.length === 0) return [];
    const holders = this.#largestHolders.map(
      ({ principal, bytes }) => `${principal} (${amountOfBytes(bytes)})`,
    );
    const { sizeBytes } = this.#options.store().usage;
    return [
      `the store has reached ${amountOfBytes(sizeBytes)} of its size limit of ${amountOfBytes(this.#limitBytes)}, ` +
        `and refuses its largest holders from 80 %: ${holders.join(', ')}. Find large keys with futurestore sizes, ` +
        'and remove them with futurestore delete --pattern, or raise limits.store_size on all servers.',
    ];
  }

  /** Called about once a second. */
  refresh(): void {
    const { ownLimitBytes, peerLimitsBytes, store, logger } = this.#options;
    const { usage } = store();
    const hasWarned = this.#largestHolders.length > 0;
    this.#limitBytes = Math.min(ownLimitBytes, ...peerLimitsBytes());
    this.#largestHolders =
      usage.sizeBytes >= warningShare * this.#limitBytes ? usage.largest(namedHolders) : [];
    if (!hasWarned) for (const warning of this.warnings) logger.warn({}, warning);
  }

  /** `unappliedBytes` is the most that this server's unapplied writes can add. */
  isNear(unappliedBytes: number): boolean {
    return this.#options.store().usage.sizeBytes + serversMax * unappliedBytes > nearShare * this.#limitBytes;
  }
}
