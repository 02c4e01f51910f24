/**
 * The stored question of an approval step, and people's answers to it.
 *
 * A question is the orchestrator's tally for the step: who has approved or refused so far. Each person writes an answer to their own key.
 */
import { orchestratorName } from '../../../protocol/events/index.ts';
import { resolveTo, type Future, type Operation } from '../../../protocol/index.ts';
import { answerKey } from '../../../protocol/keys/index.ts';
import { list, object, oneOf, optional, text } from '../../../protocol/schemas/index.ts';
import type { RecordReadResult } from '../../../protocol/schemas/index.ts';
import { integerFromOne, readJson, encodeValidated } from '../model/index.ts';
import { recordContentType } from './orders.ts';

/** Who refused or whose answer was ignored, and why. */
interface Verdict {
  /** 'realm:name'. */
  readonly by: string;
  readonly reason: string;
}

/** The tally of one approval step. Only servers know people's roles, so only the orchestrator decides which answers count. */
export interface Question {
  /** The revision at which it was asked. An answer must name it. */
  readonly id: number;
  /** The generation of the run's future. A question is void if its run has been replaced. */
  readonly runGeneration: number;
  /** All answers up to this revision have been evaluated. */
  readonly judgedUpTo: number;
  readonly approvedBy: readonly string[];
  readonly refusal?: Verdict;
  /** The latest answers that did not count. */
  readonly ignored: readonly Verdict[];
}

/**
 * One stored version of a question. The first version omits `id` and `judgedUpTo`: both equal the revision of its own write, which is not
 * known in advance. `readQuestion` fills them in.
 */
export type StoredQuestion = Omit<Question, 'id' | 'judgedUpTo'> &
  Partial<Pick<Question, 'id' | 'judgedUpTo'>> & {
    /** What this version changes. */
    readonly news: { readonly kind: 'asked' | 'approved' | 'refused' | 'ignored'; readonly by?: string };
  };

const verdictSchema = object({ by: text, reason: text });

const questionSchema = object({
  news: object({ kind: oneOf(['asked', 'approved', 'refused', 'ignored']), by: optional(text) }),
  id: optional(integerFromOne),
  runGeneration: integerFromOne,
  judgedUpTo: optional(integerFromOne),
  approvedBy: list(text),
  refusal: optional(verdictSchema),
  ignored: list(verdictSchema),
});

const readStored = (value: Uint8Array): RecordReadResult<StoredQuestion> =>
  readJson(value, 'the question', questionSchema);

/** Parses a question's future. Undefined unless the orchestrator has written it for the current generation of the run's future. */
export const readQuestion = ({ value, producer, revision }: Future, run: Future): Question | undefined => {
  if (value === undefined || producer !== orchestratorName) return undefined;
  const read = readStored(value);
  if (!read.ok || read.value.runGeneration !== run.generation) return undefined;
  const { news: _news, id = revision, judgedUpTo = revision, ...rest } = read.value;
  return { id, judgedUpTo, ...rest };
};

/** The write that stores a new version of the question, if `before` is still the current one. */
export const questionWrite = (
  key: string,
  before: Future | undefined,
  { news, ...rest }: StoredQuestion,
): Operation => {
  // `news` must come first in the JSON, because the audit event is read from it.
  const question = { news, ...rest };
  // The store ignores a write of an identical value, so `replaces` makes each version differ from the previous one.
  const record = before === undefined ? question : { ...question, replaces: before.revision };
  return resolveTo(key, encodeValidated('question', record, readStored), {
    contentType: recordContentType,
    supersede: true,
    preconditions: before === undefined ? { ifAbsent: true } : { ifRevision: before.revision },
  });
};

export interface GivenAnswer {
  /** The id of the question that the person has seen. */
  readonly question: number;
  /** The reason for refusing. Absent: the person approves. */
  readonly refusal?: string;
}

const answerSchema = object({
  question: integerFromOne,
  answer: oneOf(['approve', 'refuse']),
  reason: optional(text),
});

export const readAnswer = ({ value = new Uint8Array(0) }: Future): GivenAnswer | undefined => {
  const read = readJson(value, 'the answer', answerSchema);
  if (!read.ok) return undefined;
  const { question: id, reason = '' } = read.value;
  return read.value.answer === 'approve' ? { question: id } : { question: id, refusal: reason };
};

export interface AnswerAddress {
  readonly plan: string;
  readonly run: string;
  readonly step: string;
  /** The principal that writes the answer. The servers refuse an answer under another name. */
  readonly by: string;
}

/**
 * The write that stores a person's answer. `before` is that person's earlier answer. A refusal also resolves the key instead of rejecting
 * it, because the store records the writer's identity only with a value.
 */
export const answerWrite = (
  { plan, run, step, by }: AnswerAddress,
  { question: id, refusal }: GivenAnswer,
  before?: Future,
): Operation => {
  // `replaces` makes a repeated answer a new value. An identical one would change nothing, and would not be evaluated.
  const record = {
    question: id,
    answer: refusal === undefined ? 'approve' : 'refuse',
    reason: refusal,
    replaces: before?.revision,
  };
  return resolveTo(answerKey(plan, run, step, by), new TextEncoder().encode(JSON.stringify(record)), {
    contentType: recordContentType,
    supersede: true,
  });
};
