/**
 * The commands `command`, `script`, `task` and `output`: programs on nodes, and their output.
 *
 * The three `run` subcommands each build the work (what the nodes are to execute), and pass it to `runProgram`. With --stdin, --raw or
 * --output-dir the work is attached: it streams input or output, and comes with `end`, the local end of those streams.
 *
 * Throwing `EndedWith` makes the command exit with that code.
 */
import { readWholeFile, UnusableFileError } from '../../lib/text/index.ts';
import { answerAboutTask, TaskLibrary, taskPlacesOf } from '../../orchestration/work/index.ts';
import { basename, resolve } from 'node:path';
import type { Command } from 'commander';
import {
  askNodeAboutTask,
  attachProgram,
  findRun,
  planDirectory,
  runOnNode,
  scriptWork,
  selectTargets,
  sendPayload,
  signedProgram,
  taskWorkFor,
} from '../../orchestration/operations/index.ts';
import type { AttachedWork, OperationContext, Targets } from '../../orchestration/operations/index.ts';
import {
  isOk,
  isUserName,
  isVariableName,
  type ProgramSettings,
  type ProgramWork,
} from '../../orchestration/plans/model/index.ts';
import { selectNodes } from '../../orchestration/plans/language/index.ts';
import {
  clientCommand,
  collectRepeated,
  defaultTimeout,
  durationOption,
  nodesHelp,
  timeoutOf,
  warningPrinter,
  withFuturesClient,
} from '../command/command-options.ts';
import type { ClientOptions } from '../command/command-options.ts';
import type { CommandEnvironment } from '../command/environment.ts';
import { badOption, describeError, EndedWith, exitCodes, UsageError } from '../command/exit-codes.ts';
import { showSensitiveOption } from './follow-command.ts';
import type { OutputTiming } from './follow-command.ts';
import { limitsOf, runWork, signerOf, withNodeOptions } from './order-commands.ts';
import type { NodeOptions } from './order-commands.ts';
import { localEndOf, usesStreams } from './program-streams.ts';
import type { StreamOptions } from './program-streams.ts';
import { writeTasks } from './shown-tasks.ts';
import { jsonParameters, parseTaskArguments } from './task-words.ts';
import { withOperations } from './with-operations.ts';
import { writeOutput } from './write-output.ts';

interface ProgramOptions extends NodeOptions, StreamOptions {
  readonly parallel?: true;
  readonly nodes: readonly string[];
  readonly follow?: boolean;
  readonly noop?: true;
  readonly key?: string;
  readonly runAs?: string;
  readonly envVar?: readonly string[];
}

/** Splits the argument of --env-var at its first `=`. */
const parseEnvVar = (argument: string): readonly [name: string, value: string] => {
  const equals = argument.indexOf('=');
  const name = argument.slice(0, equals);
  // The message omits the argument, which may be a secret.
  if (equals < 0 || !isVariableName(name)) throw new UsageError('--env-var requires NAME=VALUE');
  return [name, argument.slice(equals + 1)];
};

const settingsOf = ({ runAs, envVar, parallel }: ProgramOptions): Omit<ProgramSettings, 'attached'> => {
  if (runAs !== undefined && !isUserName(runAs)) throw badOption('--run-as', runAs, 'not a user name');
  const variables = envVar?.map(parseEnvVar);
  return {
    ...(runAs !== undefined && { runAs }),
    ...(variables !== undefined && { envVars: Object.fromEntries(variables) }),
    ...(parallel && { parallel }),
  };
};

const whenToShowOutput = ({ stdout }: CommandEnvironment, { follow }: ProgramOptions): OutputTiming =>
  (follow ?? stdout.isTTY === true) ? 'live' : 'end';

interface ProgramToRun {
  /** The plan name under which the run is listed. */
  readonly name: string;
  /** Builds the work for the selected nodes, without settings, streams or a signature. */
  readonly workFor: (context: OperationContext, targets: Targets) => ProgramWork | Promise<ProgramWork>;
}

type WorkBuilder = (
  context: OperationContext,
  targets: Targets,
) => Promise<ProgramWork | AttachedWork<ProgramWork>>;

