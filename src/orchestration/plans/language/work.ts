/**
 * Reads a step's action, such as `apply` or `task`, into the work for its targets.
 *
 * A `YamlPart` is a value in the plan file. Its `reportProblem` records an error at that line, and returns undefined.
 */
import {
  defaultBackWithinMs,
  isClassName,
  isClassParameter,
  isEnvironment,
  isServiceName,
  isTag,
  jsonText,
  WholeFloat,
  forMessage,
  type ValueBinding,
  type ParameterValue,
  type ClassSection,
  type ProgramSettings,
  type RebootWork,
  type ScriptWork,
  type Work,
} from '../model/index.ts';
import {
  taskValues,
  withSecrets,
  patchTask,
  taskWorkOf,
  type TaskValues,
  type KnownTask,
} from '../records/index.ts';
import { Interpolated, isMap, ResultReference } from './parts.ts';
import type { YamlPart } from './parts.ts';
import type { SecretNames } from './sensitive-parameters.ts';
import { shellLine } from './shell-line.ts';

/** The compiler's callbacks: lookups of scripts and tasks, which return a string for an error, and collectors of special parameters. */
export interface Programs {
  /** The script's name and checksum. `file` is relative to the plan. */
  readonly scriptOf: (file: string) => Pick<ScriptWork, 'name' | 'sum'> | string;
  readonly taskOf: (name: string) => KnownTask | string;
  /** The parameters that get a secret of the plan, whether or not the task marks them as sensitive. */
  readonly secretNames: SecretNames;
  /** Receives a task's sensitive parameters, which must not be stored in the plan. */
  readonly keepSecret: (work: Work, parameters: TaskValues['secrets']) => void;
  /** Receives each parameter whose value comes from an earlier step's result. */
  readonly keepValue: (value: ValueBinding) => void;
}

/** Passes each parameter that refers to an earlier step's result to `keepValue`, and returns the remaining, literal parameters. */
const extractResultReferences = (
  parameters: YamlPart | undefined,
  keepValue: Programs['keepValue'],
): YamlPart | undefined => {
  if (parameters === undefined || !isMap(parameters.value)) return parameters;
  const literals: Record<string, unknown> = {};
  for (const [parameter, { value, raw }] of parameters.fields())
    if (value instanceof ResultReference) keepValue({ parameter, step: value.step, path: value.path });
    else literals[parameter] = raw;
  return parameters.copyWith({ value: literals });
};

/** `apply: ntp`, or a list of classes that are applied in order, such as `apply: [ntp, { nginx: { port: 80 } }]`. */
export const applyWork = (
  apply: YamlPart,
  parameters: YamlPart | undefined,
  keepValue?: Programs['keepValue'],
): Work | undefined => {
  const items = apply.items();
  if (items.length === 0) return apply.reportProblem('is empty: list at least one class');
  if (parameters !== undefined && items.length > 1)
    parameters.reportProblem(
      "applies only to a single class: write each class's parameters after its name, as - NAME: { … }",
    );
  const literals = keepValue === undefined ? parameters : extractResultReferences(parameters, keepValue);
  const sections = items.flatMap((item) => readClassItem(item, literals) ?? []);
  return { kind: 'apply', sections };
};

const readClassItem = (item: YamlPart, parameters: YamlPart | undefined): ClassSection | undefined => {
  if (!isMap(item.value)) {
    const name = item.text();
    return name === undefined ? undefined : classSection(item, name, parameters);
  }
  const [first, ...others] = item.fields();
  if (first === undefined || others.length > 0)
    return item.reportProblem('each item must be one class: a name, or NAME: { parameter: value }');
  const [name, inlineParameters] = first;
  if (parameters !== undefined)
    return parameters.reportProblem('the class already has parameters after its name');
  return classSection(item, name, inlineParameters);
};

const classSection = (
  item: YamlPart,
  name: string,
  parameters: YamlPart | undefined,
): ClassSection | undefined => {
  if (!isClassName(name))
    return item.reportProblem(`${forMessage(name)} is not a valid class name, such as profile::shop`);
  const fields = parameters === undefined || parameters.value === null ? [] : parameters.fields();
  for (const [parameter, field] of fields)
    if (!isClassParameter(parameter))
      field.reportProblem(`${forMessage(parameter)} is not a valid name for a class parameter`);
  return {
    kind: 'class',
    name,
    parameters: Object.fromEntries(
      fields.map(([parameter, field]) => [parameter, field.parameterValue() ?? null]),
    ),
  };
};

/** `agent: true`, or a map with tags and an environment. */
export const agentWork = (agent: YamlPart): Work | undefined => {
  if (agent.value === true) return { kind: 'agent', tags: [] };
  if (!isMap(agent.value)) return agent.reportProblem('must be true, or a map with tags and environment');
  agent.reportUnknownKeys(['tags', 'environment']);
  const tags = agent.field('tags');
  const environment = agent.field('environment');
  const name = environment?.text();
  for (const tag of tags?.texts() ?? [])
    if (!isTag(tag)) tags?.reportProblem(`${forMessage(tag)} is not a valid Puppet tag`);
  if (name !== undefined && !isEnvironment(name))
    environment?.reportProblem(`${forMessage(name)} is not a valid environment name`);
  return { kind: 'agent', tags: tags?.texts() ?? [], ...(name !== undefined && { environment: name }) };
};

