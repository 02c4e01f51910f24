/** The view of the steps that wait for approval. */
import { remainingSteps } from '../../../orchestration/operations/index.ts';
import {
  parseStepName,
  concurrencyOf,
  triggerOf,
  type Step,
} from '../../../orchestration/plans/model/index.ts';
import { tallyText } from '../../../orchestration/plans/engine/index.ts';
import { decodedName } from '../../../protocol/scopes/index.ts';
import type { PendingApproval, ViewOf, RowRange } from '../../models/index.ts';
import { pluralize, nameRangesText } from '../incidents/texts.ts';
import { failedTargets } from './failed-targets.ts';
import { askedAtMs, stepsAfter, type RunState } from './plans-snapshot.ts';
import { rowsInRange } from './rows.ts';
import { parametersOf, workText } from './run-texts.ts';
import type { Snapshot } from './snapshot.ts';

/** `plans` has all runs, newest first. `offers` decides which actions the viewer may take. */
type Inputs = Pick<Snapshot, 'plans' | 'offers'>;

interface OpenApproval {
  readonly run: RunState;
  readonly step: string;
  readonly mayApprove: boolean;
}

/** Oldest run first. */
export const openApprovals = ({ plans, offers }: Inputs): readonly OpenApproval[] =>
  plans.runs.toReversed().flatMap((run) =>
    run.stepsAwaitingApproval.map((step) => ({
      run,
      step,
      mayApprove: offers.approverStatus(run, step).mayApprove,
    })),
  );

/** The approvals that the viewer may give come first. */
export const approvalsView = (
  inputs: Inputs,
  { window }: { readonly window: RowRange },
): ViewOf<'approvals'> => ({
  kind: 'approvals',
  approvals: rowsInRange(
    openApprovals(inputs).toSorted((a, b) => Number(b.mayApprove) - Number(a.mayApprove)),
    window,
    ({ run, step }) => {
      const approval = pendingApproval(inputs, run, step);
      return { ...approval, actions: inputs.offers.forApproval(run, approval) };
    },
  ),
});

/** What an approver needs to know about one step: who asks, for which nodes, what follows, and any warnings. */
export const pendingApproval = (
  { offers }: Pick<Inputs, 'offers'>,
  state: RunState,
  step: string,
): PendingApproval => {
  const { facts } = state;
  const { plan, id, run } = facts;
  const { steps } = run.plan;
  const work = steps.find(({ name }) => name === step)?.work;
  const approval = work?.kind === 'approve' ? work : undefined;
  const rule = approval?.rule;
  const skipped = new Set(run.skip);
  const isIncluded = ({ name }: Step): boolean => !skipped.has(name);
  const nodes = [...new Set(remainingSteps(run).flatMap(({ targets }) => targets))];
  // `ineligible` is the reason why an approval by the viewer would not count.
  const { ineligible } = offers.approverStatus(state, step);
  return {
    id: `${id} ${step}`,
    plan,
    run: id,
    step,
    question: approval?.text ?? '',
    requester: decodedName(state.startedBy),
    // If a CI job requested the run: who triggered it.
    ...triggerOf(run),
    askedAtMs: askedAtMs(facts, step),
    // The approval rule, and who has approved so far.
    ...(rule && { needs: tallyText(rule, facts.questions?.get(step)) }),
    isNoop: run.noop,
    ...(run.resumes && { resumes: run.resumes.run }),
    parameters: parametersOf(run),
    nodes: { total: nodes.length, text: nameRangesText(nodes) },
    next: nextStepsText(stepsAfter(steps, step).filter(isIncluded)),
    warnings: warningsAbout(state),
    ...(ineligible !== undefined && { ineligible }),
  };
};

/** 'profile::ok on web1–web4, one at a time' */
const stepWorkText = (step: Step): string => {
  const { work, targets } = step;
  if (work.kind === 'approve') return `another approval: ${work.text}`;
  if (work.kind === 'reruns') return workText(work);
  const atOnce = concurrencyOf(step);
  const concurrencyText = atOnce >= targets.length ? '' : `, ${atOnce === 1 ? 'one' : atOnce} at a time`;
  return `${workText(work)} on ${nameRangesText(targets)}${concurrencyText}`;
};

const nextStepsText = (after: readonly Step[]): string => {
  const [first, ...others] = after;
  if (first === undefined) return 'no steps depend on this approval';
  const more =
    others.length === 0 ? '' : `, and ${others.length} more ${pluralize(others.length, 'step', 'steps')}`;
  return `${stepWorkText(first)}${more}`;
};

const warningsAbout = (state: RunState): readonly string[] => {
  const skip = [...new Set(state.facts.run.skip.map((name) => parseStepName(name).shared))];
  const skipWarning = skip.length === 0 ? undefined : `this run skips ${skip.join(', ')}`;
  const warnings = [failuresWarning(state), skipWarning];
  return warnings.filter((warning) => warning !== undefined);
};

const failuresWarning = (run: RunState): string | undefined => {
  const { steps } = run.view();
  const failed = new Set(steps.flatMap((view) => failedTargets(run.facts, view).map(({ node }) => node)));
  if (failed.size === 0) return undefined;
  const all = new Set(steps.flatMap(({ targets }) => targets.map(({ node }) => node)));
  return `${failed.size} of ${all.size} nodes have failed so far`;
};