const signIfRequested = async (
  environment: CommandEnvironment,
  options: ProgramOptions,
  { client }: OperationContext,
  work: ProgramWork,
  targets: Targets,
): Promise<ProgramWork> => {
  const { key } = options;
  if (key === undefined) return work;
  const signer = await signerOf(environment, { ...options, key });
  return signedProgram(work, targets.nodes, { ...signer, callerKey: await client.callerKey?.() });
};

/** The builder completes the program's work: it adds the settings, attaches the requested streams, and signs last. */
const workBuilder = (
  environment: CommandEnvironment,
  options: ProgramOptions,
  program: ProgramToRun,
): WorkBuilder => {
  const settings = settingsOf(options);
  const needsStreams = usesStreams(options) && options.noop !== true;
  return async (context, targets) => {
    const work = { ...(await program.workFor(context, targets)), ...settings };
    if (needsStreams && (work.kind === 'command' || work.kind === 'script')) {
      const localEnd = await localEndOf(environment, options, targets.nodes);
      const attached = await attachProgram(context, work, localEnd);
      const signedWork = await signIfRequested(environment, options, context, attached.work, targets);
      return { work: signedWork, end: attached.end };
    }
    return signIfRequested(environment, options, context, work, targets);
  };
};

/** The exit code with --raw if the remote program returned none. ssh uses the same. */
const noExitCode = 255;

/**
 * With --raw, errors other than usage errors exit with 255. This command's usual exit codes could be mistaken for the program's, such as
 * the 1 of grep.
 */
const failRaw = (environment: CommandEnvironment, error: unknown): never => {
  const { line, exit } = describeError(error);
  if (error instanceof EndedWith || exit === exitCodes.usage) throw error;
  warningPrinter(environment)(line);
  throw new EndedWith(noExitCode);
};

/** Like ssh: the output and the exit code are the program's own. */
const runRaw = async (
  environment: CommandEnvironment,
  options: ProgramOptions,
  buildWork: WorkBuilder,
): Promise<void> => {
  if (options.json !== undefined || options.outputDir !== undefined || options.noop !== undefined)
    throw new UsageError('--raw cannot be used with --json, --output-dir or --noop');
  const limits = await limitsOf(options);
  const timeoutMs = await durationOption('--timeout', defaultTimeout);
  await withOperations(environment, options, timeoutMs, async (context) => {
    const targets = await selectTargets(context, { selectors: options.nodes, outdated: options.outdated });
    const [node = '', ...others] = targets.nodes;
    if (others.length > 0)
      throw new UsageError(
        `--raw needs exactly one node, but ${others.length + 1} are selected: use --output-dir for several`,
      );
    const attached = await buildWork(context, targets);
    if (!('end' in attached)) throw new UsageError('--raw is only for commands and scripts');
    const signal = environment.interruption();
    const { outcome, cause, exitCode } = await runOnNode(context, attached, { node, limits, signal });
    if (isOk(outcome)) return;
    if (outcome === 'failed' && exitCode !== undefined && exitCode !== 0) throw new EndedWith(exitCode);
    warningPrinter(environment)(`${node}: ${cause ?? outcome}`);
    throw new EndedWith(noExitCode);
  });
};

const runProgram = async (
  environment: CommandEnvironment,
  options: ProgramOptions,
  program: ProgramToRun,
): Promise<void> => {
  const buildWork = workBuilder(environment, options, program);
  if (options.raw === true)
    return runRaw(environment, options, buildWork).catch((error: unknown) => failRaw(environment, error));
  await runWork(environment, options.nodes, options, {
    name: program.name,
    workFor: buildWork,
    limits: await limitsOf(options),
    noop: options.noop === true,
    output: whenToShowOutput(environment, options),
  });
};

const runCommand = (
  environment: CommandEnvironment,
  command: string,
  options: ProgramOptions,
): Promise<void> =>
  runProgram(environment, options, { name: 'command', workFor: () => ({ kind: 'command', command }) });

/**
 * The script arguments that directly follow a value of --nodes: `web2` in `script run a.sh --nodes web1 web2`. The user may have meant
 * them as further nodes. Commander does not report the positions of arguments, so this searches the unparsed command line.
 */
