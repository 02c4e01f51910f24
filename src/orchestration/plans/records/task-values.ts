/**
 * Parses the values of a Puppet task's parameters, applies defaults, and checks the types, as Bolt does.
 *
 * A task may declare a type that cannot be fully checked here. The parameter's `unchecked` then has the reason.
 */
import {
  nearestName as nameSuggestion,
  forMessage,
  jsonText,
  readTaskJson,
  type ParameterValue,
} from '../model/index.ts';
import type { TaskFacts, TaskParameter } from './task-metadata.ts';

export interface TaskValues {
  readonly problems: readonly string[];
  /** About values whose type could not be checked. */
  readonly warnings: readonly string[];
  readonly parameters: Readonly<Record<string, ParameterValue>>;
  /** The values of sensitive parameters, which only the nodes may read. They are not in `parameters`. */
  readonly secrets: Readonly<Record<string, ParameterValue>>;
}

/** Reads `name=text` from a command line as JSON or as a string, by type: `80` is 80 for an Integer, and '80' for a String. */
export const valueOfText = (parameter: TaskParameter | undefined, text: string): ParameterValue => {
  const json = readTaskJson(text);
  if (json === undefined) return text;
  if (parameter === undefined) return json;
  const { type } = parameter;
  if (parameter.unchecked !== undefined) {
    // 644 could be a port or a file mode. `ofText` keeps it a string if the type allows one. Users can force a number with `name:=644`.
    const isNumber = /^[-\d]/.test(jsonText(json));
    return isNumber ? type.ofText(text) : json;
  }
  if (type.fits(json)) return json;
  if (type.fits(text)) return text;
  // Neither form fits. JSON other than null may still be converted later, such as 4 to a Float.
  return json ?? text;
};

/** A default also replaces an explicit null. */
const valueOrDefault = (
  { byDefault }: TaskParameter,
  value: ParameterValue | undefined,
): ParameterValue | undefined => {
  if (byDefault === undefined) return value;
  return value ?? byDefault;
};

/** Converts the value to the parameter's type. Undefined if it does not fit. */
const convertToType = (parameter: TaskParameter, value: ParameterValue): ParameterValue | undefined => {
  // A type that cannot be checked may be optional, so null is accepted.
  if (value === null && parameter.unchecked !== undefined) return null;
  return parameter.type.take(value);
};

/** `deferred` lists parameters that get their value from an earlier step when the plan runs. */
export const taskValues = (
  { name: task, parameters: declarations }: TaskFacts,
  inputs: Readonly<Record<string, ParameterValue>>,
  deferred: readonly string[] = [],
): TaskValues => {
  // A task that declares no parameters in its metadata accepts any.
  if (declarations === undefined) return { problems: [], warnings: [], parameters: inputs, secrets: {} };
  const problems: string[] = [];
  const warnings: string[] = [];
  const parameters: Record<string, ParameterValue> = {};
  const secrets: Record<string, ParameterValue> = {};
  for (const name of [...Object.keys(inputs), ...deferred])
    if (!declarations.has(name))
      problems.push(
        `the task ${task} has no parameter ${forMessage(name)}: ${nameSuggestion(name, [...declarations.keys()])}`,
      );

  for (const [name, parameter] of declarations) {
    const { type, isSensitive, unchecked: whyUnchecked } = parameter;
    const subject = `the parameter ${name} of ${task}`;
    const input = Object.hasOwn(inputs, name) ? inputs[name] : undefined;
    const hasInput = input !== undefined && input !== null;
    if (hasInput && whyUnchecked !== undefined)
      warnings.push(`${subject} is not fully checked: ${whyUnchecked}`);

    const value = valueOrDefault(parameter, input);
    if (value === undefined) {
      if (type.isOptional || deferred.includes(name)) continue;
      const hint = whyUnchecked === undefined ? '' : ` (${whyUnchecked}; give null if it is optional)`;
      problems.push(`${subject} needs a value: ${type.what}${hint}`);
      continue;
    }

    const typedValue = convertToType(parameter, value);
    if (typedValue === undefined) problems.push(`${subject} ${type.refusalOf(value)}`);
    else if (isSensitive) secrets[name] = typedValue;
    else parameters[name] = typedValue;
  }
  return { problems, warnings, parameters, secrets };
};

/** Treats further parameters as sensitive. Most tasks do not mark their passwords, because in Bolt the mark only concerns the operator's log. */
export const withSecrets = (values: TaskValues, isSecret: (name: string) => boolean): TaskValues => {
  const entries = Object.entries(values.parameters);
  return {
    ...values,
    parameters: Object.fromEntries(entries.filter(([name]) => !isSecret(name))),
    secrets: { ...values.secrets, ...Object.fromEntries(entries.filter(([name]) => isSecret(name))) },
  };
};
