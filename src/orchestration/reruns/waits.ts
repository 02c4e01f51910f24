/**
 * Decides how far a wait for reruns has come. A wait is a plan step, and passes through these stages:
 *
 * 1. The producers finish the Puppet runs that they had started.
 * 2. PuppetDB stores all that it was sent. The wait's record keeps that time, as `storedAtMs`.
 * 3. The consumers' questions get answers from after that time. An older answer proves nothing, even if it equals what a consumer saw.
 * 4. Each consumer has applied those answers without a new failure. If one that has not is held, the wait fails.
 */
import type { Future, Operation } from '../../protocol/index.ts';
import { rerunQuestionKey, rerunQueueRequestKey } from '../../protocol/keys/index.ts';
import { nodeNamesText } from '../plans/model/index.ts';
import { outcomeText, rerunWaitWrite, type RerunWait } from '../plans/engine/index.ts';
import { producersMax } from '../plans/language/index.ts';
import { awaitsDraft } from './node-status.ts';
import type { OpenWait } from './plan-runs.ts';
import { isInactive, isVanished } from './puppet-runs.ts';
import type { StoredNode } from './queue-check.ts';
import { recordWrite } from './records.ts';
import type { RerunSite, SiteNode } from './site.ts';
import type { RerunStatus } from './rerun-status.ts';
import { rerunStatuses } from './status.ts';
import { ProducersInputs } from './wait-consumers.ts';

/** Undefined for a node without a recorded run. */
type StatusOf = (node: SiteNode) => RerunStatus | undefined;

interface Progress extends Pick<RerunWait, 'detail' | 'outcome' | 'storedAtMs'> {
  readonly needsQueueCheck?: true;
  /** The ids of the questions whose answers are too old. */
  readonly staleQuestions?: readonly string[];
}

export interface WaitsDecision {
  /** Each is written with the permissions of its run. */
  readonly updates: readonly { readonly run: Future; readonly operation: Operation }[];
  /** One write, which asks the PuppetDB service for what the waits lack. */
  readonly requests: readonly Operation[];
}

const questionsPerWriteMax = 100;

const noInputsText =
  'has no recorded inputs, so the wait cannot tell whether a change has arrived: run Puppet on it instead, or use puppetdb_query() in place of ' +
  'functions such as query_facts()';

const failed = (detail: string): Progress => ({ outcome: 'failed', detail });

/** The nodes that may be consumers. Without names, those are known only once the answers are. */
const candidatesOf = (site: RerunSite, { work }: OpenWait): readonly SiteNode[] =>
  work.consumers?.flatMap((name) => site.nodes.get(name) ?? []) ??
  [...site.nodes.values()].filter((node) => node.state !== undefined && !isInactive(site, node));

const questionsOf = (nodes: readonly SiteNode[]): ReadonlySet<string> => {
  const ids = new Set<string>();
  for (const { state } of nodes)
    for (const { kind, name } of state?.inputs ?? []) if (kind === 'question') ids.add(name);
  return ids;
};

const isRunningSince = (node: SiteNode | undefined, atMs: number): boolean =>
  node?.runs.some((run) => run.isRunning && run.atMs <= atMs) === true;

/** The UUID of the catalog that the node's last Puppet run has had compiled. */
const newCatalogOf = ({ lastRun }: SiteNode): string | undefined =>
  (lastRun?.catalog.cached ?? 'not_used') === 'not_used' ? lastRun?.catalog.uuid : undefined;

/**
 * An empty queue is not enough if PuppetDB has discarded the catalog, or another instance has received it. Only a node with a relay reports
 * its catalog.
 */
const lacksLastCatalog = (node: SiteNode | undefined, { catalog, isInactive }: StoredNode): boolean => {
  const expected = node && newCatalogOf(node);
  if (node === undefined || expected === undefined || isInactive === true || catalog === expected)
    return false;
  const recordedRevision = node.state?.draft.revision ?? 0;
  return !node.drafts.some((draft) => draft.catalog === catalog && draft.revision > recordedRevision);
};

/** The producers that neither the store nor PuppetDB knows. */
const unknownProducers = (
  site: RerunSite,
  { work }: OpenWait,
  candidates: readonly SiteNode[],
  stored: readonly StoredNode[],
): ReadonlySet<string> => {
  const unknown = new Set(work.producers);
  for (const { name, isUnknown } of stored) if (isUnknown !== true) unknown.delete(name);
  for (const name of unknown) {
    const node = site.nodes.get(name);
    if (node?.relay !== undefined || node?.lastRun !== undefined) unknown.delete(name);
  }
  if (unknown.size === 0) return unknown;
  const inputs = new ProducersInputs(site, [...unknown]);
  for (const { state } of candidates)
    for (const input of state?.inputs ?? [])
      for (const name of inputs.contributorsTo(input)) unknown.delete(name);
  return unknown;
};

