/**
 * Reads the keyword `wait_for_reruns`.
 *
 *     wait_for_reruns: { from: web3, consumers: lb* }
 */
import { isSegment } from '../../../protocol/scopes/index.ts';
import type { RerunWaitWork } from '../model/index.ts';
import type { SelectedNodes } from './nodes.ts';
import { isMap, type YamlPart } from './parts.ts';
import { selectedBy } from './step-targets.ts';

type Select = (selectors: readonly string[]) => SelectedNodes;

/** The PuppetDB service is asked about all producers in one value. */
export const producersMax = 1000;

const isPlainName = (selector: string): boolean => isSegment(selector) && /^[\w.-]+$/.test(selector);

/**
 * A producer may be unknown to the cluster, because it has no relay or has been forgotten. So a plain name is accepted as it is, and the
 * wait fails later if PuppetDB does not know it either.
 */
export const selectProducers = (selectors: readonly string[], select: Select): SelectedNodes => {
  const names = selectors.filter(isPlainName);
  const others = selectors.filter((selector) => !isPlainName(selector));
  const selected: SelectedNodes =
    others.length === 0 && names.length > 0 ? { ok: true, nodes: [] } : select(others);
  if (!selected.ok) return selected;
  const nodes = [...new Set([...names, ...selected.nodes])];
  if (nodes.length <= producersMax) return { ...selected, nodes };
  const problem = `${nodes.length} producers are selected, and the limit is ${producersMax}: select fewer`;
  return { ok: false, problems: [problem], wanted: [] };
};

export const rerunWaitWork = (part: YamlPart, select: Select): RerunWaitWork | undefined => {
  const advice = 'name the producers, such as wait_for_reruns: { from: web3, consumers: lb* }';
  if (!isMap(part.value)) return part.reportProblem(`must be a map: ${advice}`);
  part.reportUnknownKeys(['from', 'consumers']);
  const from = part.field('from');
  if (from === undefined) return part.reportProblem(`has no from: ${advice}`);
  const producers = selectedBy(from, (selectors) => selectProducers(selectors, select));
  const named = part.field('consumers');
  if (named === undefined) return producers && { kind: 'reruns', producers };
  const consumers = selectedBy(named, select);
  return producers && consumers && { kind: 'reruns', producers, consumers };
};
