/**
 * Finds the nodes that match one term of a selector: a name (`web*`), a variable (`role=db`), a fact (`facts.os.family=Debian`) or a
 * Puppet class (`class=nginx`). If there are none, it explains why. `nodes.ts` combines the terms.
 */
import {
  factValues,
  nearestName as nameSuggestion,
  knownNames,
  forMessage,
  type KnownNode,
  type NodeRecord,
} from '../model/index.ts';

export type Names = ReadonlySet<string>;

/** Spelling suggestions are slow, so `problem` builds the error message only on demand. */
export type TermMatch =
  | { readonly kind: 'matched'; readonly nodes: Names }
  /** No node matches, and the term may be misspelled. */
  | { readonly kind: 'possible_typo'; readonly problem: () => string }
  /** No node matches at present, but the term is spelled correctly. */
  | { readonly kind: 'empty'; readonly problem: () => string };

const matched = (names: Iterable<string>): TermMatch => ({ kind: 'matched', nodes: new Set(names) });
const possibleTypo = (problem: () => string): TermMatch => ({ kind: 'possible_typo', problem });

export const factPrefix = 'facts.';

/** Matches with `*` as a wildcard. Runs in linear time, since the pattern is untrusted. */
export const wildcardMatcher = (pattern: string): ((text: string) => boolean) => {
  const [first = '', ...rest] = pattern.split('*');
  const last = rest.pop();
  if (last === undefined) return (text) => text === pattern;
  return (text) => {
    if (!text.startsWith(first)) return false;
    let at = first.length;
    for (const part of rest) {
      const found = text.indexOf(part, at);
      if (found < 0) return false;
      at = found + part.length;
    }
    return text.length - last.length >= at && text.endsWith(last);
  };
};

/** Reads some values from a node's record, such as those of one fact. */
type ValuesOf = (nodeRecord: NodeRecord) => readonly string[];

const nodesWithValue = (
  nodes: readonly KnownNode[],
  valuesOf: ValuesOf,
  isMatch: (value: string) => boolean,
): Names => {
  const found = nodes.filter(
    ({ nodeRecord }) => nodeRecord !== undefined && valuesOf(nodeRecord).some(isMatch),
  );
  return new Set(found.map(({ name }) => name));
};

const distinctValues = (nodes: readonly KnownNode[], valuesOf: ValuesOf): readonly string[] => {
  const values = nodes.flatMap(({ nodeRecord }) => (nodeRecord === undefined ? [] : valuesOf(nodeRecord)));
  return [...new Set(values)];
};

/** The variable's value as a list, which is empty if the node does not have the variable. */
const variableValues = ({ variables }: NodeRecord, variable: string): readonly string[] => {
  const value = Object.hasOwn(variables, variable) ? variables[variable] : undefined;
  return value === undefined ? [] : [value];
};

const factNames: ValuesOf = ({ facts }) => Object.keys(facts ?? {});

// ---- names ----

export const matchName = (allNames: Names, pattern: string): TermMatch => {
  if (allNames.has(pattern)) return matched([pattern]);
  if (!pattern.includes('*')) return possibleTypo(() => unknownNodeMessage(allNames, pattern));
  const found = [...allNames].filter(wildcardMatcher(pattern));
  if (found.length > 0) return matched(found);
  return possibleTypo(() => `no node matches ${forMessage(pattern)}: ${knownNames([...allNames])}`);
};

const unknownNodeMessage = (allNames: Names, name: string): string => {
  if (name === 'all') return 'there is no node all: write * for all nodes';
  const hint = /\s/.test(name)
    ? 'separate the names with a comma, "and" or "or"'
    : nameSuggestion(name, [...allNames]);
  return `there is no node ${forMessage(name)}: ${hint}`;
};

// ---- variables ----

export const nodesWithVariable = (nodes: readonly KnownNode[], variable: string, pattern: string): Names =>
  nodesWithValue(nodes, (nodeRecord) => variableValues(nodeRecord, variable), wildcardMatcher(pattern));

/** Reads the whole text as one `variable=value`, without keywords or wildcards. No node matches a string of another form. */
export const nodesWithLiteralVariable = (nodes: readonly KnownNode[], text: string): Names => {
  const { variable, value } = /^(?<variable>[^\s=]*)=(?<value>.*)/s.exec(text.trim())?.groups ?? {};
  if (variable === undefined) return new Set();
  return nodesWithValue(
    nodes,
    (nodeRecord) => variableValues(nodeRecord, variable),
    (actual) => actual === value,
  );
};

