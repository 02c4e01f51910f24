/**
 * Evaluates selectors: chooses nodes by name, by variables, facts and classes, or by group.
 *
 * A selector is a list of items, such as `web*, role=db and facts.os.family=Debian, not web3`. An item combines terms with `and`, `or` and
 * `not`. An exclusion, such as the last item here, removes nodes from what the other items select.
 */
import {
  isFactKnown,
  nearestName as nameSuggestion,
  listForMessage,
  forMessage,
  type KnownNode,
} from '../model/index.ts';
import { isExclusion, parseItems } from './selection.ts';
import type { Item, Selection } from './selection.ts';
import {
  factPrefix,
  matchClass,
  matchFact,
  matchName,
  matchVariable,
  nodesWithLiteralVariable,
  nodesWithVariable,
} from './selector-terms.ts';
import type { Names, TermMatch } from './selector-terms.ts';

/** Pass this very array to inspect a plan without a cluster. The text of each item is then returned in place of its nodes. */
export const nodesWithoutCluster: readonly KnownNode[] = [];

/** Data beyond the node records. It is fetched only if a selector uses it. */
export interface SelectorData {
  /** Each group's selectors. */
  readonly groups?: ReadonlyMap<string, readonly string[]> | undefined;
  /** Each node's Puppet classes. */
  readonly classes?: ReadonlyMap<string, readonly string[]> | undefined;
  /** By query: the nodes that PuppetDB returned, or an error message. */
  readonly answers?: ReadonlyMap<string, readonly string[] | string>;
  /** By path: the selectors in that file. */
  readonly files?: ReadonlyMap<string, readonly string[]>;
}

/** A part of `SelectorData` that must be fetched first. */
export type MissingSelectorData =
  | { readonly kind: 'groups' | 'classes' }
  | { readonly kind: 'answer'; readonly query: string }
  | { readonly kind: 'file'; readonly path: string };

export type SelectedNodes =
  /** Each node once. The warning names nodes that may be missing. */
  | { readonly ok: true; readonly nodes: readonly string[]; readonly warning?: string }
  /** If `wanted` is not empty, the caller must fetch that data and try again. */
  | {
      readonly ok: false;
      readonly problems: readonly string[];
      readonly wanted: readonly MissingSelectorData[];
    };

const byName = new Intl.Collator('en', { numeric: true });
const sorted = (names: Iterable<string>): readonly string[] =>
  [...names].sort((a, b) => byName.compare(a, b));

const noNames: Names = new Set();
const intersection = (a: Names, b: Names): Names => new Set([...a].filter((name) => b.has(name)));

/** The items of one list, however they were written: with commas, as several arguments, or as lines of a file. */
interface SelectorList {
  /** The nodes that each item selects, except for exclusions. */
  readonly added: (readonly string[])[];
  /** The nodes that no exclusion removes. Absent if the list has no exclusion. */
  notExcluded?: Names;
  /** An item such as `not web3 or web4`. Beside other items it reads as an exclusion, but it would add almost all nodes. */
  ambiguousItem?: string;
}

const shownNamesMax = 5;
/** More problems than this are only counted: a file can name thousands of nodes that are gone. */
const problemsMax = 10;
/** Replaces the message of a problem that is only counted. */
const unshownProblem = '';

/**
 * Returns the selected nodes, in the order in which they are named. docs/guides/choose-nodes.md describes the syntax. Each term
 * must match a known node, so that typing errors are noticed. The exceptions are terms inside a group, whose nodes come and go,
 * and exclusions that are clearly spelled correctly.
 */
export const selectNodes = (
  spec: string | readonly string[],
  nodes: readonly KnownNode[],
  selectorData: SelectorData = {},
): SelectedNodes => {
  const isBlank = (text: string): boolean => /^[\s,]*$/.test(text);
  const texts = [spec].flat().filter((text) => !isBlank(text));
  if (texts.length === 0) return refused(['no nodes were given: name at least one, or * for all']);
  const evaluator = new SelectorEvaluator(nodes, selectorData);
  return resultOf(evaluator, evaluator.evaluateList([...new Set(texts)]));
};

