/** Indexes the inputs of catalogs by input instead of by node. They are known only while reruns are on, or in report mode. */
import type { RerunReport } from '../../../orchestration/operations/index.ts';
import { matches, parsePattern, type Pattern } from '../../../protocol/scopes/index.ts';
import type { Facts } from '../facts/facts.ts';

export type NodeReport = RerunReport['nodes'][number];
export type InputReport = NodeReport['inputs'][number];

interface Consumer {
  readonly report: NodeReport;
  readonly state: InputReport['state'];
}

export interface SharedInput extends Omit<InputReport, 'state'> {
  readonly consumers: readonly Consumer[];
}

/** How a node's catalog has read a key. */
interface CatalogUse {
  readonly how: string;
  /** The node lacks the key's value if that has changed at this time or later. */
  readonly lacksFromMs: number;
}

/** By node. */
type CatalogUses = ReadonlyMap<string, CatalogUse>;

interface InputIndex {
  readonly all: readonly SharedInput[];
  readonly byKey: ReadonlyMap<string, SharedInput>;
  readonly patterns: readonly { readonly pattern: Pattern; readonly input: SharedInput }[];
  /** A cache, by the names of the patterns that match a key. */
  readonly usesByPatterns: Map<string, CatalogUses>;
}

const indexOf = (nodes: readonly NodeReport[]): InputIndex => {
  const inputs = new Map<string, SharedInput & { readonly consumers: Consumer[] }>();
  for (const report of nodes)
    for (const { state, ...input } of report.inputs) {
      const id = `${input.kind} ${input.id ?? input.name}`;
      const shared = inputs.get(id) ?? { ...input, consumers: [] };
      inputs.set(id, shared);
      shared.consumers.push({ report, state });
    }
  const all = [...inputs.values()];
  return {
    all,
    byKey: new Map(all.filter(({ kind }) => kind === 'key').map((input) => [input.name, input])),
    patterns: all.flatMap((input) => {
      const parsed = input.kind === 'pattern' ? parsePattern(input.name) : undefined;
      return parsed?.ok === true ? [{ pattern: parsed.pattern, input }] : [];
    }),
    usesByPatterns: new Map(),
  };
};

const indexCache = new WeakMap<Facts['reruns'], InputIndex>();

export const inputsOf = ({ reruns }: Pick<Facts, 'reruns'>): InputIndex => {
  const index = indexCache.get(reruns) ?? indexOf(reruns.report?.nodes ?? []);
  indexCache.set(reruns, index);
  return index;
};

const usesOfInputs = (inputs: readonly SharedInput[]): CatalogUses => {
  const uses = new Map<string, CatalogUse>();
  for (const { kind, name, consumers } of inputs) {
    const how = kind === 'key' ? 'at compile time' : `through ${name}`;
    for (const { report, state } of consumers) {
      // Another key can be what has changed a pattern.
      const changedFromMs = kind === 'key' ? 0 : (report.outdatedSinceMs ?? 0);
      if (!uses.has(report.node))
        uses.set(report.node, { how, lacksFromMs: state === 'changed' ? changedFromMs : Infinity });
    }
  }
  return uses;
};

/** The catalogs that have read the key by its name, and through patterns. Keys that match the same patterns share the latter. */
export const catalogUsesOf = (
  facts: Pick<Facts, 'reruns'>,
  key: string,
): Readonly<Record<'byName' | 'byPattern', CatalogUses>> => {
  const { byKey, patterns, usesByPatterns } = inputsOf(facts);
  const exact = byKey.get(key);
  const matching = patterns.filter(({ pattern }) => matches(pattern, key)).map(({ input }) => input);
  const id = JSON.stringify(matching.map(({ name }) => name));
  const byPattern = usesByPatterns.get(id) ?? usesOfInputs(matching);
  usesByPatterns.set(id, byPattern);
  return { byName: usesOfInputs(exact === undefined ? [] : [exact]), byPattern };
};

/** Merges the inputs that people cannot tell apart, such as one query with a different filter on each node. */
export const mergedByLabel = (inputs: readonly SharedInput[]): readonly SharedInput[] => {
  const groups = new Map<string, [SharedInput, ...SharedInput[]]>();
  for (const input of inputs) {
    const label = `${input.kind} ${input.name}`;
    const group = groups.get(label);
    if (group === undefined) groups.set(label, [input]);
    else group.push(input);
  }
  return [...groups.values()].map((group) => {
    if (group.length === 1) return group[0];
    const producers = [...new Set(group.flatMap((input) => input.producers))];
    return {
      ...group[0],
      producers,
      // A lower bound, if an input has too many producers to name.
      producerCount: group.reduce((most, input) => Math.max(most, input.producerCount), producers.length),
      consumers: group.flatMap(({ consumers }) => consumers),
    };
  });
};
