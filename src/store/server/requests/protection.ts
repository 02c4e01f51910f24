/**
 * Refuses a write that would replace a sealed or sensitive value by a less protected one: a forgotten flag must not publish a new secret.
 *
 * The server that receives the write checks its own state, before the value reaches the log and the disks. So this is a guard against
 * mistakes, not an access rule: a server that lags can miss a key that was protected a moment ago.
 */
import { sealedContentType } from '../../../protocol/index.ts';
import type { Failure, Operation } from '../../../protocol/index.ts';
import type { Store } from '../../state/index.ts';
import type { Commands } from './commands.ts';

interface Write {
  readonly session: string;
  readonly principal: string;
  readonly sequence: number;
  readonly operations: readonly Operation[];
}

const removesValue = (operation: Operation): boolean =>
  operation.kind === 'delete' ||
  (operation.kind === 'declare' && operation.renew) ||
  (operation.kind === 'reject' && operation.supersede);

/** Each kind of protection, and how a writer keeps it. */
const remedies = { sealed: 'specify its readers again', sensitive: 'mark it as sensitive' } as const;

/** The protection that the operation would remove from its key, if any. */
const lostProtection = (
  operation: Operation,
  store: Store,
  clusterMs: () => number,
): keyof typeof remedies | undefined => {
  const mayReplaceValue = operation.kind === 'resolve' && operation.preconditions.ifAbsent !== true;
  if (!mayReplaceValue) return undefined;
  // Sealing is the strongest protection, so a sealed value may replace any other.
  if (operation.contentType === sealedContentType) return undefined;
  const current = store.get(operation.key);
  if (current === undefined) return undefined;
  const losesSeal = current.contentType === sealedContentType;
  const losesSensitiveMark = current.sensitive && !operation.sensitive;
  if (!losesSeal && !losesSensitiveMark) return undefined;
  // Without `supersede`, a value that has not expired stays in place: the write fails with ALREADY_SETTLED.
  if (!operation.supersede && store.fresh(current, clusterMs()).state === 'resolved') return undefined;
  return losesSeal ? 'sealed' : 'sensitive';
};

const isExempt = ({ session, principal, sequence }: Write, store: Store): boolean => {
  // The servers' own writes are exempt. A node could otherwise block the orchestrator by marking its records as sensitive.
  if (principal.startsWith('system:')) return true;
  // A repeated write must get the same answer as the first time.
  return store.hasAnswered(session, sequence);
};

export const protectionFailure = (
  write: Write,
  store: Store,
  commands: Commands,
  clusterMs: () => number,
): Failure | undefined => {
  const { session, operations } = write;
  for (const [index, operation] of operations.entries()) {
    const protection = lostProtection(operation, store, clusterMs);
    if (protection === undefined) continue;
    if (isExempt(write, store)) return undefined;
    // A writer drops the protection on purpose by removing the value first. The store does not show that removal yet if it is in one
    // of the session's pending writes, or earlier in this write.
    const { key } = operation;
    const precedingOperations = [...commands.pendingOperations(session), ...operations.slice(0, index)];
    if (precedingOperations.some((preceding) => preceding.key === key && removesValue(preceding))) continue;
    const message = `${key} is ${protection}, and the new value is not: ${remedies[protection]}, or delete the key first to drop the protection`;
    return { code: 'INVALID_ARGUMENT', message, operation: index };
  }
  return undefined;
};
