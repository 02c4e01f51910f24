/**
 * Publishes a waiting record: what this client waits for, and which futures it settles only afterwards (it "owes" them). The cluster uses
 * these records to detect deadlocks. It fails a wait by resolving a second future, the record's verdict.
 */
import { codeOf } from '../lib/values/index.ts';
import { verdictKey, waitingRecordKey } from '../protocol/keys/index.ts';
import { waitingRecordContentType, writeWaitingRecord } from '../protocol/waiting/index.ts';
import type { WaitingRecord } from '../protocol/waiting/index.ts';
import { FuturestoreError, type Future, type Operation } from '../protocol/index.ts';
import { declareOperation, deleteOperation, resolveOperation } from './operations.ts';
import { jsonOf } from './values.ts';

/** The cluster's finding that a wait can never finish. */
export interface WaitVerdict {
  /** The index of the wait in the record. */
  readonly wait: number;
  /** Describes the whole deadlock. */
  readonly message: string;
}

export interface AnnouncedWait {
  /** The key of the record. */
  readonly key: string;
  /** Resolves to undefined if the record was withdrawn, or lost with the session. */
  readonly verdict: Promise<WaitVerdict | undefined>;
  /**
   * Checks that the record still exists, and resolves `verdict` if not. Call it after a reconnect: the record of a lost session
   * may have been deleted, which an await does not notice.
   */
  lookAgain(): void;
  /**
   * Deletes the record. Until the promise settles, this client must not settle a future that the record says it owes.
   */
  withdraw(): Promise<void>;
}

/** The part of the client that is needed here. */
export interface AnnouncingClient {
  write(operations: readonly Operation[]): Promise<unknown>;
  /** Waits until the future is settled. Rejects if it is rejected. */
  settled(key: string, signal: AbortSignal): Promise<Future>;
  get(key: string, signal: AbortSignal): Promise<Future | undefined>;
  /** For an error that no caller gets. */
  report?(error: unknown, message: string): void;
}

/** `name`: the client's principal, without its realm. `id`: unique among its records. Rejects if the record may not be written. */
export const announceWait = async (
  client: AnnouncingClient,
  name: string,
  id: string,
  record: WaitingRecord,
): Promise<AnnouncedWait> => {
  const key = waitingRecordKey(name, id);
  const value = writeWaitingRecord(record);
  // After most errors, the record is already deleted, or the servers delete it because this client's session has ended.
  const deleteRecord = (): Promise<unknown> =>
    client.write([deleteOperation(key), deleteOperation(verdictKey(key))]).catch((error: unknown) => {
      if (codeOf(error) === 'PERMISSION_DENIED')
        client.report?.(error, `the waiting record ${key} stays until this client is closed`);
    });
  try {
    await client.write([
      resolveOperation(key, value, { contentType: waitingRecordContentType }),
      declareOperation(verdictKey(key)),
    ]);
  } catch (error) {
    // Clean up, because the record may have been written despite the error.
    if (error instanceof FuturestoreError && error.code !== 'PERMISSION_DENIED') await deleteRecord();
    throw error;
  }
  const verdictRequests = new AbortController();
  const { signal } = verdictRequests;
  let markRecordGone = (): void => undefined;
  const recordGone = new Promise<undefined>((resolve) => {
    markRecordGone = () => resolve(undefined);
  });
  const verdictReceived = client.settled(verdictKey(key), signal).then(verdictOf, () => undefined);
  let isChecking = false;
  const lookAgain = (): void => {
    // One check is enough: the client resends an unanswered request on the new connection.
    if (isChecking) return;
    isChecking = true;
    client.get(verdictKey(key), signal).then(
      (future) => {
        isChecking = false;
        if (future === undefined) markRecordGone();
      },
      () => {
        isChecking = false;
      },
    );
  };
  const withdraw = async (): Promise<void> => {
    verdictRequests.abort();
    await deleteRecord();
  };
  return { key, verdict: Promise.race([verdictReceived, recordGone]), lookAgain, withdraw };
};

const verdictOf = (future: Future): WaitVerdict => {
  const { wait = 0, message = 'the wait can never finish' } = jsonOf(future) as Partial<WaitVerdict>;
  return { wait, message };
};
