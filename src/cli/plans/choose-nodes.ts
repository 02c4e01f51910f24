/** Chooses nodes by what people type, and by the values that they work with. */
import type { KnownNode } from '../../orchestration/plans/index.ts';
import { failure } from '../command-options.ts';
import type { CommandEnvironment, VerbClient } from '../environment.ts';
import { readRuns, replacedFor } from '../node-runs.ts';
import { selectedNodes } from './further-facts.ts';

interface Wanted {
  /** As `selectNodes` reads them. */
  readonly specs: readonly string[];
  /** Only nodes that work with an old value of one of these keys. Empty: whatever they work with. */
  readonly outdated: readonly string[];
  readonly known: readonly KnownNode[];
  readonly timeoutMs: number;
}

const withOldValues = async (
  client: VerbClient,
  keys: readonly string[],
  timeoutMs: number,
): Promise<ReadonlySet<string>> => {
  const replaced = await replacedFor(client, await readRuns(client, timeoutMs), timeoutMs);
  return new Set(
    [...replaced].filter(([, values]) => values.some(({ key }) => keys.includes(key))).map(([node]) => node),
  );
};

/** At least one, in the order in which they are named. */
export const chooseNodes = async (
  environment: Pick<CommandEnvironment, 'workingDirectory' | 'stderr'>,
  client: VerbClient,
  { specs, outdated, known, timeoutMs }: Wanted,
): Promise<readonly string[]> => {
  const wanted = specs.length === 0 && outdated.length > 0 ? ['*'] : specs;
  const selected = await selectedNodes(environment, client, wanted, { nodes: known, timeoutMs });
  if (outdated.length === 0) return selected;
  const old = await withOldValues(client, outdated, timeoutMs);
  const nodes = selected.filter((node) => old.has(node));
  if (nodes.length > 0) return nodes;
  throw await failure(
    'NOT_FOUND',
    `none of these nodes works with an old value of ${outdated.join(' or ')}: there is nothing to do`,
  );
};