const argumentsAfterNodesOption = (command: Command): readonly string[] => {
  const line = command.parent?.args ?? [];
  const words = line.includes('--') ? line.slice(0, line.indexOf('--')) : line;
  const scriptArgs = new Set(command.args.slice(1)); // The first is the script itself.
  const scriptArgsFrom = (start: number): readonly string[] => {
    const following = words.slice(start);
    const end = following.findIndex((word) => !scriptArgs.has(word));
    return end < 0 ? following : following.slice(0, end);
  };
  return words.flatMap((word, index) => {
    if (word === '--nodes') return scriptArgsFrom(index + 2);
    if (word.startsWith('--nodes=')) return scriptArgsFrom(index + 1);
    return [];
  });
};

/** True if the word matches nodes, or refers to something like a group, which `selectNodes` wants looked up first. @FILE is excepted. */
const looksLikeSelector = (word: string, { known: allNodes }: Targets): boolean => {
  const selection = selectNodes(word, allNodes);
  return selection.ok || selection.wanted.some((lookup) => lookup.kind !== 'file');
};

/** `--nodes web1 web2` would run on web1 alone, with web2 as an argument. */
const refuseNodesAsArguments = (words: readonly string[], targets: Targets): void => {
  const misplacedSelector = words.find((word) => looksLikeSelector(word, targets));
  if (misplacedSelector !== undefined)
    throw new UsageError(
      `${misplacedSelector} after --nodes would be passed to the script as an argument: write --nodes A,B for several nodes, or put the arguments after --`,
    );
};

const runScript = async (
  environment: CommandEnvironment,
  file: string,
  scriptArgs: readonly string[],
  options: ProgramOptions,
  argumentsAfterNodes: readonly string[],
): Promise<void> => {
  let content: Uint8Array;
  try {
    content = readWholeFile(resolve(environment.workingDirectory, file));
  } catch (error) {
    if (error instanceof UnusableFileError) throw new UsageError(`the script ${file} ${error.message}`);
    const code = error instanceof Error && 'code' in error ? String(error.code) : String(error);
    throw new UsageError(`the script ${file} cannot be read (${code})`);
  }
  const { work, payload } = scriptWork(basename(file), content, scriptArgs);
  await runProgram(environment, options, {
    name: 'script',
    workFor: (context, targets) => {
      refuseNodesAsArguments(argumentsAfterNodes, targets);
      return sendPayload(context, work, payload, targets);
    },
  });
};

interface TaskOptions extends ProgramOptions {
  readonly params?: string;
  readonly sensitive?: readonly string[];
  readonly modulepath?: string;
}

const runTask = async (
  environment: CommandEnvironment,
  name: string,
  words: readonly string[],
  options: TaskOptions,
): Promise<void> => {
  const { workingDirectory } = environment;
  const source = planDirectory(workingDirectory, { modulepath: options.modulepath });
  const { params, sensitive = [] } = options;
  if (params !== undefined && words.length > 0)
    throw new UsageError('give the parameters either with --params or as name=VALUE, not both');
  const enteredParameters =
    params === undefined ? parseTaskArguments(words, environment) : await jsonParameters(params, environment);
  const taskRequest = { name, typed: enteredParameters, sensitive, noop: options.noop === true };
  await runProgram(environment, options, {
    name: 'task',
    workFor: (context, targets) => taskWorkFor({ ...context, source }, taskRequest, targets),
  });
};

interface ShowTaskOptions extends ClientOptions {
  readonly modulepath?: string;
  readonly node?: string;
}

const showTask = async (
  environment: CommandEnvironment,
  name: string | undefined,
  options: ShowTaskOptions,
): Promise<void> => {
  const { node, modulepath } = options;
  const isJson = options.json === true;
  const timeoutMs = await timeoutOf(options);
  if (node !== undefined) {
    await withFuturesClient(environment, options, (client) =>
      writeTasks(environment, name, (task) => askNodeAboutTask(client, node, task, timeoutMs), isJson),
    );
    return;
  }
  const places = taskPlacesOf(modulepath, environment.workingDirectory);
  const library = new TaskLibrary(places.modulepath, places.project);
  await writeTasks(environment, name, (task) => answerAboutTask(task, library), isJson);
};

interface ShowOutputOptions extends ClientOptions {
  readonly follow?: true;
}

/** What to do when a running order prints nothing more: keep following, return, or wait until --timeout. */
const actionWhenQuiet = ({ follow, timeout }: ShowOutputOptions): 'follow' | 'return' | 'time_out' => {
  if (follow === true) return 'follow';
  return timeout === undefined ? 'return' : 'time_out';
};

