/** The rows of steps and targets on the page of a plan run. A row's `tone` selects the colour of its status, and `reason` explains it. */
import {
  toleratedText,
  nameInIteration,
  parseStepName,
  stepsByName,
  type Step,
  type StepView,
  type TargetView,
} from '../../../orchestration/plans/model/index.ts';
import { awaitingApproval } from '../../models/index.ts';
import type { StepRow, TargetRow } from '../../models/index.ts';
import { pendingApproval } from './approvals.ts';
import { outputExpansionOf } from './output.ts';
import { answerText, askedAtMs, toneOfWorkStatus, type RunState } from './plans-snapshot.ts';
import { withoutRepeatedCause, workText } from './run-texts.ts';
import type { RunTimes } from './run-times.ts';
import type { Snapshot } from './snapshot.ts';

/** How many targets are listed under a collapsed step. */
const targetsShownMax = 6;

const isFinished = (status: string): boolean =>
  !['waiting', 'ordered', 'working', 'checking', 'sleeping'].includes(status);

/** A step has `asks`, its question, only while it waits for approval. */
const isAwaitingApproval = ({ asks }: StepView): boolean => asks !== undefined;

const atStepText = (step: string, detail: string): string =>
  `at step ${parseStepName(step).shared}${detail === '' ? '' : `, ${detail}`}`;

export const targetRow = (
  { node, status, reason = '', attempt, sinceMs, step: currentStep }: TargetView,
  { name: step, isLoop }: StepView,
  times: RunTimes,
): TargetRow => ({
  id: node,
  node,
  tone: toneOfWorkStatus(status),
  status,
  reason: currentStep === undefined ? reason : atStepText(currentStep, reason),
  attempt,
  ...(isLoop && { steps: nameInIteration(step, node) }),
  ...(sinceMs !== undefined && { sinceMs }),
  ...times.ofTarget(step, node, isFinished(status)),
});

/** `stepCount` is the number of steps on the page. */
export const stepRow = (
  snapshot: Pick<Snapshot, 'plans' | 'offers'>,
  run: RunState,
  times: RunTimes,
  step: StepView,
  stepCount: number,
): StepRow => {
  const definition = stepsByName(run.facts.run.plan).get(step.name);
  const row = basicStepRow(step, definition, times);
  const approval = isAwaitingApproval(step) ? pendingApproval(snapshot, run, step.name) : undefined;
  // Whether the output starts expanded or collapsed. Undefined if the step's work has no output.
  const output = definition && outputExpansionOf(definition.work, stepCount);
  return {
    // The page already shows why the run failed, so the rows do not repeat that cause.
    ...withoutRepeatedCause(row, run.cause),
    notable: row.notable.map((target) => withoutRepeatedCause(target, run.cause)),
    ...(row.hasStarted && output !== undefined && { output }),
    ...approvalFields(step, run),
    ...(approval && { approval }),
    actions: approval === undefined ? [] : snapshot.offers.forApproval(run, approval),
  };
};

const basicStepRow = (
  step: StepView,
  definition: Step | undefined,
  times: RunTimes,
): Omit<StepRow, 'actions'> => {
  const { name, status, reason = '', targets } = step;
  const notable = notableAmong(targets);
  const awaitsApproval = isAwaitingApproval(step);
  const isReasonShownElsewhere = awaitsApproval || notable.some((target) => showsReason(target, reason));
  return {
    id: name,
    name,
    ...(step.iteration && { isInLoop: true }),
    tone: awaitsApproval ? 'approval' : toneOfWorkStatus(status),
    status: awaitsApproval ? awaitingApproval : (toleratedText(status, targets) ?? status),
    reason: isReasonShownElsewhere ? '' : reason,
    work: definition === undefined || awaitsApproval ? '' : workText(definition.work),
    hasStarted: status !== 'waiting' && status !== 'skipped',
    require: definition?.require ?? [],
    counts: countByStatus(targets),
    notable: notable.map((target) => targetRow(target, step, times)),
    ...times.ofStep(name, isFinished(status)),
  };
};

type TargetStatus = Pick<TargetView, 'isHeldUp'> & { readonly status: string };

/** Successful and queued targets need no attention, unless other nodes hold them up by keeping the step's turn. */
const needsAttention = ({ status, isHeldUp }: TargetStatus): boolean =>
  isHeldUp === true || (status !== 'waiting' && toneOfWorkStatus(status) !== 'good');

/** All targets if there are few, or else the first that need attention. Failures come first. */
export const notableAmong = <Target extends TargetStatus>(targets: readonly Target[]): readonly Target[] => {
  const rankOf = ({ status }: Target): number => (toneOfWorkStatus(status) === 'bad' ? 0 : 1);
  const notable = targets.length <= targetsShownMax ? targets : targets.filter(needsAttention);
  return notable.toSorted((one, other) => rankOf(one) - rankOf(other)).slice(0, targetsShownMax);
};

/** Whether the step's reason merely quotes the reason in this target's row. */
const showsReason = ({ status, reason }: TargetView, stepReason: string): boolean =>
  status !== 'skipped' && reason !== undefined && stepReason.endsWith(reason);

export const countByStatus = (targets: readonly TargetStatus[]): StepRow['counts'] => {
  const counts = new Map<string, number>();
  for (const { status } of targets) counts.set(status, (counts.get(status) ?? 0) + 1);
  return [...counts].map(([status, count]) => ({ status, tone: toneOfWorkStatus(status), count }));
};

/** The fields of a step's row that differ for an approval. */
const approvalFields = (
  step: StepView,
  { facts, answers }: RunState,
): Partial<Pick<StepRow, 'tone' | 'status' | 'beganAtMs' | 'endedAtMs'>> => {
  const { name } = step;
  if (isAwaitingApproval(step)) return { beganAtMs: askedAtMs(facts, name) };
  const answer = answers.get(name);
  if (answer === undefined) return {};
  const { atMs, isApproved } = answer;
  return {
    tone: isApproved ? 'good' : 'bad',
    status: answerText(answer),
    beganAtMs: askedAtMs(facts, name, atMs),
    endedAtMs: atMs,
  };
};
