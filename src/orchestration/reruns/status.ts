/**
 * Each node's status: whether it is up to date, and if not, why it does not run yet. The orchestrator and viewers share these rules.
 *
 * `ownStatus` compares the inputs of a node's last Puppet run (keys, patterns and PuppetDB queries) with their present values. If they
 * call for a rerun, it looks for a reason to withhold it, and then for one to delay it. `rerunStatuses` finally applies the limits across
 * nodes: the concurrency, and stopping a change that breaks the nodes that get it.
 */
import { nodeNamesText } from '../plans/index.ts';
import { compareInput, labelOf, type Cause } from './compare.ts';
import { differencesOf, type Differences } from './differences.ts';
import { isStateBehind } from './next-state.ts';
import type { Input, NodeState } from './records.ts';
import type { RerunSite, SiteNode } from './site.ts';

/**
 * The status for each detailed code, which the message at its use explains. A `waiting` node proceeds by itself. A `held` one needs a
 * person, a regular Puppet run or another change.
 */
const statusOfCode = {
  current: 'current',
  running: 'running',
  due: 'waiting',
  recording: 'waiting',
  checking: 'waiting',
  busy: 'waiting',
  producer: 'waiting',
  delay: 'waiting',
  queued: 'waiting',
  turn: 'held',
  noop: 'held',
  cached: 'held',
  environment: 'held',
  unrecorded: 'held',
  unusable: 'held',
  unknown: 'held',
  crowded: 'held',
  loop: 'held',
  failed: 'held',
  bad_change: 'held',
  paused: 'held',
  no_orders: 'held',
  offline: 'held',
  report: 'held',
} as const;

/** The rerun that a node needs. Each of its `causes` is one change to an input, and its `fingerprint` is a hash of all of them. */
export type NeededRerun = Differences;

export interface RerunStatus {
  readonly status: (typeof statusOfCode)[keyof typeof statusOfCode];
  readonly code: keyof typeof statusOfCode;
  readonly detail: string;
  readonly need?: NeededRerun;
  /** The status can change at this time, even if the store does not. */
  readonly untilMs?: number;
  /** PuppetDB queries whose stored answer differs from the node's but is older than its compilation, so PuppetDB must be asked again. */
  readonly unconfirmed?: readonly Input[];
}

/** How long after a compilation its Puppet run is expected to start. A compilation for noop or a catalog diff has no such run. */
const runStartMs = 60_000;
/** How many attempts a rerun gets if it never reaches the node or the compiler, and the pause between them. */
const lostAttemptsMax = 3;
const lostRetryMs = 5 * 60_000;
/** How long a failure after a change holds back the reruns of other nodes. After an hour, regular runs have spread the change anyway. */
const brokenForMs = 3600 * 1000;
/** The `health` of a node whose last Puppet run got no catalog. */
const healthWithoutCatalog = 0;

const status = (code: RerunStatus['code'], detail: string, untilMs?: number): RerunStatus => ({
  status: statusOfCode[code],
  code,
  detail,
  ...(untilMs !== undefined && { untilMs }),
});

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

/** The rerun that the node's last Puppet run has asked for, although no input has changed. */
const extraRunNeed = ({ extraRun, run }: NodeState): NeededRerun | undefined =>
  extraRun && { causes: [], reason: extraRunTexts[extraRun], fingerprint: run.revision, sinceMs: run.atMs };

/** Until when the node counts as running Puppet, or 0 if it is idle. */
const busyUntilMs = ({ runs, drafts, relay }: SiteNode): number => {
  if (runs.some(({ isRunning }) => isRunning)) return Infinity;
  if (relay === undefined) return 0;
  // Each compilation writes a draft. The newest comes first.
  const [compilation] = drafts;
  if (compilation?.content === undefined || compilation.content.noop === true) return 0;
  const isRunAboutToStart = runs.every(({ revision }) => revision < compilation.revision);
  return isRunAboutToStart ? compilation.atMs + runStartMs : 0;
};

