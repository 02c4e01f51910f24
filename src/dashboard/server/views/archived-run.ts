/** The parts of a run's page that come from a console's history: who did what, and the whole run once the servers have deleted it. */
import { toleratedText, nameInIteration } from '../../../orchestration/plans/model/index.ts';
import { principalDisplayName } from '../../../orchestration/waits/index.ts';
import { decodedName } from '../../../protocol/scopes/index.ts';
import type { RowRange, RunEventRow, StepRow, TargetRow, ViewOf } from '../../models/index.ts';
import type { ActionOffers } from '../actions/offers.ts';
import type { ArchivedRun, ArchivedStep } from '../facts/followed-archive.ts';
import { nameRangesText } from '../incidents/texts.ts';
import { stepsOnPage } from './loop-rows.ts';
import { openStepsMax } from './output.ts';
import { toneOfRunStatus, toneOfWorkStatus } from './plans-snapshot.ts';
import { rowsInRange } from './rows.ts';
import { withoutRepeatedCause } from './run-texts.ts';
import { countByStatus, notableAmong } from './step-rows.ts';

export interface RunTopic {
  readonly plan: string;
  readonly run: string;
  /** The step whose targets are all listed. */
  readonly step?: string | undefined;
  readonly window: RowRange;
}

const nameOf = (principal: string): string => decodedName(principalDisplayName(principal));

const isDecision = (kind: string): boolean => kind === 'approved' || kind === 'refused';

/** An answer that counts is recorded twice: as written, and then as a decision. Only answers that did not count are kept. */
const withoutCountedAnswers = (actions: ArchivedRun['actions']): ArchivedRun['actions'] => {
  const kept: ArchivedRun['actions'][number][] = [];
  for (const action of actions) {
    const answerIndex = isDecision(action.kind)
      ? kept.findLastIndex(
          ({ kind, by, step }) => kind === 'answered' && by === action.by && step === action.step,
        )
      : -1;
    if (answerIndex >= 0) kept.splice(answerIndex, 1);
    kept.push(action);
  }
  return kept;
};

export const eventRows = (archived: ArchivedRun | undefined): readonly RunEventRow[] =>
  withoutCountedAnswers(archived?.actions ?? [])
    // A step asks, not a person.
    .filter(({ kind }) => kind !== 'asked')
    .map(({ kind, by, atMs, step, nodes }, index) => ({
      id: String(index),
      by: nameOf(by),
      text: `${kind} ${step ?? (nodes === undefined ? 'the run' : `the work on ${nameRangesText(nodes)}`)}${kind === 'answered' ? ' (not counted)' : ''}`,
      atMs,
    }));

const isLoop = ({ work }: ArchivedStep): boolean => work === 'for_each';

const targetRow = (
  step: ArchivedStep,
  { node, status = 'unknown', cause = '' }: ArchivedStep['nodes'][number],
): TargetRow => ({
  id: node,
  node,
  tone: toneOfWorkStatus(status),
  status,
  reason: cause,
  attempt: 1,
  ...(isLoop(step) && { steps: nameInIteration(step.name, node) }),
});

/** Such as 'approved by ann, bob'. Undefined unless people decided the step: it can time out after too few approvals. */
const decisionText = (
  actions: ArchivedRun['actions'],
  { name, status = 'unknown' }: ArchivedStep,
): string | undefined => {
  const ofStep = actions.filter(({ step }) => step === name);
  // Approvals apply only to the latest request.
  const answers = ofStep
    .slice(ofStep.findLastIndex(({ kind }) => kind === 'asked') + 1)
    .filter(({ kind }) => isDecision(kind));
  const last = answers.at(-1);
  if (last?.kind === 'refused') return `refused by ${nameOf(last.by)}`;
  if (last === undefined || toneOfWorkStatus(status) !== 'good') return undefined;
  const approvers = new Set(answers.filter(({ kind }) => kind === 'approved').map(({ by }) => by));
  return `approved by ${[...approvers].map(nameOf).join(', ')}`;
};

const stepRow = ({ cause: runCause = '', steps, actions }: ArchivedRun, step: ArchivedStep): StepRow => {
  const { name, work, status = 'unknown', cause = '' } = step;
  const targets = step.nodes.map((target) => targetRow(step, target));
  const notable = notableAmong(targets);
  const hasStarted = status !== 'skipped';
  const isQuotedBelow = notable.some(({ reason }) => reason !== '' && cause.endsWith(reason));
  const row: StepRow = {
    id: name,
    name,
    ...(step.iteration && { isInLoop: true }),
    tone: toneOfWorkStatus(status),
    status: decisionText(actions, step) ?? toleratedText(status, targets) ?? status,
    reason: isQuotedBelow && hasStarted ? '' : cause,
    work: targets.length === 0 ? '' : work,
    hasStarted,
    require: [],
    counts: countByStatus(targets),
    notable: notable.map((target) => withoutRepeatedCause(target, runCause)),
    actions: [],
    ...(hasStarted &&
      targets.length > 0 &&
      !isLoop(step) && { output: steps.length <= openStepsMax ? 'open' : 'closed' }),
  };
  return withoutRepeatedCause(row, runCause);
};

/** A run can have thousands of targets, and its view is computed after each change in the cluster. */
const stepRowsCache = new WeakMap<ArchivedStep, StepRow>();

export const archivedRunView = (
  archived: ArchivedRun,
  { plan, run, step, window }: RunTopic,
  offers: ActionOffers,
): ViewOf<'plan-run'> => {
  const { id, title, status, cause, startedAtMs, startedBy, triggeredBy, endedAtMs } = archived;
  const { version, commit, resumes, isPartial } = archived;
  const steps = stepsOnPage(archived.steps, step).map((one) => {
    const row = stepRowsCache.get(one) ?? stepRow(archived, one);
    stepRowsCache.set(one, row);
    return row;
  });
  const expandedStep = archived.steps.find(({ name }) => name === step);
  return {
    kind: 'plan-run',
    plan,
    title,
    run,
    isKnown: true,
    tone: toneOfRunStatus(status),
    status,
    ...(cause !== undefined && { cause }),
    isNoop: archived.noop === true,
    startedAtMs,
    startedBy: startedBy === undefined ? 'unknown' : nameOf(startedBy),
    ...(triggeredBy !== undefined && { triggeredBy }),
    ...(endedAtMs !== undefined && { endedAtMs }),
    parameters: Object.entries(archived.parameters ?? {}).map(([name, text]) => ({ name, text })),
    ...(version !== undefined && { publication: { version, ...(commit !== undefined && { commit }) } }),
    mayRunAgain: version !== undefined && status !== 'running' && offers.mayStart(plan),
    ...(resumes !== undefined && { resumes }),
    steps,
    ...(expandedStep && {
      targets: rowsInRange(expandedStep.nodes, window, (target) => targetRow(expandedStep, target)),
    }),
    events: eventRows(archived),
    archived: { entry: id, isPartial },
    actions: [],
  };
};
