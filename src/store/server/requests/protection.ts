/**
 * Refuses a write that would replace a sealed or sensitive value by a less protected one: a forgotten flag must not publish a new secret.
 *
 * The server that receives the write checks its own state, before the value reaches the log and the disks. So this is a guard against
 * mistakes, not an access rule: a server that lags can miss a key that was protected a moment ago.
 */
import { sealedContentType } from '../../../protocol/index.ts';
import type { Failure, Operation } from '../../../protocol/index.ts';
import type { Store } from '../../state/index.ts';

interface Write {
  readonly principal: string;
  readonly operations: readonly Operation[];
}

const removesValue = (operation: Operation): boolean =>
  operation.kind === 'delete' ||
  (operation.kind === 'declare' && operation.renew) ||
  (operation.kind === 'reject' && operation.supersede);

/** Each kind of protection, and how a writer keeps it. */
const remedies = { sealed: 'specify its readers again', sensitive: 'mark it as sensitive' } as const;

/** The protection that the key has, and the operation's value lacks. */
const lostProtection = (operation: Operation, store: Store): keyof typeof remedies | undefined => {
  if (operation.kind !== 'resolve') return undefined;
  // Sealing is the strongest protection, so a sealed value may replace any other.
  if (operation.contentType === sealedContentType) return undefined;
  const current = store.get(operation.key);
  if (current === undefined) return undefined;
  const losesSeal = current.contentType === sealedContentType;
  const losesSensitiveMark = current.sensitive && !operation.sensitive;
  if (!losesSeal && !losesSensitiveMark) return undefined;
  return losesSeal ? 'sealed' : 'sensitive';
};

const asksToReplace = (operation: Operation, store: Store, nowMs: number): boolean => {
  if (operation.kind !== 'resolve' || operation.preconditions.ifAbsent === true) return false;
  const current = store.get(operation.key);
  return operation.supersede || current === undefined || store.fresh(current, nowMs).state !== 'resolved';
};

export const protectionFailure = (
  { principal, operations }: Write,
  store: Store,
  clusterMs: () => number,
): Failure | undefined => {
  // The servers' own writes are exempt. A node could otherwise block the orchestrator by marking its records as sensitive.
  if (principal.startsWith('system:')) return undefined;
  if (operations.every((operation) => lostProtection(operation, store) === undefined)) return undefined;
  const nowMs = clusterMs();
  for (const [index, operation] of operations.entries()) {
    const protection = lostProtection(operation, store);
    if (protection === undefined || !asksToReplace(operation, store, nowMs)) continue;
    // A writer drops the protection on purpose by removing the value first.
    const { key } = operation;
    if (operations.slice(0, index).some((earlier) => earlier.key === key && removesValue(earlier))) continue;
    const message = `${key} is ${protection}, and the new value is not: ${remedies[protection]}, or delete the key first to drop the protection`;
    return { code: 'INVALID_ARGUMENT', message, operation: index };
  }
  // The log would keep the values of a write that it refuses, as for a missing `supersede`. So its answer is given here.
  return store.failureOf(operations, principal, nowMs);
};
