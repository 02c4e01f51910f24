/** Tests whether a node executes orders, by sending one that does nothing. It belongs to no run, so it appears in no history. */
import { randomBytes } from 'node:crypto';
import { deleteOperation } from '../../../client/index.ts';
import { formatDuration, hasErrorCode, resolveTo } from '../../../protocol/index.ts';
import { isOk, hasOldRelay, runIdAt, type NodeRecord } from '../../plans/model/index.ts';
import { orderKey, orderResultKey } from '../../../protocol/keys/index.ts';
import { orderStateOf, type OrderState } from '../../plans/engine/index.ts';
import { recordContentType, writeOrder } from '../../plans/records/index.ts';
import type { StoreClient } from '../context.ts';

/** `declined`: the relay has answered, but its profile does not allow the command. */
type Probe =
  | { readonly kind: 'executed' | 'declined' | 'too_old' | 'not_permitted' }
  | { readonly kind: 'failed'; readonly cause: string };

interface ProbeContext {
  readonly client: StoreClient & Required<Pick<StoreClient, 'clock'>>;
  readonly timeoutMs: number;
}

const probeOf = ({ kind, result }: OrderState): Probe => {
  if (kind === 'refused' && result.refusal === 'not_allowed') return { kind: 'declined' };
  if (result !== undefined && isOk(result.outcome)) return { kind: 'executed' };
  return { kind: 'failed', cause: result?.cause ?? result?.outcome ?? 'it has no result' };
};

/** Orders a noop command, for which the relay runs `true`. Puppet's noop would not do: it applies resources with `noop => false`. */
export const probeNode = async (
  { client, timeoutMs }: ProbeContext,
  node: string,
  record: NodeRecord,
): Promise<Probe> => {
  if (hasOldRelay(record)) return { kind: 'too_old' };
  const nowMs = await client.clock({ timeoutMs });
  const key = orderKey(node, runIdAt(nowMs, randomBytes(6)), 'doctor');
  const order = writeOrder({
    work: {
      kind: 'command',
      command: 'true',
      parallel: true,
    },
    noop: true,
    beginByMs: nowMs + timeoutMs,
    timeoutMs,
    purpose: 'futurestore doctor',
  });
  try {
    // The order expires by itself if this process is killed.
    await client.batch([resolveTo(key, order, { contentType: recordContentType, ttlMs: 2 * timeoutMs })], {
      timeoutMs,
    });
  } catch (error) {
    if (hasErrorCode(error, 'PERMISSION_DENIED')) return { kind: 'not_permitted' };
    throw error;
  }
  try {
    const { futures } = await client.await({ anyOf: [[orderResultKey(key)]] }, { timeoutMs });
    return probeOf(orderStateOf(futures[0]));
  } catch (error) {
    if (!hasErrorCode(error, 'TIMED_OUT')) throw error;
    return {
      kind: 'failed',
      cause: `no result within ${formatDuration(timeoutMs)}, so the relay is offline or busy`,
    };
  } finally {
    for (const written of [key, orderResultKey(key)])
      await client.batch([deleteOperation(written)], { timeoutMs }).catch(() => undefined);
  }
};
