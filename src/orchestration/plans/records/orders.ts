/** The JSON of orders, of their results, and of what a relay says about its node. */
import { FuturestoreError, limits } from '../../../protocol/index.ts';
import { isSegment } from '../../../protocol/scopes/index.ts';
import { catalogValuesOf } from './catalog-values.ts';
import {
  isClassName,
  isClassParameter,
  isEnvironment,
  isFileName,
  isModuleFile,
  isServiceName,
  isTag,
  isTaskName,
  isTaskParameter,
  isUserName,
  isVariableName,
} from '../names.ts';
import { outcomes, taskInputs } from '../order.ts';
import { jsonText } from '../parameter-values.ts';
import type {
  CatalogSection,
  ClassSection,
  NodeCard,
  Order,
  OrderOutput,
  OrderResult,
  OutputPart,
  OwnSchedule,
  PackageFacts,
  ProgramSettings,
  ProgramWork,
  Sent,
  SignedText,
  SignedWork,
  StoredPackage,
  TaskProgram,
  TaskWork,
  Work,
} from '../order.ts';
import {
  dataOf,
  exactDataOf,
  Fields,
  integerFrom,
  listOf,
  oneOf,
  onlyKnownFields,
  readJson,
  recordOf,
  refuse,
  textOf,
  yesOrNoOf,
} from './json-fields.ts';
import type { Json, Read, ReadField } from './json-fields.ts';

export const recordContentType = 'application/json';

/**
 * The end of the run's window, in cluster time, is a parameter of the order's content type. As a field, it would make older relays and
 * servers refuse the order.
 */
export const orderContentType = (windowEndMs: number | undefined): string =>
  windowEndMs === undefined ? recordContentType : `${recordContentType}; window-end=${windowEndMs}`;

export const windowEndOf = (contentType: string): number | undefined => {
  const digits = /; window-end=(\d+)$/.exec(contentType)?.[1];
  return digits === undefined ? undefined : Number(digits);
};

export const workKinds = [
  'apply',
  'agent',
  'restart',
  'reboot',
  'update',
  'command',
  'script',
  'task',
] as const satisfies readonly Work['kind'][];

/**
 * An order is refused as a whole if it has an unknown field. A node must never carry out an order without the restriction that a
 * newer version has written into it.
 */
export const readOrder = (value: Uint8Array): Read<Order> =>
  readJson(value, 'the order', limits.valueBytesMax, orderOf);

/** Throws INVALID_ARGUMENT if no node would accept it. */
export const writeOrder = (order: Order): Uint8Array => written('order', order, readOrder);

/** Newer versions may add fields to a result, so unknown ones are ignored. */
export const readOrderResult = (value: Uint8Array): Read<OrderResult> =>
  readJson(value, 'the result', limits.valueBytesMax, resultOf);

export const writeOrderResult = (result: OrderResult): Uint8Array =>
  written('result', result, readOrderResult);

export const readOutputPart = (value: Uint8Array): Read<OutputPart> =>
  readJson(value, 'the output', limits.valueBytesMax, outputPartIn);

export const writeOutputPart = (part: OutputPart): Uint8Array => written('output', part, readOutputPart);

/** Newer versions may add fields to a card, and kinds of orders. What is unknown is ignored. */
export const readNodeCard = (value: Uint8Array): Read<NodeCard> =>
  readJson(value, 'the card', limits.valueBytesMax, cardOf);

export const writeNodeCard = (card: NodeCard): Uint8Array => written('card', card, readNodeCard);

/** What the signature of an update says about the package. */
export const readPackageFacts = (text: string): Read<PackageFacts> =>
  readJson(text, 'the update', limits.valueBytesMax, packageFactsOf);

/** What the signature of an encrypted catalog says about the package. */
export const readStoredPackage = (text: string): Read<StoredPackage> =>
  readJson(text, 'the place of the catalog', limits.valueBytesMax, storedPackageOf);

/** Of the files and the sensitive parameters of a script or a task, as JSON. Nobody need have signed them. */
export const sentBytesMax = 16 * 1024 * 1024;

/** When it is decrypted. */
export const readSent = (text: string): Read<Sent> => readJson(text, 'what was sent', Infinity, sentOf);

/** See `sentModesName`. */
export const readSentModes = (value: Uint8Array): Read<Readonly<Record<string, number>>> =>
  readJson(value, 'the modes of the files', sentBytesMax, recordOf(integerFrom(0)));

/** The text of a signature. */
export const readSignedWork = (text: string): Read<SignedWork> =>
  readJson(text, 'the signed text', limits.valueBytesMax, signedWorkOf);

/** What an operator signs of a command, a script or a task: all of it, in the one way in which it is written here. */
export const programText = (program: ProgramWork): string => {
  const { signed: _, ...work } = program;
  const read = readJson(jsonText(work), 'the work', limits.valueBytesMax, workOf);
  if (!read.ok) throw new FuturestoreError('INVALID_ARGUMENT', `The work is refused: ${read.problem}`);
  return jsonText(read.value);
};

