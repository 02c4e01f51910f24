/** Removes revoked certificates from the store, so that values are no longer sealed for them. */
import { isRevokedBy, publisherOf } from '../../client/sealed/index.ts';
import { listAll } from '../../orchestration/operations/index.ts';
import { hasErrorCode } from '../../protocol/index.ts';
import type { Revocation } from '../../protocol/index.ts';
import { certificateKey } from '../../protocol/keys/index.ts';
import type { FuturesClient } from '../command/environment.ts';

/**
 * Deletes the certificates that the revocation applies to. This is best effort, because the revocation is already in force: a certificate
 * stays if the user may not delete it, or if it has just been replaced.
 */
export const deleteRevokedCertificates = async (
  client: FuturesClient,
  revocation: Revocation,
  timeoutMs: number,
): Promise<void> => {
  if (revocation.kind === 'token') return;
  const pattern = certificateKey(revocation.kind === 'principal' ? revocation.name : '*');
  for (const future of await listAll(client, pattern, { timeoutMs, values: true })) {
    // `isRevokedBy` does not compare realms.
    if (!isRevokedBy(future, revocation)) continue;
    const node = publisherOf(future);
    if (node !== undefined && node.realm !== revocation.realm) continue;
    const preconditions = { ifRevision: future.revision };
    try {
      await client.batch([{ kind: 'delete', key: future.key, preconditions }], { timeoutMs });
    } catch (error) {
      const isExpected =
        hasErrorCode(error, 'PERMISSION_DENIED') || hasErrorCode(error, 'PRECONDITION_FAILED');
      if (!isExpected) throw error;
    }
  }
};
