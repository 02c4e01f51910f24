/** The compiled form of a Puppet data type: a rule that describes, tests and converts values. */
import { boundedMatching, matchingMsMax } from '../../../../lib/interrupts/index.ts';
import type { ParameterValue } from '../parameters/parameter-values.ts';
import { readParameter } from '../parameters/task-json.ts';

export interface Rule {
  /** Describes the valid values, to complete the message "must be …". */
  readonly what: string;
  /** Whether Puppet accepts the value as it is. */
  readonly fits: (value: ParameterValue) => boolean;
  /** Puppet distinguishes the Integer 4 from the Float 4.0. This turns one into the other wherever the type needs that. */
  readonly convert?: (value: ParameterValue) => ParameterValue;
  /**
   * The type does not say whether a value, or a nested one, is a string, as with `Any`. YAML such as an unquoted `yes` is then ambiguous.
   */
  readonly isOpen?: boolean;
}

export interface ParameterType extends Rule {
  /** Converts a value to the type, such as 4 to 4.0 for a Float. Undefined if it does not fit. */
  readonly take: (value: ParameterValue) => ParameterValue | undefined;
  /** The value of a string from a command line: the string itself if the type allows it, otherwise the string parsed as JSON. */
  readonly ofText: (text: string) => ParameterValue;
  /** Why `take` has refused the value, to complete a message about the parameter. It never quotes the value. */
  readonly refusalOf: (value: ParameterValue) => string;
  /** The parameter may be omitted. */
  readonly isOptional: boolean;
}

/** A type expression is invalid or unsupported. `types.ts` catches this, and reports its message. */
export class TypeProblem extends Error {}

export const convertIfNeeded = (rule: Rule | undefined, value: ParameterValue): ParameterValue =>
  rule?.convert === undefined || rule.fits(value) ? value : rule.convert(value);

/** Text that is not valid JSON stays a string. */
const jsonOfText = (text: string): ParameterValue => {
  const read = readParameter(text, /* name in the unused error message */ 'it');
  return read.ok ? read.value : text;
};

export const parameterTypeOf = (rule: Rule, isOptional = rule.fits(null)): ParameterType => ({
  ...rule,
  isOptional,
  take: (value) => {
    const converted = convertIfNeeded(rule, value);
    return rule.fits(converted) ? converted : undefined;
  },
  ofText: (text) => (rule.fits(text) ? text : jsonOfText(text)),
  refusalOf: () => `must be ${rule.what}`,
});

/**
 * For a type that contains a `Pattern`. The limit applies to a whole value, because an array could otherwise multiply it. `reset` discards
 * what an interrupted check has left behind.
 */
export const withTimeLimit = (type: ParameterType, reset: () => void): ParameterType => {
  const undecided = new Set<ParameterValue>();
  const bounded = <Result>(value: ParameterValue, check: () => Result, otherwise: Result): Result => {
    if (undecided.has(value)) return otherwise;
    const finished = boundedMatching(() => {
      reset();
      return check();
    });
    if (finished !== undefined) return finished.result;
    undecided.add(value);
    return otherwise;
  };
  return {
    ...type,
    fits: (value) => bounded(value, () => type.fits(value), false),
    take: (value) => bounded(value, () => type.take(value), undefined),
    ofText: (text) => bounded(text, () => type.ofText(text), text),
    refusalOf: (value) =>
      undecided.has(value)
        ? `${type.refusalOf(value)}, and checking that took more than ${matchingMsMax} ms: correct or shorten the value, or remove the nested repetition from the pattern`
        : type.refusalOf(value),
  };
};

/** The type `Any`. Although it accepts null, a plan's parameter of this type is not optional. */
export const anyType: ParameterType = parameterTypeOf(
  { what: 'anything', fits: () => true, isOpen: true },
  /* isOptional */ false,
);
