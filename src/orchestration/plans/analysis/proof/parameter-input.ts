/** How a form asks for a parameter of a given type. The servers still check the value. */
import { anyType, parseType, type ParameterValue } from '../../model/index.ts';
import { domainOf, isNumber, type Domain } from './domains.ts';

export interface ParameterInput {
  /** `lines`: a list of strings. `json`: any other list or map. */
  readonly kind: 'choice' | 'number' | 'text' | 'lines' | 'json';
  readonly choices?: readonly ParameterValue[];
  /** What a value must be, in words. */
  readonly what: string;
  /** It needs no value, even without a default. */
  readonly isOptional: boolean;
}

/** Whether a collection type is a flat list of strings, such as `Array[String]`. `kinds` has the kinds of its values at any depth. */
const isListOfStrings = (type: string, { kinds, keys: mapKeys }: Domain): boolean => {
  // `mapKeys` is undefined if the type allows maps with arbitrary keys.
  const allowsMaps = mapKeys === undefined || mapKeys.length > 0;
  if (allowsMaps || kinds.has('number') || kinds.has('boolean')) return false;
  // With exactly one list type in the expression, lists are not nested.
  const listTypes = type.match(/\b(?:Array|Tuple|TargetSpec)\b/gi) ?? [];
  return listTypes.length === 1;
};

/** `type` is a Puppet type expression, such as `Optional[Integer]`. */
export const parameterInput = (type: string): ParameterInput => {
  const parsed = parseType(type);
  const parameterType = parsed.ok ? parsed.type : anyType;
  const common = { what: parameterType.what, isOptional: parameterType.isOptional };
  // The domain describes the values that the type allows. If they are few, it lists them as `choices`.
  const domain = domainOf(type);
  const { choices, kinds } = domain;
  if (choices !== undefined)
    return { ...common, kind: 'choice', choices: choices.filter((one) => one !== null) };
  if (isNumber(domain)) return { ...common, kind: 'number' };
  if (!kinds.has('collection') || parameterType === anyType) return { ...common, kind: 'text' };
  return { ...common, kind: isListOfStrings(type, domain) ? 'lines' : 'json' };
};
