/**
 * Updates a node's stored rerun state when one of its Puppet runs or reruns has finished.
 *
 * Once the node reports the run with a draft's catalog, that draft's inputs enter the node's state. From then on, a change of one causes a
 * rerun, unless the state has a `hold`.
 */
import { planResultKey, planRunKey } from '../../protocol/keys/index.ts';
import { isSegment } from '../../protocol/scopes/index.ts';
import { autoRerunPlanName, isOk } from '../plans/model/index.ts';
import { orderStateOf } from '../plans/engine/index.ts';
import { readPlanResult } from '../plans/records/index.ts';
import { withBlame } from './blame.ts';
import {
  brokenAfter,
  errorOf,
  failuresOf,
  hasOnlyOldFailures,
  healthOf,
  newlyVanishedAtMs,
  vanishedAfter,
} from './breakage.ts';
import { inputChangeOf, type Cause } from './causes.ts';
import { presentDigest } from './compare.ts';
import { headcountsAfterRun, headcountsAfterUnknownRun, headcountsOf } from './headcounts.ts';
import { asApplied, healthLevels, rerunAt, type NodeState, type Rerun } from './node-state.ts';
import { hasSucceeded } from './puppet-runs.ts';
import { awayAfterRun, hasMoved } from './real-runs.ts';
import { hasNewCatalog, type Draft, type Input } from './records.ts';
import {
  rerunOrderResultKey,
  type RerunSite,
  type SiteNode,
  type StoredDraft,
  type StoredRun,
} from './site.ts';
import { fittedInput, hasUnfittedInputs, withFittedInputs } from './steady-questions.ts';

/** Whether the client that reported a run may read an input. A rerun must not reveal to it when a hidden key changes. */
export type MayRead = (run: StoredRun) => (input: Input) => boolean;

/** How many rerun reasons are kept: as many as the Puppet module keeps run records. */
const reasonsMax = 3;
const problemLengthMax = 500;
/** A rerun's `fingerprint` identifies the changes that caused it, so that they cause no second rerun. This value matches no changes. */
const noFingerprint = 0;
/** The size limit for a node's inputs, which must fit into one value together with the rest of its state. */
const inputBytesMax = 500 * 1024;

const appliedMax = 100;
const unappliedInputsMax = 100;

