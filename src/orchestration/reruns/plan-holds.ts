/**
 * Keeps reruns from overtaking plans. A rerun applies newly deployed code, which a plan may be rolling out in stages.
 *
 * A node is held while a run has an unfinished `agent` step for it. If the run is refused, fails or is cancelled before that step, the hold
 * lasts until the node's next Puppet run or `reruns resume`.
 */
import type { PlanRunEntry } from './plan-runs.ts';
import type { RerunSite, SiteNode } from './site.ts';

const isReleased = ({ state }: SiteNode, { end }: PlanRunEntry): boolean =>
  end !== undefined &&
  ((state?.run.revision ?? 0) > end.revision || (state?.resumedAtMs ?? 0) >= end.changedAtMs);

/** Why a plan holds the node, or undefined if none does. Of several runs it names one in progress, and otherwise the newest. */
export const planHoldOf = ({ planRuns }: RerunSite, node: SiteNode): string | undefined => {
  const holding = planRuns.withStepFor(node.name).filter((run) => !isReleased(node, run));
  holding.sort((one, other) => (one.id < other.id ? 1 : -1));
  const run = holding.find(({ end }) => end === undefined) ?? holding[0];
  if (run === undefined) return undefined;
  const { plan, id, end, stepsLeft } = run;
  const step = stepsLeft.get(node.name);
  return end === undefined
    ? `run ${id} of the plan ${plan} has yet to run Puppet on it, in step ${step}`
    : `run ${id} of the plan ${plan} stopped before it ran Puppet there, in step ${step}: run the node, or use futurestore reruns resume`;
};

/** No run that finished before this time holds a node. */
export const planHoldsSinceMs = ({ nodes }: RerunSite): number => {
  let sinceMs = Infinity;
  for (const { relay, state } of nodes.values())
    if (relay !== undefined && state !== undefined)
      sinceMs = Math.min(sinceMs, Math.max(state.run.atMs, state.resumedAtMs ?? 0));
  return sinceMs;
};
