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

interface InputIndex {
  readonly all: readonly SharedInput[];
  readonly byKey: ReadonlyMap<string, SharedInput>;
  readonly patterns: readonly { readonly pattern: Pattern; readonly input: SharedInput }[];
}

const indexOf = (nodes: readonly NodeReport[]): InputIndex => {
  const inputs = new Map<string, SharedInput & { readonly consumers: Consumer[] }>();
  for (const report of nodes)
    for (const { state, ...input } of report.inputs) {
      const id = `${input.kind} ${input.name}`;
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
  };
};

const indexCache = new WeakMap<Facts['reruns'], InputIndex>();

export const inputsOf = ({ reruns }: Pick<Facts, 'reruns'>): InputIndex => {
  const index = indexCache.get(reruns) ?? indexOf(reruns.report?.nodes ?? []);
  indexCache.set(reruns, index);
  return index;
};

/** The key itself, and then the patterns that match it. */
export const inputsWithKey = (facts: Pick<Facts, 'reruns'>, key: string): readonly SharedInput[] => {
  const { byKey, patterns } = inputsOf(facts);
  const exact = byKey.get(key);
  const matching = patterns.filter(({ pattern }) => matches(pattern, key)).map(({ input }) => input);
  return exact === undefined ? matching : [exact, ...matching];
};
