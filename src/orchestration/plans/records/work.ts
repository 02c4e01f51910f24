/**
 * The JSON schemas of work: what an order or a plan's step does on a node. An unknown field is refused, because it could be a restriction
 * from a newer version.
 *
 * A `flag` is a field that is true or absent.
 */
import {
  byKind,
  byMember,
  checked,
  dictionary,
  flag,
  list,
  matching,
  oneOf,
  optional,
  strictObject,
  text,
} from '../../../protocol/schemas/index.ts';
import type { Schema } from '../../../protocol/schemas/index.ts';
import {
  fileModeDescription,
  fileOwnerDescription,
  nodePathDescription,
  isFileMode,
  isFileOwner,
  isNodePath,
  lastPathSegment,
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
  taskInputs,
  jsonData,
  exactJsonData,
  integerFromOne,
  integerFromZero,
  type FileWork,
  type CatalogSection,
  type ClassSection,
  type Work,
} from '../model/index.ts';

/** A dictionary whose names follow a rule. `problem` gets the first wrong name, in quotes. */
const dictionaryWithNames = <T>(
  value: Schema<T>,
  isName: (name: string) => boolean,
  problem: (name: string) => string,
): Schema<Readonly<Record<string, T>>> =>
  checked(dictionary(value), (members) => {
    const wrong = Object.keys(members).find((name) => !isName(name));
    return wrong === undefined ? undefined : problem(JSON.stringify(wrong.slice(0, 80)));
  });

const nonEmptyList = <T>(item: Schema<T>): Schema<readonly T[]> => list(item, 1);

const moduleFileDescription = 'a module file, such as package/tasks/init.rb';
const moduleFile = matching(isModuleFile, moduleFileDescription);
/** A NUL character would truncate a program's argument. */
const argument = matching((candidate) => !candidate.includes('\0'), 'a string without NUL characters');
const digest = matching(
  (candidate) => /^[0-9a-f]{64}$/.test(candidate),
  'a SHA-256 in 64 hexadecimal digits',
);
const environment = optional(matching(isEnvironment, 'a Puppet environment name'));
/** The order runs beside the node's other orders. */
const parallel = flag;
/** Puppet compiles the catalog, but applies nothing. */
const onlyCompile = flag;
const runAs = optional(matching(isUserName, 'a user name'));
const envVars = optional(
  dictionaryWithNames(argument, isVariableName, () => 'must have valid environment variable names'),
);

/** The names become environment variables, and a leading `_` is reserved for metaparameters. */
export const taskParameters = dictionaryWithNames(
  exactJsonData,
  isTaskParameter,
  (name) => `must have valid task parameter names, not ${name}`,
);

/** Locates a package, a large value that is stored in several futures: its SHA-256, and the number of parts. */
export const packageFields = { digest, parts: integerFromOne };
export const storedPackage = strictObject(packageFields);
/** A statement that an operator has signed. `key` is the name of the operator's key. */
export const signedText = strictObject({ text, key: text, signature: text });
const signed = optional(signedText);
/** The encrypted package with the work's files and sensitive parameters. */
const sent = optional(storedPackage);

/** One of the things that an `apply` order applies in sequence. */
const section = byKind<ClassSection | CatalogSection>({
  class: strictObject({
    kind: oneOf(['class']),
    name: matching(isClassName, 'a class name, such as profile::shop'),
    parameters: dictionaryWithNames(
      jsonData,
      isClassParameter,
      (name) => `must have valid Puppet parameter names, not ${name}`,
    ),
  }),
  catalog: strictObject({ kind: oneOf(['catalog']), signed: signedText }),
});

/** One implementation of a task. `needs`: required node features, such as 'shell'. `input`: how it gets its parameters. */
const taskProgram = strictObject({
  file: moduleFile,
  needs: list(text),
  input: oneOf(taskInputs),
  files: list(moduleFile),
});

/** `attached` work streams data to and from its caller, the client that sent it. The node authenticates the caller by this public key. */
const caller = matching((candidate) => /^[\w+/=-]{1,200}$/.test(candidate), 'a caller key');
const nodePath = matching(isNodePath, nodePathDescription);
const isRealName = (segment: string): boolean => !['', '.', '..'].includes(segment);
const entryName = matching(
  (candidate) => isRealName(candidate) && !candidate.includes('/') && !candidate.includes('\0'),
  'a file name without directories',
);
const fileContent = strictObject({
  sum: digest,
  bytes: integerFromZero,
  mode: integerFromZero,
  isDirectory: flag,
});
/** `input`: the program reads the caller's stdin. `raw`: its output goes only to the caller. */
const programStreams = { caller, input: flag, raw: flag };
const scriptStreams = strictObject({
  ...programStreams,
  // The caller sends a shell command line instead of a script file.
  line: flag,
  upload: optional(strictObject({ name: entryName, destination: nodePath, content: fileContent })),
  download: optional(argument),
});

const transferFields = { parallel, attached: optional(strictObject({ caller })), signed };
const upload = strictObject({
  kind: oneOf(['file']),
  action: oneOf(['upload']),
  source: matching(
    (candidate) => !candidate.includes('\0') && isRealName(lastPathSegment(candidate)),
    'a path that ends with a name',
  ),
  destination: nodePath,
  replace: flag,
  mode: optional(matching(isFileMode, fileModeDescription)),
  owner: optional(matching(isFileOwner, fileOwnerDescription)),
  content: optional(fileContent),
  ...transferFields,
});
const download = strictObject({
  kind: oneOf(['file']),
  action: oneOf(['download']),
  source: nodePath,
  destination: argument,
  ...transferFields,
});

/** Do not reorder the fields of a command, a script or a task: an operator signs them in this order. */
export const work = byKind<Work>({
  apply: strictObject({ kind: oneOf(['apply']), sections: nonEmptyList(section), environment, onlyCompile }),
  agent: strictObject({
    kind: oneOf(['agent']),
    tags: list(matching(isTag, 'a Puppet tag')),
    environment,
    onlyCompile,
  }),
  restart: strictObject({
    kind: oneOf(['restart']),
    service: optional(matching(isServiceName, 'a service name, such as nginx')),
  }),
  reboot: strictObject({
    kind: oneOf(['reboot']),
    message: optional(argument),
    backWithinMs: integerFromOne,
    ifRequired: flag,
  }),
  update: strictObject({ kind: oneOf(['update']), signed: signedText }),
  command: strictObject({
    kind: oneOf(['command']),
    command: argument,
    runAs,
    envVars,
    parallel,
    attached: optional(strictObject(programStreams)),
    signed,
  }),
  script: strictObject({
    kind: oneOf(['script']),
    name: matching(isFileName, 'a file name without directories'),
    arguments: list(argument),
    sum: digest,
    runAs,
    envVars,
    sent,
    label: optional(argument),
    parallel,
    attached: optional(scriptStreams),
    signed,
  }),
  task: strictObject({
    kind: oneOf(['task']),
    name: matching(isTaskName, 'a task name, such as package or service::linux'),
    parameters: taskParameters,
    programs: nonEmptyList(taskProgram),
    sums: dictionaryWithNames(digest, isModuleFile, () => `must be ${moduleFileDescription}`),
    runAs,
    supportsNoop: flag,
    sent,
    parallel,
    signed,
  }),
  file: byMember<FileWork>('action', (action) => (action === 'download' ? download : upload)),
});
