/**
 * Shows, pauses and resumes automatic reruns.
 *
 * A node is rerun when an input of its last Puppet run (a key, key pattern or PuppetDB query) has changed. A `RerunSite` is an in-memory
 * copy of the futures from which that is decided.
 *
 * Reruns stop for a node that an operator has paused, or that is on hold because its reruns loop or fail.
 */
import { deleteOperation, resolveOperation } from '../../../client/index.ts';
import { hasErrorCode, type Future } from '../../../protocol/index.ts';
import {
  rerunNodeKey,
  parseRerunKey,
  rerunPauseKey,
  rerunSettingsKey,
} from '../../../protocol/keys/index.ts';
import {
  heldChanges,
  nodeReports,
  planHoldsSinceMs,
  planRunIndexPatterns,
  planRunPatterns,
  readNodeState,
  readRerunSettings,
  recordWrite,
  RerunSite,
  rerunSitePatterns,
  resumedState,
} from '../../reruns/index.ts';
import type { HeldChange, NodeReport, PresentInput, RerunSettings } from '../../reruns/index.ts';
import { clusterTime, warn, type OperationContext, type StoreReader } from '../context.ts';
import { OrchestrationError } from '../errors.ts';
import { ifAllowed, inParallel, listAll, listAllOfPatterns, readFutureStates } from '../reads.ts';
import { selectAmongAll } from './selection.ts';

export interface RerunReport {
  readonly mode: RerunSettings['mode'];
  /** Who has paused the whole site. */
  readonly pausedBy?: string;
  readonly nodes: readonly NodeReport[];
}

const sitePauseKey = rerunPauseKey();

/** Applies the futures in the order of the patterns. */
const loadPatterns = async (
  { client, timeoutMs }: OperationContext,
  site: RerunSite,
  patterns: readonly string[],
): Promise<void> => {
  const listings = new Map<string, readonly Future[]>();
  await inParallel(patterns, async (pattern) => {
    listings.set(pattern, await listAll(client, pattern, { timeoutMs, values: true }));
  });
  const unusedDeletionTimeMs = 0;
  for (const future of patterns.flatMap((pattern) => listings.get(pattern) ?? []))
    site.apply({ kind: 'future', key: future.key, revision: future.revision, future }, unusedDeletionTimeMs);
};

/** The current futures of key and pattern inputs, without values. Omits the inputs that the caller may not list. */
export const listInputs = async (
  { client, timeoutMs }: OperationContext,
  inputs: readonly PresentInput[],
): Promise<ReadonlyMap<PresentInput, readonly Future[]>> => {
  const listings = new Map<PresentInput, readonly Future[]>();
  const keys = inputs.filter(({ kind }) => kind === 'key').map(({ name }) => name);
  // A key that does not exist maps to undefined. A key that may not be listed is not in the map.
  const futureByAllowedKey = await readFutureStates(client, keys, timeoutMs);
  await inParallel(inputs, async (input) => {
    const { kind, name } = input;
    if (futureByAllowedKey.has(name)) {
      const future = futureByAllowedKey.get(name);
      listings.set(input, future === undefined ? [] : [future]);
    } else if (kind === 'pattern') {
      // `listAll` returns an empty list for a denied pattern, so test the permission first.
      const isAllowed = (await ifAllowed(client.list(name, { timeoutMs, limit: 1 }))) !== undefined;
      if (isAllowed) listings.set(input, await listAll(client, name, { timeoutMs }));
    }
  });
  return listings;
};

export const readRerunMode = async ({
  client,
  timeoutMs,
}: OperationContext): Promise<RerunReport['mode']> => {
  const settings = readRerunSettings((await client.get(rerunSettingsKey, { timeoutMs }))?.value);
  if (settings.ok) return settings.value.mode;
  throw new OrchestrationError(
    'unreadable',
    `reruns are off, because ${rerunSettingsKey} is invalid: ${settings.problem}`,
  );
};

const loadSite = async (context: OperationContext): Promise<RerunSite> => {
  const { client, timeoutMs } = context;
  // Throws if a pattern is denied, which would otherwise look like an empty list.
  await Promise.all(rerunSitePatterns.map((pattern) => client.list(pattern, { timeoutMs, limit: 1 })));
  const site = new RerunSite();
  await loadPatterns(context, site, rerunSitePatterns);
  // Plans that the caller may not list are omitted, so their nodes are not shown as held.
  const planRuns = await listAllOfPatterns(client, planRunIndexPatterns, { timeoutMs });
  await loadPatterns(context, site, planRunPatterns(planRuns, planHoldsSinceMs(site)));
  for (const [input, futures] of await listInputs(context, [...site.inputs.awaitingListing]))
    site.inputs.applyListing(input, futures);
  return site;
};

