/** Checks whether a plan always finishes, and who publishes what its nodes wait for. Starts nothing. */
import { escapeForTerminal } from '../../../lib/text/index.ts';
import {
  stepsBlockableByKeptTurns,
  keysOfPlan,
  soundnessOfPlan,
  withExistingValues,
  type KeyReport,
  type PlanSoundness,
} from '../../plans/analysis/index.ts';
import { isBlockedByWindow } from '../../plans/engine/index.ts';
import { sharedNameOf, type CatalogValues, type Plan } from '../../plans/model/index.ts';
import { clusterClock, warn } from '../context.ts';
import type { OfflineContext, OperationContext } from '../context.ts';
import { InvalidPlanError } from '../errors.ts';
import { preparePlan } from './compile.ts';
import type { PlanRequest, PlanToRun } from './compile.ts';
import { EarlierRuns } from './earlier-runs.ts';
import { compileOnPuppetServer, catalogRequestsOf } from './server-catalogs.ts';

export const checkTimeMsMax = 10_000;
const memoryBytesMax = 256 * 1024 * 1024;

export interface PlanFindings {
  /** Whether the plan always finishes, and each of its steps can run. */
  readonly soundness: PlanSoundness;
  /** How many catalogs the plan applies (one per node and step), and how many were available to be checked for waits. */
  readonly catalogs: { readonly known: number; readonly all: number };
  /** Waits that no catalog reveals. */
  readonly runtimeKeys: readonly string[];
  /** Who awaits and who publishes each key. */
  readonly keys: KeyReport;
  /** The steps that can be blocked because a failed node keeps its turn, a permit that only a few nodes can hold at once. */
  readonly stepsBlockedByKeptTurns: readonly string[];
  /** The steps that can start even after the run's time window has passed: rollbacks, cleanups, and those of a node that is inside a loop. */
  readonly afterWindow: readonly string[];
  /** The checks that were skipped because there is no connection to a cluster. */
  readonly skippedOffline: readonly string[];
  /** The compiler's warnings, each with its file and line. */
  readonly warnings: readonly string[];
}

/** What each catalog awaits and publishes, by step and then by node. */
export type KnownCatalogs = Map<string, Map<string, CatalogValues>>;

export const addCatalog = (
  catalogs: KnownCatalogs,
  step: string,
  node: string,
  values: CatalogValues,
): void => {
  const byNode = catalogs.get(step) ?? new Map<string, CatalogValues>();
  byNode.set(node, values);
  catalogs.set(step, byNode);
};

const hasCatalog = (catalogs: KnownCatalogs, step: string, node: string): boolean =>
  catalogs.get(step)?.has(node) === true;

/** Adds the missing catalogs that a Puppet server can compile. Throws if a compilation fails. */
const addServerCatalogs = async (
  context: OperationContext,
  { plan, known: nodes }: PlanToRun,
  knownCatalogs: KnownCatalogs,
): Promise<void> => {
  const { client, timeoutMs, notify } = context;
  const catalogRequests = catalogRequestsOf(plan, nodes, (step, node) =>
    hasCatalog(knownCatalogs, step, node),
  );
  if (catalogRequests.length === 0) return;
  const count = `${catalogRequests.length} ${catalogRequests.length === 1 ? 'catalog' : 'catalogs'}`;
  notify({ kind: 'progress', text: `Compiling ${count} on the Puppet server.` });
  const clock = await clusterClock(context);
  const { compiled, problems, unanswered } = await compileOnPuppetServer(client, catalogRequests, {
    clock,
    timeoutMs,
  });
  if (problems.length > 0) throw new InvalidPlanError(problems.map(escapeForTerminal));
  for (const [node, reason] of unanswered)
    warn(context, `the catalogs of ${node} are unavailable: ${reason}`);
  for (const { step, node, values } of compiled) addCatalog(knownCatalogs, step, node, values);
};

export interface CheckRequest extends PlanRequest {
  /** False: the nodes do not ask their Puppet server for catalogs. */
  readonly compile?: boolean;
}

export interface CheckedPlan {
  readonly plan: Plan;
  readonly findings: PlanFindings;
}

/** Compiles and checks the plan. `ownCatalogs` supplies the catalogs that the caller has, or can compile itself. */
export const checkPlan = async (
  context: OperationContext | OfflineContext,
  request: CheckRequest,
  ownCatalogs?: (plan: Plan) => Promise<KnownCatalogs>,
): Promise<CheckedPlan> => {
  const prepared = await preparePlan(context, request);
  const { plan, warnings } = prepared;
  const knownCatalogs: KnownCatalogs = (await ownCatalogs?.(plan)) ?? new Map();
  if (context.client !== undefined && request.compile !== false)
    await addServerCatalogs(context, prepared, knownCatalogs);
  return { plan, findings: { ...(await findingsOf(context, plan, knownCatalogs)), warnings } };
};

