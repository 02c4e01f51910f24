/**
 * Builds the commands for arbitrary programs: shell commands, scripts, the tasks of Puppet modules, and file transfers. A separate process,
 * the runner, then executes them.
 */
import { existsSync } from 'node:fs';
import { tmpdir } from 'node:os';
import { basename, dirname, join, resolve } from 'node:path';
import {
  jsonText,
  lastPathSegment,
  transferText,
  type FileWork,
  type Order,
  type ParameterValue,
  type ProgramWork,
  type TaskWork,
} from '../../orchestration/plans/model/index.ts';
import { puppetPath } from '../../orchestration/work/index.ts';
import type { OrderFiles } from './order-files.ts';
import { programPath } from './program-environment.ts';
import type { OrderSettings } from './settings.ts';
import { filesDirectoryName } from './task.ts';
import type { RunnerAttachment, Command, RunnerInput } from './task.ts';

interface ProgramContext {
  /** The order's directory. */
  readonly directory: string;
  /** The script's or task's files: their content (`files`) and `modes` by name, and the sensitive parameters (`secrets`). */
  readonly files: OrderFiles;
  readonly hasPuppet: boolean;
  /** `directories` limits where file transfers may read and write. */
  readonly settings?: Pick<OrderSettings, 'directories'>;
}

interface PreparedProgram {
  /** The runner's instructions. Unrelated to Puppet tasks. */
  readonly task: RunnerInput;
  /** The files to write first, by their paths in the order's directory. */
  readonly files: Readonly<Record<string, string | Uint8Array>>;
}

type CommandOrScriptWork = Extract<ProgramWork, { readonly kind: 'command' | 'script' }>;

/** The file with a Puppet task's parameters as JSON. */
const parametersFileName = 'input.json';

/** Throws an error with the reason if this node can't run the work. */
export const programFor = (work: ProgramWork, order: Order, context: ProgramContext): PreparedProgram => {
  const { noop, timeoutMs } = order;
  const supportsNoop = work.kind === 'task' && work.supportsNoop === true;
  if (noop && !supportsNoop) return { task: { commands: [noopCommand(work)], timeoutMs }, files: {} };
  if (work.kind === 'file')
    return { task: { commands: [], timeoutMs, attached: transferOf(work, context) }, files: {} };
  const userContext = contextForUser(work.runAs, context);
  return work.kind === 'task'
    ? preparePuppetTask(work, order, userContext)
    : prepareCommandOrScript(work, order, userContext);
};

/** Another user cannot enter the relay's state directory, so the runner gives that user a copy of the files in a temporary directory. */
const contextForUser = (user: string | undefined, context: ProgramContext): ProgramContext => {
  if (user === undefined) return context;
  return { ...context, directory: join(tmpdir(), `futurestore-${basename(context.directory)}`) };
};

const asUser = (command: Command, user: string | undefined, { directory }: ProgramContext): Command =>
  user === undefined ? command : { ...command, runAs: { user, directory } };

const contentByPath = ({ files }: OrderFiles): PreparedProgram['files'] =>
  Object.fromEntries([...files].map(([name, content]) => [join(filesDirectoryName, name), content]));

const preparePuppetTask = (
  work: TaskWork,
  { noop, timeoutMs }: Order,
  context: ProgramContext,
): PreparedProgram => {
  const { command, parametersJson } = puppetTaskCommand(work, noop, context);
  const modes = modesOf(work, context.files);
  return {
    task: { commands: [asUser(command, work.runAs, context)], timeoutMs, modes },
    files: { ...contentByPath(context.files), [parametersFileName]: parametersJson },
  };
};

const prepareCommandOrScript = (
  work: CommandOrScriptWork,
  { timeoutMs }: Order,
  context: ProgramContext,
): PreparedProgram => {
  const baseCommand = commandOf(work, commandLineOfWork(work, context));
  const command: Command = {
    ...asUser(baseCommand, work.runAs, context),
    environment: { ...baseCommand.environment, ...work.envVars },
    // The result includes the output as plain text.
    tells: 'output',
  };
  const attached = attachmentOf(work);
  return {
    task: { commands: [command], timeoutMs, ...(attached !== undefined && { attached }) },
    files: contentByPath(context.files),
  };
};

