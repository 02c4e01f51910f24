/** The reasons for which the orchestrator may end a hold that a node's state records. `reruns resume` writes the state itself. */
import assert from 'node:assert/strict';
import { presentDigest } from './compare.ts';
import { allNodes, areProducersBack, isCompiledAfter, mayHaveLostRows } from './headcounts.ts';
import { unappliedFindings } from './findings.ts';
import { asApplied, type Breakage, type Headcount, type NodeState } from './node-state.ts';
import type { RerunSite } from './site.ts';

const mayEndLoss = (site: RerunSite, node: string, held: Headcount, after: NodeState): boolean => {
  const applied = asApplied(after);
  const { inputs } = applied;
  if (isCompiledAfter(applied, held.heldAtMs) || areProducersBack(site, node, held)) return true;
  if (held.name === allNodes)
    return (
      isCompiledAfter(applied, site.inactiveListedAtMs) ||
      !mayHaveLostRows(site, node, unappliedFindings(site, node, after))
    );
  // The catalog no longer uses the input, or has it as it is now.
  return (
    inputs.some((input) => input.name === held.name && input.digest === presentDigest(site, node, input)) ||
    inputs.every(({ name }) => name !== held.name)
  );
};

/** No change was ever blamed for it. */
const isUnfounded = ({ blameAfterMs, suspects = [] }: Breakage): boolean =>
  blameAfterMs !== undefined && suspects.length === 0;

export const assertHoldsEndForReasons = (
  site: RerunSite,
  node: string,
  before: NodeState,
  after: NodeState,
): void => {
  const hasRun = after.run.revision > before.run.revision || after.draft.revision > before.draft.revision;
  for (const field of ['hold', 'isRetired', 'vanished'] as const)
    if (before[field] !== undefined && after[field] === undefined)
      assert(hasRun, `the state of ${node} would lose ${field} without a Puppet run`);
  if (before.broken !== undefined && after.broken === undefined)
    assert(
      hasRun || isUnfounded(before.broken),
      `${node} would stop counting as broken without a Puppet run`,
    );
  for (const held of before.headcounts ?? [])
    if (held.isHeld && after.headcounts?.some(({ name, isHeld }) => name === held.name && isHeld) !== true)
      assert(
        mayEndLoss(site, node, held, after),
        `${node} would be released from the loss of ${held.count} producers, which it has not applied`,
      );
};