export function written<T>(what: string, record: T, read: (value: Uint8Array) => Read<T>): Uint8Array {
  const value = new TextEncoder().encode(jsonText(record));
  const again = read(value);
  if (!again.ok) throw new FuturestoreError('INVALID_ARGUMENT', `The ${what} is refused: ${again.problem}`);
  return value;
}

const orderOf = onlyKnownFields((fields): Order => ({
  work: fields.get('work', workOf),
  noop: fields.get('noop', yesOrNoOf),
  beginByMs: fields.get('beginByMs', integerFrom(0)),
  timeoutMs: fields.get('timeoutMs', integerFrom(1)),
  purpose: fields.get('purpose', textOf),
}));

const onlyCompileIn = (fields: Fields): { readonly onlyCompile?: true } =>
  fields.optional('onlyCompile', yesOrNoOf) === true ? { onlyCompile: true } : {};

/** Also for plans, whose steps have the same work. */
export const workOf = onlyKnownFields((fields): Work => {
  const kind = fields.get('kind', oneOf(workKinds));
  switch (kind) {
    case 'apply':
      return {
        kind,
        sections: fields.get('sections', listOf(sectionOf, 1)),
        ...fields.given('environment', environmentOf),
        ...onlyCompileIn(fields),
      };
    case 'agent':
      return {
        kind,
        tags: fields.get('tags', listOf(tagOf)),
        ...fields.given('environment', environmentOf),
        ...onlyCompileIn(fields),
      };
    case 'reboot':
      return {
        kind,
        ...fields.given('message', argumentOf),
        backWithinMs: fields.get('backWithinMs', integerFrom(1)),
        ...(fields.optional('ifRequired', yesOrNoOf) === true && { ifRequired: true }),
      };
    case 'update':
      return { kind, signed: fields.get('signed', signedTextOf) };
    case 'command':
      return {
        kind,
        command: fields.get('command', argumentOf),
        ...settingsIn(fields),
        ...fields.given('signed', signedTextOf),
      };
    case 'script':
      return {
        kind,
        name: fields.get('name', fileNameOf),
        arguments: fields.get('arguments', listOf(argumentOf)),
        sum: fields.get('sum', digestOf),
        ...settingsIn(fields),
        ...fields.given('sent', storedPackageOf),
        ...fields.given('signed', signedTextOf),
      };
    case 'task':
      return taskOf(fields);
    default:
      return { kind, ...fields.given('service', serviceOf) };
  }
});

function settingsIn(fields: Fields): ProgramSettings {
  return { ...fields.given('runAs', userOf), ...fields.given('envVars', variablesOf) };
}

function variablesOf(place: string, json: Json): Readonly<Record<string, string>> {
  const variables = recordOf(argumentOf)(place, json);
  return Object.keys(variables).every(isVariableName)
    ? variables
    : refuse(place, 'must have names of environment variables');
}

function taskOf(fields: Fields): TaskWork {
  return {
    kind: 'task',
    name: fields.get('name', taskNameOf),
    parameters: fields.get('parameters', taskParametersOf),
    programs: fields.get('programs', listOf(taskProgramOf, 1)),
    sums: fields.get('sums', sumsOf),
    ...fields.given('runAs', userOf),
    ...(fields.optional('supportsNoop', yesOrNoOf) === true && { supportsNoop: true }),
    ...fields.given('sent', storedPackageOf),
    ...fields.given('signed', signedTextOf),
  };
}

const taskProgramOf = onlyKnownFields((fields): TaskProgram => ({
  file: fields.get('file', moduleFileOf),
  needs: fields.get('needs', listOf(textOf)),
  input: fields.get('input', oneOf(taskInputs)),
  files: fields.get('files', listOf(moduleFileOf)),
}));

/** They become names of variables, and metaparameters begin with `_`. */
function taskParametersOf(place: string, json: Json): TaskWork['parameters'] {
  const parameters = recordOf(exactDataOf)(place, json);
  const wrong = Object.keys(parameters).find((name) => !isTaskParameter(name));
  return wrong === undefined
    ? parameters
    : refuse(place, `must have names of parameters of tasks, not ${JSON.stringify(wrong.slice(0, 80))}`);
}

function sumsOf(place: string, json: Json): TaskWork['sums'] {
  const sums = recordOf(digestOf)(place, json);
  for (const file of Object.keys(sums)) moduleFileOf(place, file);
  return sums;
}

const sentOf = onlyKnownFields((fields): Sent => ({
  files: fields.get('files', recordOf(textOf)),
  ...fields.given('parameters', taskParametersOf),
}));

const sectionOf = onlyKnownFields((fields): ClassSection | CatalogSection => {
  const kind = fields.get('kind', oneOf(['class', 'catalog']));
  if (kind === 'catalog') return { kind, signed: fields.get('signed', signedTextOf) };
  return {
    kind,
    name: fields.get('name', classNameOf),
    parameters: fields.get('parameters', parametersOf),
  };
});

function parametersOf(place: string, json: Json): ClassSection['parameters'] {
  const parameters = recordOf(dataOf)(place, json);
  for (const name of Object.keys(parameters))
    if (!isClassParameter(name))
      refuse(place, `must have names of Puppet's parameters, not ${JSON.stringify(name.slice(0, 80))}`);
  return parameters;
}

