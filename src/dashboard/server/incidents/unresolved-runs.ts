/** Decides which failed plan runs still need attention. */
import { autoRerunPlanName, type StepResult } from '../../../orchestration/plans/index.ts';
import { stepsAfter, toneOfWorkStatus, type PlansSnapshot, type RunState } from '../views/plans-snapshot.ts';

/** Older failures are shown only in the list of plan runs. */
const recentMs = 24 * 3600 * 1000;

/** The plan names of ad hoc commands, such as `futurestore run`. */
export const adHocPlans: ReadonlySet<string> = new Set(['run', 'rerun', 'restart', 'reboot', 'update']);

interface UnfinishedNodes {
  readonly failed: readonly string[];
  /** Those of the failed nodes that never reported an outcome. */
  readonly lost: readonly string[];
  /** Nodes that did not start because others failed. */
  readonly skipped: readonly string[];
}

const isFailure = (status: string): boolean => toneOfWorkStatus(status) === 'bad';

/** The approvals that were refused, or not given before the run timed out. */
const failedApprovalsOf = ({ facts: { result, run } }: RunState): readonly StepResult[] =>
  result?.steps.filter(
    ({ name, outcome }) =>
      isFailure(outcome) && run.plan.steps.some((step) => step.name === name && step.work.kind === 'approve'),
  ) ?? [];

/** The targets that did not succeed. A timeout counts as a skip for those that were still waiting for an approval. */
const unfinishedTargetsOf = (run: RunState): readonly { step: string; node: string; outcome: string }[] => {
  const unanswered = failedApprovalsOf(run).filter(({ outcome }) => outcome === 'timed_out');
  const neverStarted = unanswered.flatMap(({ name }) => stepsAfter(run.facts.run.plan.steps, name));
  return (run.facts.result?.steps ?? []).flatMap(({ name: step, leftOut }) => {
    const hasStarted = !neverStarted.some(({ name }) => name === step);
    return Object.entries(leftOut).map(([node, { outcome }]) => ({
      step,
      node,
      outcome: outcome === 'timed_out' && !hasStarted ? 'skipped' : outcome,
    }));
  });
};

export const unfinishedNodesOf = (run: RunState): UnfinishedNodes => {
  const failed = new Set<string>();
  const lost = new Set<string>();
  const skipped = new Set<string>();
  for (const { node, outcome } of unfinishedTargetsOf(run)) {
    if (outcome === 'lost') lost.add(node);
    if (isFailure(outcome)) failed.add(node);
    else skipped.add(node);
  }
  for (const node of failed) skipped.delete(node);
  return { failed: [...failed], lost: [...lost], skipped: [...skipped] };
};

/** Whether the run stopped only for lack of an approval. That is a decision, and nothing is broken. */
const wasNotApproved = (run: RunState): boolean =>
  failedApprovalsOf(run).length > 0 && unfinishedNodesOf(run).failed.length === 0;

/** The tone `bad` covers every outcome except success and cancellation. */
const hasFailed = (run: RunState): boolean => run.tone === 'bad' && !wasNotApproved(run);

/** What the newer runs of one plan have found out. A run that was merely requested, or refused, adds nothing. */
class NewerResults {
  #hasAny = false;
  /** The nodes that have finished a whole run, or whose new failure replaces the older one. */
  readonly #nodes = new Set<string>();
  /** By step: the nodes on which it has succeeded. */
  readonly #nodesByStep = new Map<string, Set<string>>();

  add(run: RunState): void {
    const { result, plan, run: stored } = run.facts;
    if (run.tone === 'good' || hasFailed(run)) this.#hasAny = true;
    if (run.tone === 'good') {
      for (const { targets } of stored.plan.steps) for (const node of targets) this.#nodes.add(node);
      return;
    }
    // The steps of ad hoc commands have different names for the same work.
    const addSuccess = (step: string, node: string): void => {
      this.#hasAny = true;
      const nodes = this.#nodesByStep.get(step) ?? new Set();
      if (adHocPlans.has(plan)) this.#nodes.add(node);
      else this.#nodesByStep.set(step, nodes.add(node));
    };
    if (result !== undefined) {
      for (const { name, done } of result.steps) for (const node of done) addSuccess(name, node);
      if (hasFailed(run)) for (const node of unfinishedNodesOf(run).failed) this.#nodes.add(node);
      return;
    }
    for (const { name, targets } of run.view().steps)
      for (const { node, status } of targets) {
        if (status === 'changed' || status === 'unchanged') addSuccess(name, node);
        else if (isFailure(status)) this.#nodes.add(node);
      }
  }

  /** Whether each failure of the older run has been repeated since, with any outcome. */
  supersede(run: RunState): boolean {
    const failures = unfinishedTargetsOf(run).filter(({ outcome }) => isFailure(outcome));
    if (failures.length === 0) return this.#hasAny;
    return failures.every(
      ({ step, node }) => this.#nodes.has(node) || this.#nodesByStep.get(step)?.has(node),
    );
  }
}

/** Recently failed runs, except those that newer runs of the same plan have superseded. */
export const unresolvedFailedRuns = ({ runs }: PlansSnapshot, nowMs: number): readonly RunState[] => {
  // Failed reruns appear as failed Puppet runs, which are grouped by cause.
  const isRecentFailure = (run: RunState): boolean =>
    run.facts.plan !== autoRerunPlanName && (run.facts.endedAtMs ?? 0) > nowMs - recentMs && hasFailed(run);
  // All ad hoc commands count as one plan.
  const planOf = ({ facts }: RunState): string => (adHocPlans.has(facts.plan) ? 'run' : facts.plan);
  const failures = new Set(runs.filter(isRecentFailure));
  const resultsByPlan = new Map(
    [...failures].map((run) => [planOf(run), { all: new NewerResults(), real: new NewerResults() }]),
  );
  const unresolved: RunState[] = [];
  // The runs are sorted newest first.
  for (const run of runs) {
    const newer = resultsByPlan.get(planOf(run));
    if (newer === undefined) continue;
    // A --noop run fixes nothing, so only a real run can supersede a real run.
    const isNoop = run.facts.run.noop;
    if (failures.has(run) && !(isNoop ? newer.all : newer.real).supersede(run)) unresolved.push(run);
    newer.all.add(run);
    if (!isNoop) newer.real.add(run);
  }
  return unresolved;
};
