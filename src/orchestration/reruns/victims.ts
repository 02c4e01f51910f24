/** Finds the victims of a change: the nodes that newly failed when they applied it, and that warn its other consumers. */
import type { Audiences } from './audiences.ts';
import { suspectsOf } from './breakage.ts';
import type { Cause, InputChange } from './causes.ts';
import { sourcesOf } from './compare.ts';
import { findingsOf } from './findings.ts';
import type { NodeState, Suspect } from './node-state.ts';
import { planHoldOf } from './plan-holds.ts';
import { isReachable } from './puppet-runs.ts';
import type { RerunSite, SiteNode } from './site.ts';

export interface Victim {
  readonly node: SiteNode;
  readonly state: NodeState;
  readonly atMs: number;
  readonly suspects: readonly Suspect[];
}

/** Among very many regular runs, some fail for other reasons. A change that most of them have survived is not to blame. */
const isPlausible = (site: RerunSite, audiences: Audiences, { part }: Suspect): boolean => {
  const nodes = site.appliedBy.get(part) ?? new Set();
  const isLarge = audiences.wasCrowded(part) || nodes.size > site.settings.consumersMax;
  if (!isLarge) return true;
  let brokenCount = 0;
  for (const node of site.broken) if (nodes.has(node)) brokenCount += 1;
  return 2 * brokenCount >= nodes.size;
};

export const victimsOf = (site: RerunSite, audiences: Audiences): readonly Victim[] =>
  [...site.broken].flatMap((node) => {
    const { state } = node;
    if (state?.broken === undefined) return [];
    const suspects = suspectsOf(site, state, state.broken).filter((one) => isPlausible(site, audiences, one));
    return suspects.length === 0 ? [] : { node, state, atMs: state.broken.atMs, suspects };
  });

const matches = (suspect: Suspect, { change, source, input }: Cause): boolean =>
  suspect.change === change || suspect.source === (source?.name ?? input.name);

/** A new leader has no trace of a deleted key, so any change of its pattern may include that deletion. */
const causesBehind = (site: RerunSite, suspect: Suspect, change: InputChange): readonly Cause[] => {
  const cause = change.causeOf(suspect.source);
  if (cause !== undefined) return [cause];
  const isUntraceable =
    suspect.input === change.input.name &&
    !sourcesOf(site, change.input).some(({ name }) => name === suspect.source);
  return isUntraceable ? change.causes.slice(0, 1) : [];
};

/** Whether a rerun of the victim can show if this later change is the fix. */
const canTry = (site: RerunSite, { node, state: { hold, rerun, run } }: Victim, cause: Cause): boolean => {
  // As when the agent is disabled.
  const wasSkipped = rerun?.end !== undefined && rerun.atMs >= cause.atMs && run.atMs < rerun.atMs;
  const isHeld = (node.pausedBy ?? hold ?? planHoldOf(site, node)) !== undefined;
  return isReachable(site, node) && node.relay?.acceptsAgent === true && !isHeld && !wasSkipped;
};

/** Whether the victim has failed on this very change, rather than on an earlier one of the same producer. */
const hasFailedOn = (site: RerunSite, { node, atMs }: Victim, cause: Cause): boolean =>
  atMs >= cause.atMs && findingsOf(site, node).causes.every(({ change }) => change !== cause.change);

/** The victims of the changes that the node's rerun would apply, by cause. */
export const victimsByCause = (
  site: RerunSite,
  victims: readonly Victim[],
  node: SiteNode,
): ReadonlyMap<Cause, readonly Victim[]> => {
  const found = new Map<Cause, Victim[]>();
  if (node.state === undefined) return found;
  const { draft, resumedAtMs = 0 } = node.state;
  const { changed, causes } = findingsOf(site, node);
  const ownSuspects = victims.find((victim) => victim.node === node)?.suspects ?? [];
  for (const victim of victims) {
    // The node has run since, or an operator has accepted the risk.
    if (victim.node === node || victim.atMs < Math.max(draft.atMs, resumedAtMs + 1)) continue;
    const suspected = new Set([
      ...causes.filter((cause) => victim.suspects.some((suspect) => matches(suspect, cause))),
      ...changed.flatMap((change) =>
        victim.suspects.flatMap((suspect) => causesBehind(site, suspect, change)),
      ),
    ]);
    for (const cause of suspected) {
      // A node that the producer has already broken shows whether its next change is the fix.
      const isTryingFix =
        ownSuspects.some((suspect) => matches(suspect, cause)) && !hasFailedOn(site, victim, cause);
      if (isTryingFix || (cause.atMs > victim.atMs && !canTry(site, victim, cause))) continue;
      found.set(cause, [...(found.get(cause) ?? []), victim]);
    }
  }
  return found;
};
