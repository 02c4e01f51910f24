/**
 * Reads a plan's parameter declarations, checks the arguments against them, and substitutes the values for `$name` in the steps.
 *
 * A `YamlPart` is a value in the plan file with its location; `reportProblem` records an error there and returns undefined. An
 * `Interpolated` is a string that remembers which pieces came from parameters, so that they can be quoted for a shell. `alreadyReported`
 * replaces a value whose error has been reported.
 */
import { isList } from '../../../lib/values/index.ts';
import {
  nearestName as nameSuggestion,
  knownNames,
  forMessage,
  anyType,
  parseType,
  type ParameterValue,
  type ParameterType,
} from '../model/index.ts';
import { interpolate, referencesIn } from './interpolation.ts';
import { Interpolated, isMap, alreadyReported, YamlPart, ResultReference } from './parts.ts';
import type { SecretNames } from './sensitive-parameters.ts';

/** Parameter values by name. Each is a `ParameterValue`, except that strings built by an outer plan stay `Interpolated`. */
export type Values = ReadonlyMap<string, unknown>;

interface Declaration {
  readonly part: YamlPart;
  readonly type: ParameterType;
  readonly hasDefault: boolean;
  /** Undefined also if the default is invalid, which has been reported. */
  readonly defaultValue: ParameterValue | undefined;
}

/** A `YamlPart` if an outer plan passes it to a sub-plan. Otherwise a value from the command line. */
type Argument = YamlPart | ParameterValue;

/** The arguments of a plan. */
export interface PlanArguments {
  readonly values: ReadonlyMap<string, Argument>;
  /** Where an outer plan passes the arguments. Problems are reported there, or else at the parameter's declaration. */
  readonly part?: YamlPart;
  /** The arguments that have a secret of an outer plan. */
  readonly sensitive?: SecretNames;
}

const declarationKeywords = ['type', 'default', 'description'];

const readDeclarations = (parameters: YamlPart): ReadonlyMap<string, Declaration> => {
  const declarations = new Map<string, Declaration>();
  for (const [name, field] of parameters.fields()) {
    const declaration = field.copyWith({ where: `parameter ${forMessage(name)}` });
    if (!/^[a-z][a-z0-9_]*$/.test(name)) {
      declaration.reportProblem(
        'the name must start with a lowercase letter and contain only a-z, 0-9 and _',
      );
      continue;
    }
    if (declaration.value !== null && !isMap(declaration.value)) {
      declaration.reportProblem('must be a map such as { type: String, default: blue }');
      continue;
    }
    declaration.reportUnknownKeys(declarationKeywords);
    const type = readType(declaration.field('type'));
    const defaultPart = declaration.field('default');
    const defaultValue = defaultPart && readDefault(defaultPart, type, parameters);
    declarations.set(name, { part: declaration, type, hasDefault: defaultPart !== undefined, defaultValue });
  }
  return declarations;
};

/** Returns `Any` if the type is absent or invalid. */
const readType = (part: YamlPart | undefined): ParameterType => {
  const text = part?.text();
  if (part === undefined || text === undefined) return anyType;
  const parsed = parseType(text);
  if (!parsed.ok) part.reportProblem(parsed.problem);
  return parsed.ok ? parsed.type : anyType;
};

/** The default must not refer to one of `parameters`: `$name` is not expanded there, and a shell would silently drop it. */
const readDefault = (
  part: YamlPart,
  type: ParameterType,
  parameters: YamlPart,
): ParameterValue | undefined => {
  // Searching the JSON finds the references in nested values too.
  for (const { name, written } of referencesIn(JSON.stringify(part.value)))
    if (isMap(parameters.value) && Object.hasOwn(parameters.value, name))
      part.hazard(
        `${written} is not expanded in a default: use it in the steps, or, if you mean the text itself, rename the parameter ${name}`,
      );
  return valueFromPlanFile(type, part);
};

/** A hint for a type error, because YAML reads an unquoted 2.4 as a number even if a string was meant. */
const quoteHint = (value: ParameterValue): string =>
  typeof value === 'number' || typeof value === 'boolean' ? ', and a string must be in quotes' : '';

/** Converts a value from a plan file to the type, or reports the mismatch. */
const valueFromPlanFile = (type: ParameterType, part: YamlPart): ParameterValue | undefined => {
  // An unquoted `yes` could be a string or a Boolean. An open type, such as `Any`, does not say which, so `yes` is then refused.
  const isTyped = type.isOpen !== true;
  const written = part.parameterValue(isTyped);
  if (written === undefined) return undefined;
  // `take` converts a value to the type, and returns undefined if it does not fit.
  const value = type.take(written);
  return value === undefined ? part.reportProblem(type.refusalOf(written) + quoteHint(written)) : value;
};

