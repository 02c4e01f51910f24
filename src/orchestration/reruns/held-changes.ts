/** What `reruns resume` would accept. A status shows only a node's first obstacle, such as a pause, so each brake is asked separately. */
import { Audiences } from './audiences.ts';
import { causesText, type Cause } from './causes.ts';
import { absentDigest } from './compare.ts';
import { unappliedFindingsOf } from './findings.ts';
import { headcountsOf, massLossText } from './headcounts.ts';
import { isLooping } from './loops.ts';
import { resumedState } from './next-state.ts';
import { planHoldOf } from './plan-holds.ts';
import { doubtfulChangeStatus } from './producers.ts';
import { status, type RerunStatus } from './rerun-status.ts';
import type { RerunSite, SiteNode } from './site.ts';
import { Stages } from './stages.ts';

export interface HeldChange extends Pick<RerunStatus, 'code' | 'detail'> {
  readonly change: string;
  readonly nodes: readonly string[];
}

function* holdsOf(
  site: RerunSite,
  stages: Stages,
  node: SiteNode,
  nowMs: number,
): Generator<readonly [RerunStatus, readonly Cause[]], void> {
  const { name, state } = node;
  const { causes, unchecked } = unappliedFindingsOf(site, node);
  if (state === undefined || state.hold !== undefined || causes.length === 0) return;
  const loss = massLossText(site, name, headcountsOf(site, node, state, nowMs));
  const removals = causes.filter(({ source }) => source?.digest === absentDigest);
  if (loss !== undefined) yield [status('mass_loss', loss), removals.length > 0 ? removals : causes];
  for (const cause of causes) {
    const doubt = doubtfulChangeStatus(site, state, [cause], nowMs);
    if (doubt !== undefined) yield [doubt, [cause]];
    if (isLooping(site, name, state, cause)) yield [status('loop', 'it keeps repeating'), [cause]];
  }
  const damage = stages.damageStatus(node);
  if (damage !== undefined) yield [damage, causes];
  if (unchecked.length > 0)
    yield [status('unknown', 'the rerun also reads inputs that cannot be checked'), causes];
  const plan = planHoldOf(site, node);
  if (plan !== undefined && planHoldOf(site, { ...node, state: resumedState(state, nowMs) }) === undefined)
    yield [status('plan', plan), causes];
}

/** For the `selected` nodes, or for all. */
export const heldChanges = (
  site: RerunSite,
  nowMs: number,
  selected?: readonly string[],
): readonly HeldChange[] => {
  site.planRuns.refresh();
  const nodes = [...site.nodes.values()];
  const stages = new Stages(site, new Audiences(site, nodes), nodes, nowMs);
  const held = new Map<string, HeldChange & { readonly nodes: string[] }>();
  for (const node of selected?.flatMap((name) => site.nodes.get(name) ?? []) ?? nodes)
    for (const [{ code, detail }, causes] of holdsOf(site, stages, node, nowMs)) {
      const change = causesText(causes);
      const entry = held.get(`${change} ${detail}`) ?? { change, code, detail, nodes: [] };
      held.set(`${change} ${detail}`, entry);
      entry.nodes.push(node.name);
    }
  return [...held.values()];
};
