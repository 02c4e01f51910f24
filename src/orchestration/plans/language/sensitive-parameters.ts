/** Follows a plan's secrets to its steps, also through sub-plans. Only a task's parameters can be encrypted. */
import { isList } from '../../../lib/values/index.ts';
import { patchTask } from '../records/index.ts';
import { referencesIn } from './interpolation.ts';
import { isMap } from './parts.ts';
import type { YamlPart } from './parts.ts';

/**
 * From the strictest. A `Sensitive` value is never stored as text. One with a file of its own is probably a password, so only a message for
 * people, such as a question, may have it. A file with all parameters has ordinary values too, so every step may use those.
 */
const origins = ['sensitive', 'file', 'params'] as const;
type Origin = (typeof origins)[number];

/** By the name of a parameter. */
export type SecretNames = ReadonlyMap<string, Origin>;

/** What the source of a plan knows about secrets. */
export interface SecretSources {
  /** The parameters of the outermost plan whose values were each read from a file or a pipe, which is how users pass a secret. */
  readonly fromFiles?: readonly string[] | undefined;
  /** Those that were read together, as with `--params @FILE`. */
  readonly fromParamsFile?: readonly string[] | undefined;
  /** The caller encrypts the secrets for the nodes. The servers cannot, so a schedule or a published plan passes every value as text. */
  readonly encryptsSecrets?: true;
}

const storedPlanAdvice = 'have the task read a file on the node, or get the value of a future';

export const isSensitiveType = (type: unknown): boolean =>
  typeof type === 'string' && /\bSensitive\b/.test(type.replaceAll(/'[^']*'|"[^"]*"|\/[^/]*\//g, ''));

/** The plan's parameters that have a secret. `inherited` are those that get one from an outer plan, if there is one. */
export const secretNamesOf = (
  plan: YamlPart,
  values: ReadonlyMap<string, unknown>,
  inherited: SecretNames | undefined,
  { fromFiles = [], fromParamsFile = [], encryptsSecrets }: SecretSources,
): SecretNames => {
  const names = new Map<string, Origin>(
    inherited ?? [
      ...fromParamsFile.map((name) => [name, 'params'] as const),
      ...fromFiles.map((name) => [name, 'file'] as const),
    ],
  );
  for (const [name, value] of values) {
    const type = plan.field('parameters')?.field(name)?.field('type');
    if (value === null) names.delete(name);
    else if (isSensitiveType(type?.value)) {
      if (encryptsSecrets === true) names.set(name, 'sensitive');
      else {
        names.delete(name);
        type
          ?.copyWith({ where: `parameter ${name}` })
          .hazard(`a schedule or a published plan cannot store a Sensitive value: ${storedPlanAdvice}`);
      }
    }
  }
  return names;
};

/** The secrets that a value refers to, at any depth. */
const secretsIn = (value: unknown, names: SecretNames): readonly string[] => {
  if (typeof value === 'string')
    return referencesIn(value).flatMap(({ name }) => (names.has(name) ? name : []));
  return isList(value) || isMap(value) ? Object.values(value).flatMap((one) => secretsIn(one, names)) : [];
};

/** The names in a step's `parameters` that get a secret. */
const secretArguments = (written: YamlPart, step: YamlPart, names: SecretNames): SecretNames => {
  const before = written.field('parameters');
  const after = step.field('parameters')?.value;
  const found = new Map<string, Origin>();
  if (before === undefined || !isMap(after)) return found;
  for (const argument of Object.keys(after)) {
    // With `parameters: $all`, one reference supplies every argument.
    const used = secretsIn(isMap(before.value) ? before.field(argument)?.value : before.value, names);
    const strictest = origins.find((origin) => used.some((name) => names.get(name) === origin));
    if (strictest !== undefined) found.set(argument, strictest);
  }
  return found;
};

/** The keywords that give a value to a program or a class, as one would give it a password. */
const inputKeywords: ReadonlySet<string> = new Set([
  'command',
  'arguments',
  'env_vars',
  'apply',
  'parameters',
  'check',
]);

const reportStoredSecrets = (keyword: string, field: YamlPart, names: SecretNames): void => {
  for (const name of secretsIn(field.value, names))
    if (names.get(name) === 'sensitive')
      field.hazard(
        `$${name} is Sensitive, but would be stored as text for everyone who can read the run: pass it to a task in parameters, which encrypts it`,
      );
    else if (names.get(name) === 'file' && inputKeywords.has(keyword))
      field.hazard(
        `$${name} comes from a file, but would be stored as text for everyone who can read the run: pass it to a task in parameters, which encrypts it; if it is no secret, give it on the command line, as with "$(cat FILE)"`,
      );
    else if (inputKeywords.has(keyword))
      field.reportWarning(
        `$${name} comes from --params, and is stored as text for everyone who can read the run: if it is a secret, pass it to a task`,
      );
};

/**
 * Returns the arguments that a task must get encrypted, or that a sub-plan inherits as secrets, and reports the other uses of secrets.
 * `written` is the step before the substitution, and `step` after it.
 */
export const followSecrets = (
  written: YamlPart,
  step: YamlPart,
  names: SecretNames,
  { encryptsSecrets }: SecretSources,
): SecretNames => {
  if (names.size === 0) return names;
  const task = step.field('task')?.value;
  const passesSecrets = task !== undefined || step.field('plan') !== undefined;
  for (const [keyword, field] of written.fields())
    if (keyword !== 'parameters' || !passesSecrets) reportStoredSecrets(keyword, field, names);
  const found = secretArguments(written, step, names);
  if (task === undefined) return found;
  // No parameter of the built-in patch task is a secret, wherever its value comes from.
  const secrets = new Map([...found].filter(([, origin]) => task !== patchTask || origin === 'sensitive'));
  if (encryptsSecrets === true) return secrets;
  for (const name of secrets.keys())
    written
      .field('parameters')
      ?.hazard(
        `${name} gets a value from a file, which a schedule or a published plan cannot encrypt: ${storedPlanAdvice}; if it is no secret, give it on the command line`,
      );
  return new Map();
};