export const matchVariable = (nodes: readonly KnownNode[], variable: string, value: string): TermMatch => {
  const found = nodesWithVariable(nodes, variable, value);
  return found.size > 0
    ? matched(found)
    : possibleTypo(() => unmatchedVariableMessage(nodes, variable, value));
};

const unmatchedVariableMessage = (nodes: readonly KnownNode[], variable: string, value: string): string => {
  const variables = distinctValues(nodes, (nodeRecord) => Object.keys(nodeRecord.variables));
  if (variables.includes(variable)) {
    const values = distinctValues(nodes, (nodeRecord) => variableValues(nodeRecord, variable));
    return `no node has ${forMessage(`${variable}=${value}`)}: ${nameSuggestion(value, values)}`;
  }
  const facts = distinctValues(nodes, factNames);
  const hint = facts.includes(variable)
    ? `did you mean ${forMessage(factPrefix + variable)}?`
    : nameSuggestion(variable, [...variables, ...facts.map((fact) => factPrefix + fact)]);
  return `no node has the variable ${forMessage(variable)}: ${hint}`;
};

// ---- facts ----

const isBoolean = (text: string): boolean => text === 'true' || text === 'false';

export const matchFact = (nodes: readonly KnownNode[], fact: string, value: string): TermMatch => {
  const valuesOf: ValuesOf = (nodeRecord) => factValues(nodeRecord, fact);
  const found = nodesWithValue(nodes, valuesOf, wildcardMatcher(value));
  if (found.size > 0) return matched(found);
  const term = `${factPrefix}${fact}=${value}`;
  const reportedValues = distinctValues(nodes, valuesOf);
  if (reportedValues.length === 0) return explainAbsentFact(nodes, fact, term);
  const problem = (): string => `no node has ${forMessage(term)}: ${nameSuggestion(value, reportedValues)}`;
  // Asking for `true` while every node reports `false`, or the reverse, is not a typo.
  const isFlag = isBoolean(value) && reportedValues.every(isBoolean);
  return isFlag ? { kind: 'empty', problem } : possibleTypo(problem);
};

/** The result for a term whose fact has no value on any node. */
const explainAbsentFact = (nodes: readonly KnownNode[], fact: string, term: string): TermMatch => {
  const reportedFacts = distinctValues(nodes, factNames);
  const nestedFact = reportedFacts.find((leaf) => leaf.startsWith(`${fact}.`));
  if (nestedFact !== undefined)
    return possibleTypo(
      () =>
        `the fact ${forMessage(fact)} is a hash: name one of its keys, such as ${forMessage(factPrefix + nestedFact)}`,
    );
  // `lacks` lists the facts that a relay is configured to report, but that its node does not have.
  const isConfigured = nodes.some(({ nodeRecord }) => nodeRecord?.lacks?.includes(fact));
  if (isConfigured)
    return { kind: 'empty', problem: () => `no node has ${forMessage(term)}: no node has this fact now` };
  return possibleTypo(
    () =>
      `no relay reports the fact ${forMessage(fact)}: ${nameSuggestion(fact, reportedFacts)}. The setting "facts" in a relay's profile lists the facts that it reports`,
  );
};

// ---- classes ----

/** `class=NAME` matches a Puppet class, and also a node variable that is called `class`. */
export const matchClass = (
  nodes: readonly KnownNode[],
  classesByNode: ReadonlyMap<string, readonly string[]>,
  pattern: string,
): TermMatch => {
  const normalizedPattern = pattern.replace(/^::/, '').toLowerCase();
  const isMatch = wildcardMatcher(normalizedPattern);
  const byClass = nodes.map(({ name }) => name).filter((node) => classesByNode.get(node)?.some(isMatch));
  const found = [...nodesWithVariable(nodes, 'class', pattern), ...byClass];
  if (found.length > 0) return matched(found);
  return possibleTypo(() => {
    const allClasses = [...new Set([...classesByNode.values()].flat())];
    const hint =
      allClasses.length === 0
        ? 'nodes report their classes after each regular Puppet run with the futurestore module, if the policies allow it'
        : nameSuggestion(normalizedPattern, allClasses);
    return `no node has the class ${forMessage(pattern)}: ${hint}`;
  });
};
