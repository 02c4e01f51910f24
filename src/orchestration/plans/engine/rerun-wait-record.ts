/**
 * The record of a step that waits for reruns. It is stored under the step's question key, which only the servers can write.
 *
 * The engine creates the record when the step starts, and ends it at the step's timeout. The reruns job adds the progress and the outcome.
 */
import { orchestratorName } from '../../../protocol/events/index.ts';
import { resolveTo, type Future, type Operation } from '../../../protocol/index.ts';
import { object, oneOf, optional, text } from '../../../protocol/schemas/index.ts';
import type { RecordReadResult } from '../../../protocol/schemas/index.ts';
import { encodeValidated, integerFromZero, readJson } from '../model/index.ts';
import { recordContentType } from '../records/index.ts';
import * as words from './words.ts';

export interface RerunWait {
  /** The generation of the run's future. The record is void if its run has been replaced. */
  readonly runGeneration: number;
  readonly startedAtMs: number;
  /** By this time, the store and PuppetDB had everything that the producers had sent before the start. */
  readonly storedAtMs?: number | undefined;
  /** What it waits for, or how it ended. */
  readonly detail: string;
  readonly outcome?: 'ok' | 'failed' | 'timed_out' | undefined;
}

const schema = object({
  runGeneration: integerFromZero,
  startedAtMs: integerFromZero,
  storedAtMs: optional(integerFromZero),
  detail: text,
  outcome: optional(oneOf(['ok', 'failed', 'timed_out'])),
});

const readStored = (value: Uint8Array): RecordReadResult<RerunWait> => readJson(value, 'the wait', schema);

/** Undefined for anything else under a question key, such as the tally of an approval. */
export const readRerunWait = ({ value, producer }: Future): RerunWait | undefined => {
  if (value === undefined || producer !== orchestratorName) return undefined;
  const read = readStored(value);
  return read.ok ? read.value : undefined;
};

/** The write that stores a new version, if `before` is still the current one. */
export const rerunWaitWrite = (key: string, before: Future | undefined, wait: RerunWait): Operation => {
  const { runGeneration, startedAtMs, storedAtMs, outcome } = wait;
  const record = {
    runGeneration,
    startedAtMs,
    detail: words.causeSentence(wait.detail, 'failed'),
    ...(storedAtMs !== undefined && { storedAtMs }),
    ...(outcome !== undefined && { outcome }),
  };
  return resolveTo(key, encodeValidated('wait', record, readStored), {
    contentType: recordContentType,
    supersede: true,
    preconditions: before === undefined ? { ifAbsent: true } : { ifRevision: before.revision },
  });
};
