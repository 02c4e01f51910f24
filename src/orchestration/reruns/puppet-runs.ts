/** What the store shows about a node's Puppet runs. */
import type { RunReport } from './records.ts';
import type { RerunSite, SiteNode } from './site.ts';

/** How long after a compilation its Puppet run is expected to start. A compilation for noop or a catalog diff has no such run. */
const runStartMs = 60_000;

export const hasSucceeded = ({ outcome }: RunReport): boolean =>
  outcome === 'changed' || outcome === 'unchanged';

/** Until when the node counts as running Puppet, or 0 if it is idle. */
export const busyUntilMs = ({ runs, drafts, relay }: SiteNode): number => {
  if (runs.some(({ isRunning }) => isRunning)) return Infinity;
  if (relay === undefined) return 0;
  // Each compilation writes a draft. The newest comes first.
  const [compilation] = drafts;
  if (compilation?.content === undefined || compilation.content.noop === true) return 0;
  const isRunAboutToStart = runs.every(({ revision }) => revision < compilation.revision);
  return isRunAboutToStart ? compilation.atMs + runStartMs : 0;
};

export const isRerunning = ({ state }: SiteNode): boolean =>
  state?.rerun !== undefined && state.rerun.end === undefined;

/** Whether the node is deactivated or expired in PuppetDB, or was before PuppetDB purged it. */
export const isInactive = (site: RerunSite, { name, state }: SiteNode): boolean => {
  // A compilation brings the node back, which a service that is down cannot report.
  const isListOutdated =
    site.puppetDbProblem !== undefined && site.inactiveListedAtMs < (state?.draft.atMs ?? 0);
  return (site.inactiveNodes.has(name) && !isListOutdated) || state?.isRetired === true;
};

/** Whether the node is part of the working site, so that a rerun could reach it. */
export const isReachable = (site: RerunSite, node: SiteNode): boolean =>
  node.relay !== undefined && node.isOffline !== true && !isInactive(site, node);

/** Whether the node has not been heard from since it began to apply a change. Without a draft, any run may have. */
export const isVanished = ({ state, isOffline = false }: SiteNode): boolean =>
  isOffline &&
  state?.vanished !== undefined &&
  (state.vanished.compiledAtMs === undefined || (state.vanished.inputs?.length ?? 0) > 0);
