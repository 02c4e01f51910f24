/** Turns the fields of a plan's start form into parameters, and back. */
import type { RunParameter } from '../../models/index.ts';

export interface FormParameter {
  readonly name: string;
  readonly description?: string;
  readonly default?: unknown;
  readonly input: {
    readonly kind: 'choice' | 'number' | 'text' | 'lines' | 'json';
    readonly choices?: readonly unknown[];
    /** The type in words, such as 'an integer'. */
    readonly what: string;
    readonly isOptional: boolean;
  };
}

export const valueText = (value: unknown): string =>
  typeof value === 'string' ? value : JSON.stringify(value);

export const isRequired = (parameter: FormParameter): boolean =>
  !('default' in parameter) && !parameter.input.isOptional;

const parsedJson = (text: string): unknown => {
  try {
    return JSON.parse(text);
  } catch {
    return undefined;
  }
};

const isListOfStrings = (value: unknown): value is readonly string[] =>
  Array.isArray(value) && value.every((item) => typeof item === 'string');

/** A line that is a list or part of one: `[`, `["a",`, `[a, b]` or `"a", "b"`. An IPv6 address such as `[::1]` is none. */
const listSyntax = /^(?:\[$|\[\s*["']|\[(?![\da-f.]*:[\da-f:.]*\]$).*\]$|["'][^"']*["']\s*,)/i;

/** Reads one item per line, or a JSON list. Undefined for any other way to write a list, which would arrive as one item. */
const listOf = (fieldText: string): readonly string[] | undefined => {
  const json = parsedJson(fieldText);
  if (isListOfStrings(json)) return json;
  const lines = fieldText.split('\n').map((line) => line.trim());
  return lines.some((line) => listSyntax.test(line)) ? undefined : lines.filter((line) => line !== '');
};

/** The value to send for a field's text, or undefined if it has none. The servers convert strings to the declared types. */
const valueOfField = (parameter: FormParameter, fieldText: string): unknown => {
  const { kind, choices } = parameter.input;
  // A choice field holds the index of the chosen value.
  if (kind === 'choice') return choices?.[Number(fieldText)];
  if (kind === 'lines') return listOf(fieldText);
  if (kind !== 'text') return fieldText.trim();
  // A parameter without a type would keep JSON as a string, although the field shows its default as JSON.
  const showsJson = typeof parameter.default === 'object' && parameter.default !== null;
  return showsJson && /^\s*[[{]/.test(fieldText) ? parsedJson(fieldText) : fieldText;
};

/** Whether the text looks like JSON for a value of this field, but is not. */
export const isMalformed = (parameter: FormParameter, fieldText: string): boolean =>
  fieldText !== '' && valueOfField(parameter, fieldText) === undefined;

/** Builds the request's parameters from the fields' texts, by name. Empty fields are omitted. */
export const parametersOf = (
  parameters: readonly FormParameter[],
  fieldTexts: ReadonlyMap<string, string>,
): Record<string, unknown> => {
  const values = new Map<string, unknown>();
  for (const parameter of parameters) {
    const fieldText = fieldTexts.get(parameter.name) ?? '';
    if (fieldText !== '') values.set(parameter.name, valueOfField(parameter, fieldText));
  }
  return Object.fromEntries(values);
};

/** Converts a JSON list of strings to one item per line. It stays JSON if the lines would be read as another list. */
const linesOf = (text: string): string | undefined => {
  const list = parsedJson(text);
  if (!isListOfStrings(list)) return undefined;
  const lines = list.join('\n');
  return lines !== '' && JSON.stringify(listOf(lines)) === JSON.stringify(list) ? lines : text;
};

/** What to put into a field so that it yields the value that is displayed as `text`. Undefined if the field cannot hold exactly that. */
const fieldTextOf = ({ kind, choices = [] }: FormParameter['input'], text: string): string | undefined => {
  // The page receives invisible characters as escapes, so such a string is not the original value.
  if (text.includes('\\u{')) return undefined;
  if (kind === 'choice') {
    const index = choices.findIndex((choice) => valueText(choice) === text);
    return index < 0 ? undefined : String(index);
  }
  if (kind === 'lines') return linesOf(text);
  if (kind === 'number') return Number.isFinite(Number(text)) ? text : undefined;
  return text;
};

export interface FormContent {
  /** The fields' texts, by name. */
  readonly inputs: ReadonlyMap<string, string>;
  /** The names of earlier values that do not fit the plan's present form. */
  readonly dropped: readonly string[];
}

/** Moves entries from the form of one version of a plan to that of another. */
export const carriedOver = (
  from: readonly FormParameter[],
  fieldTexts: ReadonlyMap<string, string>,
  to: readonly FormParameter[],
): FormContent => {
  const inputs = new Map<string, string>();
  const filled = from.filter(({ name }) => (fieldTexts.get(name) ?? '') !== '');
  for (const { name, input: before } of filled) {
    const after = to.find((candidate) => candidate.name === name)?.input;
    if (after?.kind !== before.kind) continue;
    const text = fieldTexts.get(name) ?? '';
    // The same index may now be another choice.
    const fieldText =
      before.kind === 'choice' ? fieldTextOf(after, valueText(before.choices?.[Number(text)])) : text;
    if (fieldText !== undefined) inputs.set(name, fieldText);
  }
  return { inputs, dropped: filled.map(({ name }) => name).filter((name) => !inputs.has(name)) };
};

const defaultTextsOf = (parameters: readonly FormParameter[]): ReadonlyMap<string, string> =>
  new Map(parameters.flatMap((one) => ('default' in one ? [[one.name, valueText(one.default)]] : [])));

/** The names of the earlier values that differ from today's defaults. A run does not record whether they were typed, or the defaults then. */
export const overriddenDefaults = (
  parameters: readonly FormParameter[],
  recorded: readonly RunParameter[],
): readonly string[] => {
  const defaults = defaultTextsOf(parameters);
  return recorded.flatMap(({ name, text }) => ((defaults.get(name) ?? text) === text ? [] : name));
};

/** Fills the form with an earlier run's values, except for a default, and for the parameters that the plan fixes. */
export const inputsOf = (
  parameters: readonly FormParameter[],
  recorded: readonly RunParameter[],
  fixed: Readonly<Record<string, unknown>> = {},
): FormContent => {
  const defaults = defaultTextsOf(parameters);
  const earlier = recorded.filter(
    ({ name, text }) => !Object.hasOwn(fixed, name) && defaults.get(name) !== text,
  );
  const inputs = new Map<string, string>();
  for (const { name, text } of earlier) {
    const parameter = parameters.find((candidate) => candidate.name === name);
    if (parameter === undefined) continue;
    const fieldText = fieldTextOf(parameter.input, text);
    // An empty value does not fit either, because an empty field is not sent.
    if (fieldText !== undefined && fieldText !== '') inputs.set(name, fieldText);
  }
  const dropped = earlier.map(({ name }) => name).filter((name) => !inputs.has(name));
  return { inputs, dropped };
};
