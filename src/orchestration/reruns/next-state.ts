/**
 * Updates a node's stored rerun state when one of its Puppet runs or reruns has finished.
 *
 * When Puppet compiles a catalog, it stores a draft with the inputs (keys, key patterns and PuppetDB queries) that it has read. Once the
 * node reports the run with that catalog, these inputs enter the node's state. From then on, a change of one causes a rerun, unless the
 * state has a `hold`: a reason not to rerun the node.
 */
import { planResultKey, planRunKey } from '../../protocol/keys/index.ts';
import { isSegment } from '../../protocol/scopes/index.ts';
import {
  autoRerunPlanName,
  isOk,
  orchestratorName,
  readOrderResult,
  readPlanResult,
  type RecordReadResult,
} from '../plans/index.ts';
import { presentDigest } from './compare.ts';
import { nextStreaks } from './loops.ts';
import { readRunInputs, type Draft, type Input, type NodeState, type Rerun } from './records.ts';
import {
  rerunOrderResultKey,
  type RerunSite,
  type SiteNode,
  type StoredDraft,
  type StoredRun,
} from './site.ts';

/** Whether the client that reported a run may read an input. A rerun must not reveal to it when a hidden key changes. */
export type MayRead = (run: StoredRun) => (input: Input) => boolean;

/** How many rerun reasons are kept: as many as the Puppet module keeps run records. */
const reasonsMax = 3;
const problemLengthMax = 500;
/** A rerun's `fingerprint` identifies the changes that caused it, so that they cause no second rerun. This value matches no changes. */
const noFingerprint = 0;
/** The size limit for a node's inputs, which must fit into one value together with the rest of its state. */
const inputBytesMax = 500 * 1024;

/** How far a Puppet run got. Higher is better. */
const healthLevels = { noNewCatalog: 0, failedWithNewCatalog: 1, succeeded: 2 } as const;

const hasSucceeded = ({ outcome }: StoredRun): boolean => outcome === 'changed' || outcome === 'unchanged';

/** Whether the run applied a freshly compiled catalog. `cached` is Puppet's `cached_catalog_status`. */
const hasNewCatalog = ({ catalog: { uuid, cached = 'not_used' } }: StoredRun): boolean =>
  uuid !== undefined && cached === 'not_used';

/** The draft of the node's last run, unless the state already includes it. A draft can arrive later than the report of its run. */
export const draftOfLastRun = ({ lastRun, drafts, state }: SiteNode): StoredDraft | undefined => {
  if (lastRun === undefined) return undefined;
  const recordedRevision = state?.draft.revision ?? 0;
  // The drafts are sorted newest first.
  return drafts.find(({ catalog, revision, content }) => {
    if (revision <= recordedRevision) return false;
    if (content === undefined || content.noop === true) return false;
    if (hasNewCatalog(lastRun)) return catalog === lastRun.catalog.uuid;
    // The run has no new catalog whose UUID could identify the draft.
    const hasCompilationFailed = !content.complete;
    const precedesReport = revision < lastRun.revision;
    return hasCompilationFailed || precedesReport;
  });
};

/** Whether the state lacks the last run or its draft. */
const hasNewRun = (node: SiteNode): boolean => {
  if (draftOfLastRun(node) !== undefined) return true;
  const { state, lastRun } = node;
  // Only a draft gives a node its first state.
  if (state === undefined) return false;
  return lastRun !== undefined && lastRun.revision > state.run.revision;
};

/**
 * Whether the node has compiled for a noop run, and must be put on hold: a rerun would enforce all pending changes. Only the draft shows
 * this, because `--noop` can be in a cron job, where the relay cannot see it.
 */
const hasNewNoopRun = ({ state, drafts }: SiteNode): boolean =>
  state !== undefined &&
  state.hold !== 'noop' &&
  drafts.some(({ content, revision }) => content?.noop === true && revision > state.draft.revision);

/** Whether the state still shows a rerun in progress, although its plan run has a result or was deleted. */
const hasRerunEnded = ({ planRecords }: RerunSite, { state }: SiteNode): boolean => {
  if (state?.rerun === undefined || state.rerun.end !== undefined) return false;
  const { id } = state.rerun;
  return (
    planRecords.has(planResultKey(autoRerunPlanName, id)) ||
    !planRecords.has(planRunKey(autoRerunPlanName, id))
  );
};

