/**
 * The limit on the store's size, as the log enforces it.
 *
 * A principal may grow while it holds at most `holdingPerFreeByte` times what remains free. So nobody is refused below 80 % of the limit,
 * one principal alone stops there, and beyond it the largest holders are refused first.
 *
 * Do not change the rule or reword the message. Both affect the replicated state, which must be identical on servers of all releases.
 */
import { amountOfBytes } from '../../../lib/text/index.ts';
import type { Failure } from '../../../protocol/index.ts';
import type { Usage } from '../records/usage.ts';

const holdingPerFreeByte = 4;
/** A principal may always hold this share of the limit, so that a store that is over its limit still serves small writers. */
const guaranteedShare = 1 / 10_000;

/** Returns why a write may not add this many bytes to the store, or undefined if it may. */
export type SizeCheck = (growthBytes: number) => Failure | undefined;

export const sizeCheck =
  (usage: Usage, principal: string, limitBytes: number): SizeCheck =>
  (growthBytes) => {
    if (growthBytes <= 0) return undefined;
    const heldBytes = usage.sizeBytesOf(principal);
    const freeBytes = limitBytes - usage.sizeBytes - growthBytes;
    const allowedBytes = Math.max(holdingPerFreeByte * freeBytes, guaranteedShare * limitBytes);
    if (heldBytes + growthBytes <= allowedBytes) return undefined;
    return {
      // Clients of all releases know this code, and do not retry.
      code: 'QUOTA_EXCEEDED',
      message:
        `the store has reached ${amountOfBytes(usage.sizeBytes)} of its size limit of ${amountOfBytes(limitBytes)}, ` +
        `so ${principal}, which holds ${amountOfBytes(heldBytes)}, may not add ${amountOfBytes(growthBytes)}: ` +
        'find large keys with futurestore sizes, and remove them with futurestore delete --pattern, ' +
        'or raise limits.store_size on all servers',
    };
  };