/** A line for the shell. */
export const commandWork = (command: YamlPart, settings: ProgramSettings): Work | undefined => {
  const text = command.text();
  if (text === undefined) return undefined;
  // If plan parameters are interpolated into the command, `shellLine` inserts their values safely, or reports a problem.
  const line = command.raw instanceof Interpolated ? shellLine(command.raw, command) : text;
  return line === undefined ? undefined : { kind: 'command', command: line, ...settings };
};

/** A `WholeFloat` is an object, but stands for a number such as 4.0. */
const isNullOrCollection = (value: ParameterValue | undefined): boolean =>
  value === null || (typeof value === 'object' && !(value instanceof WholeFloat));

/** Numbers and Booleans are given to the script as they are written. */
const readScriptArguments = (items: readonly YamlPart[]): string[] => {
  // All arguments become strings, so an unquoted `yes` is not ambiguous here.
  const parsed = items.map((item) => ({ item, value: item.parameterValue(/* isTyped */ true) }));
  for (const { item, value } of parsed)
    if (isNullOrCollection(value)) item.reportProblem('each script argument must be a string or a number');
  return parsed.map(({ value }) => (typeof value === 'string' ? value : jsonText(value)));
};

export const scriptWork = (
  script: YamlPart,
  scriptArguments: YamlPart | undefined,
  { scriptOf }: Programs,
  settings: ProgramSettings,
): Work | undefined => {
  const file = script.text();
  if (file === undefined) return undefined;
  const found = scriptOf(file);
  if (typeof found === 'string') return script.reportProblem(found);
  const texts = readScriptArguments(scriptArguments?.items() ?? []);
  return { kind: 'script', ...found, arguments: texts, ...settings };
};

/** Undefined if a value is invalid. All invalid values are reported. */
const readTaskParameters = (
  taskName: string,
  parameters: YamlPart | undefined,
): Record<string, ParameterValue> | undefined => {
  const entries: [string, ParameterValue][] = [];
  let areAllValid = true;
  for (const [parameter, field] of parameters?.fields() ?? []) {
    const value = field.parameterValue();
    // Omit unset parameters of the built-in patch task: a relay compiles a signed plan itself, and must get the same work.
    if (taskName === patchTask && value === null) continue;
    if (value === undefined) areAllValid = false;
    else entries.push([parameter, value]);
  }
  return areAllValid ? Object.fromEntries(entries) : undefined;
};

export const taskWork = (
  task: YamlPart,
  allParameters: YamlPart | undefined,
  { taskOf, secretNames, keepSecret, keepValue }: Programs,
  { runAs, parallel }: ProgramSettings,
): Work | undefined => {
  const name = task.text();
  if (name === undefined) return undefined;
  const knownTask = taskOf(name);
  if (typeof knownTask === 'string') return task.reportProblem(knownTask);
  const metadata = knownTask.facts;

  /** The parameters that get their values from an earlier step's result, when the plan runs. */
  const deferredNames: string[] = [];
  const literals = extractResultReferences(allParameters, (reference) => {
    deferredNames.push(reference.parameter);
    keepValue(reference);
  });
  const literalValues = readTaskParameters(name, literals);
  if (literalValues === undefined) return undefined;

  // Check the parameters against the metadata, and separate the sensitive ones.
  const checked = taskValues(metadata, literalValues, deferredNames);
  const { parameters, secrets, problems, warnings } = withSecrets(checked, (one) => secretNames.has(one));
  for (const problem of problems) (literals ?? task).reportProblem(problem);
  for (const warning of warnings) (literals ?? task).reportWarning(warning);
  const exposedSecret = deferredNames.find((parameter) => metadata.parameters?.get(parameter)?.isSensitive);
  if (exposedSecret !== undefined)
    allParameters?.reportProblem(
      `${exposedSecret} is sensitive, but a step's result is visible to everyone who can read the run`,
    );

  const work = {
    ...taskWorkOf(knownTask, parameters),
    ...(runAs !== undefined && { runAs }),
    ...(parallel && { parallel }),
  };
  if (Object.keys(secrets).length > 0) keepSecret(work, secrets);
  return work;
};

/** `reboot: true`, `reboot: if_required`, or a map of options. */
export const rebootWork = (reboot: YamlPart): RebootWork | undefined => {
  const defaults = { kind: 'reboot', backWithinMs: defaultBackWithinMs } as const;
  if (reboot.value === true) return defaults;
  if (reboot.value === 'if_required') return { ...defaults, ifRequired: true };
  if (!isMap(reboot.value))
    return reboot.reportProblem(
      'must be true, if_required, or a map with message, back_within and if_required',
    );
  reboot.reportUnknownKeys(['message', 'back_within', 'if_required']);
  const message = reboot.field('message')?.text();
  return {
    ...defaults,
    ...(message !== undefined && { message }),
    backWithinMs: reboot.field('back_within')?.duration(/* minMs */ 1) ?? defaultBackWithinMs,
    ...(reboot.field('if_required')?.flag() === true && { ifRequired: true }),
  };
};

/** `restart: nginx`, or `restart: relay` for the relay itself. */
export const restartWork = (restart: YamlPart): Work | undefined => {
  const service = restart.text();
  if (service === undefined) return undefined;
  if (service === 'relay') return { kind: 'restart' };
  return isServiceName(service)
    ? { kind: 'restart', service }
    : restart.reportProblem(`${forMessage(service)} is not a valid service name, such as nginx`);
};