const uncheckedStatus = (site: RerunSite, input: Input): RerunStatus => {
  const label = labelOf(site, input);
  const isPuppetDbQuery = input.kind === 'question';
  const problem = isPuppetDbQuery
    ? (site.puppetDbProblem ?? site.answers.get(input.name)?.problem)
    : undefined;
  if (problem === undefined) return status('checking', `${label} has not been checked yet`);
  return status('unknown', `${label} cannot be checked: ${problem}`);
};

/** A node's inputs, by how they compare with their present values. Unchanged inputs are omitted. */
interface ComparedInputs {
  readonly changed: Input[];
  /** Changed, but read by too many nodes to rerun them all. */
  readonly crowded: Input[];
  /** There is no reliable present value yet. */
  readonly unchecked: Input[];
  /** The unchecked inputs for which PuppetDB must be asked again. */
  readonly unconfirmed: Input[];
}

const compareInputs = (site: RerunSite, node: string, state: NodeState): ComparedInputs => {
  const inputs: ComparedInputs = { changed: [], crowded: [], unchecked: [], unconfirmed: [] };
  for (const input of state.inputs) {
    const comparison = compareInput(site, node, state, input);
    if (comparison === 'changed') inputs.changed.push(input);
    if (comparison === 'crowded') inputs.crowded.push(input);
    if (comparison === 'unknown' || comparison === 'unconfirmed') inputs.unchecked.push(input);
    if (comparison === 'unconfirmed') inputs.unconfirmed.push(input);
  }
  return inputs;
};

/** The status of a node that needs no rerun. */
const idleStatus = (site: RerunSite, state: NodeState, inputs: ComparedInputs): RerunStatus => {
  const [unchecked] = inputs.unchecked;
  if (unchecked !== undefined) return uncheckedStatus(site, unchecked);
  const [crowded] = inputs.crowded;
  if (crowded !== undefined)
    return status(
      'crowded',
      `${labelOf(site, crowded)} changed, but is left to regular Puppet runs: it has ${site.inputs.get(crowded)?.consumers} consumers, and consumers_max is ${site.settings.consumersMax}`,
    );
  return state.run.isOk
    ? current
    : status('failed', 'its last Puppet run failed, and no input has changed since');
};