/** Stage 2. Returns the producers as PuppetDB has them, or what is still missing. */
const producersInPuppetDb = (
  site: RerunSite,
  { work, wait }: OpenWait,
): { readonly stored: readonly StoredNode[] } | Progress => {
  const report = site.queueReport;
  const again = (detail: string): Progress => ({ detail, needsQueueCheck: true });
  const unanswered = again(
    "waiting for the PuppetDB service to check PuppetDB's queue: if this lasts, update the service",
  );
  if (report === undefined || report.asOfMs < wait.startedAtMs) return unanswered;
  if (report.problem !== undefined) return again(`waiting for PuppetDB: ${report.problem}`);
  const producers = new Set(work.producers);
  const stored = report.nodes.filter(({ name }) => producers.has(name));
  if (stored.length < producers.size) return unanswered;
  const behind = stored
    .filter((one) => lacksLastCatalog(site.nodes.get(one.name), one))
    .map(({ name }) => name);
  return behind.length === 0
    ? { stored }
    : again(`waiting for PuppetDB to store the last catalog of ${nodeNamesText(new Set(behind))}`);
};

/** Stages 1 and 2. */
const producersProgress = (
  site: RerunSite,
  open: OpenWait,
  candidates: readonly SiteNode[],
  nowMs: number,
): Progress => {
  const { work, wait } = open;
  const running = work.producers.filter((name) => isRunningSince(site.nodes.get(name), wait.startedAtMs));
  if (running.length > 0)
    return { detail: `waiting for the Puppet run on ${nodeNamesText(new Set(running))}` };
  // A consumer's first run may be about to record questions.
  const mayGetQuestions = site.questions.size > 0 && candidates.some(({ state }) => state === undefined);
  const usesPuppetDb = mayGetQuestions || questionsOf(candidates).size > 0;
  if (usesPuppetDb && site.puppetDbProblem !== undefined)
    return failed(`the consumers cannot be checked: ${site.puppetDbProblem}`);
  const inPuppetDb = usesPuppetDb ? producersInPuppetDb(site, open) : { stored: [] };
  if (!('stored' in inPuppetDb)) return inPuppetDb;
  const unknown = unknownProducers(site, open, candidates, inPuppetDb.stored);
  if (unknown.size > 0) return failed(`there is no producer ${nodeNamesText(unknown)}: check the name`);
  return {
    storedAtMs: Math.max(nowMs, site.queueReport?.atMs ?? 0),
    detail: 'comparing the inputs of the consumers',
  };
};

/** Whether the node has applied all its inputs from the producers, and no run that may have older ones is in progress. */
const hasApplied = (node: SiteNode, inputs: ProducersInputs, storedAtMs: number): boolean => {
  const { state, lastRun, decided } = node;
  if (state === undefined || state.broken !== undefined || isVanished(node)) return false;
  if (state.inputs.length === 0 || (!state.run.isOk && !state.run.hasOnlyOldFailures)) return false;
  // After these, `inputs` are not those of the last run. A noop run changes nothing, so they still are.
  if (state.hold !== undefined && state.hold !== 'noop') return false;
  if (lastRun !== undefined && newCatalogOf(node) === undefined) return false;
  if (decided?.code === 'running' || decided?.code === 'recording' || isRunningSince(node, storedAtMs))
    return false;
  return !inputs.areMissingOn(node);
};

/** Why no rerun will bring the node up to date. Undefined while one may. */
const obstacleOf = (node: SiteNode, status: RerunStatus | undefined): string | undefined => {
  // A run in progress can end any hold.
  if (node.isOffline !== true && node.runs.some(({ isRunning }) => isRunning)) return undefined;
  if (status === undefined) return 'has reported no Puppet run with inputs';
  if (awaitsDraft(status)) return undefined;
  if (status.status === 'held') return `is held (${status.code}): ${status.detail}`;
  if (status.status !== 'current') return undefined;
  return node.state?.inputs.length === 0
    ? noInputsText
    : 'is not due for a rerun, but its last Puppet run has not applied the present inputs: run it';
};

/** What a consumer that is behind is doing. The status's own detail does not name the node. */
const activityOf = ({ name }: SiteNode, status: RerunStatus | undefined): string => {
  if (status?.status !== 'waiting' || status.code === 'due' || status.code === 'busy')
    return `Puppet is running on ${name}`;
  const { detail } = status;
  return detail.startsWith('waiting ') ? `${name} is ${detail}` : `${name} is delayed (${detail})`;
};