const showOutput = async (
  environment: CommandEnvironment,
  runOrPlan: string,
  selectors: readonly string[],
  options: ShowOutputOptions,
): Promise<void> => {
  const timeoutMs = await timeoutOf(options);
  const request = { nodes: selectors, isJson: options.json === true, whenQuiet: actionWhenQuiet(options) };
  await withOperations(environment, options, timeoutMs, async (context) =>
    writeOutput(environment, context, await findRun(context, runOrPlan), request),
  );
};

const addRunSubcommand = (group: Command): Command =>
  withNodeOptions(clientCommand(group, 'run', /* the kind of --timeout */ 'work'))
    .requiredOption('--nodes <node>', `${nodesHelp}; can be repeated`, collectRepeated)
    .option('--follow', 'show each line as soon as it is printed (default on a terminal)')
    .option('--no-follow', 'show the output at the end, grouping identical outputs')
    .option('--key <file>', 'sign the order with your private key; relays identify NAME.key as NAME')
    .option('--run-as <user>', "run as this user on the node (default: the relay's user, usually root)")
    .option('--parallel', "run beside the node's other orders instead of waiting for them")
    .option('--noop', 'only report what would be run');

const withShellOptions = (command: Command): Command =>
  command
    .option('--env-var <name=value>', 'set an environment variable; can be repeated', collectRepeated)
    .option('--stdin', "pass this command's standard input to the program, encrypted")
    .option('--raw', 'on one node: pass on its stdout, stderr and exit code unchanged, as ssh does')
    .option('--output-dir <directory>', 'save the output unchanged, as DIRECTORY/NODE/stdout and stderr');

const withModulepathOption = (command: Command): Command =>
  command.option(
    '--modulepath <dirs>',
    "the module path (default: the Bolt project's, then ./modules or else the local Puppet's)",
  );

export const addProgramCommands = (program: Command, environment: CommandEnvironment): void => {
  const commandGroup = program.command('command').description('run commands on nodes');
  withShellOptions(addRunSubcommand(commandGroup))
    .description('run a command on nodes and print its output; exit codes as for plan run')
    .argument('<command>', 'a command line for /bin/sh on the nodes, in quotes')
    .action((command: string, options: ProgramOptions) => runCommand(environment, command, options));

  const scriptGroup = program.command('script').description('run local scripts on nodes');
  withShellOptions(addRunSubcommand(scriptGroup))
    .description('run a local script on nodes and print its output; exit codes as for plan run')
    .argument('<file>', 'the script')
    .argument('[argument...]', 'arguments for the script; put those that start with a dash after --')
    .action((file: string, scriptArgs: string[], options: ProgramOptions, command: Command) =>
      runScript(environment, file, scriptArgs, options, argumentsAfterNodesOption(command)),
    );

  const taskGroup = program
    .command('task')
    .description('run tasks from Puppet modules on nodes, or list the available tasks');
  withModulepathOption(addRunSubcommand(taskGroup))
    .description('run a task on nodes and print its output; exit codes as for plan run')
    .argument('<task>', 'such as package, or service::linux')
    .argument(
      '[parameter...]',
      'name=VALUE (JSON if that fits the type, else a string), name:=JSON, or name=@FILE, which is encrypted',
    )
    .option('--params <json>', 'all parameters as a JSON object, @FILE, or - for standard input')
    .option(
      '--sensitive <name>',
      'encrypt this parameter, as if the task had marked it as sensitive; can be repeated',
      collectRepeated,
    )
    .addOption(showSensitiveOption())
    .action((name: string, words: string[], options: TaskOptions) =>
      runTask(environment, name, words, options),
    );
  withModulepathOption(clientCommand(taskGroup, 'show'))
    .description('list the tasks, or describe one with its parameters')
    .argument('[task]', 'such as package')
    .option('--node <node>', 'show the tasks available on this node, including those from its Puppet server')
    .action((name: string | undefined, options: ShowTaskOptions) => showTask(environment, name, options));

  clientCommand(program, 'output')
    .description('print the full output of a run, which nodes keep for three days')
    .argument('<run>', 'a run id, or a plan name for its latest run')
    .argument('[node...]', nodesHelp)
    .option('--follow', 'keep printing until the run finishes, including steps that have not started yet')
    .action((text: string, selectors: string[], options: ShowOutputOptions) =>
      showOutput(environment, text, selectors, options),
    );
};
