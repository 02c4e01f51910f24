/** Reads the `targets` of a step in a plan file, and checks that those nodes would accept the step's work. */
import { namesText } from '../../../lib/values/index.ts';
import {
  hasOldRelay,
  nodeRecordsByName,
  forMessage,
  type NodeRecords,
  type Work,
  type Step,
  type KnownNode,
} from '../model/index.ts';
import type { SelectedNodes } from './nodes.ts';
import { Interpolated } from './parts.ts';
import type { YamlPart } from './parts.ts';
import { isExclusion, parseItems } from './selection.ts';

/** The names of the nodes that the step selects. Undefined if there is a problem, which is reported at its place in the file. */
export const targetsOf = (
  step: YamlPart,
  select: (selectors: readonly string[]) => SelectedNodes,
): readonly string[] | undefined => {
  const part = step.field('targets');
  if (part === undefined) return step.reportProblem('has no targets: list the nodes, such as targets: web*');
  return selectedBy(part, select);
};

/** The nodes of a selector or a list of selectors. */
export const selectedBy = (
  part: YamlPart,
  select: (selectors: readonly string[]) => SelectedNodes,
): readonly string[] | undefined => {
  const items = part.items();
  const validSelectors = items.map(selectorOf).filter((selector) => selector !== undefined);
  if (validSelectors.length < items.length) return undefined;
  const selection = select(validSelectors);
  if (!selection.ok) {
    for (const problem of selection.problems) part.reportProblem(problem);
    return undefined;
  }
  if (selection.warning !== undefined) part.reportWarning(selection.warning);
  return selection.nodes;
};

/** For valid selectors. The nodes of a single item are sorted by name, so only several items, or a file, list an order. */
export const listedOrderOf = (part: YamlPart | undefined): Pick<Step, 'listsOrder'> => {
  const selections = (part?.items() ?? []).flatMap((item) => {
    const parsed = parseItems(selectorOf(item) ?? '');
    return parsed.ok ? parsed.items.map(({ selection }) => selection) : [];
  });
  const added = selections.filter((selection) => !isExclusion(selection));
  return added.length > 1 || added[0]?.kind === 'file' ? { listsOrder: true } : {};
};

/**
 * Reads a selector, and puts the values of parameters in parentheses where precedence requires it. If `$nodes` is `web*, db*`, then
 * `$nodes and not db1` becomes `(web*, db*) and not db1`.
 */
const selectorOf = (item: YamlPart): string | undefined => {
  const text = item.text();
  if (text === undefined || !(item.raw instanceof Interpolated)) return text;
  // An `Interpolated` string consists of a literal `start`, and parameter values that each have literal text `after` them.
  let selector = item.raw.start;
  for (const { value, after } of item.raw.values) {
    const term = needsParentheses(selector, value, after) ? `(${value})` : value;
    selector += term + after;
  }
  return selector;
};

/** What precedes a term: nothing, a comma, `(`, `and`, `or` or `not`. */
const boundaryBeforeTerm = /(?:^|[,(]|\b(?:and|or|not)\s)\s*$/i;
/** What follows a term: a comma, `)`, nothing, `and` or `or`. */
const boundaryAfterTerm = /^(?:\s*(?:[,)]|$)|\s+(?:and|or)\b)/i;

const needsParentheses = (before: string, value: string, after: string): boolean => {
  // In `role=$role`, for example, the value is only a part of a term.
  const isWholeTerm = boundaryBeforeTerm.test(before) && boundaryAfterTerm.test(after);
  const isBesideTightOperator = /\b(?:and|not)\s+$/i.test(before) || /^\s+and\b/i.test(after);
  const hasOwnOperators = /,|\s(?:and|or)[\s(]/i.test(value);
  return isWholeTerm && isBesideTightOperator && hasOwnOperators;
};

const namesShownMax = 5;

const nodesText = (names: readonly string[]): string =>
  namesText(names.slice(0, namesShownMax).map(forMessage), names.length);

/** A loop has thousands of steps. */
const recordsCache = new WeakMap<readonly KnownNode[], NodeRecords>();

/** Reports the targets whose profile does not accept the work. A node without a record, or with an old relay, is left to `unfitNodesProblem`. */
export const reportUnfitTargets = (
  step: YamlPart,
  works: readonly Work[],
  targets: readonly string[],
  nodes: readonly KnownNode[],
): void => {
  const nodeRecords = recordsCache.get(nodes) ?? nodeRecordsByName(nodes);
  recordsCache.set(nodes, nodeRecords);
  for (const kind of new Set(works.map((work) => work.kind))) {
    const refusingNodes = targets.filter((name) => {
      const record = nodeRecords.get(name);
      return record?.takes.includes(kind) === false && !hasOldRelay(record);
    });
    if (refusingNodes.length === 0) continue;
    step.reportUnfitNode(
      `${nodesText(refusingNodes)} would refuse this step: add ${kind} to orders.take in the relay's profile`,
    );
  }
};