const commandLineOfWork = (work: CommandOrScriptWork, context: ProgramContext): readonly string[] => {
  if (work.kind === 'command') return ['/bin/sh', '-c', work.command];
  // Instead of a file, a script can be a shell line that the client streams later. The runner appends it as the last argument.
  if (work.attached?.line === true) return ['/bin/sh', '-c'];
  return [...commandLineOfFile(work.name, context), ...work.arguments];
};

/** The input, output or files that the runner exchanges with the caller, the client that sent the order. */
const attachmentOf = (work: CommandOrScriptWork): RunnerAttachment | undefined => {
  if (work.attached === undefined) return undefined;
  const { line: isStreamedLine, ...attachment } = work.attached;
  // The runner verifies a streamed shell line against the script's checksum.
  if (work.kind === 'script' && isStreamedLine === true) return { ...attachment, lineSum: work.sum };
  return attachment;
};

/** A file transfer has no command: the runner itself exchanges the files with the caller. */
const transferOf = (work: FileWork, { settings }: ProgramContext): RunnerAttachment => {
  const directories = settings?.directories;
  const { source, destination, attached } = work;
  const noCallerError = new Error(
    `the order to ${transferText(work)} has no caller: use futurestore file ${work.action}`,
  );
  if (attached === undefined) throw noCallerError;
  const withAllowedDirectories = { ...attached, ...(directories !== undefined && { directories }) };
  if (work.action === 'download') return { ...withAllowedDirectories, download: source };
  const { content, replace, mode, owner } = work;
  // `content` is always set together with `attached`.
  if (content === undefined) throw noCallerError;
  return {
    ...withAllowedDirectories,
    upload: {
      name: lastPathSegment(source),
      destination,
      content,
      ...(replace && { replace }),
      ...(mode !== undefined && { setsMode: true }),
      ...(owner !== undefined && { owner }),
    },
  };
};

/** Files keep the modes that they have in their module, since a task may copy them. A program is always executable. */
const modesOf = ({ programs }: TaskWork, { modes }: OrderFiles): NonNullable<RunnerInput['modes']> => {
  const modesByPath = new Map<string, number>();
  for (const [name, mode] of modes) {
    const isProgram = programs.some(({ file }) => file === name);
    modesByPath.set(join(filesDirectoryName, name), isProgram ? mode | 0o500 : mode);
    for (let parent = dirname(name); parent !== '.'; parent = dirname(parent))
      modesByPath.set(join(filesDirectoryName, parent), 0o755);
  }
  return Object.fromEntries(modesByPath);
};

const titleOf = (work: ProgramWork): string => {
  if (work.kind === 'command') return work.command;
  if (work.kind === 'file') return transferText(work);
  return work.kind === 'task' ? `the task ${work.name}` : [work.name, ...work.arguments].join(' ');
};

const commandOf = (work: ProgramWork, [program = '', ...args]: readonly string[]): Command => ({
  title: titleOf(work),
  program,
  arguments: args,
  environment: { PATH: programPath(puppetPath()) },
});

/** The command for a noop order: it runs `true`, and only reports what would have run. */
const noopCommand = (work: ProgramWork): Command => {
  const command = commandOf(work, ['true']);
  if (work.kind === 'file') return { ...command, would: `would ${command.title}` };
  const userText = work.runAs === undefined ? '' : ` as ${work.runAs}`;
  return { ...command, would: `would run ${command.title}${userText}` };
};

/** Matches a line such as `#!/usr/bin/env python3`. As in the kernel, everything after the interpreter is one argument. */
const shebangPattern = /^#![ \t]*(?<interpreter>\S+)(?<carriageReturn>\r)?[ \t]*(?<argument>[^\0]*?)[ \t]*$/;
const elfSignature = '\u007FELF';