/** Stage 4. */
const consumersProgress = (
  site: RerunSite,
  { work }: OpenWait,
  candidates: readonly SiteNode[],
  { statusOf, storedAtMs }: { readonly statusOf: StatusOf; readonly storedAtMs: number },
): Progress => {
  const inputs = new ProducersInputs(site, work.producers);
  const consumers = candidates.filter(
    (node) => work.consumers !== undefined || inputs.areUsedBy(node) || inputs.areMissingOn(node),
  );
  const producersText = nodeNamesText(new Set(work.producers));
  if (consumers.length === 0)
    return failed(`no node is known to use anything from ${producersText}: name the consumers`);
  const namesOf = (nodes: readonly SiteNode[]): string =>
    nodeNamesText(new Set(nodes.map(({ name }) => name)));
  const behind = consumers.filter((node) => !hasApplied(node, inputs, storedAtMs));
  const obstacles = behind.flatMap((node) => {
    const obstacle = obstacleOf(node, statusOf(node));
    return obstacle === undefined ? [] : `${node.name} ${obstacle}`;
  });
  const [obstacle, ...others] = obstacles;
  if (obstacle !== undefined)
    return failed(others.length === 0 ? obstacle : `${obstacle} (and ${others.length} more)`);
  const [first] = behind;
  if (first !== undefined)
    return { detail: `waiting for ${namesOf(behind)}: ${activityOf(first, statusOf(first))}` };
  // That is normal for a producer that left long ago, but a consumer may also read it in a way that is not recorded.
  const unrelated = consumers.filter((node) => !inputs.areUsedBy(node));
  const caveat =
    unrelated.length === 0 ? '' : ` (no recorded input of ${namesOf(unrelated)} comes from there)`;
  return {
    outcome: 'ok',
    detail: `the present state of ${producersText} has reached ${namesOf(consumers)}${caveat}`,
  };
};

const progressOf = (site: RerunSite, open: OpenWait, statusOf: StatusOf, nowMs: number): Progress => {
  const candidates = candidatesOf(site, open);
  const { storedAtMs } = open.wait;
  if (storedAtMs === undefined) return producersProgress(site, open, candidates, nowMs);
  const staleQuestions = [...questionsOf(candidates)].filter(
    (id) => (site.answers.get(id)?.asOfMs ?? 0) <= storedAtMs,
  );
  if (staleQuestions.length === 0) return consumersProgress(site, open, candidates, { statusOf, storedAtMs });
  if (site.puppetDbProblem !== undefined)
    return failed(`the consumers cannot be checked: ${site.puppetDbProblem}`);
  return {
    staleQuestions,
    detail: 'waiting for the PuppetDB service to repeat the queries of the consumers',
  };
};

/** Nothing while the last request is unanswered. The oldest waits come first. */
const queueRequestWrites = (
  site: RerunSite,
  waits: readonly OpenWait[],
  nowMs: number,
): readonly Operation[] => {
  const { queueRequest, queueReport } = site;
  const reportedAtMs = queueReport?.asOfMs ?? 0;
  if (waits.length === 0 || (queueRequest?.afterMs ?? 0) > reportedAtMs) return [];
  const nodes = new Set<string>();
  for (const { work } of waits.toSorted((one, other) => one.wait.startedAtMs - other.wait.startedAtMs))
    if (nodes.size < producersMax) for (const name of work.producers) nodes.add(name);
  const checksCatalogs = [...nodes].every((name) => {
    const node = site.nodes.get(name);
    return node !== undefined && newCatalogOf(node) !== undefined;
  });
  const request = {
    afterMs: Math.max(nowMs, reportedAtMs + 1),
    nodes: [...nodes],
    ...(checksCatalogs && { checksCatalogs }),
  };
  return [recordWrite(rerunQueueRequestKey, request, queueRequest?.revision)];
};

/** Raising a question's `afterMs` makes the service ask PuppetDB again. */
const questionWrites = (
  site: RerunSite,
  afterMsByQuestion: ReadonlyMap<string, number>,
): readonly Operation[] =>
  [...afterMsByQuestion]
    .flatMap(([id, afterMs]) => {
      const { content, revision } = site.questions.get(id) ?? {};
      return content === undefined || content.afterMs >= afterMs
        ? []
        : { id, revision, question: { ...content, afterMs } };
    })
    .slice(0, questionsPerWriteMax)
    .map(({ id, revision, question }) => recordWrite(rerunQuestionKey(id), question, revision));

/** Call it right after `decideReruns`, with the statuses of that decision. */
export const decideWaits = (
  site: RerunSite,
  statuses: ReadonlyMap<SiteNode, RerunStatus>,
  nowMs: number,
): WaitsDecision => {
  // The decision omits settled nodes, whose status does not depend on other nodes.
  const statusOf: StatusOf = (node) => statuses.get(node) ?? rerunStatuses(site, nowMs, [node]).get(node);
  const updates: WaitsDecision['updates'][number][] = [];
  const needingQueueCheck: OpenWait[] = [];
  const afterMsByQuestion = new Map<string, number>();
  for (const open of site.planRuns.openWaits()) {
    const { run, stored, wait } = open;
    const { needsQueueCheck, staleQuestions = [], ...progress } = progressOf(site, open, statusOf, nowMs);
    if (needsQueueCheck === true) needingQueueCheck.push(open);
    for (const id of staleQuestions)
      afterMsByQuestion.set(id, Math.max(afterMsByQuestion.get(id) ?? 0, (wait.storedAtMs ?? 0) + 1));
    // The record has its detail in this form.
    const detail = outcomeText(progress.detail, 'failed');
    const isNew =
      detail !== wait.detail || progress.outcome !== undefined || progress.storedAtMs !== undefined;
    if (isNew) updates.push({ run, operation: rerunWaitWrite(stored.key, stored, { ...wait, ...progress }) });
  }
  return {
    updates,
    requests: [
      ...queueRequestWrites(site, needingQueueCheck, nowMs),
      ...questionWrites(site, afterMsByQuestion),
    ],
  };
};
