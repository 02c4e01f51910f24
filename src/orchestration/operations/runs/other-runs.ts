/**
 * Warns before a run of what other runs are doing, or have left, on its nodes. It reads only what the user may read.
 *
 * No warning promises a wait, because the leader decides that later. The run's status shows the wait that the leader has stored.
 */
import { escapeForTerminal } from '../../../lib/text/index.ts';
import { FuturestoreError, type Future } from '../../../protocol/index.ts';
import { ordersOfRunPattern, planResultKey, planRunKey } from '../../../protocol/keys/index.ts';
import {
  areRivals,
  autoRerunPlanName,
  boltPlanName,
  isOutcome,
  LastRuns,
  mayInheritHalfWayNodes,
  nodeNamesText,
  nodesOfRun,
  planView,
  readRunFacts,
  recentRunCount,
  rolloutOfOrder,
  rolloutsOf,
  wouldQueueBehind,
} from '../../plans/index.ts';
import type { PlanRun, RunFacts, RunPreview } from '../../plans/index.ts';
import { warn } from '../context.ts';
import type { OperationContext } from '../context.ts';
import { findPublication } from '../publications/known-publications.ts';
import { ifAllowed, listAll } from '../reads.ts';
import { listRuns, type KnownRun } from './find-run.ts';
import { listRights, type ListRights } from './list-rights.ts';
import type { RunAddress } from './followed-run.ts';

type Reader = OperationContext & ListRights;

/** What is known of the run that the warnings are for. Undefined nodes can be any. */
interface NewRun {
  readonly plan: string;
  /** Set if it has already been stored. */
  readonly id?: string | undefined;
  readonly nodes: ReadonlySet<string> | undefined;
  /** Those of its loops and limited steps. */
  readonly rolledNodes: ReadonlySet<string> | undefined;
  /** For a run of the same plan that shares a node. */
  readonly queuesBehind: (other: RunFacts) => boolean;
  readonly resumes?: string | undefined;
}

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

const factsWithOrders = async (
  context: Reader,
  address: RunAddress,
  records: readonly Future[],
  needsOrders: (facts: RunFacts) => boolean,
): Promise<RunFacts | undefined> => {
  const { client, timeoutMs } = context;
  const facts = factsIn(records);
  if (facts === undefined || !needsOrders(facts)) return facts;
  const patterns = [`${planRunKey(address.plan, address.run)}/**`, ordersOfRunPattern(address.run)];
  const rest = await Promise.all(
    patterns.filter(context.mayList).map((one) => listAll(client, one, { timeoutMs, values: true })),
  );
  return factsIn([...records, ...rest.flat()]);
};

/** Of another plan's run, only the nodes of its loops and limited steps matter. */
const sharedNodes = ({ plan, nodes }: NewRun, other: RunFacts): ReadonlySet<string> => {
  const theirs = other.plan === plan ? nodesOfRun(other.run) : rolloutsOf(other.run).nodes;
  return new Set([...theirs].filter((node) => nodes?.has(node) ?? true));
};

const isMidRollout = (facts: RunFacts): boolean => {
  const { run, orders } = facts;
  const begun = new Set([...orders.keys()].flatMap((key) => rolloutOfOrder(run, key) ?? []));
  const { rolloutByStep } = rolloutsOf(run);
  return planView(facts).steps.some(({ name, status }) => {
    const rollout = rolloutByStep.get(name);
    return rollout !== undefined && begun.has(rollout) && !isOutcome(status);
  });
};

const unfinishedRunWarning = (run: NewRun, other: RunFacts): string | undefined => {
  const nodes = sharedNodes(run, other);
  if (nodes.size === 0 || other.result !== undefined) return undefined;
  const [id, plan, where] = [
    escapeForTerminal(other.id),
    escapeForTerminal(other.plan),
    nodeNamesText(nodes),
  ];
  if (other.plan !== run.plan)
    return isMidRollout(other)
      ? `run ${id} of the plan ${plan} is rolling on ${where}, and this run does not wait for it: cancel one of them, unless both may take nodes out of service at once`
      : undefined;
  return run.queuesBehind(other)
    ? `run ${id} of this plan has not finished on ${where}: see futurestore plan status ${id}`
    : `run ${id} of this plan has not finished on ${where}, and this run does not wait for it: cancel one of them, unless both may work at once`;
};

const warnOfUnfinishedRuns = async (
  context: Reader,
  run: NewRun,
  others: readonly KnownRun[],
): Promise<void> => {
  // Bolt and reruns have hundreds of runs, and none has a rollout.
  const open = others.filter(
    ({ plan, result }) => result === undefined && plan !== boltPlanName && plan !== autoRerunPlanName,
  );
  const needsOrders = (other: RunFacts): boolean =>
    other.plan !== run.plan && sharedNodes(run, other).size > 0;
  const read = async (address: RunAddress): Promise<RunFacts | undefined> =>
    factsWithOrders(context, address, await readRecords(context, address), needsOrders);
  for (const other of await Promise.all(open.map(read))) {
    const warning = other && unfinishedRunWarning(run, other);
    if (warning !== undefined) warn(context, warning);
  }
};

