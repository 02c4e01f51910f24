/** Evaluates a filter as a selector, if it looks like one. */
import { selectNodes } from '../../../orchestration/plans/language/index.ts';
import type { KnownNode } from '../../../orchestration/plans/model/index.ts';
import type { Snapshot } from './snapshot.ts';

/** Characters that mark a selector, such as 'web*' or 'web1,db1'. */
const selectorSyntax = /[\s=*,({]/;

type ErrorMessage = string;

/** Returns the selected nodes, or an error message. Undefined if the filter has no selector syntax, and is a plain substring. */
export const selectNodesByFilter = (
  { facts, nodes }: Pick<Snapshot, 'facts' | 'nodes'>,
  filter: string,
): ReadonlySet<string> | ErrorMessage | undefined => {
  if (!selectorSyntax.test(filter.trim())) return undefined;
  const allNodes = nodes.sorted.map(({ node }): KnownNode => {
    const nodeRecord = facts.nodes.nodeRecords.get(node);
    return { name: node, ...(nodeRecord !== undefined && { nodeRecord }) };
  });
  const selected = selectNodes(filter, allNodes, facts.selectorFacts);
  if (selected.ok) return new Set(selected.nodes);
  // The selector is either invalid, or needs data that has not been loaded.
  const [missingData] = selected.wanted;
  if (missingData === undefined) return selected.problems.join('; ');
  return missingData.kind === 'groups' || missingData.kind === 'classes'
    ? `Loading ${missingData.kind}…`
    : 'The dashboard cannot query PuppetDB or read files: use futurestore nodes';
};