/** The interpreter of a `#!` line is started directly, as the kernel would, because the file's directory may be mounted noexec. */
const commandLineOfFile = (name: string, { directory, files }: ProgramContext): readonly string[] => {
  const path = join(directory, filesDirectoryName, name);
  const content = files.files.get(name) ?? new Uint8Array();
  const [firstLine = ''] = Buffer.from(content.subarray(0, 1024)).toString().split('\n', 1);
  if (firstLine.startsWith(elfSignature)) return [path];
  const { interpreter, carriageReturn, argument = '' } = shebangPattern.exec(firstLine)?.groups ?? {};
  if (interpreter === undefined) return [name.endsWith('.rb') ? 'ruby' : '/bin/sh', path];
  if (!existsSync(join('/', interpreter))) {
    // Tasks often name the Ruby that Puppet's own packages bundle. Debian's Puppet has none, and uses the system's Ruby.
    if (interpreter.endsWith('/ruby')) return ['ruby', path];
    throw new Error(
      `the first line of ${name} specifies the interpreter ${interpreter}, which is not installed on this node`,
    );
  }
  // The kernel would take the CR for a part of the interpreter's name.
  if (carriageReturn !== undefined)
    throw new Error(`the first line of ${name} ends with CR LF: save the file with LF line endings`);
  const interpreterPath = resolve('/', interpreter);
  return argument === '' ? [interpreterPath, path] : [interpreterPath, argument, path];
};

/** Puppet's own packages keep their Ruby here, and on many nodes it is the only one. */
const packagesRubyDirectory = '/opt/puppetlabs/puppet/bin';

/** The task's first implementation whose requirements this node meets. */
const chooseImplementation = (
  { name, programs }: TaskWork,
  { hasPuppet }: ProgramContext,
): TaskWork['programs'][number] => {
  const features = new Set<string>(hasPuppet ? ['shell', 'puppet-agent'] : ['shell']);
  const program = programs.find(({ needs }) => needs.every((need) => features.has(need)));
  if (program !== undefined) return program;
  const requirements = programs.map(({ needs }) => needs.join(' and ')).join(', or ');
  throw new Error(`the task ${name} cannot run on this node: it needs ${requirements}`);
};

const puppetTaskCommand = (
  work: TaskWork,
  noop: boolean,
  context: ProgramContext,
): { readonly command: Command; readonly parametersJson: string } => {
  const { file, input: inputMethod, files: helperFiles } = chooseImplementation(work, context);
  const parameters: Readonly<Record<string, ParameterValue>> = {
    ...work.parameters,
    ...context.files.secrets,
    // The metaparameters of Puppet's task specification.
    _task: work.name,
    ...(noop && { _noop: true }),
    ...(helperFiles.length > 0 && { _installdir: join(context.directory, filesDirectoryName) }),
  };
  const command = commandOf(work, commandLineOfFile(file, context));
  // A task reads its parameters from stdin, from the environment, or from both.
  const readsStdin = inputMethod !== 'environment';
  const readsEnvironment = inputMethod !== 'stdin';
  const variables = readsEnvironment ? variablesOf(parameters, { isOnlyInput: !readsStdin }) : {};
  return {
    command: {
      ...command,
      environment: { PATH: `${programPath(puppetPath())}:${packagesRubyDirectory}`, ...variables },
      // The result includes the JSON that the task prints.
      tells: 'task',
      ...(readsStdin && { input: parametersFileName }),
    },
    parametersJson: jsonText(parameters),
  };
};

/** The kernel's limit for one variable. */
const variableBytesMax = 128 * 1024;

/** The parameters as `PT_` variables. One that cannot be a variable is omitted, or is an error if the task has no other input. */
const variablesOf = (
  parameters: Readonly<Record<string, ParameterValue>>,
  { isOnlyInput }: { readonly isOnlyInput: boolean },
): Readonly<Record<string, string>> => {
  const variables: Record<string, string> = {};
  for (const [name, value] of Object.entries(parameters)) {
    const text = typeof value === 'string' ? value : jsonText(value);
    const variable = `PT_${name}`;
    const fits = !text.includes('\0') && Buffer.byteLength(`${variable}=${text}\0`) <= variableBytesMax;
    if (!fits && isOnlyInput)
      throw new Error(
        `the parameter ${name} is too long for an environment variable, or contains a NUL character`,
      );
    if (fits && value !== null) variables[variable] = text;
  }
  return variables;
};
