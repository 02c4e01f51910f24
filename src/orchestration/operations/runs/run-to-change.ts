/**
 * Finds the run that a user wants to cancel, answer or resume. A plan's name must fit only one run, because a guess could take a node out
 * of service. For example, the newest run may be one that only waited, while an older one has left a node drained.
 */
import { escapeForTerminal } from '../../../lib/text/index.ts';
import { noBytes, shortened } from '../../../lib/values/index.ts';
import { readPlanResult, readPlanRun } from '../../plans/records/index.ts';
import type { PlanRun } from '../../plans/model/index.ts';
import type { OperationContext } from '../context.ts';
import { OrchestrationError } from '../errors.ts';
import type { Answer } from './approve.ts';
import { findRun, listRuns, runsOfPlan, type KnownRun } from './find-run.ts';
import { FollowedRun } from './followed-run.ts';
import { listPlanRuns, type ListedRun } from './list.ts';

/** Takes a plan's runs, newest first, and returns those that its name fits. */
type Fit = (runs: readonly KnownRun[], plan: string) => readonly KnownRun[] | Promise<readonly KnownRun[]>;

const listedMax = 10;

const stateText = ({ outcome, cause, waitsForRun }: ListedRun): string => {
  if (outcome === undefined)
    return waitsForRun === undefined ? 'in progress' : `waits for run ${waitsForRun}`;
  const state = outcome.replace('_', ' ');
  return cause === undefined ? state : `${state}: ${shortened(cause, 160)}`;
};

const severalRunsError = async (
  context: OperationContext,
  plan: string,
  runs: readonly KnownRun[],
): Promise<OrchestrationError> => {
  const ids = new Set(runs.slice(0, listedMax).map(({ run }) => run));
  const listed = (await listPlanRuns(context, plan)).filter(({ run }) => ids.has(run));
  const states = listed.map((one) => `${one.run} (${stateText(one)})`).join(', ');
  const rest = runs.length > listedMax ? `, and older ones in futurestore plan list ${plan}` : '';
  return new OrchestrationError(
    'invalid_request',
    escapeForTerminal(
      `the name ${plan} fits ${runs.length} runs, so nothing was done: specify one of ${states}${rest}`,
    ),
  );
};

/** If the name fits no run, this returns the newest, for which the operation then says why it does not apply. */
const onlyRun = async (context: OperationContext, nameOrId: string, fit: Fit): Promise<KnownRun> => {
  const runs = await runsOfPlan(context, nameOrId);
  const [newest] = runs;
  if (newest === undefined) return findRun(context, nameOrId);
  const fitting = runs.length === 1 ? runs : await fit(runs, nameOrId);
  if (fitting.length > 1) throw await severalRunsError(context, nameOrId, fitting);
  return fitting[0] ?? newest;
};

const inProgress = (runs: readonly KnownRun[]): readonly KnownRun[] =>
  runs.filter(({ result }) => result === undefined);

/** A name fits the runs in progress. */
export const runToCancel = (context: OperationContext, nameOrId: string): Promise<KnownRun> =>
  onlyRun(context, nameOrId, inProgress);

type Question = Pick<Answer, 'step' | 'question'>;

const isAsking = async (
  { client, timeoutMs }: OperationContext,
  run: KnownRun,
  { step, question }: Question,
): Promise<boolean> => {
  const followed = new FollowedRun(client, run);
  await followed.load(timeoutMs);
  const { facts, view } = followed;
  return (view?.steps ?? []).some(
    ({ name, asks }) =>
      asks !== undefined &&
      (step === undefined || step === name) &&
      (question === undefined || question === facts?.questions?.get(name)?.id),
  );
};

/** A name fits the runs that ask this question. If none does yet, any run in progress may be about to. */
export const runToAnswer = (
  context: OperationContext,
  nameOrId: string,
  question: Question,
): Promise<KnownRun> =>
  onlyRun(context, nameOrId, async (runs) => {
    const open = inProgress(runs);
    if (open.length <= 1) return open;
    const asks = await Promise.all(open.map((run) => isAsking(context, run, question)));
    return asks.includes(true) ? open.filter((_, index) => asks[index]) : open;
  });

/** The targets of the steps that can change something. */
const targetsOf = ({ plan, noop, skip }: PlanRun): readonly string[] =>
  noop
    ? []
    : plan.steps.filter((step) => !step.noop && !skip.includes(step.name)).flatMap((step) => step.targets);

const storedRun = ({ future }: KnownRun): PlanRun | undefined => {
  const read = readPlanRun(future.value ?? noBytes);
  return read.ok ? read.value : undefined;
};

/** Undefined while the run is in progress, and if it has no record to resume from. */
const hasSucceeded = ({ result }: KnownRun): boolean | undefined => {
  const read = readPlanResult(result?.value ?? noBytes);
  return read.ok ? read.value.outcome === 'ok' : undefined;
};

/** The newest run, if it has work left, and the older ones whose work no later run has resumed or replaced. */
const withWorkLeft = (runs: readonly KnownRun[]): readonly KnownRun[] => {
  const [newest] = runs;
  if (newest === undefined || hasSucceeded(newest) !== false) return [];
  const resumed = new Set<string | undefined>();
  const successes: { readonly revision: number; readonly nodes: () => ReadonlySet<string> }[] = [];
  return runs.filter((known) => {
    const succeeded = hasSucceeded(known);
    if (succeeded === true) {
      // Most runs have succeeded, and most of those never have to be parsed.
      let nodes: ReadonlySet<string> | undefined;
      const read = (run = storedRun(known)): ReadonlySet<string> => new Set(run && targetsOf(run));
      successes.push({ revision: known.result?.revision ?? 0, nodes: () => (nodes ??= read()) });
      return false;
    }
    const run = storedRun(known);
    resumed.add(run?.resumes?.run);
    if (known === newest) return true;
    if (succeeded === undefined || run === undefined || resumed.has(known.run)) return false;
    if (run.noop || run.plan.steps.length === 0) return false;
    const later = successes.filter(({ revision }) => revision > (known.result?.revision ?? Infinity));
    const isReplaced = (node: string): boolean => later.some(({ nodes }) => nodes().has(node));
    return later.length === 0 || !targetsOf(run).every(isReplaced);
  });
};

/** A name fits the runs that did not succeed, unless they were resumed, or later runs have succeeded on all their nodes. */
export const runToResume = (context: OperationContext, nameOrId: string): Promise<KnownRun> =>
  onlyRun(context, nameOrId, async (_, plan) =>
    withWorkLeft(await listRuns(context.client, plan, { timeoutMs: context.timeoutMs, values: true })),
  );