/** The nodes that a group in `selectorData` has now. Unlike other selections, it may be empty. */
export const selectGroup = (
  name: string,
  nodes: readonly KnownNode[],
  selectorData: SelectorData,
): SelectedNodes => {
  const evaluator = new SelectorEvaluator(nodes, selectorData);
  return resultOf(evaluator, evaluator.membersOf(name));
};

const resultOf = (evaluator: SelectorEvaluator, found: Names): SelectedNodes => {
  const { problems, missingData } = evaluator;
  if (problems.length === 0 && missingData.size === 0) {
    const { warning } = evaluator;
    return { ok: true, nodes: [...found], ...(warning !== undefined && { warning }) };
  }
  const messages = [...new Set(problems.slice(0, problemsMax))];
  if (problems.length > problemsMax) messages.push(`and ${problems.length - problemsMax} more errors`);
  return refused(messages, [...missingData.values()]);
};

const refused = (
  problems: readonly string[],
  wanted: readonly MissingSelectorData[] = [],
): SelectedNodes => ({
  ok: false,
  problems,
  wanted,
});

const someOf = (names: readonly string[]): string =>
  listForMessage(names.slice(0, shownNamesMax)) +
  (names.length > shownNamesMax ? ` and ${names.length - shownNamesMax} more` : '');

/**
 * Evaluates parsed selectors (`Selection`) to node names. A term that has an error, or needs data that has not been fetched, selects no
 * nodes, and evaluation continues. So one pass collects all `problems` and all `missingData`.
 */
class SelectorEvaluator {
  readonly problems: string[] = [];
  readonly missingData = new Map<string, MissingSelectorData>();
  readonly #nodes: readonly KnownNode[];
  readonly #names: Names;
  readonly #selectorData: SelectorData;
  /** The stack of groups that are being expanded. */
  readonly #groupStack: string[] = [];
  #isInFile = false;
  /** How many `not` enclose the current term. */
  #negations = 0;
  #usesFacts = false;
  /** How many times a stored group has been expanded. */
  #groupsExpanded = 0;
  /** The nodes for which the expression inside the current `not` is unknown, because they have not reported a fact or their classes. */
  #undecidedNodes = new Set<string>();
  /** All undecided nodes that any `not` has omitted, for the warning. */
  readonly #omittedByNot = new Set<string>();

  constructor(nodes: readonly KnownNode[], selectorData: SelectorData) {
    this.#nodes = nodes;
    this.#names = new Set(nodes.map(({ name }) => name));
    this.#selectorData = selectorData;
  }

  /** Warns if nodes may be missing, for example because their records have no facts. */
  get warning(): string | undefined {
    if (this.#omissionWarning !== undefined) return this.#omissionWarning;
    const withoutFacts = this.#nodes.filter(
      ({ nodeRecord }) => nodeRecord !== undefined && nodeRecord.facts === undefined,
    );
    if (!this.#usesFacts || withoutFacts.length === 0) return undefined;
    return `${someOf(withoutFacts.map(({ name }) => name))} cannot be selected by facts: update the relay there`;
  }

  get #omissionWarning(): string | undefined {
    return this.#omittedByNot.size === 0
      ? undefined
      : `"not" and "!=" do not select nodes that have not reported their facts or classes: ${someOf([...this.#omittedByNot])}`;
  }

