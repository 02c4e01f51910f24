/** Judges a change by the Puppet run that made it: whether somebody meant it, and whether that run has finished and succeeded. */
import type { Cause } from './causes.ts';
import { absentDigest } from './compare.ts';
import type { NodeState } from './node-state.ts';
import { busyUntilMs, hasSucceeded } from './puppet-runs.ts';
import { hasMoved, trialFrom, trialText } from './real-runs.ts';
import type { RerunSite, SiteNode } from './site.ts';
import { status, type RerunStatus } from './rerun-status.ts';

/** A change can be noticed this long after the end of the run that made it. */
const noticedWithinMs = 10_000;

/** The node whose Puppet run has made the change. Undefined for a deactivation, or if it has never reported a run. */
const producerNodeOf = (site: RerunSite, { source, producers: [name = ''] }: Cause): SiteNode | undefined =>
  source === undefined || site.inactiveNodes.has(name) ? undefined : site.nodes.get(name);

/** Whether the node's own reports show that it made the change in a one-off environment. This also covers keys. */
const isFromOneOffRun = ({ state, lastRun }: SiteNode, { atMs }: Cause): boolean => {
  const isRecorded = lastRun === undefined || lastRun.revision <= (state?.run.revision ?? 0);
  if (!isRecorded && lastRun.one_off_environment) return true;
  return state?.oneOff !== undefined && !hasMoved(state.oneOff) && atMs >= state.oneOff.sinceMs;
};

/** Whether the node is running Puppet in a new environment. Only the report of that run shows whether it is a one-off. */
const isInNewEnvironment = (node: SiteNode, nowMs: number): boolean => {
  const [environment, usual] = [node.drafts[0]?.content?.environment, node.lastRun?.catalog.environment];
  return (
    environment !== undefined && usual !== undefined && environment !== usual && busyUntilMs(node) > nowMs
  );
};

const trialStatus = (site: RerunSite, cause: Cause, nowMs: number): RerunStatus | undefined => {
  const producer = producerNodeOf(site, cause);
  const isOneOff = producer !== undefined && isFromOneOffRun(producer, cause);
  // A relay reports neither noop runs nor catalogs without a run.
  const trial =
    cause.source?.trial ?? trialFrom({ isForAgent: true, isNoop: false, isInUsualEnvironment: !isOneOff });
  const [name = 'a node'] = cause.producers;
  if (trial !== undefined) return status('trial', `the change by ${name} comes from ${trialText(trial)}`);
  if (producer !== undefined && isInNewEnvironment(producer, nowMs))
    return status('producer', `waiting for the Puppet run on ${name}`, busyUntilMs(producer));
  return undefined;
};

type RunState = 'running' | 'failed' | 'succeeded';

/** What the producer's relay has reported about the run that made the change. It is sooner than PuppetDB, and needs no stored reports. */
const reportedRunState = (producer: SiteNode, { sinceMs }: Cause, nowMs: number): RunState | undefined => {
  if (busyUntilMs(producer) > nowMs) return 'running';
  const { lastRun, runs } = producer;
  if (lastRun === undefined || lastRun.atMs + noticedWithinMs < sinceMs) return undefined;
  const isLatest = runs.every(({ revision }) => revision <= lastRun.revision);
  if (!isLatest) return undefined;
  return hasSucceeded(lastRun) ? 'succeeded' : 'failed';
};

const runStateOf = (site: RerunSite, cause: Cause, nowMs: number): RunState => {
  const { input, source } = cause;
  if (source === undefined || source.digest === absentDigest) return 'succeeded';
  // A stored answer can have neither types nor runs.
  const isFollowedByService = input.kind === 'question' && site.answers.get(input.name)?.types !== undefined;
  if (isFollowedByService && source.run === undefined) return 'succeeded';
  const producer = producerNodeOf(site, cause);
  return (producer && reportedRunState(producer, cause, nowMs)) ?? source.run ?? 'succeeded';
};

const waitsForSuccess = (site: RerunSite, { input }: Cause): boolean => {
  const { waitForSuccess } = site.settings;
  if (waitForSuccess.length === 0 || input.kind !== 'question') return false;
  return (
    site.answers.get(input.name)?.types?.some((type) => waitForSuccess.includes(type.toLowerCase())) === true
  );
};

const unprovenStatus = (site: RerunSite, cause: Cause, nowMs: number): RerunStatus | undefined => {
  const runState = waitsForSuccess(site, cause) ? runStateOf(site, cause, nowMs) : 'succeeded';
  if (runState === 'succeeded') return undefined;
  const [name = ''] = cause.producers;
  if (runState === 'failed')
    return {
      ...status('producer_failed', `wait_for_success: waiting for a successful Puppet run on ${name}`),
      failedNodes: [name],
    };
  const producer = site.nodes.get(name);
  const busyMs = producer === undefined ? 0 : busyUntilMs(producer);
  const isOverdue = busyMs <= nowMs && nowMs >= cause.atMs + site.settings.producerWaitMs;
  const advice = isOverdue
    ? ": PuppetDB has no report of it. If it has ended, add puppetdb to the Puppet server's setting reports"
    : '';
  return status(
    'producer',
    `waiting for the Puppet run on ${name} to succeed${advice}`,
    busyMs > nowMs ? busyMs : undefined,
  );
};

/** Why a rerun must not apply these changes yet. A rerun reads all of them, so one doubtful change holds back the others. */
export const doubtfulChangeStatus = (
  site: RerunSite,
  { resumedAtMs = 0 }: NodeState,
  causes: readonly Cause[],
  nowMs: number,
): RerunStatus | undefined => {
  let waiting: RerunStatus | undefined;
  for (const cause of causes) {
    if (cause.atMs <= resumedAtMs) continue;
    const doubt = trialStatus(site, cause, nowMs) ?? unprovenStatus(site, cause, nowMs);
    if (doubt?.status === 'held') return doubt;
    waiting ??= doubt;
  }
  return waiting;
};

export const failedProducersOf = (
  site: RerunSite,
  causes: readonly Cause[],
  nowMs: number,
): ReadonlySet<string> =>
  new Set(
    causes
      .filter((cause) => runStateOf(site, cause, nowMs) === 'failed')
      .flatMap(({ producers }) => producers),
  );

/** Delays the rerun while a producer of the change is still working, since more changes may follow. */
export const producerWaitStatus = (
  site: RerunSite,
  causes: readonly Cause[],
  limitMs: number,
  nowMs: number,
): RerunStatus | undefined => {
  if (limitMs <= nowMs) return undefined;
  for (const { producers, isPending, atMs, sinceMs } of causes) {
    if (isPending) return status('producer', 'waiting for the new value', limitMs);
    for (const name of producers) {
      const producer = site.nodes.get(name);
      if (producer === undefined) continue;
      const hasFinishedSinceChange = (producer.lastRun?.atMs ?? 0) > Math.max(atMs, sinceMs);
      if (hasFinishedSinceChange) continue;
      const untilMs = Math.min(limitMs, busyUntilMs(producer));
      if (untilMs > nowMs) return status('producer', `waiting for the Puppet run on ${name}`, untilMs);
    }
  }
  return undefined;
};
