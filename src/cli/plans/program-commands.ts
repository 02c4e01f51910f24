/** The commands command, script, task and output: programs on nodes, and what they print. */
import type { Command } from 'commander';
import type { ClientOptions } from '../command-options.ts';
import { clientCommand, collect, nodesHelp, timeoutOf, withVerbs } from '../command-options.ts';
import { isUserName, isVariableName, selectNodes } from '../../orchestration/plans/index.ts';
import type { ProgramSettings, ProgramWork, Work } from '../../orchestration/plans/index.ts';
import type { CommandEnvironment, VerbClient } from '../environment.ts';
import { badOption, UsageError } from '../exit-codes.ts';
import type { ShownOutput } from './follow-command.ts';
import { limitsOf, runWork, signerOf, withNodeOptions } from './order-commands.ts';
import type { Chosen, NodeOptions } from './order-commands.ts';

interface ProgramOptions extends NodeOptions {
  readonly nodes: readonly string[];
  readonly follow?: boolean;
  readonly noop?: true;
  readonly key?: string;
  readonly runAs?: string;
  readonly envVar?: readonly string[];
}

const settingsOf = ({ runAs, envVar }: ProgramOptions): ProgramSettings => {
  if (runAs !== undefined && !isUserName(runAs)) throw badOption('--run-as', runAs, 'not a user name');
  const variables = envVar?.map((word) => {
    const [name = '', value] = word.split(/=(.*)/s, 2);
    // The word is not quoted: it may be a secret.
    if (value === undefined || !isVariableName(name)) throw new UsageError('--env-var needs NAME=VALUE');
    return [name, value] as const;
  });
  return {
    ...(runAs !== undefined && { runAs }),
    ...(variables !== undefined && { envVars: Object.fromEntries(variables) }),
  };
};

const shownOutput = ({ stdout }: CommandEnvironment, { follow }: ProgramOptions): ShownOutput =>
  (follow ?? stdout.isTTY === true) ? 'live' : 'end';

interface ProgramToRun {
  /** That of the plan. */
  readonly name: string;
  readonly workFor: (client: VerbClient, chosen: Chosen) => ProgramWork | Promise<ProgramWork>;
}

const runProgram = async (
  environment: CommandEnvironment,
  options: ProgramOptions,
  { name, workFor }: ProgramToRun,
): Promise<void> => {
  const { key, ...rest } = options;
  const settings = settingsOf(options);
  const signedFor = async (client: VerbClient, chosen: Chosen): Promise<Work> => {
    const work = { ...(await workFor(client, chosen)), ...settings };
    if (key === undefined) return work;
    const { signedProgram } = await import('./signed-work.ts');
    return signedProgram(work, chosen.nodes, signerOf(environment, { ...rest, key }));
  };
  await runWork(environment, options.nodes, options, {
    name,
    workFor: signedFor,
    limits: await limitsOf(options),
    noop: options.noop === true,
    output: shownOutput(environment, options),
  });
};

const runCommand = (
  environment: CommandEnvironment,
  command: string,
  options: ProgramOptions,
): Promise<void> =>
  runProgram(environment, options, { name: 'command', workFor: () => ({ kind: 'command', command }) });

/** The arguments of the script that directly follow a value of --nodes. Commander doesn't say where an argument stood. */
const argumentsBehindNodes = (command: Command): readonly string[] => {
  const line = command.parent?.args ?? [];
  const words = line.includes('--') ? line.slice(0, line.indexOf('--')) : line;
  const given = new Set(command.args.slice(1));
  return words.flatMap((word, index) => {
    if (word !== '--nodes' && !word.startsWith('--nodes=')) return [];
    const behind = words.slice(index + (word === '--nodes' ? 2 : 1));
    const end = behind.findIndex((one) => !given.has(one));
    return end < 0 ? behind : behind.slice(0, end);
  });
};

/** `--nodes web1 web2` would run on web1 alone, with web2 as an argument. */
const refuseNodesAsArguments = (words: readonly string[], { known }: Chosen): void => {
  const stray = words.find((word) => {
    const selected = selectNodes(word, known);
    return selected.ok || selected.wanted.some(({ kind }) => kind !== 'file');
  });
  if (stray !== undefined)
    throw new UsageError(
      `${stray} behind --nodes would be an argument of the script: write --nodes A,B for several nodes, or put the arguments behind --`,
    );
};

const runScript = async (
  environment: CommandEnvironment,
  file: string,
  given: readonly string[],
  options: ProgramOptions,
  behindNodes: readonly string[],
): Promise<void> => {
  const { scriptWork, sendLuggage } = await import('./sent-work.ts');
  const { work, luggage } = await scriptWork(file, given, environment.workingDirectory);
  await runProgram(environment, options, {
    name: 'script',
    workFor: (client, chosen) => {
      refuseNodesAsArguments(behindNodes, chosen);
      return sendLuggage(client, work, luggage, chosen);
    },
  });
};

interface TaskOptions extends ProgramOptions {
  readonly modulepath?: string;
}