/** Reports the rerun status of the selected nodes, or of all. The status is computed here, so no orchestrator has to be running. */
export const reportReruns = async (
  context: OperationContext,
  selectors: readonly string[],
): Promise<RerunReport> => {
  const mode = await readRerunMode(context);
  if (mode === 'off') return { mode, nodes: [] };
  const selected = selectors.length === 0 ? undefined : await selectAmongAll(context, selectors);
  const site = await loadSite(context);
  const { pausedBy } = site;
  return {
    mode,
    ...(pausedBy !== undefined && { pausedBy }),
    nodes: nodeReports(site, await clusterTime(context), selected),
  };
};

/** Pauses the selected nodes, and returns them. Without selectors, pauses the site and returns none. Reruns in progress continue. */
export const pauseReruns = async (
  context: OperationContext,
  selectors: readonly string[],
): Promise<readonly string[]> => {
  const { client, timeoutMs } = context;
  const isWholeSite = selectors.length === 0;
  const nodes = isWholeSite ? [] : await selectAmongAll(context, selectors);
  const pauseKeys = isWholeSite ? [sitePauseKey] : nodes.map(rerunPauseKey);
  await inParallel(pauseKeys, async (key) => {
    await client.batch([resolveOperation(key, 'paused', { supersede: true })], { timeoutMs });
  });
  return nodes;
};

/** Ends the holds in a node's rerun state, and tries again if the state changes meanwhile. */
const clearHolds = async (context: OperationContext, key: string, nowMs: number): Promise<void> => {
  const { client, timeoutMs } = context;
  const future = await client.get(key, { timeoutMs });
  const state = readNodeState(future?.value);
  if (!state.ok) return;
  try {
    await client.batch([recordWrite(key, resumedState(state.value, nowMs), future?.revision)], {
      timeoutMs,
    });
  } catch (error) {
    if (!hasErrorCode(error, 'PRECONDITION_FAILED')) throw error;
    await clearHolds(context, key, nowMs);
  }
};

/** Ends a pause with the same selectors, and accepts the changes for which the nodes are held. Returns those nodes and changes. */
export const resumeReruns = async (
  context: OperationContext,
  selectors: readonly string[],
): Promise<{ readonly nodes: readonly string[]; readonly accepted: readonly HeldChange[] }> => {
  const { client, timeoutMs } = context;
  const isWholeSite = selectors.length === 0;
  const nodes = isWholeSite ? [] : await selectAmongAll(context, selectors);
  const stateKeys = isWholeSite
    ? (await listAll(client, rerunNodeKey('*'), { timeoutMs })).map(({ key }) => key)
    : nodes.map(rerunNodeKey);
  const nowMs = await clusterTime(context);
  const site = await ifAllowed(loadSite(context));
  if (site === undefined)
    warn(context, 'the accepted changes cannot be shown: that needs the permissions of futurestore reruns');
  const accepted = site === undefined ? [] : heldChanges(site, nowMs, isWholeSite ? undefined : nodes);
  await inParallel(stateKeys, (key) => clearHolds(context, key, nowMs));
  const pauseKeys = isWholeSite ? [sitePauseKey] : nodes.map(rerunPauseKey);
  await inParallel(pauseKeys, async (key) => {
    if ((await client.get(key, { timeoutMs })) !== undefined)
      await client.batch([deleteOperation(key)], { timeoutMs });
  });
  if (isWholeSite) {
    const nodePauses = await listAll(client, rerunPauseKey('*'), { timeoutMs });
    if (nodePauses.length > 0)
      warn(context, `nodes that were paused by name stay paused: futurestore reruns resume '*' resumes them`);
  } else {
    const sitePauses = await listAll(client, sitePauseKey, { timeoutMs });
    if (sitePauses.length > 0)
      warn(context, 'the whole site is still paused: futurestore reruns resume without nodes resumes it');
  }
  return { nodes, accepted };
};

/** Whether this plan run repeats a rerun that was lost. That is known only until the node's next rerun. */
export const isRerunRetry = async (
  client: Pick<StoreReader, 'get'>,
  node: string,
  run: string,
  timeoutMs: number,
): Promise<boolean> => {
  const state = readNodeState((await ifAllowed(client.get(rerunNodeKey(node), { timeoutMs })))?.value);
  return state.ok && state.value.rerun?.id === run && state.value.rerun.attempt > 1;
};

/** The reason for each rerun that the caller may read, by `NODE/RUN`. Unless `nodes` has exactly one node, the result covers all nodes. */
export const rerunReasons = async (
  { client, timeoutMs }: OperationContext,
  nodes: readonly string[],
): Promise<ReadonlyMap<string, string>> => {
  const pattern = rerunNodeKey(nodes.length === 1 ? (nodes[0] ?? '*') : '*');
  const reasons = new Map<string, string>();
  for (const { key, value } of await listAll(client, pattern, { timeoutMs, values: true })) {
    const parsedKey = parseRerunKey(key);
    const state = readNodeState(value);
    if (parsedKey?.kind === 'node' && state.ok)
      for (const { run, reason } of state.value.reasons) reasons.set(`${parsedKey.node}/${run}`, reason);
  }
  return reasons;
};