  get #isInGroup(): boolean {
    return this.#groupStack.length > 0;
  }

  // ---- lists and their items ----

  /** The union of the items in order, minus all exclusions. A list of only exclusions starts from all nodes. Strings are parsed first. */
  evaluateList(items: readonly (string | Item)[]): Names {
    const problemsBefore = this.problems.length;
    const list: SelectorList = { added: [] };
    for (const item of items) {
      if (typeof item === 'string') this.#addText(list, item);
      else this.#addItem(list, item);
    }
    const { added, notExcluded, ambiguousItem } = list;
    const hasExclusions = notExcluded !== undefined;
    if (ambiguousItem !== undefined && (added.length > 1 || hasExclusions))
      this.problems.push(
        `${forMessage(ambiguousItem)} would add nodes to the list instead of excluding them: write not (A or B) to exclude several`,
      );
    if (!hasExclusions) return new Set(added.flat());

    const found =
      added.length === 0 ? sorted(notExcluded) : added.flat().filter((name) => notExcluded.has(name));
    const isFullyEvaluated = this.problems.length === problemsBefore && this.missingData.size === 0;
    if (found.length === 0 && isFullyEvaluated)
      this.#reportEmptyUnlessNegated(() => {
        const texts = items.map((item) => (typeof item === 'string' ? item : item.text));
        return `no node matches ${forMessage(texts.join(', '))}: ${this.#omissionWarning ?? 'all nodes are excluded'}`;
      });
    return new Set(found);
  }

  membersOf(group: string): Names {
    this.#groupStack.push(group);
    const found = this.evaluateList(this.#selectorData.groups?.get(group) ?? []);
    this.#groupStack.pop();
    return found;
  }

  #addText(list: SelectorList, text: string): void {
    // An exact node name is never parsed.
    if (this.#names.has(text.trim())) {
      list.added.push([text.trim()]);
      return;
    }
    const parsed = parseItems(text);
    if (!parsed.ok) {
      // The text may be one `variable=value` whose value only looks like broken syntax.
      const literalMatches = nodesWithLiteralVariable(this.#nodes, text);
      if (literalMatches.size === 0) this.problems.push(parsed.problem);
      list.added.push(sorted(literalMatches));
    } else if (this.#nodes === nodesWithoutCluster) {
      list.added.push(parsed.items.map((item) => item.text));
    } else if (this.#nodes.length === 0) {
      this.problems.push(
        `no nodes are visible, so nothing matches ${forMessage(text)}: either you lack permission to see nodes (ask an administrator), or no relay has connected yet`,
      );
    } else {
      for (const item of parsed.items) this.#addItem(list, item);
    }
  }

  #addItem(list: SelectorList, item: Item): void {
    const { selection } = item;
    if (selection.kind === 'file') {
      this.#addFile(list, selection.path);
    } else if (isExclusion(selection)) {
      // An exclusion evaluates to the nodes that it keeps: `not web3` to all others.
      list.notExcluded = intersection(list.notExcluded ?? this.#names, this.#evaluate(selection));
    } else {
      if (selection.kind === 'or' && selection.of.some(isExclusion)) list.ambiguousItem = item.text;
      list.added.push(sorted(this.#evaluateItem(item)));
    }
  }

  /** Adds the selectors in a file. That is refused inside a group: groups come from the store, and must not choose local files to read. */
  #addFile(list: SelectorList, path: string): void {
    const lines = this.#selectorData.files?.get(path);
    if (this.#isInGroup || this.#isInFile)
      this.problems.push(`${forMessage(`@${path}`)} cannot be used inside a group or another file`);
    else if (lines === undefined) this.#requestData({ kind: 'file', path });
    else if (lines.length === 0) {
      this.#reportEmptyUnlessNegated(() => `${forMessage(path)} lists no nodes: write one per line`);
      // The file still counts as an item, so that exclusions beside it do not start from all nodes.
      list.added.push([]);
    } else {
      this.#isInFile = true;
      for (const line of lines) this.#addText(list, line);
      this.#isInFile = false;
    }
  }

  /**
   * If the item matches no node or has errors, its whole text is tried as one `variable=value`. This fallback finds values that contain
   * keywords, such as `department=Research and Development`.
   */
  #evaluateItem({ text, selection }: Item): Names {
    const problemsBefore = this.problems.length;
    const groupsExpandedBefore = this.#groupsExpanded;
    const found = this.#evaluate(selection);
    const hasErrors = this.problems.length > problemsBefore;
    const usesStoredGroup = this.#groupsExpanded > groupsExpandedBefore;
    if (this.missingData.size > 0) return noNames;
    if (found.size > 0 && !hasErrors) return found;

    // A stored group gets no fallback: a node could otherwise join it by reporting a variable called `group`.
    const literalMatches = usesStoredGroup ? noNames : nodesWithLiteralVariable(this.#nodes, text);
    if (literalMatches.size > 0) {
      // Discard the errors of the first interpretation.
      this.problems.splice(problemsBefore);
      return literalMatches;
    }
    if (!hasErrors)
      this.#reportEmptyUnlessNegated(
        () =>
          `no node matches ${forMessage(text)}: ${this.#omissionWarning ?? 'each part matches some node, but no node matches all parts'}`,
      );
    return noNames;
  }

  // ---- operators ----

  #evaluate(selection: Selection): Names {
    switch (selection.kind) {
      case 'name':
        return this.#nodesOrReport(matchName(this.#names, selection.name));
      case 'equal':
        return this.#matchEquality(selection.subject, selection.value);
      case 'query':
        return this.#fromPuppetDb(selection.query);
      case 'file':
        return this.evaluateList([{ text: `@${selection.path}`, selection }]);
      case 'list':
        return this.evaluateList(selection.items);
      case 'not':
        return this.#not(selection.of);
      case 'or':
        return this.#or(selection.of);
      case 'and':
        // No short circuit, so that mistakes in every operand are reported.
        return selection.of.map((operand) => this.#evaluate(operand)).reduce(intersection);
      default:
        return selection satisfies never;
    }
  }

  /** The union of the alternatives. Refuses a selector such as `web* or not web3` if it selects all nodes, which is surely a mistake. */
  #or(alternatives: readonly Selection[]): Names {
    const problemsBefore = this.problems.length;
    const found = new Set(alternatives.flatMap((operand) => [...this.#evaluate(operand)]));
    const hasErrors = this.problems.length > problemsBefore;
    if (hasErrors || this.#isInGroup) return found;
    const selectsAllNodes = found.size >= this.#names.size;
    const negatedName = firstNegatedName(alternatives);
    if (selectsAllNodes && negatedName !== undefined)
      this.problems.push(
        `"or" with "not" selects all nodes, ${forMessage(negatedName)} too: write "and not" to exclude it`,
      );
    return found;
  }

  /** All nodes that the operand does not select, except undecided ones: the user may want to exclude exactly those. */
  #not(operand: Selection): Names {
    const { excluded, undecided } = this.#evaluateInsideNot(operand);
    const found = new Set<string>();
    for (const name of this.#names) {
      if (excluded.has(name)) continue;
      if (undecided.has(name)) this.#omittedByNot.add(name);
      else found.add(name);
    }
    return found;
  }

  #evaluateInsideNot(operand: Selection): { readonly excluded: Names; readonly undecided: Names } {
    // Collect this operand's undecided nodes in a set of their own.
    const undecidedOutside = this.#undecidedNodes;
    this.#undecidedNodes = new Set();
    this.#negations += 1;
    const excluded = this.#evaluate(operand);
    this.#negations -= 1;
    const undecided = this.#undecidedNodes;
    // These nodes are undecided for any enclosing `not`, too.
    this.#undecidedNodes = new Set([...undecidedOutside, ...undecided]);
    return { excluded, undecided };
  }

  // ---- terms ----

  #matchEquality(subject: string, value: string): Names {
    if (subject.startsWith(factPrefix)) return this.#withFact(subject.slice(factPrefix.length), value);
    if (subject === 'group') return this.#inGroup(value);
    if (subject === 'class') return this.#withClass(value);
    return this.#nodesOrReport(matchVariable(this.#nodes, subject, value));
  }

  #withFact(fact: string, value: string): Names {
    this.#usesFacts = true;
    for (const { name, nodeRecord } of this.#nodes)
      if (nodeRecord === undefined || !isFactKnown(nodeRecord, fact)) this.#undecidedNodes.add(name);
    return this.#nodesOrReport(matchFact(this.#nodes, fact, value));
  }

  #withClass(pattern: string): Names {
    const { classes } = this.#selectorData;
    if (classes === undefined) return this.#requestData({ kind: 'classes' });
    for (const node of this.#names) if (!classes.has(node)) this.#undecidedNodes.add(node);
    return this.#nodesOrReport(matchClass(this.#nodes, classes, pattern));
  }

  /** `group=NAME` means the stored group. Only if there is none does it match a node variable called `group`. */
  #inGroup(name: string): Names {
    const { groups } = this.#selectorData;
    if (groups === undefined) return this.#requestData({ kind: 'groups' });
    if (groups.has(name)) return this.#expandStoredGroup(name);
    const found = nodesWithVariable(this.#nodes, 'group', name);
    // Unlike other terms without a match, this is an error inside a group too: that group refers to a deleted group.
    if (found.size === 0)
      this.problems.push(
        `there is no group ${forMessage(name)}: ${nameSuggestion(name, [...groups.keys()])}`,
      );
    return found;
  }

  #expandStoredGroup(name: string): Names {
    this.#groupsExpanded += 1;
    if (this.#groupStack.includes(name)) {
      const cycle = [...this.#groupStack.slice(this.#groupStack.indexOf(name)), name]
        .map(forMessage)
        .join(', which contains ');
      this.problems.push(`the group ${cycle}: a group cannot contain itself`);
      return noNames;
    }
    const problemsBefore = this.problems.length;
    const found = this.membersOf(name);
    const hasErrors = this.problems.length > problemsBefore;
    if (found.size === 0 && !hasErrors)
      this.#reportEmptyUnlessNegated(
        () =>
          `the group ${forMessage(name)} has no nodes now: futurestore group show ${forMessage(name)} explains why`,
      );
    return found;
  }

  #fromPuppetDb(query: string): Names {
    const nodesOrError = this.#selectorData.answers?.get(query);
    if (nodesOrError === undefined) return this.#requestData({ kind: 'answer', query });
    if (typeof nodesOrError === 'string') {
      this.problems.push(nodesOrError);
      return noNames;
    }
    if (nodesOrError.length === 0)
      this.#reportNoMatch(() => `PuppetDB returned no nodes for ${forMessage(query)}`);
    return new Set(nodesOrError);
  }

  // ---- missing data and errors ----

  #requestData(data: MissingSelectorData): Names {
    this.missingData.set(JSON.stringify(data), data);
    return noNames;
  }

  #nodesOrReport(match: TermMatch): Names {
    if (match.kind === 'matched') return match.nodes;
    if (match.kind === 'empty') this.#reportEmptyUnlessNegated(match.problem);
    else this.#reportNoMatch(match.problem);
    return noNames;
  }

  /** Reports a term that matches no node, unless it is inside a group. Suggestions are slow, so only the shown messages are built. */
  #reportNoMatch(problem: () => string): void {
    if (this.#isInGroup) return;
    this.problems.push(this.problems.length < problemsMax ? problem() : unshownProblem);
  }

  /** For a correctly spelled term that matches no node at present. In an exclusion, that is no error. */
  #reportEmptyUnlessNegated(problem: () => string): void {
    if (this.#negations === 0) this.#reportNoMatch(problem);
  }
}

/** The name in the first operand of the form `not NAME`. */
const firstNegatedName = (operands: readonly Selection[]): string | undefined => {
  for (const operand of operands)
    if (operand.kind === 'not' && operand.of.kind === 'name') return operand.of.name;
  return undefined;
};
