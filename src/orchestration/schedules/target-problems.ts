/** Words the problems with a published plan's targets for its requester, who knows the parameters, but perhaps neither plan nor nodes. */
import { isList } from '../../lib/values/index.ts';
import { parseItems, selectNodes, type selectorUses } from '../plans/language/index.ts';
import { jsonText, listForMessage, type Parameters, type ParameterValue } from '../plans/model/index.ts';
import type { Inventory } from './types.ts';

interface Request {
  /** The problems that the plan has on any nodes. */
  readonly nodeIndependent: readonly string[];
  readonly uses: ReturnType<typeof selectorUses>;
  /** The requester's values. */
  readonly parameters: Parameters;
  /** With only the nodes that the plan may use. */
  readonly inventory: Inventory;
  readonly seesInventory: boolean;
}

/** A parameter, and the parts of its value that a message quotes. */
interface Suspect {
  readonly name: string;
  readonly items: readonly string[];
}

/** The start of a problem's text, such as `deploy.yaml:12`. */
const fileAndLine = /^[^:]*(?::\d+)?/;

const itemsShownMax = 5;

/** `web1, db*` and `[web1, db*]` both have two items. */
const itemsOf = (value: ParameterValue): readonly string[] => {
  if (isList(value)) return value.flatMap(itemsOf);
  if (typeof value !== 'string') return [jsonText(value)];
  const parsed = parseItems(value);
  return parsed.ok && parsed.items.length > 0 ? parsed.items.map(({ text }) => text) : [value];
};

/** The requester's values in the selector at this location. If some of their items select nothing by themselves, only those. */
const suspectsAt = (location: string, { uses, parameters, inventory }: Request): readonly Suspect[] => {
  const names = new Set(uses.filter((use) => use.location === location).map(({ name }) => name));
  const all = Object.entries(parameters)
    .filter(([name]) => names.has(name))
    .map(([name, value]) => ({ name, items: itemsOf(value) }));
  const known = new Set(inventory.nodes.map(({ name }) => name));
  const isWrong = (item: string): boolean => {
    if (known.has(item)) return false;
    const selected = selectNodes(item, inventory.nodes, inventory.further);
    // A group of other nodes must look like one that does not exist.
    return !selected.ok || selected.nodes.length === 0;
  };
  const narrowed = all
    .map(({ name, items }) => ({ name, items: items.values().filter(isWrong).take(itemsShownMax).toArray() }))
    .filter(({ items }) => items.length > 0);
  return narrowed.length > 0 ? narrowed : all;
};

const unfitText = (items: readonly string[]): string => {
  const more = items.length > itemsShownMax ? ' and others' : '';
  const subject = items.length === 0 ? 'the empty list' : listForMessage(items.slice(0, itemsShownMax));
  return `${subject}${more} ${items.length > 1 ? 'do' : 'does'} not fit the nodes that this plan may use: check the spelling, or ask its publisher`;
};

/**
 * Names the parameter that leads to each problem, so that a form can show it at its field. The compiler's advice lists nodes, facts, classes
 * and groups, so a requester who may not see the inventory gets only their own value back.
 */
export const problemsForRequester = (problems: readonly string[], request: Request): readonly string[] => {
  const { nodeIndependent, seesInventory } = request;
  const suspectsByLocation = new Map<string, readonly Suspect[]>();
  const shown = problems.flatMap((problem) => {
    if (nodeIndependent.includes(problem)) return problem;
    const location = fileAndLine.exec(problem)?.[0] ?? '';
    const suspects = suspectsByLocation.getOrInsertComputed(location, () => suspectsAt(location, request));
    const message = problem.slice(`${location}: `.length);
    if (suspects.length > 0)
      return suspects.map(
        ({ name, items }) => `${location}: parameter ${name}: ${seesInventory ? message : unfitText(items)}`,
      );
    return seesInventory
      ? problem
      : `${location}: the targets do not fit the nodes that this plan may use: check their names, or ask its publisher`;
  });
  return [...new Set(shown)];
};
