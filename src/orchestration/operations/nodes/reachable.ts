/** Checks that a node can run a script now, without giving it an order. */
import { escapeForTerminal } from '../../../lib/text/index.ts';
import { connectionKey, nodeRecordKey } from '../../../protocol/keys/index.ts';
import { isSegment } from '../../../protocol/scopes/index.ts';
import { nodesIn } from '../../plans/records/index.ts';
import { clusterTime } from '../context.ts';
import type { OperationContext } from '../context.ts';
import { OrchestrationError } from '../errors.ts';

/** A relay whose server has failed gets this long to connect to another one. */
export const unreachableAfterMs = 10_000;
const retryMs = 200;

/** Throws with the reason if the node is unknown, does not accept scripts, or stays offline. */
export const checkReachable = async (
  context: OperationContext,
  node: string,
  pause: (ms: number) => Promise<void>,
): Promise<void> => {
  const { client, timeoutMs } = context;
  const name = escapeForTerminal(node);
  const unknownMessage = `there is no node ${name}: the host must be a name that futurestore nodes lists`;
  if (!isSegment(node)) throw new OrchestrationError('not_found', unknownMessage);
  for (;;) {
    const [record, connection] = await Promise.all(
      [nodeRecordKey(node), connectionKey(node)].map((key) => client.get(key, { timeoutMs })),
    );
    const acceptedKinds = record && nodesIn([record])[0]?.nodeRecord?.takes;
    if (acceptedKinds === undefined) throw new OrchestrationError('not_found', unknownMessage);
    if (!acceptedKinds.includes('script'))
      throw new OrchestrationError(
        'unfit_nodes',
        `${name} does not accept script orders: add script to "orders: { take: […] }" in the relay's profile, and restart the relay`,
      );
    // A running relay keeps its connection future pending. `producerGoneSinceMs` is set on it while the relay is disconnected.
    const pendingConnection = connection?.state === 'pending' ? connection : undefined;
    const disconnectedAtMs = pendingConnection?.producerGoneSinceMs;
    const isConnected = pendingConnection !== undefined && disconnectedAtMs === undefined;
    if (isConnected) return;
    const nowMs = await clusterTime(context);
    const mayStillReconnect = disconnectedAtMs !== undefined && nowMs - disconnectedAtMs < unreachableAfterMs;
    if (!mayStillReconnect) throw new OrchestrationError('unfit_nodes', `the relay of ${name} is offline`);
    await pause(retryMs);
  }
};
