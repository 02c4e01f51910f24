/**
 * One node's status, before the limits across nodes: whether it is up to date, and if not, why it does not run yet.
 *
 * If its changed inputs call for a rerun, this looks for a reason to withhold it, and then for one to delay it.
 */
import { nodeNamesText, oldRelayText } from '../plans/model/index.ts';
import type { Audiences } from './audiences.ts';
import { failureText } from './breakage.ts';
import { causesText, fingerprintOf, wasUnreadable, type Cause } from './causes.ts';
import { isServiceBehindOn, labelOf } from './compare.ts';
import { findingsOf, unappliedFindingsOf, type Findings } from './findings.ts';
import { headcountsOf, massLossText } from './headcounts.ts';
import { isLooping, slowedUntilMs } from './loops.ts';
import { isStateBehind } from './next-state.ts';
import { asApplied, type NodeState } from './node-state.ts';
import { planHoldOf } from './plan-holds.ts';
import { doubtfulChangeStatus, failedProducersOf, producerWaitStatus } from './producers.ts';
import { busyUntilMs, isInactive, isRerunning, isVanished } from './puppet-runs.ts';
import type { Input } from './records.ts';
import type { RerunSite, SiteNode } from './site.ts';
import { status, type NeededRerun, type RerunStatus } from './rerun-status.ts';

/** How many attempts a rerun gets if it never reaches the node or the compiler, and the pause between them. */
const lostAttemptsMax = 3;
const lostRetryMs = 5 * 60_000;

/** The compiler's relay may reconnect later than the node's, so a run's inputs can arrive after its result. */
const lateDraftMs = 15_000;

const current = status('current', '');

const holdTexts = {
  noop: 'its last Puppet run was a noop run',
  cached: 'its last Puppet run used use_cached_catalog',
  environment: 'its last Puppet run was given another environment',
  unrecorded: 'no compiler recorded the inputs of its last Puppet run',
  unusable: 'the inputs of its last Puppet run are invalid, are not all readable for it, or exceed 500 KiB',
};

const extraRunTexts = {
  follow_up: 'follow-up after a Puppet run with changes',
  missed_queries: 'the compiler could not record all queries of its last Puppet run',
};

interface Subject {
  readonly site: RerunSite;
  readonly node: SiteNode;
  readonly state: NodeState;
  readonly findings: Findings;
  readonly nowMs: number;
}

const earliestOf = (causes: readonly Cause[]): number =>
  causes.reduce((first, { atMs }) => Math.min(first, atMs), Infinity);

/** The rerun that the node's last Puppet run has asked for, although no input has changed. */
const extraRunNeed = ({ extraRun, run }: NodeState): NeededRerun | undefined =>
  extraRun && { causes: [], reason: extraRunTexts[extraRun], fingerprint: run.revision, sinceMs: run.atMs };

const needFor = ({ site, node, findings, nowMs }: Subject, causes: readonly Cause[]): NeededRerun => {
  const changed = findings.changed.filter((change) => change.causes.some((cause) => causes.includes(cause)));
  const omitted = changed.reduce((sum, change) => sum + change.causeCount - change.causes.length, 0);
  const failed = failedProducersOf(site, causes, nowMs);
  const failure = failed.size === 0 ? '' : ` (the Puppet run on ${nodeNamesText(failed)} failed)`;
  const inputs = changed.map(({ input }) => input);
  return {
    causes,
    reason: causesText(causes, omitted) + failure,
    fingerprint: fingerprintOf(site, node.name, inputs),
    sinceMs: earliestOf(causes),
  };
};

const uncheckedStatus = (site: RerunSite, input: Input): RerunStatus => {
  const label = labelOf(site, input);
  if (input.kind !== 'question') return status('checking', `${label} has not been checked yet`);
  const problem = site.puppetDbProblem ?? site.answers.get(input.name)?.problem;
  if (problem !== undefined) return status('unknown', `${label} cannot be checked: ${problem}`);
  const { puppetDbBehindMs: behindMs } = site;
  const delay =
    behindMs === undefined ? '' : `: the PuppetDB service is ${Math.ceil(behindMs / 1000)} s behind`;
  return status('checking', `${label} has not been checked yet${delay}`);
};

const failedStatus = ({ site, state }: Subject): RerunStatus => {
  const after =
    state.broken?.reason === undefined ? 'and no input has changed since' : `after ${state.broken.reason}`;
  if (state.run.isOk)
    return status(
      'failed',
      `a restart failed after ${state.broken?.reason ?? 'a change'}, and Puppet has not repeated it: check the service`,
    );
  return status('failed', `its last Puppet run failed, ${after}${failureText(site, state)}`);
};

