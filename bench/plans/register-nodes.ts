/** Registers nodes that have no relay, so that a benchmark can answer their orders itself. */
import { resolveOperation, type Client } from '../../src/client/index.ts';
import { nodeRecordKey } from '../../src/protocol/keys/index.ts';
import { workKinds } from '../../src/orchestration/plans/model/index.ts';
import { writeNodeRecord } from '../../src/orchestration/plans/records/index.ts';
import { limits } from '../../src/protocol/index.ts';

export const registerNodes = async (
  client: Client,
  nodes: readonly string[],
  options: { readonly timeoutMs?: number } = {},
): Promise<void> => {
  const record = writeNodeRecord({
    version: '1',
    takes: workKinds,
    knows: [...workKinds, 'reruns'],
    variables: {},
    start: '1',
  });
  const writes = nodes.map((node) => resolveOperation(nodeRecordKey(node), record, {}));
  while (writes.length > 0) await client.batch(writes.splice(0, limits.operationsPerWriteMax), options);
};