const findingsOf = async (
  { client, timeoutMs, now }: OperationContext | OfflineContext,
  plan: Plan,
  knownCatalogs: KnownCatalogs,
): Promise<Omit<PlanFindings, 'warnings'>> => {
  const earlierRuns = client && new EarlierRuns(client, timeoutMs);
  // For a node without a catalog, the keys that its last Puppet run read stand in for its waits.
  const lastReadKeysByNode =
    (await earlierRuns?.usedBy(nodesWithoutCatalog(plan, knownCatalogs))) ??
    new Map<string, readonly string[]>();
  const keyReportWith = (existingPublishers: ReadonlyMap<string, string>): KeyReport =>
    keysOfPlan(plan, knownCatalogs, {
      keysReadByNode: lastReadKeysByNode,
      publisherByKey: existingPublishers,
    });

  // A preliminary report lists the awaited keys. The final one also says who has published those that already have a value.
  const awaitedKeys = keyReportWith(new Map()).awaited.map(({ key }) => key);
  const publisherByExistingKey = (await earlierRuns?.publishersOf(awaitedKeys)) ?? new Map<string, string>();
  const keys = keyReportWith(publisherByExistingKey);

  const catalogsWithUnmetWaits = withExistingValues(knownCatalogs, new Set(publisherByExistingKey.keys()));
  const startMs = now();
  // As a fraction of the time limit.
  const timeUsed = (): number => (now() - startMs) / checkTimeMsMax;
  return {
    keys,
    catalogs: countCatalogs(plan, knownCatalogs),
    runtimeKeys: describeRuntimeKeys(plan, knownCatalogs),
    stepsBlockedByKeptTurns: stepsBlockableByKeptTurns(plan),
    afterWindow: sharedNames(
      plan.steps.filter((step) => step.iteration !== undefined || !isBlockedByWindow(step, 'closing')),
    ),
    skippedOffline: earlierRuns === undefined ? checksSkippedOffline(plan) : [],
    soundness: soundnessOfPlan(plan, catalogsWithUnmetWaits, { memoryBytes: memoryBytesMax, timeUsed }),
  };
};

const sharedNames = (steps: Plan['steps']): readonly string[] => [
  ...new Set(steps.map(({ name }) => sharedNameOf(name))),
];

const nodesWithoutCatalog = ({ steps }: Plan, catalogs: KnownCatalogs): readonly string[] => {
  const nodes = steps.flatMap(({ name, targets }) =>
    targets.filter((node) => !hasCatalog(catalogs, name, node)),
  );
  return [...new Set(nodes)];
};

const countCatalogs = ({ steps }: Plan, catalogs: KnownCatalogs): PlanFindings['catalogs'] => {
  const counts = { known: 0, all: 0 };
  const puppetSteps = steps.filter(({ work }) => work.kind === 'apply' || work.kind === 'agent');
  for (const { name, targets } of puppetSteps) {
    counts.known += targets.filter((node) => hasCatalog(catalogs, name, node)).length;
    counts.all += targets.length;
  }
  return counts;
};

/** One phrase for each step with a catalog whose keys are not all known before it is applied. */
const describeRuntimeKeys = ({ steps }: Plan, catalogs: KnownCatalogs): readonly string[] => {
  const hasRuntimeKeys = (step: string): boolean => {
    const stepCatalogs = [...(catalogs.get(step)?.values() ?? [])];
    return stepCatalogs.some((catalog) => catalog.unknown.length > 0);
  };
  return sharedNames(steps.filter(({ name }) => hasRuntimeKeys(name))).map(
    (name) => `the keys that step ${name} computes at run time`,
  );
};

/** Without a cluster, selectors such as `web*` or `role=db` remain unexpanded among a step's targets. */
const isSelector = (target: string): boolean => /[*=]/.test(target);

/** The checks that need a cluster. */
const checksSkippedOffline = ({ steps }: Plan): readonly string[] => {
  const checks = ['whether the nodes exist and accept these orders', 'which values are already published'];
  const selectors = new Set(steps.flatMap(({ targets }) => targets.filter(isSelector)));
  if (selectors.size === 0) return checks;
  return [`which nodes match ${[...selectors].join(', ')}: each selector is treated as one node`, ...checks];
};