const offlineStatus = (node: SiteNode): RerunStatus =>
  status(
    'offline',
    isVanished(node)
      ? 'its relay went offline while Puppet applied a change, so it counts as broken'
      : 'its relay is offline',
  );

/** The status of a node that needs no rerun. `crowded` has the changes that are left to regular runs. */
const idleStatus = (subject: Subject, crowded: readonly Cause[]): RerunStatus => {
  const { site, node, state, findings } = subject;
  if (isVanished(node)) return offlineStatus(node);
  const [unchecked] = findings.unchecked;
  if (unchecked !== undefined) return uncheckedStatus(site, unchecked);
  const [cause] = crowded;
  if (cause === undefined)
    return state.run.isOk && state.broken === undefined ? current : failedStatus(subject);
  const limit = `it affects more nodes than consumers_max (${site.settings.consumersMax})`;
  return status('crowded', `${cause.text}, but that is left to regular Puppet runs: ${limit}`);
};

/** Why a node that needs a rerun cannot get one. */
const heldStatus = ({ site, node, state }: Subject, need: NeededRerun): RerunStatus | undefined => {
  if (isInactive(site, node))
    return status(
      'inactive',
      'it is deactivated or expired in PuppetDB, and a Puppet run would bring it back',
    );
  const pausedBy = node.pausedBy ?? site.pausedBy;
  if (pausedBy !== undefined) return status('paused', `paused by ${pausedBy}`);
  if (node.relay?.isTooOld === true) return status('no_orders', oldRelayText('its relay'));
  if (node.relay?.acceptsAgent !== true) return status('no_orders', 'its relay does not accept agent orders');
  if (node.isOffline === true) return offlineStatus(node);
  if (node.planTurns.length > 0)
    return status('turn', `a plan is using its turn ${node.planTurns.join(', ')}`);
  const planHold = planHoldOf(site, node);
  if (planHold !== undefined) return status('plan', planHold);
  const { rerun, run, draft } = state;
  if (rerun?.fingerprint !== need.fingerprint) return undefined;
  // A rerun was already tried for exactly these changes. It is repeated only if it never reached the node or the compiler.
  const { problem, isLost = false } = rerun.end ?? {};
  // Puppet has run since the rerun started, but the last compilation is older, as when the Puppet server was down.
  const wasNotCompiled = draft.atMs < rerun.atMs && rerun.atMs <= run.atMs;
  const mayRetry = (isLost || wasNotCompiled) && rerun.attempt < lostAttemptsMax;
  if (mayRetry) return undefined;
  return status(
    'failed',
    problem === undefined ? 'a rerun did not remove this difference' : `its rerun ended as ${problem}`,
  );
};

/** An input without a reliable answer may hide a dangerous change. A service that is behind is asked to take the node's questions first. */
const blindStatus = ({ site, state, findings }: Subject, need: NeededRerun): RerunStatus | undefined => {
  const { resumedAtMs = 0 } = state;
  if (state.run.atMs <= resumedAtMs && need.causes.every(({ atMs }) => atMs <= resumedAtMs)) return undefined;
  const isBlind = (input: Input): boolean => {
    if (input.kind !== 'question') return findings.unchecked.includes(input);
    if (site.puppetDbProblem !== undefined || findings.unconfirmed.includes(input)) return true;
    const answer = site.answers.get(input.name);
    // The node got no answer to that query either.
    return answer === undefined || (answer.problem !== undefined && !wasUnreadable(input));
  };
  const blind = state.inputs.find(isBlind);
  if (blind !== undefined) return uncheckedStatus(site, blind);
  const late = state.inputs.filter(
    (input) =>
      input.kind === 'question' &&
      isServiceBehindOn(site, input) &&
      (site.answers.get(input.name)?.asOfMs ?? 0) < need.sinceMs,
  );
  const requests = late.map(({ name }) => ({ id: name, afterMs: need.sinceMs }));
  return late[0] && { ...uncheckedStatus(site, late[0]), requests };
};

/** Why a rerun could do harm now. It would read all of the node's inputs, and not only those that call for it. */
const unsafeStatus = (subject: Subject, need: NeededRerun): RerunStatus | undefined => {
  const { site, node, nowMs } = subject;
  const [state, findings] = [asApplied(subject.state), unappliedFindingsOf(site, node)];
  const loss = massLossText(site, node.name, headcountsOf(site, node, state, nowMs));
  if (loss !== undefined)
    return status('mass_loss', `${loss}: if that is intended, run futurestore reruns resume`);
  return doubtfulChangeStatus(site, state, findings.causes, nowMs) ?? blindStatus(subject, need);
};

