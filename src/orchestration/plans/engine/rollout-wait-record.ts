/**
 * Tells viewers which run a run waits for (`rollouts.ts`), since they may be unable to read that run's orders. No leader decides by it.
 *
 * It is stored under the question key of the run's first loop or limited step: only the servers can write there, and older ones ignore the
 * record and delete it with its run.
 */
import { orchestratorName } from '../../../protocol/events/index.ts';
import { resolveTo, type Future, type Operation } from '../../../protocol/index.ts';
import { object, optional, text } from '../../../protocol/schemas/index.ts';
import type { RecordReadResult } from '../../../protocol/schemas/index.ts';
import { encodeValidated, readJson } from '../records/json.ts';
import { recordContentType } from '../records/orders.ts';

interface RolloutWait {
  /** Absent once the wait is over. */
  readonly waitsForRun?: string | undefined;
}

const schema = object({ waitsForRun: optional(text) });

const readStored = (value: Uint8Array): RecordReadResult<RolloutWait> => readJson(value, 'the wait', schema);

export const readAwaitedRun = (future: Future | undefined): string | undefined => {
  if (future?.value === undefined || future.producer !== orchestratorName) return undefined;
  const read = readStored(future.value);
  return read.ok ? read.value.waitsForRun : undefined;
};

/** The write that stores a new version, if `before` is still the current one. */
export const awaitedRunWrite = (
  key: string,
  before: Future | undefined,
  waitsForRun: string | undefined,
): Operation =>
  resolveTo(key, encodeValidated('wait', waitsForRun === undefined ? {} : { waitsForRun }, readStored), {
    contentType: recordContentType,
    supersede: true,
    preconditions: before === undefined ? { ifAbsent: true } : { ifRevision: before.revision },
  });
