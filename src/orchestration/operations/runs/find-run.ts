/** Finds a run by its id, or the latest run of a plan by the plan's name. */
import { escapeForTerminal } from '../../../lib/text/index.ts';
import type { Future } from '../../../protocol/index.ts';
import {
  parsePlanKey,
  planResultKey,
  planRunKey,
  planRunsPattern,
  resultKeyOfRun,
} from '../../../protocol/keys/index.ts';
import { keyProblem, planOfRunId } from '../../../protocol/scopes/index.ts';
import { autoRerunPlanName, isRunId } from '../../plans/model/index.ts';
import type { OperationContext, StoreReader } from '../context.ts';
import { OrchestrationError } from '../errors.ts';
import { planNamesToList } from '../publications/known-publications.ts';
import { listAll } from '../reads.ts';
import type { RunAddress } from './followed-run.ts';

export interface KnownRun extends RunAddress {
  /** The future at the run's key, whose value is the compiled plan. */
  readonly future: Future;
  /** Absent while the run is in progress. */
  readonly result?: Future;
}

const addressOf = (key: string): RunAddress => {
  const { plan = '', run = '' } = parsePlanKey(key) ?? {};
  return { plan, run };
};

/** The revision breaks ties between runs that started in the same millisecond. */
const newestFirst = ({ future: a }: KnownRun, { future: b }: KnownRun): number =>
  b.changedAtMs - a.changedAtMs || b.revision - a.revision;

/** Lists a plan's runs, newest first. `plan` can be `*`. */
export const listRuns = async (
  client: StoreReader,
  plan: string,
  options: { readonly timeoutMs: number; readonly values?: boolean },
): Promise<readonly KnownRun[]> => {
  const pattern = plan === '*' ? planRunsPattern : planRunKey(plan, '*');
  const [runs, results] = await Promise.all([
    listAll(client, pattern, options),
    listAll(client, resultKeyOfRun(pattern), options),
  ]);
  const settledResults = new Map(
    results.filter(({ state }) => state !== 'pending').map((future) => [future.key, future]),
  );
  return runs
    .map((future) => {
      const address = addressOf(future.key);
      const result = settledResults.get(planResultKey(address.plan, address.run));
      return { ...address, future, ...(result !== undefined && { result }) };
    })
    .sort(newestFirst);
};

/**
 * Like `listRuns`, but if `*` finds nothing, tries each plan that the caller's policies name: a user may be allowed to list only those.
 */
export const visibleRuns = async (
  context: OperationContext,
  plan: string,
  withValues: boolean,
): Promise<readonly KnownRun[]> => {
  // The name is validated as a whole key, which may have slashes. A user who passes a plan file's path then gets "not found".
  if (plan !== '*' && keyProblem(plan) !== undefined)
    throw new OrchestrationError(
      'invalid_request',
      `${escapeForTerminal(plan)} is not a valid plan name or run id: see futurestore plan list`,
    );
  const options = { timeoutMs: context.timeoutMs, values: withValues };
  const runs = await listRuns(context.client, plan, options);
  if (plan !== '*' || runs.length > 0) return runs;
  const plans = (await planNamesToList(context)).filter((name) => name !== '*');
  const lists = await Promise.all(plans.map((name) => listRuns(context.client, name, options)));
  return lists.flat().sort(newestFirst);
};

/** Finds a run by its id. Clients choose ids, so several plans can have a run with the same one, which is an error here. */
export const runWithId = async (
  client: StoreReader,
  id: string,
  timeoutMs: number,
): Promise<KnownRun | undefined> => {
  // Only the id of a published plan's run names its plan. For other ids, all plans are searched.
  const candidates = await listRuns(client, planOfRunId(id) ?? '*', { timeoutMs });
  const runs = candidates.filter(({ run }) => run === id);
  if (runs.length <= 1) return runs[0];
  const plans = runs
    .map(({ plan }) => plan)
    .sort()
    .join(', ');
  throw new OrchestrationError(
    'invalid_request',
    `the plans ${plans} each have a run ${id}: specify a plan name to select its latest run`,
  );
};

/**
 * Which run a plan's name selects. `running` is the newest in progress, or the newest if all have finished. Operations that change a run
 * use `run-to-change.ts` instead.
 */
type RunChoice = 'newest' | 'running';

const chooseRun = (runsNewestFirst: readonly KnownRun[], choice: RunChoice): KnownRun | undefined => {
  const [newest] = runsNewestFirst;
  if (choice === 'newest') return newest;
  return runsNewestFirst.find(({ result }) => result === undefined) ?? newest;
};

const notFound = (problem: string): OrchestrationError =>
  new OrchestrationError('not_found', `${problem}: see futurestore plan list`);

/** Newest first, without values. Empty if this is not the name of a plan that has runs. */
export const runsOfPlan = (context: OperationContext, nameOrId: string): Promise<readonly KnownRun[]> =>
  isRunId(nameOrId) ? Promise.resolve([]) : visibleRuns(context, nameOrId, /* withValues */ false);

/** Finds a run by its plan's name or, failing that, by its id. Without `nameOrId`, the runs of all plans are considered. */
export const findRun = async (
  context: OperationContext,
  nameOrId: string | undefined,
  choice: RunChoice = 'newest',
): Promise<KnownRun> => {
  if (nameOrId === undefined) {
    const allRuns = await visibleRuns(context, '*', /* withValues */ false);
    // A user who names no run does not mean an automatic rerun.
    const candidates = allRuns.filter(({ plan }) => plan !== autoRerunPlanName);
    const latest = chooseRun(candidates, choice);
    if (latest === undefined) throw notFound('no runs are visible to you');
    return latest;
  }
  const latest = chooseRun(await runsOfPlan(context, nameOrId), choice);
  if (latest !== undefined) return latest;
  // `isRunId` recognises only generated ids, so any other string can still be an id that a client chose.
  const run = await runWithId(context.client, nameOrId, context.timeoutMs);
  if (run === undefined) throw notFound(`no run has the id or plan name ${nameOrId}`);
  return run;
};
