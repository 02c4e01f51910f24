/** Writes to the store that can lose a race with another writer. */
import { FuturestoreError } from '../../protocol/index.ts';
import type { ErrorCode, Operation } from '../../protocol/index.ts';

/** What this module needs of the client. */
interface Writer {
  batch(operations: readonly Operation[], options: { readonly signal: AbortSignal }): Promise<unknown>;
}

/** The store has changed meanwhile, or will tell what has become of the write. Then whoever wanted it looks again. */
const harmless: ReadonlySet<ErrorCode> = new Set<ErrorCode>([
  'PRECONDITION_FAILED',
  'ALREADY_SETTLED',
  'NOT_FOUND',
  'OUTCOME_UNKNOWN',
  'SESSION_EXPIRED',
]);

/** How many are under way at the same time. */
const togetherMax = 256;

/** Each operation by itself, so that one that fails does not keep the others back. */
export const writeEach = async (
  store: Writer,
  operations: readonly Operation[],
  signal: AbortSignal,
): Promise<void> => {
  for (let from = 0; from < operations.length; from += togetherMax)
    await Promise.all(
      operations.slice(from, from + togetherMax).map(async (operation) => {
        try {
          await store.batch([operation], { signal });
        } catch (error) {
          if (!(error instanceof FuturestoreError) || !(harmless.has(error.code) || error.retryable))
            throw error;
        }
      }),
    );
};
