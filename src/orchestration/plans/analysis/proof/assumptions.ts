/**
 * Before a plan is published, a proof establishes what its requesters (the users who start it) can do. This file lists what that proof
 * takes for granted, because it depends on code or data that the plan does not contain.
 *
 * A handover is a requester's value that is passed to such code. A domain is the set of values that a parameter's type allows.
 */
import { wordFault } from './command-checks.ts';
import { anyValue, type Domain } from './domains.ts';
import type { Handover } from './review.ts';

const canContainSpecialCharacters = (parameter: string, domain: Domain): boolean => {
  // `wordFault` reports special characters, but also empty values, which do not matter here.
  const nonEmptyValues = { ...domain, text: { ...domain.text, canBeEmpty: false } };
  return wordFault(parameter, nonEmptyValues) !== undefined;
};

const canBePath = ({ text: { characters, first: firstCharacters } }: Domain): boolean =>
  characters.has('/') || firstCharacters.has('.');

/** Names the value, which is a step's result or a parameter. Warns if a parameter can be more than a plain word. */
const valueText = ({ parameter: name, isResult }: Handover, domain: Domain = anyValue): string => {
  if (isResult === true) return `result of step ${name}`;
  if (canContainSpecialCharacters(name, domain)) return `<${name}> (which can contain special characters)`;
  if (canBePath(domain)) return `<${name}> (which can be a path)`;
  return `<${name}>`;
};

/** Whether the selector can match other nodes later: it has a wildcard (`*`), a comparison (`=`), a PuppetDB query (`{`) or `not`. */
const isDynamic = (selector: string): boolean => /[*={]|\bnot\b/i.test(selector);

/**
 * The assumptions as sentences, such as 'the class profile::shop is safe with any <version>'. `domains` is keyed by parameter, and
 * `selectors` limit the nodes that the plan can use.
 */
export const assumptionsOf = (
  handovers: readonly Handover[],
  domains: ReadonlyMap<string, Domain>,
  selectors: readonly string[],
): readonly string[] => {
  const valuesByReceiver = new Map<string, Set<string>>();
  for (const handover of handovers) {
    const values = valuesByReceiver.get(handover.receiver) ?? new Set<string>();
    values.add(valueText(handover, domains.get(handover.parameter)));
    valuesByReceiver.set(handover.receiver, values);
  }
  const assumptions: string[] = [];
  for (const [receiver, values] of valuesByReceiver)
    assumptions.push(`${receiver} is safe with any ${[...values].join(' and ')}`);
  assumptions.push('the requester cannot change the programs, modules and data on the nodes');
  const dynamicSelectors = [...new Set(selectors.filter(isDynamic))];
  if (dynamicSelectors.length > 0)
    assumptions.push(
      `the requester cannot change which nodes match ${dynamicSelectors.join(', ')}: nodes that match later are included`,
    );
  return assumptions;
};
