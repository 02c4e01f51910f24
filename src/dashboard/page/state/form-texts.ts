/** Turns a parameter's type and the servers' errors into plain sentences, for a person who has not seen the plan's file. */
import { isMalformed, isRequired, type FormParameter } from './plan-form.ts';

const rangeNames: Readonly<Record<string, string>> = {
  '0-9': 'digits',
  '\\d': 'digits',
  '\\w': 'letters, digits, underscores',
  'a-z': 'lowercase letters',
  'A-Z': 'capital letters',
  ' ': 'spaces',
  '.': 'dots',
  '-': 'hyphens',
  _: 'underscores',
};

/** One member of a character class: an escape (`\d`), a range (`a-z`), or a single character. */
const classMember = /\\.|.-[^\\]|./g;

/** Undefined if the member has no simple description. */
const describeMember = (member: string): string | undefined => {
  if (Object.hasOwn(rangeNames, member)) return rangeNames[member];
  const isRange = /^\w-\w$/.test(member);
  if (isRange) return member.replace('-', '–');
  // These can negate or intersect classes.
  if (member === '^' || member === '&') return undefined;
  const isEscapedPunctuation = /^\\\W$/.test(member);
  const character = isEscapedPunctuation ? member.slice(1) : member;
  if (character.length > 1) return undefined;
  return rangeNames[character] ?? `“${character}”`;
};

/** For `[a-z_]`: 'lowercase letters' and 'underscores'. Undefined if any member cannot be described. */
const describeClass = (classText: string): readonly string[] | undefined => {
  const withoutBrackets = classText.replace(/^\[(.*)\]$/, '$1');
  const descriptions = (withoutBrackets.match(classMember) ?? []).map(describeMember);
  return descriptions.every((description) => description !== undefined) ? descriptions : undefined;
};

/** `[…]` without nested brackets, `\d` or `\w`. */
const characterClass = String.raw`\[[^\][]+\]|\\[dw]`;
/** Matches a type such as `a string matching /^[a-z][a-z0-9]*$/`: an optional class for the first character, then a repeated class. */
const simplePattern = new RegExp(
  [
    '^a string matching /',
    String.raw`(?:\\A|\^)`, // \A or ^
    `(?<firstClass>${characterClass})?`,
    `(?<repeatedClass>${characterClass})`,
    String.raw`(?:(?<quantifier>[*+])|\{(?<count>\d+(?:,\d+)?)\})`, // *, +, {3} or {3,8}
    String.raw`(?:\\z|\$)`, // \z or $
    '/$',
  ].join(''),
);

const andList = new Intl.ListFormat('en-GB');
const orList = new Intl.ListFormat('en-GB', { type: 'disjunction' });

/** For example: 'Use only digits (3 to 8 characters).' */
const patternRequirementOf = (typeText: string): string | undefined => {
  const groups = simplePattern.exec(typeText)?.groups;
  if (groups === undefined) return undefined;
  const { firstClass, repeatedClass = '', quantifier, count } = groups;
  const characters = describeClass(repeatedClass);
  if (characters === undefined) return undefined;
  if (firstClass === undefined) {
    const lengthNote = count === undefined ? '' : ` (${count.replace(',', ' to ')} characters)`;
    return `Use only ${andList.format(characters)}${lengthNote}.`;
  }
  // The sentence below states no length, so it is accurate only for `*`.
  if (quantifier !== '*') return undefined;
  const firstCharacters = describeClass(firstClass);
  if (firstCharacters === undefined) return undefined;
  return `Start with ${orList.format(firstCharacters)}, and then use only ${andList.format(characters)}.`;
};

/** Turns a type's description, such as 'an integer', into an instruction. Undefined for a regular expression that is too complex. */
export const requirementOf = (typeText: string): string | undefined => {
  if (typeText.includes(' matching /')) return patternRequirementOf(typeText);
  return `Enter ${typeText.replace(/^an integer/, 'a whole number').replace(/^a string/, 'text')}.`;
};

const missingText = ({ input }: FormParameter): string =>
  input.kind === 'choice' ? 'Choose a value.' : 'Enter a value.';

export interface FormErrors {
  /** By parameter. */
  readonly fields: ReadonlyMap<string, string>;
  readonly others: readonly string[];
}

/** The errors that can be found without the servers. */
export const entryErrorsOf = (
  parameters: readonly FormParameter[],
  fieldTexts: ReadonlyMap<string, string>,
): FormErrors => {
  const fields = new Map<string, string>();
  for (const parameter of parameters) {
    const { name, input } = parameter;
    const fieldText = fieldTexts.get(name) ?? '';
    if (fieldText === '' && isRequired(parameter)) fields.set(name, missingText(parameter));
    else if (isMalformed(parameter, fieldText))
      fields.set(
        name,
        input.kind === 'lines'
          ? 'Enter one item per line, or a JSON list of strings such as ["a", "b"].'
          : 'Enter valid JSON.',
      );
  }
  return { fields, others: [] };
};

/** Points out line breaks, above all a final one, which is easy to copy by accident. */
export const lineBreakText = (text: string): string => {
  if (!text.includes('\n')) return '';
  const lines = text.replace(/\n$/, '').split('\n').length;
  return `This value has ${lines === 1 ? '1 line' : `${lines} lines`}${text.endsWith('\n') ? ', and ends with a line break' : ''}.`;
};

const fieldErrorText = (parameter: FormParameter, message: string): string => {
  if (message.startsWith('needs a value')) return missingText(parameter);
  if (!message.startsWith('must be ')) return message;
  return requirementOf(message.slice('must be '.length)) ?? 'This value does not have the expected format.';
};

/** Assigns each of the servers' problems, such as `deploy.yaml:3: parameter version: must be …`, to its field. */
export const errorsOf = (parameters: readonly FormParameter[], problems: readonly string[]): FormErrors => {
  const fields = new Map<string, string>();
  const others: string[] = [];
  for (const problemWithLocation of problems) {
    const problem = problemWithLocation.replace(/^\S+?:\d+: /, '');
    const [, name, message = ''] = /^parameter "?(\w+)"?:? (.*)$/s.exec(problem) ?? [];
    const parameter = parameters.find((one) => one.name === name);
    if (parameter === undefined) others.push(problem);
    else {
      // A list of nodes can have several typing errors.
      const texts = [fields.get(parameter.name), fieldErrorText(parameter, message)];
      fields.set(parameter.name, texts.filter((text) => text !== undefined).join('; '));
    }
  }
  return { fields, others };
};