/** Converts a value from the command line, which is usually a string. */
const valueFromCommandLine = (
  type: ParameterType,
  argument: ParameterValue,
  location: YamlPart,
): ParameterValue | undefined => {
  const isText = typeof argument === 'string';
  if (isText && type === anyType && argument.toLowerCase() === 'false')
    return location.reportProblem(
      `${argument} would be a string, which Puppet treats as true: declare the type as Boolean or String`,
    );
  const given = isText ? type.ofText(argument) : argument;
  const value = type.take(given);
  return value === undefined ? location.reportProblem(type.refusalOf(given)) : value;
};

/**
 * Restores the `Interpolated` strings that type conversion has flattened. If an outer plan passes `curl $url` and the sub-plan runs it as a
 * command, the URL must still be quoted.
 */
const withInterpolations = (value: unknown, argument: YamlPart | undefined): unknown => {
  if (argument?.raw instanceof Interpolated) return argument.raw.text === value ? argument.raw : value;
  if (!isMap(value) || !isMap(argument?.value)) return value;
  return Object.fromEntries(
    Object.entries(value).map(([name, member]) => [name, withInterpolations(member, argument.field(name))]),
  );
};

/** Recognises a placeholder for a value that is not known yet. The type of a placeholder is not checked. */
type PlaceholderTest = (value: unknown) => boolean;

/** Converts an argument to its parameter's type. Undefined if it does not fit, which is reported. */
const valueOfArgument = (
  argument: Argument,
  type: ParameterType,
  location: YamlPart,
  isPlaceholder: PlaceholderTest,
): unknown => {
  if (argument instanceof YamlPart) {
    const value = isPlaceholder(argument.raw)
      ? argument.parameterValue(/* isTyped */ true)
      : valueFromPlanFile(type, argument);
    return value === undefined ? undefined : withInterpolations(value, argument);
  }
  return isPlaceholder(argument) ? argument : valueFromCommandLine(type, argument, location);
};

/** The value of a parameter that got no argument. Undefined if it needs one, which is reported. */
const valueWithoutArgument = (
  name: string,
  declaration: Declaration,
  callSite: YamlPart | undefined,
): ParameterValue | undefined => {
  if (declaration.hasDefault) return declaration.defaultValue;
  if (declaration.type.isOptional) return null;
  const problem = `needs a value: ${declaration.type.what}`;
  if (callSite === undefined) return declaration.part.reportProblem(problem);
  return callSite.reportProblem(`parameter ${name} ${problem}`);
};

/** The values of all parameters. A missing or invalid one is reported and omitted. */
export const valuesOf = (
  plan: YamlPart,
  { values: argumentsByName, part: callSite }: PlanArguments,
  isPlaceholder: PlaceholderTest = () => false,
): Values => {
  const parameters = plan.field('parameters');
  const declarations =
    parameters === undefined ? new Map<string, Declaration>() : readDeclarations(parameters);
  for (const name of argumentsByName.keys())
    if (!declarations.has(name))
      (callSite ?? plan).reportProblem(
        `the plan has no parameter ${forMessage(name)}: ${nameSuggestion(name, [...declarations.keys()])}`,
      );
  const values = new Map<string, unknown>();
  for (const [name, declaration] of declarations) {
    const argument = argumentsByName.get(name);
    const value =
      argument === undefined
        ? valueWithoutArgument(name, declaration, callSite)
        : valueOfArgument(argument, declaration.type, callSite ?? declaration.part, isPlaceholder);
    if (value !== undefined) values.set(name, value);
  }
  return values;
};

/** All names that the plan declares, also those without a value. */
export const namesDeclared = (plan: YamlPart): readonly string[] => {
  const value = plan.field('parameters')?.value;
  return isMap(value) ? Object.keys(value) : [];
};

/** Parses the path in `$step.PATH`. The prefix `data.` is optional, and `output` (what the step printed) is the empty path. */
export const resultPath = (text: string): readonly string[] =>
  text === 'output' ? [] : text.replace(/^data\./, '').split('.');

export const twoResultsAdvice =
  'two results cannot be compared: let each node print its own answer, as for when: role.output == leader, if need be with a task that gets the other result as a parameter';