const signedTextOf = onlyKnownFields((fields): SignedText => ({
  text: fields.get('text', textOf),
  key: fields.get('key', textOf),
  signature: fields.get('signature', textOf),
}));

const signedWorkOf = onlyKnownFields((fields): SignedWork => ({
  kind: fields.get('kind', oneOf(['catalog', 'encrypted_catalog', 'update', 'program'])),
  nodes: fields.get('nodes', listOf(textOf, 1)),
  ...(fields.optional('noop', yesOrNoOf) === true && { noop: true }),
  untilMs: fields.get('untilMs', integerFrom(0)),
  id: fields.get('id', segmentOf),
  content: fields.get('content', textOf),
}));

const packageFieldsOf = (fields: Fields): StoredPackage => ({
  digest: fields.get('digest', digestOf),
  parts: fields.get('parts', integerFrom(1)),
});

const storedPackageOf = onlyKnownFields(packageFieldsOf);

const packageFactsOf = onlyKnownFields((fields): PackageFacts => ({
  version: fields.get('version', textOf),
  ...packageFieldsOf(fields),
}));

const outputOf: ReadField<OrderOutput> = (place, json) => {
  const fields = new Fields(place, json);
  return {
    text: fields.get('text', textOf),
    bytes: fields.get('bytes', integerFrom(0)),
    ...fields.given('stdout', textOf),
    ...fields.given('stderr', textOf),
  };
};

function outputPartIn(place: string, json: Json): OutputPart {
  const fields = new Fields(place, json);
  return {
    at: fields.get('at', integerFrom(0)),
    bytes: fields.get('bytes', textOf),
    isLast: fields.get('isLast', yesOrNoOf),
    ...(fields.optional('isGone', yesOrNoOf) === true && { isGone: true }),
  };
}

function resultOf(place: string, json: Json): OrderResult {
  const fields = new Fields(place, json);
  const cause = fields.optional('cause', textOf);
  return {
    outcome: fields.get('outcome', oneOf(outcomes)),
    ...(cause !== undefined && { cause }),
    runs: fields.get('runs', listOf(segmentOf)),
    ...fields.given('output', outputOf),
    ...fields.given('exitCode', integerFrom(0)),
    ...fields.given('data', recordOf(dataOf)),
    ...(fields.optional('isDataPartial', yesOrNoOf) === true && { isDataPartial: true }),
    ...(fields.optional('isResultOnNode', yesOrNoOf) === true && { isResultOnNode: true }),
    ...fields.given('catalogs', listOf(catalogValuesOf)),
    ...(fields.optional('wasLost', yesOrNoOf) === true && { wasLost: true }),
  };
}

function cardOf(place: string, json: Json): NodeCard {
  const fields = new Fields(place, json);
  const takes = fields.get('takes', listOf(textOf));
  return {
    version: fields.get('version', textOf),
    takes: workKinds.filter((kind) => takes.includes(kind)),
    ...fields.given('knows', listOf(textOf)),
    ...(fields.optional('runsOwnPatch', yesOrNoOf) === true && { runsOwnPatch: true }),
    ...fields.given('signed', listOf(textOf)),
    ...(fields.optional('classes', textOf) === 'server' && { classes: 'server' }),
    variables: fields.get('variables', recordOf(textOf)),
    ...fields.given('facts', recordOf(textOf)),
    ...fields.given('lacks', listOf(textOf)),
    ...fields.given('structured', listOf(textOf)),
    start: fields.get('start', textOf),
    ...fields.given('sessionGraceMs', integerFrom(0)),
    ...fields.given('catalogKey', recordOf(textOf)),
    ...fields.given('ownSchedule', ownScheduleOf),
  };
}

function ownScheduleOf(place: string, json: Json): OwnSchedule {
  return new Fields(place, json).given('lastReportMs', integerFrom(0));
}

const matching =
  (isAllowed: (text: string) => boolean, what: string): ReadField<string> =>
  (place, json) => {
    const text = textOf(place, json);
    return isAllowed(text) ? text : refuse(place, `must be ${what}`);
  };

export const segmentOf: ReadField<string> = (place, json) => {
  const text = textOf(place, json);
  return isSegment(text) ? text : refuse(place, 'must be one segment of a key');
};

/** What a program can be given: no text ends before its end. */
const argumentOf = matching((text) => !text.includes('\0'), 'a text without the character NUL');
const taskNameOf = matching(isTaskName, 'the name of a task, as package or service::linux');
const moduleFileOf = matching(isModuleFile, 'a file of a module, as package/tasks/init.rb');
const fileNameOf = matching(isFileName, 'the name of a file, without directories');
const digestOf = matching((text) => /^[0-9a-f]{64}$/.test(text), 'a SHA-256 in 64 hexadecimal digits');
const classNameOf = matching(isClassName, 'the name of a class, as profile::shop');
const tagOf = matching(isTag, "one of Puppet's tags");
const environmentOf = matching(isEnvironment, "the name of one of Puppet's environments");
const serviceOf = matching(isServiceName, 'the name of a service, as nginx');
const userOf = matching(isUserName, 'the name of a user');
