/** Decides which failed plan runs still need attention. */
import {
  isResultOfLoop,
  stepsByName,
  autoRerunPlanName,
  isAdHoc,
  type Step,
  type StepResult,
} from '../../../orchestration/plans/model/index.ts';
import {
  stepsNeededBy,
  toneOfWorkStatus,
  type PlansSnapshot,
  type RunState,
} from '../views/plans-snapshot.ts';
import { idsRepeating, workId } from './repeated-work.ts';

/** Older failures are shown only in the list of plan runs. */
const recentMs = 24 * 3600 * 1000;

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
    ({ name, outcome }) => isFailure(outcome) && stepsByName(run.plan).get(name)?.work.kind === 'approve',
  ) ?? [];

/** The steps that were still waiting for an approval, or for their node's slot in a loop, if the run timed out. */
const neverStartedSteps = (run: RunState): ReadonlySet<string> => {
  const { result, run: stored } = run.facts;
  const unanswered = failedApprovalsOf(run).filter(({ outcome }) => outcome === 'timed_out');
  const blocked = new Set(unanswered.map(({ name }) => name));
  const enteredNodes = new Map(
    result?.steps.map(({ name, done, halfDone }) => [name, halfDone && new Set([...done, ...halfDone])]),
  );
  for (const step of stored.plan.steps) {
    const { name, iteration } = step;
    const isQueued =
      iteration !== undefined && enteredNodes.get(iteration.loop)?.has(iteration.node) !== true;
    if (isQueued || stepsNeededBy(step).some((needed) => blocked.has(needed))) blocked.add(name);
  }
  return blocked;
};

interface UnfinishedTarget {
  readonly step: string;
  readonly node: string;
  readonly outcome: string;
}

/** A run can have thousands of steps, and incidents are derived after each change in the cluster. */
const unfinishedCache = new WeakMap<RunState, readonly UnfinishedTarget[]>();

/** The targets that did not succeed. A timeout counts as a skip for those that never started. */
const unfinishedTargetsOf = (run: RunState): readonly UnfinishedTarget[] => {
  const cached = unfinishedCache.get(run);
  if (cached !== undefined) return cached;
  const neverStarted = neverStartedSteps(run);
  const steps = run.facts.result?.steps.filter((step) => !isResultOfLoop(step)) ?? [];
  const targets = steps.flatMap(({ name: step, leftOut }) =>
    Object.entries(leftOut).map(([node, { outcome }]) => ({
      step,
      node,
      outcome: outcome === 'timed_out' && neverStarted.has(step) ? 'skipped' : outcome,
    })),
  );
  unfinishedCache.set(run, targets);
  return targets;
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

/** A cut result does not name the nodes that have failed. */
export const mayHideFailures = ({ facts }: RunState): boolean =>
  facts.result?.steps.some(({ outcome, unlisted }) => unlisted !== undefined && outcome !== 'skipped') ===
  true;

/** Whether the run stopped only for lack of an approval. That is a decision, and nothing is broken. */
const wasNotApproved = (run: RunState): boolean =>
  failedApprovalsOf(run).length > 0 && unfinishedNodesOf(run).failed.length === 0 && !mayHideFailures(run);

/** The tone `bad` covers every outcome except success and cancellation. */
const hasFailed = (run: RunState): boolean => run.tone === 'bad' && !wasNotApproved(run);

/** What newer runs of the same plan, or of the same ad hoc work, have found out. */
interface Findings {
  /** The nodes that have finished a whole run, or whose new failure replaces the older one. */
  readonly nodes: Set<string>;
  /** By step of a plan: the nodes on which it has succeeded. */
  readonly nodesByStep: Map<string, Set<string>>;
}

/** Undefined for a plan from a file, whose runs all count as the same work. */
const adHocWorkOf = ({ facts: { run } }: RunState, step: string | undefined): Step['work'] | undefined =>
  isAdHoc(run.plan) ? run.plan.steps.find(({ name }) => name === step)?.work : undefined;

const wholePlan = '';

/** The results of the newer runs of one plan, or of all ad hoc commands. A run that was merely requested, or refused, adds nothing. */
class NewerResults {
  /** By `workId`, or under `wholePlan`. */
  readonly #findings = new Map<string, Findings>();

  add(run: RunState): void {
    const { result, run: stored } = run.facts;
    if (run.tone === 'good') {
      for (const { name, targets } of stored.plan.steps) this.#addFinished(run, name, targets);
    } else if (result === undefined) {
      for (const { name, targets } of run.view().steps.filter(({ isLoop }) => isLoop !== true))
        for (const { node, status } of targets) {
          if (status === 'changed' || status === 'unchanged') this.#addSuccess(run, name, node);
          else if (isFailure(status)) this.#addFinished(run, name, [node]);
        }
    } else {
      for (const { name, done } of result.steps) for (const node of done) this.#addSuccess(run, name, node);
      if (!hasFailed(run)) return;
      // A failure without nodes also replaces an earlier one.
      this.#addFinished(run, stored.plan.steps[0]?.name, []);
      for (const { step, node, outcome } of unfinishedTargetsOf(run))
        if (isFailure(outcome)) this.#addFinished(run, step, [node]);
    }
  }

  #ensureFindings(run: RunState, step: string | undefined): Findings {
    const work = adHocWorkOf(run, step);
    const id = work === undefined ? wholePlan : workId(work);
    const findings = this.#findings.get(id) ?? { nodes: new Set(), nodesByStep: new Map() };
    this.#findings.set(id, findings);
    return findings;
  }

  #addFinished(run: RunState, step: string | undefined, finished: readonly string[]): void {
    const { nodes } = this.#ensureFindings(run, step);
    for (const node of finished) nodes.add(node);
  }

  #addSuccess(run: RunState, step: string, node: string): void {
    const { nodes, nodesByStep } = this.#ensureFindings(run, step);
    // The steps of ad hoc commands have different names for the same work.
    if (isAdHoc(run.facts.run.plan)) nodes.add(node);
    else nodesByStep.set(step, (nodesByStep.get(step) ?? new Set()).add(node));
  }

  #repetitionsOf(run: RunState, step: string | undefined): readonly Findings[] {
    const work = adHocWorkOf(run, step);
    return (work === undefined ? [wholePlan] : idsRepeating(work)).flatMap(
      (id) => this.#findings.get(id) ?? [],
    );
  }

  /** Whether each failure of the older run has been repeated since, with any outcome. */
  supersede(run: RunState): boolean {
    const failures = unfinishedTargetsOf(run).filter(({ outcome }) => isFailure(outcome));
    if (failures.length === 0) return this.#repetitionsOf(run, run.facts.run.plan.steps[0]?.name).length > 0;
    return failures.every(({ step, node }) =>
      this.#repetitionsOf(run, step).some(
        ({ nodes, nodesByStep }) => nodes.has(node) || nodesByStep.get(step)?.has(node),
      ),
    );
  }
}

/** Recently failed runs, except those whose work newer runs have repeated. */
export const unresolvedFailedRuns = ({ runs }: PlansSnapshot, nowMs: number): readonly RunState[] => {
  // Failed reruns appear as failed Puppet runs, which are grouped by cause.
  const isRecentFailure = (run: RunState): boolean =>
    run.facts.plan !== autoRerunPlanName && (run.facts.endedAtMs ?? 0) > nowMs - recentMs && hasFailed(run);
  // Ad hoc commands can repeat each other, as `rerun` does.
  const planOf = ({ facts }: RunState): string =>
    facts.plan !== autoRerunPlanName && isAdHoc(facts.run.plan) ? 'ad hoc' : facts.plan;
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
