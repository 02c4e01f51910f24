/**
 * Writes a run's questions. A question is the record of an approval step: that approval was requested, and which answers were accepted.
 *
 * A step can have an approval rule, which says who must approve. Each answer to such a step is judged once, and added to the question.
 */
import { questionKey } from '../../../protocol/keys/index.ts';
import { questionWrite, type StoredQuestion } from '../../plans/records/index.ts';
import { approvalRuleOf, type Step } from '../../plans/model/index.ts';
import {
  placeStepOf,
  placeWrite,
  rerunWaitWrite,
  withNextAnswer,
  type Decision,
  type EligibilityContext,
  type QueuePlace,
  type RunFacts,
  type RunRecords,
} from '../../plans/engine/index.ts';
import type { RunWrite } from './run-writes.ts';

interface RunAwaitingApproval {
  /** The run's futures, as stored. */
  readonly records: RunRecords;
  /** The same futures, parsed. */
  readonly facts: RunFacts;
  /** Returns the roles of the user who wrote an answer. */
  readonly rolesOf: EligibilityContext['rolesOf'];
}

/** The next version of the step's question: its first, or one with a further answer. Undefined if the stored version is up to date. */
const nextQuestion = (
  { records, facts, rolesOf }: RunAwaitingApproval,
  step: Step,
): StoredQuestion | undefined => {
  const runFuture = records.run;
  if (runFuture === undefined) return undefined;
  const question = facts.questions?.get(step.name);
  // The first version has no answers. A version's `news` is the event that caused it.
  if (question === undefined)
    return { news: { kind: 'asked' }, runGeneration: runFuture.generation, approvedBy: [], ignored: [] };
  const rule = approvalRuleOf(step);
  if (rule === undefined) return undefined;
  // A rule can forbid approval by the users who asked for the run.
  const requesters = [runFuture.producer, ...(facts.run.requesters ?? [])];
  return withNextAnswer(question, records.answersTo(step.name), { rule, requesters, rolesOf });
};

const writeKindFor = (step: Step): RunWrite['kind'] => {
  // Without a rule, the question only informs viewers, and the step works even if the write is refused.
  if (approvalRuleOf(step) === undefined) return 'notice';
  // With a rule, the question accepts answers. So it is written like orders: on condition that the run has not finished.
  return 'orders';
};

/** The writes that bring the questions of these waiting steps up to date. */
export const questionWrites = (
  run: RunAwaitingApproval,
  approvalSteps: readonly Step[],
): readonly RunWrite[] =>
  approvalSteps.flatMap((step) => {
    const next = nextQuestion(run, step);
    if (next === undefined) return [];
    const key = questionKey(run.facts.plan, run.facts.id, step.name);
    const operations = [questionWrite(key, run.records.questionFutureOf(step.name), next)];
    return { kind: writeKindFor(step), operations };
  });

/** A run's place in the queue is stored like a question too. */
export const placeWrites = (
  records: RunRecords,
  { plan, id, run }: RunFacts,
  place: QueuePlace | undefined,
): readonly RunWrite[] => {
  if (place === undefined) return [];
  const step = placeStepOf(run);
  const operation = placeWrite(questionKey(plan, id, step), records.questionFutureOf(step), place, run);
  return [{ kind: 'place', operations: [operation] }];
};

/** Starts waits for reruns, or times them out. Their records are stored like questions, and never after the run has finished. */
export const rerunWaitWrites = (
  records: RunRecords,
  { plan, id }: RunFacts,
  { rerunWaits = [] }: Decision,
): readonly RunWrite[] =>
  rerunWaits.map(({ step, wait }) => {
    const record = { ...wait, runGeneration: records.run?.generation ?? 0 };
    const operation = rerunWaitWrite(questionKey(plan, id, step), records.questionFutureOf(step), record);
    return { kind: 'orders', operations: [operation] };
  });