/** Why a node that needs a rerun does not get one. */
const heldStatus = (
  site: RerunSite,
  node: SiteNode,
  { rerun, run, draft }: NodeState,
  need: NeededRerun,
): RerunStatus | undefined => {
  const pausedBy = node.pausedBy ?? site.pausedBy;
  if (pausedBy !== undefined) return status('paused', `paused by ${pausedBy}`);
  if (node.relay?.acceptsAgent !== true) return status('no_orders', 'its relay does not accept agent orders');
  if (!node.relay.knowsReruns) return status('no_orders', 'its relay is too old for reruns: update it');
  if (node.isOffline === true) return status('offline', 'its relay is offline');
  if (node.planTurns.length > 0)
    return status('turn', `a plan is using its turn ${node.planTurns.join(', ')}`);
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

/** Delays the rerun while a producer of the change is still working, since more changes may follow. */
const producerWaitStatus = (
  site: RerunSite,
  { causes, sinceMs }: NeededRerun,
  nowMs: number,
): RerunStatus | undefined => {
  const limitMs = sinceMs + site.settings.producerWaitMs;
  if (limitMs <= nowMs) return undefined;
  for (const { producers, isPending, atMs: changedAtMs } of causes) {
    if (isPending) return status('producer', 'waiting for the new value', limitMs);
    for (const name of producers) {
      const producer = site.nodes.get(name);
      if (producer === undefined) continue;
      const hasFinishedSinceChange = (producer.lastRun?.atMs ?? 0) > changedAtMs;
      if (hasFinishedSinceChange) continue;
      const untilMs = Math.min(limitMs, busyUntilMs(producer));
      if (untilMs > nowMs)
        return status('producer', `waiting for the Puppet run on ${producer.name}`, untilMs);
    }
  }
  return undefined;
};

/** Why the node's rerun does not start yet. */
const delayedStatus = (
  site: RerunSite,
  node: SiteNode,
  { rerun }: NodeState,
  need: NeededRerun,
  nowMs: number,
): RerunStatus | undefined => {
  const { mergeDelayMs, nodeIntervalMs } = site.settings;
  if (busyUntilMs(node) > nowMs) return status('busy', 'Puppet is running on it', busyUntilMs(node));
  const mergeEndMs = need.sinceMs + mergeDelayMs;
  if (mergeEndMs > nowMs) return status('delay', 'waiting for more changes', mergeEndMs);
  const isRetry = rerun?.fingerprint === need.fingerprint;
  const pauseMs = isRetry ? Math.max(nodeIntervalMs, lostRetryMs) : nodeIntervalMs;
  const lastEnd = rerun?.end;
  if (lastEnd !== undefined && lastEnd.atMs + pauseMs > nowMs) {
    const pauseEndMs = lastEnd.atMs + pauseMs;
    if (!isRetry) return status('delay', 'it has just been rerun', pauseEndMs);
    return status(
      'failed',
      `its rerun will be tried again, after it ended as ${lastEnd.problem}`,
      pauseEndMs,
    );
  }
  return producerWaitStatus(site, need, nowMs);
};

/** The status of a node that needs a rerun. */
const outdatedStatus = (
  site: RerunSite,
  node: SiteNode,
  state: NodeState,
  latestNeed: NeededRerun,
  nowMs: number,
): RerunStatus => {
  // Delays count from when the node was first found outdated, so that further changes do not postpone its rerun.
  const sinceMs = node.outdatedSinceMs ?? Math.min(latestNeed.sinceMs, nowMs);
  const need: NeededRerun = { ...latestNeed, sinceMs };
  const obstacle = heldStatus(site, node, state, need) ?? delayedStatus(site, node, state, need, nowMs);
  if (obstacle !== undefined) return { ...obstacle, need };
  return { ...status('due', "due now: if it does not start, see the leader's log"), need };
};

const statusFromInputs = (
  site: RerunSite,
  node: SiteNode,
  state: NodeState,
  inputs: ComparedInputs,
  nowMs: number,
): RerunStatus => {
  const { changed } = inputs;
  const differences = changed.length === 0 ? undefined : differencesOf(site, node.name, state, changed);
  if (differences !== undefined && differences.causes.length > 0)
    return outdatedStatus(site, node, state, differences, nowMs);
  const extraRun = extraRunNeed(state);
  if (extraRun !== undefined) return outdatedStatus(site, node, state, extraRun, nowMs);
  if (differences === undefined) return idleStatus(site, state, inputs);
  // Inputs have changed, but `differencesOf` has dropped every cause as part of a loop.
  return status('loop', `stopped, because this change keeps repeating: ${differences.reason}`);
};

/** A node's status before the limits across nodes are applied. Undefined if it has reported no full agent run. */
const ownStatus = (site: RerunSite, node: SiteNode, nowMs: number): RerunStatus | undefined => {
  const { name, state } = node;
  if (state?.rerun !== undefined && state.rerun.end === undefined)
    return status('running', `run ${state.rerun.id}`);
  if (isStateBehind(site, node))
    return status(
      'recording',
      "its last Puppet run is not processed yet: if this lasts, see the leader's log",
    );
  if (state === undefined) return node.lastRun && status('unrecorded', holdTexts.unrecorded);
  if (state.hold !== undefined) return status(state.hold, holdTexts[state.hold]);
  const inputs = compareInputs(site, name, state);
  const nodeStatus = statusFromInputs(site, node, state, inputs, nowMs);
  const { unconfirmed } = inputs;
  return unconfirmed.length === 0 ? nodeStatus : { ...nodeStatus, unconfirmed };
};

// ---- limits across nodes ----

/** The harm that one change has done so far. */
interface Damage {
  /** The nodes on which Puppet has failed after the change. */
  readonly broken: Set<string>;
  /** How many other nodes are rerunning with the change now, and so may break too. */
  nodesAtRisk: number;
  /** When the oldest failure expires. */
  untilMs: number;
}

/** The changes that have recently broken a node, by the id of their cause. */
const damageByCause = (
  statuses: ReadonlyMap<SiteNode, RerunStatus>,
  nowMs: number,
): ReadonlyMap<number, Damage> => {
  const damages = new Map<number, Damage>();
  for (const [{ name, state }, { code }] of statuses) {
    if (state?.broken === undefined) continue;
    // Ignore a node that cannot be rerun: it would block the others even after the change has been fixed.
    if (code === 'offline' || code === 'paused') continue;
    const untilMs = state.broken.atMs + brokenForMs;
    if (untilMs <= nowMs) continue;
    for (const causeId of state.broken.causes) {
      const damage = damages.get(causeId) ?? { broken: new Set(), nodesAtRisk: 0, untilMs };
      damage.broken.add(name);
      damage.untilMs = Math.min(damage.untilMs, untilMs);
      damages.set(causeId, damage);
    }
  }
  for (const [{ state }, { code }] of statuses)
    if (code === 'running' && state?.broken === undefined) addNodeAtRisk(damages, state?.rerun?.causes ?? []);
  return damages;
};

const addNodeAtRisk = (damages: ReadonlyMap<number, Damage>, causeIds: readonly number[]): void => {
  for (const id of new Set(causeIds)) {
    const damage = damages.get(id);
    if (damage !== undefined) damage.nodesAtRisk += 1;
  }
};

/** Such a node is rerun even for a change that has broken others, and so shows whether the change has been fixed. */
const hasNothingToLose = ({ state }: SiteNode): boolean =>
  state?.broken !== undefined || state?.health === healthWithoutCatalog;

/** Stops a rerun whose change has broken `failuresMax` nodes, and queues it if the reruns in progress could reach that limit. */
const badChangeStatus = (
  { settings }: RerunSite,
  damages: ReadonlyMap<number, Damage>,
  causes: readonly Cause[],
): RerunStatus | undefined => {
  const suspects = causes.flatMap(({ id }) => damages.get(id) ?? []);
  const bad = suspects.find(({ broken }) => broken.size >= settings.failuresMax);
  if (bad !== undefined) {
    const producers = new Set(causes.filter(({ id }) => damages.has(id)).flatMap((cause) => cause.producers));
    const by = producers.size > 0 ? ` by ${nodeNamesText(producers)}` : '';
    return status(
      'bad_change',
      `stopped, because Puppet failed on ${nodeNamesText(bad.broken)} after the change${by}`,
      bad.untilMs,
    );
  }
  return suspects.some(({ broken, nodesAtRisk }) => broken.size + nodesAtRisk >= settings.failuresMax)
    ? status('queued', 'waiting for other reruns with this change, because one has failed')
    : undefined;
};

/** Each node's status, with the limits across nodes applied: all nodes that still have the code `due` may start now. */
export const rerunStatuses = (site: RerunSite, nowMs: number): ReadonlyMap<SiteNode, RerunStatus> => {
  const { mode, concurrency } = site.settings;
  const statuses = new Map<SiteNode, RerunStatus>();
  const due: { readonly node: SiteNode; readonly need: NeededRerun }[] = [];
  let running = 0;
  for (const node of site.nodes.values()) {
    const own = ownStatus(site, node, nowMs);
    if (own !== undefined) statuses.set(node, own);
    if (own?.code === 'running') running += 1;
    if (own?.code === 'due' && own.need !== undefined) due.push({ node, need: own.need });
  }
  if (due.length === 0) return statuses;
  const damages = damageByCause(statuses, nowMs);
  const queued = status('queued', `waiting for one of ${concurrency} reruns to finish`);
  const reportOnly = status('report', 'it would be rerun, but the mode is report');
  const limitReached = (riskyCauses: readonly Cause[]): RerunStatus | undefined => {
    if (mode !== 'on') return reportOnly;
    const badChange = badChangeStatus(site, damages, riskyCauses);
    if (badChange !== undefined) return badChange;
    return running >= concurrency ? queued : undefined;
  };
  due.sort((one, other) => one.need.sinceMs - other.need.sinceMs);
  for (const { node, need } of due) {
    const riskyCauses = damages.size === 0 || hasNothingToLose(node) ? [] : need.causes;
    const limitStatus = limitReached(riskyCauses);
    if (limitStatus !== undefined) {
      statuses.set(node, { ...statuses.get(node), ...limitStatus });
      continue;
    }
    // The node stays due, so its rerun counts towards the limits for the remaining nodes.
    running += 1;
    const causeIds = riskyCauses.map(({ id }) => id);
    addNodeAtRisk(damages, causeIds);
  }
  return statuses;
};
