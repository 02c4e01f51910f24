/** Each node's status, with the limits across nodes applied. The orchestrator and viewers share these rules. */
import { Audiences } from './audiences.ts';
import { findingsOf } from './findings.ts';
import { joinerWaits } from './joiners.ts';
import { nodeStatus } from './node-status.ts';
import type { RerunSite, SiteNode } from './site.ts';
import { Slots } from './slots.ts';
import { Stages } from './stages.ts';
import { status, type NeededRerun, type RerunStatus } from './rerun-status.ts';

interface DueRerun {
  readonly node: SiteNode;
  readonly need: NeededRerun;
}

/** The position of the rerun whose change has the fewest slots. Of equal ones it is the first, which has waited longest. */
const nextPosition = (due: readonly DueRerun[], slots: Slots): number => {
  let [position, leastShare] = [0, Infinity];
  for (const [at, { need }] of due.entries()) {
    const share = slots.shareOf(need.causes);
    if (share < leastShare) [position, leastShare] = [at, share];
    if (share === 0) break;
  }
  return position;
};

/** Returns the obstacle for each rerun that may not start now. */
const obstaclesOf = (
  { settings }: RerunSite,
  due: readonly DueRerun[],
  stages: Stages,
  slots: Slots,
): ReadonlyMap<SiteNode, RerunStatus> => {
  const queued = status(
    'queued',
    `waiting for other reruns to finish (concurrency is ${settings.concurrency})`,
  );
  const obstacles = new Map<SiteNode, RerunStatus>();
  // Each start can add obstacles for the remaining reruns, but removes none.
  for (let candidates = due; candidates.length > 0;) {
    const possible = candidates.filter(({ node, need: { causes } }) => {
      const obstacle = stages.obstacle(node, causes) ?? (slots.isFree(causes) ? undefined : queued);
      if (obstacle !== undefined) obstacles.set(node, obstacle);
      return obstacle === undefined;
    });
    const [next] = possible.splice(nextPosition(possible, slots), 1);
    if (next === undefined) break;
    stages.start(next.node);
    slots.take(next.need.causes);
    candidates = possible;
  }
  return obstacles;
};

/** All nodes that still have the code `due` may start now. `nodes` must include all that are outdated or running. */
export const rerunStatuses = (
  site: RerunSite,
  nowMs: number,
  nodes: readonly SiteNode[] = [...site.nodes.values()],
): ReadonlyMap<SiteNode, RerunStatus> => {
  site.planRuns.refresh();
  const audiences = new Audiences(site, nodes);
  const slots = new Slots(site.settings.concurrency);
  const statuses = new Map<SiteNode, RerunStatus>();
  const due: DueRerun[] = [];
  for (const node of nodes) {
    const own = nodeStatus(site, node, audiences, nowMs);
    if (own !== undefined) statuses.set(node, own);
    if (own?.code === 'running') slots.take(findingsOf(site, node).causes);
  }
  const joinerWait = joinerWaits(site, statuses, nowMs);
  for (const [node, own] of statuses) {
    if (own.code !== 'due' || own.need === undefined) continue;
    const wait = joinerWait(own.need);
    if (wait === undefined) due.push({ node, need: own.need });
    else statuses.set(node, { ...own, ...wait });
  }
  if (due.length === 0) return statuses;
  due.sort(
    (one, other) => one.need.sinceMs - other.need.sinceMs || (one.node.name < other.node.name ? -1 : 1),
  );
  const reportOnly = status('report', 'it would be rerun, but the mode is report');
  const obstacles =
    site.settings.mode === 'on'
      ? obstaclesOf(site, due, new Stages(site, audiences, nodes, nowMs), slots)
      : new Map(due.map(({ node }) => [node, reportOnly]));
  for (const [node, obstacle] of obstacles) statuses.set(node, { ...statuses.get(node), ...obstacle });
  return statuses;
};
