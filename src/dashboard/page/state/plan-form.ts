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

/** The value to send for a field's text. The servers convert strings to the declared types. */
const valueOfField = ({ kind, choices }: FormParameter['input'], fieldText: string): unknown => {
  if (kind === 'text') return fieldText;
  // A choice field holds the index of the chosen value.
  if (kind === 'choice') return choices?.[Number(fieldText)];
  if (kind === 'lines') {
    const lines = fieldText.split('\n').map((line) => line.trim());
    return lines.filter((line) => line !== '');
  }
  return fieldText.trim();
};

/** Builds the request's parameters from the fields' texts, by name. Empty fields are omitted. */
export const parametersOf = (
  parameters: readonly FormParameter[],
  fieldTexts: ReadonlyMap<string, string>,
): Record<string, unknown> => {
  const values = new Map<string, unknown>();
  for (const { name, input } of parameters) {
    const fieldText = fieldTexts.get(name) ?? '';
    if (fieldText !== '') values.set(name, valueOfField(input, fieldText));
  }
  return Object.fromEntries(values);
};

/** Converts a JSON list of strings to one item per line. Undefined if an item is empty, has several lines, or would be trimmed. */
const linesOf = (text: string): string | undefined => {
  try {
    const list: unknown = JSON.parse(text);
    const isLine = (item: unknown): boolean => typeof item === 'string' && /^\S(.*\S)?$/.test(item);
    return Array.isArray(list) && list.every(isLine) ? list.join('\n') : undefined;
  } catch {
    return undefined;
  }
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
  return kind === 'text' && text.includes('\n') ? undefined : text;
};

/** Fills the form with an earlier run's values. `dropped` names those that do not fit the plan's present form. */
export const inputsOf = (
  parameters: readonly FormParameter[],
  earlier: readonly RunParameter[],
): { readonly inputs: ReadonlyMap<string, string>; readonly dropped: readonly string[] } => {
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
