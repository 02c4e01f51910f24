/** Fetches output through futures, for relays and servers that have no streams. Each part costs three log entries. */
import { codeOf } from '../../lib/values/index.ts';
import { declareOperation, deleteOperation } from '../../client/index.ts';
import { outputPartKey } from '../../protocol/keys/index.ts';
import type { WantedOutput } from '../../protocol/keys/index.ts';
import { readOutputPart } from '../plans/index.ts';
import type { OutputClient, FetchedOutput } from './parts.ts';

export interface Question extends WantedOutput {
  /** Makes the key unique. */
  readonly viewer: string;
  readonly timeoutMs: number;
  readonly signal?: AbortSignal | undefined;
}

/**
 * Requests a part by declaring a key, which the relay resolves once the order has printed beyond the requested offset or has finished.
 * Returns undefined if the node does not answer.
 */
export const askForPart = async (
  client: OutputClient,
  question: Question,
): Promise<FetchedOutput | undefined> => {
  const { viewer, timeoutMs, signal } = question;
  const key = outputPartKey(question, viewer);
  const limits = { timeoutMs, ...(signal !== undefined && { signal }) };
  await client.batch([declareOperation(key, { deadlineMs: timeoutMs })], limits);
  try {
    const { futures } = await client.await({ anyOf: [[key]] }, limits);
    const read = readOutputPart(futures[0]?.value ?? new Uint8Array());
    return read.ok ? { ...read.value, bytes: Buffer.from(read.value.bytes, 'base64') } : undefined;
  } catch (error) {
    if (codeOf(error) === 'FUTURE_REJECTED' || codeOf(error) === 'TIMED_OUT') return undefined;
    throw error;
  } finally {
    // Delete the key, so that the same offset can be requested again.
    await client.batch([deleteOperation(key)], { timeoutMs }).catch(() => undefined);
  }
};
