/** Assembles all commands, runs one, and converts every failure into an exit code and one line of text. */
import { Command, CommanderError } from 'commander';
import type { CommandEnvironment } from './command/environment.ts';
import { EndedWith, exitCodes, reportError, UsageError } from './command/exit-codes.ts';
import { helpGroups, overview } from './command/overview.ts';
import { packageVersion } from './package-version.ts';

type AddCommands = (program: Command, environment: CommandEnvironment) => void;

interface CommandModule {
  readonly names: readonly string[];
  readonly load: () => Promise<AddCommands>;
}

/** Only the module of the command that runs is loaded. A new command also needs a line in command/overview.ts. */
export const commandModules: readonly CommandModule[] = [
  {
    names: ['init', 'dev'],
    load: async () => (await import('./cluster/cluster-commands.ts')).addClusterCommands,
  },
  {
    names: ['host-files'],
    load: async () => (await import('./cluster/host-files-command.ts')).addHostFilesCommand,
  },
  { names: ['server'], load: async () => (await import('./daemons/server-command.ts')).addServerCommand },
  { names: ['cert'], load: async () => (await import('./access/cert-commands.ts')).addCertCommands },
  {
    names: ['member', 'transfer-leader'],
    load: async () => (await import('./cluster/member-commands.ts')).addMemberCommands,
  },
  {
    names: ['check-config'],
    load: async () => (await import('./configuration/check/command.ts')).addCheckConfigCommand,
  },
  { names: ['doctor'], load: async () => (await import('./doctor/command.ts')).addDoctorCommand },
  { names: ['bench'], load: async () => (await import('./bench/command.ts')).addBenchCommand },
  {
    names: ['dashboard'],
    load: async () => (await import('./daemons/dashboard-command.ts')).addDashboardCommand,
  },
  {
    names: ['console'],
    load: async () => (await import('./console/console-commands.ts')).addConsoleCommands,
  },
  {
    names: ['login', 'logout'],
    load: async () => (await import('./console/login-commands.ts')).addLoginCommands,
  },
  {
    names: ['drain', 'rebalance'],
    load: async () => (await import('./cluster/drain-commands.ts')).addDrainCommands,
  },
  {
    names: ['snapshot'],
    load: async () => (await import('./cluster/snapshot-commands.ts')).addSnapshotCommands,
  },
  { names: ['export'], load: async () => (await import('./bulk/export-command.ts')).addExportCommand },
  { names: ['import'], load: async () => (await import('./bulk/import-command.ts')).addImportCommand },
  { names: ['sizes'], load: async () => (await import('./bulk/sizes-command.ts')).addSizesCommand },
  { names: ['relay'], load: async () => (await import('./daemons/relay-command.ts')).addRelayCommand },
  {
    names: ['puppetdb'],
    load: async () => (await import('./daemons/puppetdb-command.ts')).addPuppetDbCommand,
  },
  { names: ['user'], load: async () => (await import('./access/user-commands.ts')).addUserCommands },
  { names: ['whoami'], load: async () => (await import('./access/whoami-command.ts')).addWhoamiCommand },
  { names: ['acl'], load: async () => (await import('./access/acl-commands.ts')).addAclCommands },
  {
    names: ['get', 'await', 'list', 'watch', 'status'],
    load: async () => (await import('./futures/read-commands.ts')).addReadCommands,
  },
  { names: ['sync'], load: async () => (await import('./sync/command.ts')).addSyncCommand },
  { names: ['waits'], load: async () => (await import('./futures/wait-commands.ts')).addWaitCommands },
  { names: ['runs'], load: async () => (await import('./nodes/run-commands.ts')).addRunCommands },
  { names: ['reruns'], load: async () => (await import('./nodes/rerun-commands.ts')).addRerunCommands },
  { names: ['turn', 'turns'], load: async () => (await import('./turns/turn-commands.ts')).addTurnCommands },
  { names: ['nodes'], load: async () => (await import('./nodes/node-commands.ts')).addNodeCommands },
  { names: ['group'], load: async () => (await import('./runs/group-commands.ts')).addGroupCommands },
  { names: ['events'], load: async () => (await import('./runs/event-commands.ts')).addEventCommands },
  { names: ['plan'], load: async () => (await import('./runs/plan-commands.ts')).addPlanCommands },
  {
    names: ['schedule'],
    load: async () => (await import('./runs/schedule-commands.ts')).addScheduleCommands,
  },
  {
    names: ['run', 'rerun', 'restart', 'reboot', 'update', 'cancel'],
    load: async () => (await import('./runs/order-commands.ts')).addOrderCommands,
  },
  {
    names: ['command', 'script', 'task', 'output'],
    load: async () => (await import('./runs/program-commands.ts')).addProgramCommands,
  },
  { names: ['file'], load: async () => (await import('./runs/file-commands.ts')).addFileCommands },
  {
    names: ['declare', 'resolve', 'reject', 'claim', 'delete', 'touch'],
    load: async () => (await import('./futures/write-commands.ts')).addWriteCommands,
  },
  { names: ['bolt'], load: async () => (await import('./bolt/bolt-commands.ts')).addBoltCommands },
  { names: ['net'], load: async () => (await import('./nets/net-commands.ts')).addNetCommands },
  {
    names: ['completion', 'complete-words', 'outline'],
    load: async () => {
      const { addCompletionCommands } = await import('./command/completion/command.ts');
      return (program, environment) =>
        addCompletionCommands(program, environment, () => wholeProgram(environment));
    },
  },
];