const readsAtOnce = 25;

const endOf = ({ result }: KnownRun): number => result?.changedAtMs ?? Number.MAX_SAFE_INTEGER;

/** `listed` is the run's result, if that has been read already. */
const readIfRelevant = async (
  context: Reader,
  lastRuns: LastRuns,
  known: KnownRun,
  listed: Future | undefined,
): Promise<RunFacts | undefined> => {
  const get = (key: string): Promise<Future | undefined> =>
    ifAllowed(context.client.get(key, { timeoutMs: context.timeoutMs }));
  const result = listed?.value === undefined ? await get(planResultKey(known.plan, known.run)) : listed;
  const relevance = lastRuns.relevanceOf(known.run, result);
  const stored = relevance === 'none' ? undefined : await get(known.future.key);
  if (stored?.value === undefined) return undefined;
  if (relevance === 'if_inheriting' && !mayInheritHalfWayNodes(stored.value)) return undefined;
  const records = result === undefined ? [stored] : [stored, result];
  return factsWithOrders(context, known, records, (facts) => lastRuns.needsOrdersOf(facts));
};

const warnOfHalfWayNodes = async (
  context: Reader,
  run: NewRun,
  runsOfPlan: readonly KnownRun[],
): Promise<void> => {
  const { client, timeoutMs } = context;
  const lastRuns = new LastRuns(run.rolledNodes, run.resumes);
  const unread = runsOfPlan.toSorted((one, other) => endOf(other) - endOf(one));
  const isNeeded = (known: KnownRun | undefined): boolean =>
    known !== undefined && lastRuns.dependsOn(endOf(known));
  const readNext = async (count: number, results?: ReadonlyMap<string, Future>): Promise<void> => {
    const reads = unread
      .splice(0, count)
      .map((known) => readIfRelevant(context, lastRuns, known, results?.get(known.result?.key ?? '')));
    for (const facts of await Promise.all(reads)) if (facts !== undefined) lastRuns.add(facts);
  };
  for (let count = 0; count < recentRunCount && isNeeded(unread[0]); count += 1) await readNext(1);
  const listed = isNeeded(unread[0])
    ? await listAll(client, planResultKey(run.plan, '*'), { timeoutMs, values: true })
    : [];
  const results = new Map(listed.map((future) => [future.key, future]));
  while (isNeeded(unread[0])) await readNext(readsAtOnce, results);
  for (const left of lastRuns.leftHalfWay) {
    const id = escapeForTerminal(left.run);
    warn(
      context,
      `run ${id} of this plan has left ${nodeNamesText(left.nodes)} half-way, perhaps out of service, and this run may take other nodes out first: check futurestore plan status ${id}`,
    );
  }
};

const warnAbout = async (context: OperationContext, run: NewRun): Promise<void> => {
  const { client, timeoutMs } = context;
  const reader = { ...context, ...(await listRights(context, run.plan)) };
  const lists = await Promise.all(reader.plans.map((plan) => listRuns(client, plan, { timeoutMs })));
  const others = lists.flat().filter((other) => other.run !== run.id);
  await warnOfUnfinishedRuns(reader, run, others);
  await warnOfHalfWayNodes(
    reader,
    run,
    others.filter(({ plan }) => plan === run.plan),
  );
};

/** `id` is set if the run has already been stored. */
export const warnOfOtherRuns = async (
  context: OperationContext,
  run: PlanRun,
  id?: string,
): Promise<void> => {
  const nodes = nodesOfRun(run);
  if (nodes.size === 0) return;
  const rolledNodes = rolloutsOf(run).nodes;
  await warnAbout(context, {
    plan: run.plan.name,
    id,
    nodes,
    rolledNodes,
    queuesBehind: (other) => areRivals({ plan: run.plan.name, run }, other),
    resumes: run.resumes?.run,
  });
};

/** The warnings that the start of a published plan would give. If the preview lacks some nodes, they are for all nodes of the other runs. */
export const warnInPreview = async (
  context: OperationContext,
  plan: string,
  preview: RunPreview,
): Promise<void> => {
  const nodes = preview.nodes.length < preview.nodeCount ? undefined : new Set(preview.nodes);
  const published = await ifAllowed(findPublication(context, plan));
  await warnAbout(context, {
    plan,
    nodes,
    rolledNodes: nodes,
    queuesBehind: (other) => published?.publication.beside !== true && wouldQueueBehind(nodes, other.run),
  });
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
