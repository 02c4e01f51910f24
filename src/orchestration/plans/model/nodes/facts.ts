/**
 * Facts in a node record. The record holds only strings, so an array or a hash is stored as its leaves, under the dotted names that Facter
 * uses for them: `roles.0`, `os.release.major`.
 */
import type { NodeRecord } from './node-record.ts';

/** The limit for one string in a published fact. Facts must be small, because selecting nodes reads the records of all nodes. */
export const factLengthMax = 256;
/** The limit for a whole array or hash, as JSON. */
export const structuredFactLengthMax = 4096;

type Leaf = readonly [name: string, value: string];

const leavesOf = (name: string, value: unknown): readonly Leaf[] => {
  if (typeof value === 'object' && value !== null)
    return Object.entries(value).flatMap(([part, inner]) => leavesOf(`${name}.${part}`, inner));
  const isScalar = typeof value === 'string' || typeof value === 'number' || typeof value === 'boolean';
  return isScalar && value !== '' ? [[name, String(value)]] : [];
};

/** A fact is published whole or not at all: with half of an array, a selector with `!=` would select the wrong nodes. */
export const isFactPublishable = (value: unknown): boolean =>
  JSON.stringify(value ?? null).length <= structuredFactLengthMax &&
  leavesOf('', value).every(([, text]) => text.length <= factLengthMax);

/**
 * Converts facts, as Facter prints them in JSON, for the node record. `lacks` names the facts without a value, and `structured` the arrays
 * and hashes.
 */
export const publishedFacts = (
  values: Readonly<Record<string, unknown>>,
): Pick<NodeRecord, 'facts' | 'lacks' | 'structured'> => {
  const facts = Object.entries(values).map(([name, value]) => ({
    name,
    value,
    leaves: leavesOf(name, value),
  }));
  const lacks = facts.filter(({ leaves }) => leaves.length === 0).map(({ name }) => name);
  const structured = facts
    .filter(({ value, leaves }) => leaves.length > 0 && typeof value === 'object')
    .map(({ name }) => name);
  return {
    facts: Object.fromEntries(facts.flatMap(({ leaves }) => leaves)),
    ...(lacks.length > 0 && { lacks }),
    ...(structured.length > 0 && { structured }),
  };
};

const arrayIndexes = /\.\d+(?=\.|$)/g;

/** The value of a fact, or all elements if it is an array. `users.name` also finds `users.0.name`. */
export const factValues = ({ facts = {} }: NodeRecord, name: string): readonly string[] =>
  Object.entries(facts)
    .filter(([leaf]) => leaf === name || leaf.replaceAll(arrayIndexes, '') === name)
    .map(([, value]) => value);

/** `os.release.major` is within `os`, within `os.release`, and within itself. */
const isWithin = (name: string, outerName: string): boolean =>
  name === outerName || name.startsWith(`${outerName}.`);

/** Whether the record shows the fact's value, or shows that the node has none. False for a fact that the node does not publish. */
export const isFactKnown = ({ facts = {}, lacks = [], structured = [] }: NodeRecord, name: string): boolean =>
  Object.hasOwn(facts, name) ||
  lacks.some((absentFact) => isWithin(name, absentFact)) ||
  structured.some((wholeFact) => isWithin(name, wholeFact));