const ancestors = (command: Command): Command[] =>
  command.parent === null ? [] : [...ancestors(command.parent), command.parent];

const withSubcommands = (command: Command): Command[] => [
  command,
  ...command.commands.flatMap((subcommand) => withSubcommands(subcommand)),
];

/** Matches, for example, "unknown option '--jsno'", optionally followed by the line "(Did you mean --json?)". */
const unknownNameMessage =
  /^(?<what>unknown (?:option|command)) '(?<typed>.*?)'(?<suggestion>\n\(Did you mean [^']*\))?$/s;

/** A few lower-case words with hyphens, such as `transfer-leader` or `--token-file`. */
const looksLikeName = (word: string): boolean => /^-{0,2}[a-z]+(?:-[a-z]+)*$/.test(word) && word.length <= 32;

/**
 * Commander quotes an unknown option or command. It may be a secret that was typed in the wrong place, so only what
 * looks like a name is shown.
 */
const withoutSecrets = (message: string): string => {
  const { what, typed = '', suggestion = '' } = unknownNameMessage.exec(message)?.groups ?? {};
  if (what === undefined) return message;
  // Drop the value of `--name=value`.
  const [name = ''] = typed.split('=');
  return looksLikeName(name) ? `${what} '${name}'${suggestion}` : `${what} (not shown: it may be a secret)`;
};

/** What other stores call our commands. Commander would suggest by spelling: `get` for `set`. */
const synonyms: ReadonlyMap<string, string> = new Map([
  ['set', 'resolve'],
  ['put', 'resolve'],
  ['write', 'resolve'],
  ['read', 'get'],
  ['ls', 'list'],
  ['rm', 'delete'],
  ['del', 'delete'],
]);

const withSynonym = (message: string): string => {
  const { what, typed = '' } = unknownNameMessage.exec(message)?.groups ?? {};
  const synonym = synonyms.get(typed);
  return synonym === undefined ? message : `${what} '${typed}'\n(Did you mean ${synonym}?)`;
};

/** Commander also reports help and version as errors, with exit code 0: these are passed on. */
const asUsageError = (error: CommanderError, command: Command): Error => {
  if (error.exitCode === 0) return error;
  const path = [...ancestors(command), command].map((one) => one.name()).join(' ');
  const text = withoutSecrets(error.message.replace(/^error: /, ''));
  const explained = command.parent === null ? withSynonym(text) : text;
  // Without a subcommand the help was printed; commander has no message for that.
  const message = error.code === 'commander.help' ? 'no command was given' : explained;
  return new UsageError(`${message} (see ${path} --help)`);
};

const withVersion = (program: Command): Command =>
  program.version(packageVersion(), '--version', 'print the version');

/** The program with the commands of these modules. */
const programWithModules = async (
  modules: readonly CommandModule[],
  environment: CommandEnvironment,
): Promise<Command> => {
  const program = new Command('futurestore').helpOption('-h, --help', 'print this help').configureOutput({
    writeOut: (text) => environment.stdout.write(text),
    writeErr: (text) => environment.stderr.write(text),
    // Errors are printed once, by `run`.
    outputError: () => undefined,
  });
  program.helpInformation = overview;
  for (const addCommands of await Promise.all(modules.map(({ load }) => load())))
    addCommands(program, environment);
  for (const command of withSubcommands(program)) {
    command.exitOverride((error) => {
      throw asUsageError(error, command);
    });
  }
  return program;
};

/** With all commands, for shell completion. */
export const wholeProgram = async (environment: CommandEnvironment): Promise<Command> =>
  withVersion(await programWithModules(commandModules, environment));

/** Adds every command as a bare name, so that commander can suggest one for a misspelled command. */
const addCommandNames = (program: Command): void => {
  for (const { name } of helpGroups.flatMap(({ commands }) => commands))
    if (name !== 'help') program.command(name);
};

/** The program with the command that this line runs, or asks for help about. */
const programForCommandLine = async (
  commandLine: readonly string[],
  environment: CommandEnvironment,
): Promise<Command> => {
  const name = commandLine.find((word) => word !== 'help' && !word.startsWith('-')) ?? '';
  const modules = commandModules.filter(({ names }) => names.includes(name));
  const program = await programWithModules(modules, environment);
  if (modules.length === 0) {
    addCommandNames(program);
    return withVersion(program);
  }
  // Commander accepts --version anywhere, so the mistake `plan run release --version 2.4` would print the version and exit with 0.
  // The option therefore exists only before the command, or as the single word after it.
  const [firstWord, ...laterWords] = commandLine;
  const acceptsVersion = firstWord !== name || laterWords.length <= 1;
  return acceptsVersion ? withVersion(program) : program;
};

/** Runs a command line, given without the names of program and script. Never rejects. */
export const run = async (
  commandLine: readonly string[],
  environment: CommandEnvironment,
): Promise<number> => {
  let isClient = false;
  let takesSecret = false;
  try {
    const program = await programForCommandLine(commandLine, environment);
    // A command's options determine how its errors are printed: client commands get advice, and secret input is never quoted.
    program.hook('preAction', (_, command) => {
      isClient = command.options.some(({ long }) => long === '--profile');
      takesSecret = command.options.some(({ long }) => long === '--sensitive');
    });
    await program.parseAsync([...commandLine], { from: 'user' });
    return exitCodes.done;
  } catch (error) {
    if (error instanceof CommanderError && error.exitCode === 0) return exitCodes.done;
    if (error instanceof EndedWith) return error.exit;
    return reportError(environment, error, { isClient, takesSecret });
  }
};
