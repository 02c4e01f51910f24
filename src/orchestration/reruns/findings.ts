/** The comparison of all inputs of one node. It is kept until a change in the store can affect it. */
import { inputChangeOf, type Cause, type InputChange } from './causes.ts';
import { compareInput } from './compare.ts';
import { asApplied, type NodeState } from './node-state.ts';
import type { Input } from './records.ts';
import type { RerunSite, SiteNode } from './site.ts';

/** Unchanged inputs are omitted. */
export interface Findings {
  readonly changed: readonly InputChange[];
  /** The causes of all `changed` inputs. */
  readonly causes: readonly Cause[];
  /** There is no reliable present value yet. */
  readonly unchecked: readonly Input[];
  /** The unchecked inputs for which PuppetDB must be asked again. */
  readonly unconfirmed: readonly Input[];
}

const noFindings: Findings = { changed: [], causes: [], unchecked: [], unconfirmed: [] };

const compareState = (site: RerunSite, node: string, state: NodeState): Findings => {
  const changed: InputChange[] = [];
  const unchecked: Input[] = [];
  const unconfirmed: Input[] = [];
  for (const input of state.inputs) {
    const comparison = compareInput(site, node, state, input);
    if (comparison === 'changed') changed.push(inputChangeOf(site, node, state, input));
    else if (comparison !== 'same') unchecked.push(input);
    if (comparison === 'unconfirmed') unconfirmed.push(input);
  }
  if (changed.length === 0 && unchecked.length === 0) return noFindings;
  return { changed, causes: changed.flatMap(({ causes }) => causes), unchecked, unconfirmed };
};

const cache = new WeakMap<SiteNode, { readonly version: number; readonly findings: Findings }>();

/** A node whose last run rules out a rerun has none. */
export const findingsOf = (site: RerunSite, node: SiteNode): Findings => {
  const { name, state, version } = node;
  if (state === undefined || state.hold !== undefined) return noFindings;
  const cached = cache.get(node);
  if (cached?.version === version) return cached.findings;
  const findings = compareState(site, name, state);
  cache.set(node, { version, findings });
  return findings;
};

export const unappliedFindings = (site: RerunSite, node: string, state: NodeState): Findings =>
  compareState(site, node, asApplied(state));

/** What a run would apply. After a failed compilation or with a `hold`, that is more than what calls for a rerun. */
export const unappliedFindingsOf = (site: RerunSite, node: SiteNode): Findings =>
  node.state === undefined || (node.state.catalog ?? node.state.hold) === undefined
    ? findingsOf(site, node)
    : unappliedFindings(site, node.name, node.state);
