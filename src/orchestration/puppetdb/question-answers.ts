/** Turns what PuppetDB has returned for a question into the records that the service stores. */
import { limits } from '../../protocol/index.ts';
import { nextAnswer, type Answer, type AnswerRow, type PuppetDbNodes } from '../reruns/index.ts';
import type { TrackedQuestion } from './question-mirror.ts';
import type { QuestionQuery } from './question-queries.ts';

export type QueryOutcome =
  | {
      readonly kind: 'rows';
      readonly query: QuestionQuery;
      readonly rows: readonly AnswerRow[];
      readonly types: readonly string[];
    }
  | { readonly kind: 'failed'; readonly problem: string };

const recordBytesMax = limits.valueBytesMax - 1024;

const fits = (record: object): boolean => Buffer.byteLength(JSON.stringify(record)) <= recordBytesMax;

/** The answer that follows the stored one. If no source has changed or there is a problem, its `sources` is the stored array itself. */
export const answerFrom = (
  outcome: QueryOutcome,
  question: TrackedQuestion,
  stored: Answer | undefined,
  context: Pick<Parameters<typeof nextAnswer>[1], 'asOfMs' | 'runOf'>,
): Answer => {
  const isCollection = question.query?.type !== undefined;
  const failure = (problem: string): Answer => ({
    sources: [],
    ...stored,
    asOfMs: context.asOfMs,
    isCollection,
    problem,
  });
  if (outcome.kind === 'failed') return failure(outcome.problem);
  // A type stays after its last row has gone.
  const types = [...new Set([...outcome.types, ...(stored?.types ?? [])])].sort();
  for (const isCompact of [false, true]) {
    const result = {
      ...context,
      isCollection,
      types,
      isCompact,
      rows: outcome.rows,
      earlierRows: question.rows,
      ...(outcome.query.hasAddedNames && { hasAddedNames: true as const }),
      ...(outcome.query.measurements?.list === 'basic' && { omitsMeasurements: true as const }),
    };
    const answer = nextAnswer(stored, result);
    if (answer.sources === stored?.sources || fits(answer)) return answer;
  }
  return failure('its answer comes from more nodes than can be stored');
};

const summaryOf = ({
  problem,
  types,
  anonymousRows,
  hasAddedNames,
  omitsMeasurements,
  duplicates,
}: Answer): string =>
  JSON.stringify([
    problem,
    types,
    anonymousRows,
    hasAddedNames,
    omitsMeasurements,
    duplicates?.map(({ resource, producers }) => [resource, producers]),
  ]);

export const isSameAnswer = (answer: Answer, stored: Answer): boolean =>
  answer.sources === stored.sources && summaryOf(answer) === summaryOf(stored);

/** `inactive` has the most recent first. The others are left out if they do not fit. */
export const nodesRecord = (activeCount: number, inactive: readonly string[]): PuppetDbNodes => {
  let bytes = 0;
  const firstOmitted = inactive.findIndex(
    (node) => (bytes += Buffer.byteLength(JSON.stringify(node)) + 1) > recordBytesMax,
  );
  return { activeCount, inactive: firstOmitted < 0 ? inactive : inactive.slice(0, firstOmitted) };
};