/** The draft of the node's last run, unless the state already includes it. A draft can arrive later than the report of its run. */
export const draftOfLastRun = ({ lastRun, drafts, state }: SiteNode): StoredDraft | undefined => {
  if (lastRun === undefined) return undefined;
  if (state?.run.hasFailedDraft && state.run.revision === lastRun.revision) return undefined;
  const recordedRevision = state?.draft.revision ?? 0;
  // The drafts are sorted newest first.
  const candidates = drafts.filter(
    ({ revision, content }) => revision > recordedRevision && content !== undefined && content.noop !== true,
  );
  if (hasNewCatalog(lastRun)) return candidates.find(({ catalog }) => catalog === lastRun.catalog.uuid);
  // No UUID identifies the draft. A complete one is the last resort, because after a late report it belongs to the next run.
  return (
    candidates.find(({ content }) => content?.complete === false) ??
    candidates.find(({ revision }) => revision < lastRun.revision)
  );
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
  hasNewRun(node) ||
  hasNewNoopRun(node) ||
  hasRerunEnded(site, node) ||
  hasUnfittedInputs(site, node.state) ||
  newlyVanishedAtMs(node) !== undefined;

export const nextState = (
  site: RerunSite,
  node: SiteNode,
  mayRead: MayRead,
  nowMs: number,
): NodeState | undefined => {
  if (node.state !== undefined && hasUnfittedInputs(site, node.state))
    return withFittedInputs(site, node.state);
  if (node.state !== undefined && hasNewNoopRun(node)) return { ...node.state, hold: 'noop' };
  let { state } = node;
  // Reports can arrive together after an outage, and a later run does not repeat a failed restart. So each is recorded in turn.
  const [earlier] = node.earlierRuns ?? [];
  if (state !== undefined && earlier !== undefined)
    return withBlame(site, node.name, afterRun(site, { ...node, lastRun: earlier }, earlier, mayRead, nowMs));
  if (node.lastRun !== undefined && hasNewRun(node))
    state = afterRun(site, node, node.lastRun, mayRead, nowMs);
  if (state !== undefined && hasRerunEnded(site, node)) state = afterRerun(site, node.name, state, nowMs);
  if (state === undefined) return undefined;
  const vanishedAtMs = newlyVanishedAtMs({ ...node, state });
  if (vanishedAtMs !== undefined)
    state = { ...state, vanished: vanishedAfter(site, node, state, vanishedAtMs) };
  return withBlame(site, node.name, state);
};

/** What the state must keep of PuppetDB's present, and what its stored format lacks. Undefined if it has all that. */
export const completedState = (site: RerunSite, node: SiteNode, nowMs: number): NodeState | undefined => {
  const { name, state, lastRun } = node;
  if (state === undefined) return undefined;
  const blamed = withBlame(site, name, state);
  if (blamed !== state) return blamed;
  // An older list may lack the run that has brought the node back.
  const isListed = site.inactiveNodes.has(name) && site.inactiveListedAtMs > state.run.atMs;
  const isRetired = state.isRetired ?? (isListed || undefined);
  const isLastRunKnown = lastRun?.revision === state.run.revision && hasNewCatalog(lastRun);
  const failures = state.failures ?? (isLastRunKnown ? failuresOf(lastRun) : undefined);
  const headcounts = headcountsOf(site, node, state, nowMs);
  const isSame =
    isRetired === state.isRetired && failures === state.failures && headcounts === state.headcounts;
  return isSame ? undefined : { ...state, isRetired, failures, headcounts };
};

const withoutFingerprint = (rerun: Rerun | undefined): Rerun | undefined =>
  rerun && { ...rerun, fingerprint: noFingerprint };

/** The state after `reruns resume`: the changes up to now count as intended, and failed reruns are tried again. `broken` stays, since it protects other nodes. */
export const resumedState = (state: NodeState, nowMs: number): NodeState => ({
  ...state,
  resumedAtMs: nowMs,
  streaks: [],
  headcounts: undefined,
  rerun: state.rerun && { ...state.rerun, fingerprint: noFingerprint, inARow: undefined },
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

const oneOffAfter = (run: StoredRun, { oneOff }: NodeState, compiledAtMs: number): NodeState['oneOff'] => {
  if (!hasNewCatalog(run)) return oneOff;
  if (run.one_off_environment === undefined) return undefined;
  const { environment = '' } = run.catalog;
  const isFirst = oneOff === undefined || (hasMoved(oneOff) && oneOff.environment !== environment);
  return { ...awayAfterRun(oneOff, environment), sinceMs: isFirst ? compiledAtMs : oneOff.sinceMs };
};

/** The changes that a run with these inputs was the first to read. */
const appliedCauses = (
  site: RerunSite,
  node: string,
  before: NodeState,
  inputs: readonly Input[],
): readonly Cause[] => {
  const digests = new Map(inputs.map(({ kind, name, digest }) => [`${kind} ${name}`, digest]));
  return before.inputs.flatMap((input) => {
    const present = presentDigest(site, node, input);
    const isSame = present === undefined || present === input.digest;
    const wasReadUnchanged = digests.get(`${input.kind} ${input.name}`) === input.digest;
    return isSame || wasReadUnchanged ? [] : inputChangeOf(site, node, before, input).causes;
  });
};

const appliedIds = (applied: readonly Cause[]): NodeState['applied'] => {
  const newestFirst = applied.toSorted((one, other) => other.atMs - one.atMs);
  const ids = new Set(newestFirst.flatMap(({ change, part }) => [change, part]));
  return ids.size === 0 ? undefined : [...ids].slice(0, appliedMax);
};

/** Removes duplicates. An input that was read several times keeps the digest of the first value. */
const distinct = (inputs: readonly Input[]): readonly Input[] => {
  const first = new Map<string, Input>();
  for (const { kind, name, digest, digests } of inputs)
    if (!first.has(`${kind} ${name}`))
      first.set(`${kind} ${name}`, { kind, name, digest, ...(digests && { digests }) });
  return [...first.values()];
};

/** The inputs that the compiler and the agent have read for a run, and whether they can be used for reruns. */
const inputsOf = (
  site: RerunSite,
  run: StoredRun,
  draft: Draft,
  before: NodeState,
  mayRead: MayRead,
): { readonly inputs: readonly Input[]; readonly areUsable: boolean } => {
  // If the compiler could not record all of its PuppetDB queries, those of the earlier run are kept.
  const keptQueries =
    draft.missed_queries === true ? before.inputs.filter(({ kind }) => kind === 'question') : [];
  const compiled = draft.inputs.map((input) => fittedInput(site, input));
  const inputs = distinct([...compiled, ...(run.inputs ?? []), ...keptQueries]);
  const areUsable =
    run.inputs?.every(mayRead(run)) === true && JSON.stringify(inputs).length <= inputBytesMax;
  return { inputs, areUsable };
};

/** What must be kept of the node's catalog when `inputs` replace its own without being applied. */
const keptCatalog = (before: NodeState, inputs: readonly Input[]): NodeState['catalog'] => {
  const applied = asApplied(before);
  const digests = new Map(inputs.map(({ name, digest }) => [name, digest]));
  const differing = applied.inputs.filter(({ name, digest }) => digests.get(name) !== digest);
  // If there are too many, those that can suffer a mass loss are kept.
  differing.sort((one, other) => Number(one.kind === 'key') - Number(other.kind === 'key'));
  return { atMs: applied.draft.atMs, inputs: differing.slice(0, unappliedInputsMax) };
};

/** How the run ended. A run that has reached no compiler shows nothing about any change. */
const resultOf = (
  site: RerunSite,
  node: string,
  before: NodeState,
  { run, draft }: { readonly run: StoredRun; readonly draft: StoredDraft | undefined },
): Pick<NodeState, 'run' | 'health' | 'failures' | 'broken'> => {
  const summary = { revision: run.revision, atMs: run.atMs, isOk: hasSucceeded(run) };
  const { health, failures, broken } = before;
  if (draft === undefined && !hasNewCatalog(run)) return { run: summary, health, failures, broken };
  const isRecorded = run.revision === before.run.revision && hasNewCatalog(run);
  return {
    run: isRecorded
      ? before.run
      : {
          ...summary,
          error: errorOf(run, draft?.content, before),
          hasOnlyOldFailures: hasOnlyOldFailures(run, before) || undefined,
          hasFailedDraft: draft?.content?.complete === false || undefined,
        },
    health: healthOf(run),
    failures: hasNewCatalog(run) ? failuresOf(run) : failures,
    broken: brokenAfter(site, node, before, { run, draft }),
  };
};

/** Records a Puppet run, and its inputs if it has a draft. */
const afterRun = (
  site: RerunSite,
  node: SiteNode,
  run: StoredRun,
  mayRead: MayRead,
  nowMs: number,
): NodeState => {
  const { name, state: before = firstState } = node;
  const draft = draftOfLastRun(node);
  // A draft that arrives after its run must not count that run again.
  const isNewRun = run.revision > before.run.revision;
  const oneOff = isNewRun ? oneOffAfter(run, before, draft?.atMs ?? before.run.atMs) : before.oneOff;
  const recorded: NodeState = {
    ...before,
    ...resultOf(site, name, before, { run, draft }),
    oneOff,
    isRetired: undefined,
    ...((!hasNewCatalog(run) || draft?.content === undefined) &&
      !node.runs.some(({ isRunning }) => isRunning) && {
        headcounts: headcountsAfterUnknownRun(before, hasNewCatalog(run)),
      }),
    vanished: undefined,
  };
  if (draft?.content === undefined) {
    // Without a draft, the inputs of a new catalog are unknown. If there is no new catalog, the earlier inputs and hold still apply.
    const defaultHold = hasNewCatalog(run) ? 'unrecorded' : before.hold;
    const hold = holdOf(run) ?? defaultHold;
    return { ...recorded, extraRun: undefined, hold };
  }

  const { inputs, areUsable } = inputsOf(site, run, draft.content, before, mayRead);
  const isUpToDate = inputs.every((input) => input.digest === presentDigest(site, name, input));
  const rerun = rerunAt(before, run.atMs);
  // A rerun that no changed input has caused is an extra run, and never leads to another.
  const isExtraRun = rerun?.causes.length === 0;
  const applied = appliedCauses(site, name, asApplied(before), inputs);
  const state: NodeState = {
    ...recorded,
    extraRun: isExtraRun ? undefined : extraRunOf(draft.content, run),
    applied: appliedIds(applied),
    draft: { revision: draft.revision, atMs: draft.atMs },
    inputs: areUsable ? inputs : [],
    hold: areUsable ? holdOf(run) : 'unusable',
    catalog: hasNewCatalog(run) ? undefined : keptCatalog(before, areUsable ? inputs : []),
    // Otherwise a site that turns reruns on would have to wait for each node's next run.
    isReportOnly: site.settings.mode === 'on' ? draft.content.report_only : undefined,
    streaks: [],
    // Once the node is up to date, the same changes may cause a rerun again.
    rerun: isUpToDate ? withoutFingerprint(before.rerun) : before.rerun,
  };
  // The node still has the configuration from its last catalog.
  if (!hasNewCatalog(run)) return state;
  return { ...state, headcounts: headcountsAfterRun(site, name, state, { isDraftLate: !isNewRun, nowMs }) };
};

/** Records how the rerun ended. A rerun is a plan run with an order for the node, whose result takes precedence over the plan run's. */
const afterRerun = ({ planRecords }: RerunSite, node: string, state: NodeState, nowMs: number): NodeState => {
  const { rerun } = state;
  if (rerun === undefined) return state;
  const planFuture = planRecords.get(planResultKey(autoRerunPlanName, rerun.id));
  const orderFuture = planRecords.get(rerunOrderResultKey(node, rerun.id));
  const planRecord = planFuture?.value && readPlanResult(planFuture.value);
  const planResult = planRecord?.ok === true ? planRecord.value : undefined;
  const order = orderStateOf(orderFuture?.state === 'resolved' ? orderFuture : undefined);
  const orderResult = order.result;
  const { outcome = 'lost', cause = 'its result is missing' } = orderResult ?? planResult ?? {};

  const end: { atMs: number; problem?: string; isLost?: true } = { atMs: planFuture?.changedAtMs ?? nowMs };
  // `ok` is a plan run's success, and `isOk` tests an order's.
  const succeeded = outcome === 'ok' || isOk(outcome);
  if (!succeeded) {
    end.problem = `${outcome}: ${cause}`.slice(0, problemLengthMax);
    const isReportedByNode = order.kind === 'ended' || order.kind === 'refused';
    if (!isReportedByNode && outcome !== 'cancelled') end.isLost = true;
  }

  // For each Puppet run of the order, remember why it was started.
  const puppetRunIds = (orderResult?.runs ?? []).filter(isSegment);
  const newReasons = puppetRunIds.map((run) => ({ run, reason: rerun.reason }));
  const reasons = [...newReasons, ...state.reasons].slice(0, reasonsMax);
  return { ...state, rerun: { ...rerun, end }, reasons };
};