/** Why the node's rerun does not start yet. */
const delayedStatus = ({ site, node, state, nowMs }: Subject, need: NeededRerun): RerunStatus | undefined => {
  const { mergeDelayMs, nodeIntervalMs, producerWaitMs } = site.settings;
  if (busyUntilMs(node) > nowMs) return status('busy', 'Puppet is running on it', busyUntilMs(node));
  const mergeEndMs = need.sinceMs + mergeDelayMs;
  if (mergeEndMs > nowMs) return status('delay', 'waiting for more changes', mergeEndMs);
  const isRetry = state.rerun?.fingerprint === need.fingerprint;
  const pauseMs = isRetry ? Math.max(nodeIntervalMs, lostRetryMs) : nodeIntervalMs;
  const lastEnd = state.rerun?.end;
  if (lastEnd !== undefined && lastEnd.atMs + pauseMs > nowMs) {
    const pauseEndMs = lastEnd.atMs + pauseMs;
    if (!isRetry) return status('delay', 'it has just been rerun', pauseEndMs);
    return status(
      'failed',
      `its rerun will be tried again, after it ended as ${lastEnd.problem}`,
      pauseEndMs,
    );
  }
  const slowedMs = slowedUntilMs(site, state, need.sinceMs);
  if (slowedMs > nowMs)
    return status(
      'slowed',
      `it has been rerun ${state.rerun?.inARow} times in a row, so it pauses between reruns`,
      slowedMs,
    );
  return producerWaitStatus(site, need.causes, need.sinceMs + producerWaitMs, nowMs);
};

/** The status of a node that needs a rerun. */
const outdatedStatus = (subject: Subject, latestNeed: NeededRerun): RerunStatus => {
  // Delays count from when the node was first found outdated, so that further changes do not postpone its rerun.
  const sinceMs = subject.node.outdatedSinceMs ?? Math.min(latestNeed.sinceMs, subject.nowMs);
  const need: NeededRerun = { ...latestNeed, sinceMs };
  const obstacle = heldStatus(subject, need) ?? unsafeStatus(subject, need) ?? delayedStatus(subject, need);
  const due =
    subject.state.isReportOnly === true
      ? status('report', 'it would be rerun, but the mode is report in its own Hiera data')
      : status('due', "due now: if it does not start, see the leader's log");
  return { ...(obstacle ?? due), need };
};

const statusFromInputs = (subject: Subject, audiences: Audiences): RerunStatus => {
  const { site, node, state, findings } = subject;
  const [causes, looping, crowded]: [Cause[], Cause[], Cause[]] = [[], [], []];
  for (const cause of findings.causes)
    if (audiences.isCrowded(cause) && node.isAwaited !== true) crowded.push(cause);
    else (isLooping(site, node.name, state, cause) ? looping : causes).push(cause);
  const need = causes.length > 0 ? needFor(subject, causes) : extraRunNeed(state);
  if (need !== undefined) return outdatedStatus(subject, need);
  if (looping.length === 0) return idleStatus(subject, crowded);
  return status('loop', `stopped, because this change keeps repeating: ${causesText(looping)}`);
};

const unrecordedStatus = (runAtMs: number, nowMs: number): RerunStatus => {
  const untilMs = runAtMs + lateDraftMs;
  return status('unrecorded', holdTexts.unrecorded, untilMs > nowMs ? untilMs : undefined);
};

/** Whether the inputs of the node's last run may still arrive. */
export const awaitsDraft = ({ code, untilMs }: RerunStatus): boolean =>
  code === 'unrecorded' && untilMs !== undefined;

/** Undefined if the node has reported no full agent run. */
export const nodeStatus = (
  site: RerunSite,
  node: SiteNode,
  audiences: Audiences,
  nowMs: number,
): RerunStatus | undefined => {
  const { state } = node;
  if (isRerunning(node)) return status('running', `run ${state?.rerun?.id}`);
  if (isStateBehind(site, node))
    return status(
      'recording',
      "its last Puppet run is not processed yet: if this lasts, see the leader's log",
    );
  if (state === undefined) return node.lastRun && unrecordedStatus(node.lastRun.atMs, nowMs);
  if (state.hold === 'unrecorded') return unrecordedStatus(state.run.atMs, nowMs);
  if (state.hold !== undefined) return status(state.hold, holdTexts[state.hold]);
  const findings = findingsOf(site, node);
  const found = statusFromInputs({ site, node, state, findings, nowMs }, audiences);
  const { unconfirmed, causes } = findings;
  if (unconfirmed.length === 0 && causes.length === 0) return found;
  // The node may be the one that is up to date, which only an answer from after its compilation shows.
  const afterMs = state.draft.atMs + 1;
  const requests = [...(found.requests ?? []), ...unconfirmed.map(({ name }) => ({ id: name, afterMs }))];
  return {
    ...found,
    ...(requests.length > 0 && { requests }),
    ...(causes.length > 0 && { outdatedSinceMs: earliestOf(causes) }),
  };
};