/** A comparison whose right side is `$step.path` or `${step.path}`. Captures `step`. */
const comparisonWithResult = /^\s*[\w-]+\.[\w.-]+ *[=!]= *["']?\$\{?([\w-]+)\./;

/** A string that is only `$step.path`, such as `$build.data.url`. */
const wholeResultReference = /^\$(?<step>[a-z0-9][\w-]*)\.(?<path>[\w-]+(?:\.[\w-]+)*)$/i;
/** A string that is only `$name` or `${name}`. */
const wholeParameterReference = /^\$(?:(?<bare>[a-z][a-z0-9_]*)|\{(?<braced>[^}]*)\})$/i;

/** For the values that one step inserts. Sub-plans that each repeat their argument would otherwise multiply it without a bound. */
const insertedMebibytesMax = 16;
/** What an item of a list or map counts for, besides its text. */
const itemBytes = 64;

const sizeOf = (value: unknown): number => {
  if (typeof value === 'string') return value.length;
  if (value instanceof Interpolated) return value.text.length;
  if (!isList(value) && !isMap(value)) return 0;
  return Object.values(value).reduce<number>((sum, item) => sum + itemBytes + sizeOf(item), 0);
};

/**
 * Substitutes parameters in a value, recursively. A string that is only `$name` becomes the parameter's value, of any type; inside
 * a longer string, the value is inserted as text. If `build` is in `steps`, `$build.url` refers to that step's result.
 */
export const substitute = (
  part: YamlPart,
  values: Values,
  parameterNames: readonly string[],
  steps: ReadonlySet<unknown>,
  isPlaceholder: PlaceholderTest,
  room = { bytes: insertedMebibytesMax * 2 ** 20 },
): unknown => {
  const { value, raw } = part;
  const inMember = (member: YamlPart): unknown =>
    substitute(member, values, parameterNames, steps, isPlaceholder, room);
  if (isList(value)) return part.items().map(inMember);
  if (isMap(value)) return Object.fromEntries(part.fields().map(([name, field]) => [name, inMember(field)]));
  if (typeof value !== 'string' || !value.includes('$')) return raw;

  const { step = '', path = '' } = wholeResultReference.exec(value)?.groups ?? {};
  // A parameter takes precedence over a step with the same name.
  if (steps.has(step) && !parameterNames.includes(step)) return new ResultReference(step, resultPath(path));

  if (value.includes('$$'))
    part.reportWarning('$$ stands for a single dollar sign: write ${$} to make that clear');
  const lookUp = (name: string): unknown => {
    if (room.bytes < 0) return undefined;
    const found = lookUpOrReport(name, part, values, parameterNames, steps);
    room.bytes -= sizeOf(found);
    if (room.bytes >= 0) return found;
    return part.reportProblem(
      `with $${name}, the parameters in this step exceed ${insertedMebibytesMax} MiB: insert them less often, or send a file`,
    );
  };
  const { bare, braced } = wholeParameterReference.exec(value)?.groups ?? {};
  const parameterName = bare ?? braced;
  if (parameterName === undefined) return interpolate(part, value, lookUp, isPlaceholder);
  const parameterValue = lookUp(parameterName);
  return parameterValue === undefined ? alreadyReported : parameterValue;
};

/** The value that `${name}` stands for, or undefined. An undeclared name is reported at `part`. */
const lookUpOrReport = (
  name: string,
  part: YamlPart,
  values: Values,
  parameterNames: readonly string[],
  steps: ReadonlySet<unknown>,
): unknown => {
  if (name === '$') return '$';
  const value = values.get(name);
  if (value !== undefined) return value;
  // `valuesOf` has already reported each declared parameter without a value.
  if (parameterNames.includes(name)) return undefined;
  const [step = ''] = name.split('.');
  const compared = comparisonWithResult.exec(String(part.value))?.[1];
  if (compared?.startsWith(step) === true && steps.has(compared)) return part.reportProblem(twoResultsAdvice);
  if (steps.has(step))
    return part.reportProblem(
      `${forMessage(step)} is a step, not a parameter: its result can only be compared in when, or be the entire value of a class or task parameter, written as $${step}.output or $${step}.FIELD; for a literal dollar sign, write \${$}`,
    );
  const advice = parameterNames.length === 0 ? 'declare it in parameters' : knownNames(parameterNames);
  return part.reportProblem(
    `there is no parameter ${forMessage(name)}: ${advice}; for a literal dollar sign, write \${$}`,
  );
};
