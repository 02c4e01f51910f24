/**
 * The limit on the store's size, which keeps the state within the servers' memory.
 *
 * A principal may grow while it holds at most `holdingPerFreeByte` times what remains free. So nobody is refused below 80 % of the limit,
 * one principal alone stops there, and beyond it the largest holders are refused first.
 */
import { amountOfBytes } from '../../../lib/text/index.ts';
import type { Failure } from '../../../protocol/index.ts';
import type { Holder, Store } from '../../state/index.ts';
import type { Logger } from '../environment.ts';

const holdingPerFreeByte = 4;
/** A principal may always hold this share of the limit, so that a store that is over its limit still serves small writers. */
const guaranteedShare = 1 / 10_000;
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
    return [
      `${this.#fullness()}, and refuses its largest holders from 80 %: ${holders.join(', ')}. ` +
        'Delete keys, or raise limits.store_size on all servers.',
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

  /** Whether any principal may add this much. */
  isFarAfter(growthBytes: number): boolean {
    const sizeBytes = this.#options.store().usage.sizeBytes + growthBytes;
    return sizeBytes <= holdingPerFreeByte * (this.#limitBytes - sizeBytes);
  }

  /** `reservedBytes` is the growth by all unapplied writes, and `ownReservedBytes` the principal's part of it. */
  refusal(
    principal: string,
    growthBytes: number,
    reservedBytes: number,
    ownReservedBytes: number,
  ): Failure | undefined {
    if (growthBytes === 0) return undefined;
    const { usage } = this.#options.store();
    const heldBytes = usage.sizeBytesOf(principal);
    const freeBytes = this.#limitBytes - usage.sizeBytes - reservedBytes - growthBytes;
    const allowedBytes = Math.max(holdingPerFreeByte * freeBytes, guaranteedShare * this.#limitBytes);
    if (heldBytes + ownReservedBytes + growthBytes <= allowedBytes) return undefined;
    return {
      // Clients of all releases know this code, and do not retry.
      code: 'QUOTA_EXCEEDED',
      message:
        `${this.#fullness()}, so ${principal}, which holds ${amountOfBytes(heldBytes)}, may not add ${amountOfBytes(growthBytes)}: ` +
        'delete some of its keys, or raise limits.store_size on all servers',
    };
  }

  #fullness(): string {
    const { sizeBytes } = this.#options.store().usage;
    return `the store has reached ${amountOfBytes(sizeBytes)} of its size limit of ${amountOfBytes(this.#limitBytes)}`;
  }
}