const runTask = async (
  environment: CommandEnvironment,
  name: string,
  words: readonly string[],
  options: TaskOptions,
): Promise<void> => {
  const { taskWorkFor, typedParameters } = await import('./task-words.ts');
  const { workingDirectory } = environment;
  const wanted = {
    name,
    typed: typedParameters(words, workingDirectory),
    modulepath: options.modulepath,
    workingDirectory,
    noop: options.noop === true,
  };
  await runProgram(environment, options, {
    name: 'task',
    workFor: (client, chosen) => taskWorkFor(client, wanted, chosen),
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
  const { writeTasks } = await import('./shown-tasks.ts');
  if (node !== undefined) {
    const { askTasks } = await import('./asked-tasks.ts');
    await withVerbs(environment, options, (client) =>
      writeTasks(environment, name, (task) => askTasks(client, node, task, timeoutMs), isJson),
    );
    return;
  }
  const { NodeTasks, taskPlacesOf } = await import('../../relay/index.ts');
  const own = new NodeTasks(taskPlacesOf(modulepath, environment.workingDirectory), undefined);
  const { signal } = new AbortController();
  await writeTasks(environment, name, (task) => own.answer(task, signal), isJson);
};

interface ShowOutputOptions extends ClientOptions {
  readonly follow?: true;
}

const showOutput = async (
  environment: CommandEnvironment,
  text: string,
  specs: readonly string[],
  options: ShowOutputOptions,
): Promise<void> => {
  const timeoutMs = await timeoutOf(options);
  const { findRun } = await import('./find-run.ts');
  const whenQuiet =
    options.follow === true ? 'follow' : options.timeout === undefined ? 'return' : 'time_out';
  const { writeOutputs } = await import('./whole-output.ts');
  await withVerbs(environment, options, async (client) => {
    const found = await findRun(client, text, timeoutMs);
    await writeOutputs(environment, client, found, specs, {
      timeoutMs,
      isJson: options.json === true,
      whenQuiet,
    });
  });
};

const programCommand = (group: Command): Command =>
  withNodeOptions(clientCommand(group, 'run', 'work'))
    .requiredOption('--nodes <node>', `${nodesHelp}; can be repeated`, collect)
    .option('--follow', 'show each line as soon as it is printed (default on a terminal)')
    .option('--no-follow', 'show what was printed at the end, with equal outputs together')
    .option('--key <file>', 'sign the order with your private key. The relays know NAME.key as NAME')
    .option('--run-as <user>', "run it as this user of the node (default: the relay's, mostly root)")
    .option('--noop', 'only say what would be run');

const withVariables = (command: Command): Command =>
  command.option('--env-var <name=value>', 'set an environment variable; can be repeated', collect);

export const addProgramCommands = (program: Command, environment: CommandEnvironment): void => {
  withVariables(programCommand(program.command('command').description('run commands on nodes')))
    .description('run a command on nodes, and print what it prints: exit codes as plan run')
    .argument('<command>', "a line for the nodes' /bin/sh: put it in quotation marks")
    .action((command: string, options: ProgramOptions) => runCommand(environment, command, options));
  withVariables(programCommand(program.command('script').description('run scripts of this machine on nodes')))
    .description('run a script of this machine on nodes, and print what it prints: exit codes as plan run')
    .argument('<file>', 'the script')
    .argument('[argument...]', 'for the script. Those that begin with a dash stand behind --')
    .action((file: string, given: string[], options: ProgramOptions, command: Command) =>
      runScript(environment, file, given, options, argumentsBehindNodes(command)),
    );
  const task = program
    .command('task')
    .description("run tasks of Puppet modules on nodes, and show this machine's");
  const modulepath = (command: Command): Command =>
    command.option(
      '--modulepath <dirs>',
      "where the modules are (default: the Bolt project's, and modules/ here or else this machine's Puppet's)",
    );
  modulepath(programCommand(task))
    .description('run a task on nodes, and print what it prints: exit codes as plan run')
    .argument('<task>', 'such as package, or service::linux')
    .argument(
      '[parameter...]',
      'name=VALUE (JSON if that fits the type, else a string), name:=JSON, or name=@FILE',
    )
    .action((name: string, words: string[], options: TaskOptions) =>
      runTask(environment, name, words, options),
    );
  modulepath(clientCommand(task, 'show'))
    .description('list the tasks, or describe one with its parameters')
    .argument('[task]', 'such as package')
    .option('--node <node>', 'the tasks that this node has, also from its Puppet server')
    .action((name: string | undefined, options: ShowTaskOptions) => showTask(environment, name, options));
  clientCommand(program, 'output')
    .description('print all that nodes have printed in a run. They keep it for three days')
    .argument('<run>', 'the id of a run, or the name of a plan for its newest run')
    .argument('[node...]', nodesHelp)
    .option('--follow', 'wait until running orders have finished, also if they print nothing for a while')
    .action((text: string, specs: string[], options: ShowOutputOptions) =>
      showOutput(environment, text, specs, options),
    );
};
