/** Warns at the start of a run of what other runs are doing, or have left, on its nodes. It reads only what the user may read. */
import { escapeForTerminal } from '../../../lib/text/index.ts';
import { FuturestoreError, type Future } from '../../../protocol/index.ts';
import { ordersOfRunPattern, planResultKey, planRunKey } from '../../../protocol/keys/index.ts';
import {
  areRivals,
  autoRerunPlanName,
  boltPlanName,
  cancellationRecord,
  cancelledResult,
  isAdHoc,
  isInsideRollout,
  nodeNamesText,
  readRunFacts,
  rolledNodes,
  rolloutsOf,
} from '../../plans/index.ts';
import type { PlanResult, PlanRun, RunFacts } from '../../plans/index.ts';
import { clusterTime, warn } from '../context.ts';
import type { OperationContext } from '../context.ts';
import { ifAllowed, listAll } from '../reads.ts';
import { listRuns, type KnownRun } from './find-run.ts';
import { listRights, type ListRights } from './list-rights.ts';
import type { RunAddress } from './followed-run.ts';

type Reader = OperationContext & ListRights;

/** The futures of the run and its result, as far as they exist and may be read. */
const readRecords = async (
  { client, timeoutMs }: OperationContext,
  { plan, run }: RunAddress,
): Promise<readonly Future[]> => {
  const keys = [planRunKey(plan, run), planResultKey(plan, run)];
  const futures = await Promise.all(keys.map((key) => ifAllowed(client.get(key, { timeoutMs }))));
  return futures.filter((future) => future !== undefined);
};

const factsIn = (futures: readonly Future[]): RunFacts | undefined =>
  readRunFacts(new Map(futures.map((future) => [future.key, future])));

/** Undefined unless the run has a rollout on one of the nodes. The orders of a run that succeeded add nothing, and are not read. */
const readRunOn = async (
  context: Reader,
  address: RunAddress,
  nodes: ReadonlySet<string>,
): Promise<RunFacts | undefined> => {
  const { client, timeoutMs } = context;
  const records = await readRecords(context, address);
  const facts = factsIn(records);
  if (facts === undefined || sharedNodes(facts.run, nodes).size === 0) return undefined;
  if (facts.result?.outcome === 'ok') return facts;
  const patterns = [`${planRunKey(address.plan, address.run)}/**`, ordersOfRunPattern(address.run)];
  const rest = await Promise.all(
    patterns.filter(context.mayList).map((one) => listAll(client, one, { timeoutMs, values: true })),
  );
  return factsIn([...records, ...rest.flat()]);
};

const sharedNodes = (run: PlanRun, nodes: ReadonlySet<string>): ReadonlySet<string> =>
  new Set([...rolloutsOf(run).nodes].filter((node) => nodes.has(node)));

const nodesOf = ({ plan, skip }: PlanRun): ReadonlySet<string> => {
  const skipped = new Set(skip);
  const steps = plan.steps.filter(
    ({ name, noop, iteration }) => !noop && !skipped.has(name) && iteration === undefined,
  );
  return new Set(steps.flatMap(({ targets }) => targets));
};

const rollingWarning = (run: PlanRun, other: RunFacts, nodes: ReadonlySet<string>): string => {
  const [id, plan] = [escapeForTerminal(other.id), escapeForTerminal(other.plan)];
  const where = nodeNamesText(sharedNodes(other.run, nodes));
  return areRivals({ plan: run.plan.name, run }, other)
    ? `run ${id} of this plan is rolling on ${where}, so this run's loops and limited steps wait for it, and then start even if it has failed: see futurestore plan status ${id}`
    : `run ${id} of the plan ${plan} is rolling on ${where}, and this run does not wait for it: cancel one of them, unless both may take nodes out of service at once`;
};

const warnOfRollingRuns = async (
  context: Reader,
  run: PlanRun,
  others: readonly KnownRun[],
): Promise<void> => {
  // Bolt and reruns have hundreds of runs, and none has a rollout.
  const open = others.filter(
    ({ plan, result }) => result === undefined && plan !== boltPlanName && plan !== autoRerunPlanName,
  );
  if (open.length === 0) return;
  const [nodes, nowMs] = [nodesOf(run), await clusterTime(context)];
  for (const other of await Promise.all(open.map((address) => readRunOn(context, address, nodes))))
    if (other !== undefined && isInsideRollout(other, nowMs))
      warn(context, rollingWarning(run, other, nodes));
};

/** Where the run stands. The stored result of a cancellation may be out of date, so the orders are preferred. */
const resultSoFar = (facts: RunFacts): PlanResult =>
  cancellationRecord(facts, 0) ?? facts.result ?? cancelledResult(facts, '');

const readsAtOnce = 25;

/** For each node, the last run is the last one that has started on it: a run on other nodes repairs nothing. `runsOfPlan` is newest first. */
const warnOfHalfWayNodes = async (
  context: Reader,
  run: PlanRun,
  runsOfPlan: readonly KnownRun[],
): Promise<void> => {
  const remaining = new Set(rolloutsOf(run).nodes);
  // A resumed run itself continues with the nodes that it inherits.
  const resumedAt = runsOfPlan.findIndex((known) => known.run === run.resumes?.run);
  const candidates = resumedAt < 0 ? runsOfPlan : runsOfPlan.slice(0, resumedAt);
  const reads: (RunFacts | undefined)[] = [];
  for (const [index, known] of candidates.entries()) {
    if (remaining.size === 0) return;
    // The last run usually answers for all nodes. A node that is new to the plan needs all others, which are read many at a time.
    if (index === reads.length) {
      const batch = candidates.slice(index, index + (index === 0 ? 1 : readsAtOnce));
      reads.push(...(await Promise.all(batch.map((one) => readRunOn(context, one, remaining)))));
    }
    const facts = reads[index];
    if (facts === undefined) continue;
    const { begun, halfWay } = rolledNodes(facts.run, resultSoFar(facts));
    const nodes = new Set([...halfWay].filter((node) => remaining.has(node)));
    for (const node of begun) remaining.delete(node);
    if (facts.result === undefined || nodes.size === 0) continue;
    const id = escapeForTerminal(known.run);
    warn(
      context,
      `run ${id} of this plan has left ${nodeNamesText(nodes)} half-way, perhaps out of service, and this run may take other nodes out first: check futurestore plan status ${id}`,
    );
  }
};

/** `ownId` is set if the run has already been stored. */
export const warnOfOtherRuns = async (
  context: OperationContext,
  run: PlanRun,
  ownId?: string,
): Promise<void> => {
  if (run.noop || isAdHoc(run.plan)) return;
  const { client, timeoutMs } = context;
  const reader = { ...context, ...(await listRights(context, run)) };
  const lists = await Promise.all(reader.plans.map((plan) => listRuns(client, plan, { timeoutMs })));
  const others = lists.flat().filter((other) => other.run !== ownId);
  await warnOfRollingRuns(reader, run, others);
  await warnOfHalfWayNodes(
    reader,
    run,
    others.filter(({ plan }) => plan === run.plan.name),
  );
};

/** For a run that the servers have started, whose nodes are known only now. A failed read must not hide that it has started. */
export const warnOfRunsBeside = async (context: OperationContext, address: RunAddress): Promise<void> => {
  try {
    const facts = factsIn(await readRecords(context, address));
    if (facts !== undefined && facts.result === undefined)
      await warnOfOtherRuns(context, facts.run, address.run);
  } catch (error) {
    if (!(error instanceof FuturestoreError)) throw error;
    warn(context, `the run has started, but other runs on its nodes could not be read: ${error.message}`);
  }
};