/** Whether `nextState` has anything to record. */
export const isStateBehind = (site: RerunSite, node: SiteNode): boolean =>
  hasNewRun(node) || hasNewNoopRun(node) || hasRerunEnded(site, node);

export const nextState = (
  site: RerunSite,
  node: SiteNode,
  mayRead: MayRead,
  nowMs: number,
): NodeState | undefined => {
  if (node.state !== undefined && hasNewNoopRun(node)) return { ...node.state, hold: 'noop' };
  let { state } = node;
  if (node.lastRun !== undefined && hasNewRun(node)) state = afterRun(site, node, node.lastRun, mayRead);
  if (state !== undefined && hasRerunEnded(site, node)) state = afterRerun(site, node.name, state, nowMs);
  return state;
};

const withoutFingerprint = (rerun: Rerun | undefined): Rerun | undefined =>
  rerun && { ...rerun, fingerprint: noFingerprint };

/** Forgets rerun loops (`streaks` of repeated changes) and failed reruns, so that the node is tried again. */
export const withoutLoopsAndFailures = (state: NodeState): NodeState => ({
  ...state,
  streaks: [],
  broken: undefined,
  rerun: withoutFingerprint(state.rerun),
});

const firstState: NodeState = {
  run: { revision: 0, atMs: 0, isOk: false },
  health: healthLevels.noNewCatalog,
  draft: { revision: 0, atMs: 0 },
  inputs: [],
  streaks: [],
  reasons: [],
};

const holdOf = (run: StoredRun): NodeState['hold'] => {
  if (run.catalog.cached === 'explicitly_requested') return 'cached';
  return run.one_off_environment ? 'environment' : undefined;
};

/** Why the node needs one more run although no input has changed. */
const extraRunOf = (draft: Draft, run: StoredRun): NodeState['extraRun'] => {
  const hasChangedResources = run.outcome === 'changed' || (run.counts?.changed ?? 0) > 0;
  if (draft.follow_up === true && hasChangedResources) return 'follow_up';
  return draft.missed_queries ? 'missed_queries' : undefined;
};

const healthOf = (run: StoredRun): number => {
  if (hasSucceeded(run)) return healthLevels.succeeded;
  return hasNewCatalog(run) ? healthLevels.failedWithNewCatalog : healthLevels.noNewCatalog;
};

/** The rerun that this Puppet run belongs to, judging by its time. Undefined for an ordinary run. */
const rerunOf = ({ atMs }: StoredRun, { rerun }: NodeState): Rerun | undefined => {
  if (rerun === undefined) return undefined;
  const endMs = rerun.end?.atMs ?? Infinity;
  return rerun.atMs <= atMs && atMs <= endMs ? rerun : undefined;
};

/** A node becomes `broken` when a rerun lowers its health. It stays so until it regains the earlier health, which `broken` remembers. */
const brokenAfter = (run: StoredRun, before: NodeState): NodeState['broken'] => {
  const health = healthOf(run);
  const rerun = rerunOf(run, before);
  if (rerun !== undefined && health < before.health)
    return { causes: rerun.causes, health: before.health, atMs: run.atMs };
  const isStillBroken = before.broken !== undefined && health < before.broken.health;
  return isStillBroken ? before.broken : undefined;
};

/** Removes duplicates. An input that was read several times keeps the digest of the first value. */
const distinct = (inputs: readonly Input[]): readonly Input[] => {
  const first = new Map<string, Input>();
  for (const { kind, name, digest } of inputs)
    if (!first.has(`${kind} ${name}`)) first.set(`${kind} ${name}`, { kind, name, digest });
  return [...first.values()];
};

/** The inputs that the compiler and the agent have read for a run, and whether they can be used for reruns. */
const inputsOf = (
  run: StoredRun,
  draft: Draft,
  before: NodeState,
  mayRead: MayRead,
): { readonly inputs: readonly Input[]; readonly areUsable: boolean } => {
  const agentRecord = readRunInputs(run.value);
  const agentInputs = agentRecord.ok ? agentRecord.value.inputs : [];
  // If the compiler could not record all of its PuppetDB queries, those of the earlier run are kept.
  const keptQueries =
    draft.missed_queries === true ? before.inputs.filter(({ kind }) => kind === 'question') : [];
  const inputs = distinct([...draft.inputs, ...agentInputs, ...keptQueries]);
  const areUsable =
    agentRecord.ok && agentInputs.every(mayRead(run)) && JSON.stringify(inputs).length <= inputBytesMax;
  return { inputs, areUsable };
};

