/** Puts all commands together, runs one, and turns every failure into an exit code and one line of text. */
import { Command, CommanderError } from 'commander';
import type { CommandEnvironment } from './environment.ts';
import { describeError, EndedWith, exitCodes, UsageError } from './exit-codes.ts';
import { packageVersion } from './package-version.ts';

type AddCommands = (program: Command, environment: CommandEnvironment) => void;

interface CommandGroup {
  readonly names: readonly string[];
  readonly load: () => Promise<AddCommands>;
}

/** In the order of `--help`. Only the group of the command that runs is loaded. */
export const commandGroups: readonly CommandGroup[] = [
  {
    names: ['init', 'server', 'dev'],
    load: async () => (await import('./cluster-commands.ts')).addClusterCommands,
  },
  { names: ['cert'], load: async () => (await import('./cert-commands.ts')).addCertCommands },
  {
    names: ['member', 'transfer-leader'],
    load: async () => (await import('./member-commands.ts')).addMemberCommands,
  },
  {
    names: ['check-config'],
    load: async () => (await import('./check-config/command.ts')).addCheckConfigCommand,
  },
  { names: ['dashboard'], load: async () => (await import('./dashboard-command.ts')).addDashboardCommand },
  {
    names: ['drain', 'rebalance'],
    load: async () => (await import('./drain-commands.ts')).addDrainCommands,
  },
  { names: ['snapshot'], load: async () => (await import('./snapshot-commands.ts')).addSnapshotCommands },
  { names: ['relay'], load: async () => (await import('./relay-command.ts')).addRelayCommand },
  { names: ['puppetdb'], load: async () => (await import('./puppetdb-command.ts')).addPuppetDbCommand },
  { names: ['user'], load: async () => (await import('./access/user-commands.ts')).addUserCommands },
  { names: ['acl'], load: async () => (await import('./acl-commands.ts')).addAclCommands },
  {
    names: ['get', 'await', 'list', 'watch', 'status'],
    load: async () => (await import('./read-commands.ts')).addReadCommands,
  },
  { names: ['waits'], load: async () => (await import('./wait-commands.ts')).addWaitCommands },
  { names: ['runs'], load: async () => (await import('./run-commands.ts')).addRunCommands },
  { names: ['turn', 'turns'], load: async () => (await import('./turn-commands.ts')).addTurnCommands },
  { names: ['nodes'], load: async () => (await import('./node-commands.ts')).addNodeCommands },
  { names: ['group'], load: async () => (await import('./plans/group-commands.ts')).addGroupCommands },
  { names: ['plan'], load: async () => (await import('./plans/plan-commands.ts')).addPlanCommands },
  {
    names: ['schedule'],
    load: async () => (await import('./plans/schedule-commands.ts')).addScheduleCommands,
  },
  {
    names: ['run', 'rerun', 'restart', 'reboot', 'update', 'cancel'],
    load: async () => (await import('./plans/order-commands.ts')).addOrderCommands,
  },
  {
    names: ['command', 'script', 'task', 'output'],
    load: async () => (await import('./plans/program-commands.ts')).addProgramCommands,
  },
  {
    names: ['declare', 'resolve', 'reject', 'claim', 'delete', 'touch'],
    load: async () => (await import('./write-commands.ts')).addWriteCommands,
  },
  { names: ['net'], load: async () => (await import('./net-commands.ts')).addNetCommands },
  {
    names: ['completion', 'complete-words', 'outline'],
    load: async () => {
      const { addCompletionCommands } = await import('./completion/command.ts');
      return (program, environment) =>
        addCompletionCommands(program, environment, () => programFor([], environment));
    },
  },
];

const exitCodeHelp = `
Exit codes: 0 done, 2 usage or configuration, 3 the future was rejected, 4 timed out, 5 not permitted,
6 cluster unavailable, 7 conflict or change of members refused, 8 no such key or no value yet,
9 data that must not be used, 10 the plan was cancelled, 1 anything else.`;

const ancestors = (command: Command): Command[] =>
  command.parent === null ? [] : [...ancestors(command.parent), command.parent];

const withSubcommands = (command: Command): Command[] => [
  command,
  ...command.commands.flatMap((subcommand) => withSubcommands(subcommand)),
];

const unknownName = /^(unknown (?:option|command)) '([^]*?)'(\n\(Did you mean [^']*\))?$/;

/**
 * Commander quotes an unknown option or command. It may be a secret that was typed in the wrong place, so only what
 * looks like a name is shown.
 */
const withoutSecrets = (message: string): string => {
  const [, what, typed = '', suggestion = ''] = unknownName.exec(message) ?? [];
  if (what === undefined) return message;
  const name = typed.replace(/=[^]*$/, '');
  return /^-{0,2}[a-z]+(?:-[a-z]+)*$/.test(name) && name.length <= 32
    ? `${what} '${name}'${suggestion}`
    : `${what} (not shown: it may be a secret)`;
};

/** Commander also reports help and version as errors, with exit code 0: these are passed on. */
const asUsageError = (error: CommanderError, command: Command): Error => {
  if (error.exitCode === 0) return error;
  const path = [...ancestors(command), command].map((one) => one.name()).join(' ');
  // Without a subcommand the help was printed; commander has no message for that.
  const message =
    error.code === 'commander.help'
      ? 'no command was given'
      : withoutSecrets(error.message.replace(/^error: /, ''));
  return new UsageError(`${message} (see ${path} --help)`);
};

/** The program with the command that this line names. With all of them if there is none, for help and advice. */
const programFor = async (
  [name, ...rest]: readonly string[],
  environment: CommandEnvironment,
): Promise<Command> => {
  const group = commandGroups.find(({ names }) => names.includes(name ?? ''));
  const groups =
    group === undefined && name !== '--version' ? commandGroups : group === undefined ? [] : [group];
  const program = new Command('futurestore');
  // Commander takes it anywhere. But `plan run release --version 2.4` is a slip, and must not succeed without doing anything.
  if (group === undefined || rest.length <= 1)
    program.version(packageVersion(), '--version', 'print the version');
  program
    .description('A replicated store of futures: keys that will get a value.')
    .helpOption('-h, --help', 'print this help')
    .configureOutput({
      writeOut: (text) => environment.stdout.write(text),
      writeErr: (text) => environment.stderr.write(text),
      // Errors are printed once, by `run`.
      outputError: () => undefined,
    })
    .addHelpText('after', exitCodeHelp);
  program.exitOverride();
  for (const addCommands of await Promise.all(groups.map(({ load }) => load())))
    addCommands(program, environment);
  for (const command of withSubcommands(program)) {
    command.exitOverride((error) => {
      throw asUsageError(error, command);
    });
  }
  return program;
};

/** Runs a command line, given without the names of program and script. Never rejects. */
export const run = async (
  commandLine: readonly string[],
  environment: CommandEnvironment,
): Promise<number> => {
  let isClient = false;
  let takesSecret = false;
  try {
    const whole = await programFor(commandLine, environment);
    const program = whole.hook('preAction', (_, command) => {
      isClient = command.options.some(({ long }) => long === '--profile');
      takesSecret = command.options.some(({ long }) => long === '--sensitive');
    });
    await program.parseAsync([...commandLine], { from: 'user' });
    return exitCodes.done;
  } catch (error) {
    if (error instanceof CommanderError && error.exitCode === 0) return exitCodes.done;
    if (error instanceof EndedWith) return error.exit;
    const told = takesSecret && error instanceof UsageError ? new UsageError(error.discreet) : error;
    const { line, exit } = describeError(told, isClient);
    environment.stderr.write(`futurestore: ${line}\n`);
    return exit;
  }
};
