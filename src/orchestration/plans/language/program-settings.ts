/** `run_as` and `env_vars` of a step or a check, as in Bolt. */
import { isUserName, isVariableName, jsonText, forMessage, type ProgramSettings } from '../model/index.ts';
import type { YamlPart } from './parts.ts';

/** A check inherits its step's settings, unless it sets its own. */
export const settingsOf = (part: YamlPart, inherited: ProgramSettings = {}): ProgramSettings => {
  const runAs = userOf(part.field('run_as')) ?? inherited.runAs;
  const envVars = { ...inherited.envVars, ...variablesOf(part.field('env_vars')) };
  return { ...(runAs !== undefined && { runAs }), ...(Object.keys(envVars).length > 0 && { envVars }) };
};

const userOf = (part: YamlPart | undefined): string | undefined => {
  const name = part?.text();
  if (name === undefined || isUserName(name)) return name;
  part?.reportProblem(`${forMessage(name)} is not a user name`);
  return undefined;
};

/** Values other than strings become JSON. A variable without a value, such as one from an omitted plan parameter, is not set. */
const variablesOf = (part: YamlPart | undefined): Readonly<Record<string, string>> => {
  if (part === undefined) return {};
  const variables = new Map<string, string>();
  for (const [name, field] of part.fields()) {
    if (!isVariableName(name))
      field.reportProblem(
        'a variable name must contain only letters, digits and _, and must not start with a digit',
      );
    // A variable is always a string, so an unquoted `yes` or `off` need not be refused as ambiguous.
    const value = field.parameterValue(/* isTyped */ true);
    if (value === undefined || value === null) continue;
    variables.set(name, typeof value === 'string' ? value : jsonText(value));
  }
  return Object.fromEntries(variables);
};
