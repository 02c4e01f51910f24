/**
 * Inserts the values of parameters into a string of a plan file.
 *
 * The result is an `Interpolated`, which keeps the values apart from the literal text so that they can be quoted later. With port=80,
 * `curl web:$port/up` becomes the start `curl web:` and the value `{ name: 'port', value: '80', after: '/up' }`.
 */
import { WholeFloat, forMessage } from '../model/index.ts';
import { Interpolated, alreadyReported } from './parts.ts';
import type { YamlPart } from './parts.ts';

/** A `$name` or `${name}` in a string. `$$` and `${$}` have the name `$`, and stand for a literal dollar sign. */
interface Reference {
  readonly name: string;
  /** The whole reference, such as `${port}`. */
  readonly written: string;
  readonly start: number;
  readonly end: number;
}

const referencePattern = /\$(?:(\$|[a-z][a-z0-9_]*)|\{([^}]*)\})/gi;

export const referencesIn = (text: string): readonly Reference[] =>
  [...text.matchAll(referencePattern)].map((match) => {
    const [written, bareName, bracedName] = match;
    return {
      name: bareName ?? bracedName ?? '',
      written,
      start: match.index,
      end: match.index + written.length,
    };
  });

interface ReferenceWithValue extends Reference {
  readonly value: unknown;
  readonly isUnknown: boolean;
}

const isNumber = (value: unknown): boolean => typeof value === 'number' || value instanceof WholeFloat;

const isInsertable = (value: unknown): boolean =>
  isNumber(value) || typeof value === 'string' || typeof value === 'boolean';

/**
 * Replaces the references in `template`, and reports problems at `part`, its place in the file. `lookUp` returns a parameter's value, or
 * undefined for a missing one, which needs no further report.
 */
export const interpolate = (
  part: YamlPart,
  template: string,
  lookUp: (name: string) => unknown,
  isUnknown: (value: unknown) => boolean,
): Interpolated | typeof alreadyReported => {
  const references: ReferenceWithValue[] = [];
  for (const reference of referencesIn(template)) {
    const { name, written, start, end } = reference;
    const argument = lookUp(name);
    // An argument from an outer plan can be an `Interpolated` itself. If only whitespace surrounds the reference, such as a YAML block's
    // final newline, it is not flattened to text, so that its values are still quoted one by one.
    if (argument instanceof Interpolated && template.trim() === written)
      return argument.surroundedBy(template.slice(0, start), template.slice(end));
    const value = argument instanceof Interpolated ? argument.text : argument;
    if (value !== undefined && !isInsertable(value))
      part.reportProblem(`$${name} is not a string or a number, so it cannot be part of a longer string`);
    const hasUnknownPart = argument instanceof Interpolated && argument.values.some((one) => one.isUnknown);
    references.push({ ...reference, value, isUnknown: hasUnknownPart || isUnknown(value) });
  }
  if (!references.every(({ value }) => isInsertable(value))) return alreadyReported;

  const result = insertValues(template, references);
  if (looksLikeExpression(template, references)) {
    const withBraces = template.replaceAll(/\$(\w+)/g, '${$1}');
    part.reportProblem(
      `expressions are not evaluated, so this would be the string ${forMessage(result.text)}: compute it in the class, or write ${forMessage(withBraces)} if you mean the string`,
    );
  }
  return result;
};

const insertValues = (template: string, references: readonly ReferenceWithValue[]): Interpolated => {
  const parameters = references.filter(({ name }) => name !== '$');
  // The only references between two parameters are escaped dollar signs.
  const literalText = (from: number, nextParameter: Reference | undefined): string =>
    template.slice(from, nextParameter?.start).replaceAll(referencePattern, () => '$');
  const values = parameters.map(({ name, value, end, isUnknown }, index) => ({
    name,
    value: String(value),
    after: literalText(end, parameters[index + 1]),
    ...(isUnknown && { isUnknown }),
  }));
  return new Interpolated(literalText(0, parameters[0]), values);
};

/** `$name` or a number. */
const operand = String.raw`(?:\$[a-z]\w*|[\d.]+)`;
/** An operator between spaces, or `+` or `*` without spaces. */
const operator = '(?: +(?:[-+*/%<>]|[<>]=) +|[+*])';
/** Such as `$port + 1`. */
const calculation = new RegExp(`^${operand}(?:${operator}${operand})+$`, 'i');
/** Such as `$role == web`. */
const comparison = /^\$[a-z]\w* +(?:[=!]=|=~) /i;

/** Bolt would evaluate such a string, and plans refuse it. With braces, as in `${port} + 1`, it is a string for both. */
const looksLikeExpression = (template: string, references: readonly ReferenceWithValue[]): boolean => {
  if (comparison.test(template)) return true;
  return references.every(({ value }) => isNumber(value)) && calculation.test(template);
};