/** Records a Puppet run, and its inputs if it has a draft. */
const afterRun = (site: RerunSite, node: SiteNode, run: StoredRun, mayRead: MayRead): NodeState => {
  const before = node.state ?? firstState;
  const runSummary = { revision: run.revision, atMs: run.atMs, isOk: hasSucceeded(run) };
  const draft = draftOfLastRun(node);
  if (draft?.content === undefined) {
    // Without a draft, the inputs of a new catalog are unknown. If there is no new catalog, the earlier inputs and hold still apply.
    const defaultHold = hasNewCatalog(run) ? 'unrecorded' : before.hold;
    return { ...before, run: runSummary, extraRun: undefined, hold: holdOf(run) ?? defaultHold };
  }

  const { inputs, areUsable } = inputsOf(run, draft.content, before, mayRead);
  const isUpToDate = inputs.every((input) => input.digest === presentDigest(site, node.name, input));
  const rerun = rerunOf(run, before);
  // A rerun that no changed input has caused is an extra run, and never leads to another.
  const isExtraRun = rerun?.causes.length === 0;
  return {
    ...before,
    run: runSummary,
    extraRun: isExtraRun ? undefined : extraRunOf(draft.content, run),
    health: healthOf(run),
    broken: brokenAfter(run, before),
    draft: { revision: draft.revision, atMs: draft.atMs },
    inputs: areUsable ? inputs : [],
    hold: areUsable ? holdOf(run) : 'unusable',
    streaks: nextStreaks(site, node.name, before, { inputs, isRerun: rerun !== undefined }),
    // Once the node is up to date, the same changes may cause a rerun again.
    rerun: isUpToDate ? withoutFingerprint(before.rerun) : before.rerun,
  };
};

/** Undefined if the record is absent or unreadable. */
const parseRecord = <T>(
  value: Uint8Array | undefined,
  read: (bytes: Uint8Array) => RecordReadResult<T>,
): T | undefined => {
  if (value === undefined) return undefined;
  const result = read(value);
  return result.ok ? result.value : undefined;
};

/** Records how the rerun ended. A rerun is a plan run with an order for the node, whose result takes precedence over the plan run's. */
const afterRerun = ({ planRecords }: RerunSite, node: string, state: NodeState, nowMs: number): NodeState => {
  const { rerun } = state;
  if (rerun === undefined) return state;
  const planFuture = planRecords.get(planResultKey(autoRerunPlanName, rerun.id));
  const orderFuture = planRecords.get(rerunOrderResultKey(node, rerun.id));
  const planResult = parseRecord(planFuture?.value, readPlanResult);
  const orderResult = parseRecord(orderFuture?.value, readOrderResult);
  const { outcome = 'lost', cause = 'its result is missing' } = orderResult ?? planResult ?? {};

  const end: { atMs: number; problem?: string; isLost?: true } = { atMs: planFuture?.changedAtMs ?? nowMs };
  // `ok` is a plan run's success, and `isOk` tests an order's.
  const succeeded = outcome === 'ok' || isOk(outcome);
  if (!succeeded) {
    end.problem = `${outcome}: ${cause}`.slice(0, problemLengthMax);
    const isReportedByNode =
      orderResult !== undefined && outcome !== 'lost' && orderFuture?.producer !== orchestratorName;
    if (!isReportedByNode && outcome !== 'cancelled') end.isLost = true;
  }

  // For each Puppet run of the order, remember why it was started.
  const puppetRunIds = (orderResult?.runs ?? []).filter(isSegment);
  const newReasons = puppetRunIds.map((run) => ({ run, reason: rerun.reason }));
  const reasons = [...newReasons, ...state.reasons].slice(0, reasonsMax);
  return { ...state, rerun: { ...rerun, end }, reasons };
};
