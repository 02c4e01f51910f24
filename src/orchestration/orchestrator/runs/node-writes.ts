import type { Operation } from '../../../protocol/index.ts';
import { nodeOfKey, nodeRecordKey } from '../../../protocol/keys/index.ts';
import type { Coroutine } from '../runtime/driver.ts';
import type { StoreClient } from '../runtime/store-client.ts';

/**
 * Writes each operation with the rights of the node that owns its key, and ignores failures. This closes orders and turns that their
 * run can no longer close. A node's principal is the producer of its node record.
 */
export function* writeAsNodes(
  store: Pick<StoreClient, 'get' | 'write'>,
  operations: readonly Operation[],
): Coroutine {
  for (const operation of operations) {
    const nodeRecord = yield* store.get(nodeRecordKey(nodeOfKey(operation.key) ?? ''));
    if (nodeRecord !== undefined) yield* store.write(nodeRecord.producer, [operation]);
  }
}
