/** Parses a command line, runs its command, and converts every failure into an exit code and one line of text. */
import { Command, CommanderError } from 'commander';
import type { CommandEnvironment } from './environment.ts';
import { EndedWith, exitCodes, reportError, UsageError } from './exit-codes.ts';
import { helpGroups, overview } from './overview.ts';
import { packageVersion } from '../package-version.ts';

type AddCommands = (program: Command, environment: CommandEnvironment) => void;

export interface CommandModule {
  readonly names: readonly string[];
  readonly load: () => Promise<AddCommands>;
}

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
 * looks like a name is shown. Of too many arguments, only the number is shown.
 */
const withoutSecrets = (message: string): string => {
  const [excess] = /^too many arguments.*? but got \d+/.exec(message) ?? [];
  if (excess !== undefined) return `${excess}.`;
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

export const withVersion = (program: Command): Command =>
  program.version(packageVersion(), '--version', 'print the version');

/** The program with the commands of these modules. */
export const programWithModules = async (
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

/** Adds every command as a bare name, so that commander can suggest one for a misspelled command. */
const addCommandNames = (program: Command): void => {
  for (const { name } of helpGroups.flatMap(({ commands }) => commands))
    if (name !== 'help') program.command(name);
};

/** The program with the command that this line runs, or asks for help about. */
const programForCommandLine = async (
  commandModules: readonly CommandModule[],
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
export const runWith = async (
  modules: readonly CommandModule[],
  commandLine: readonly string[],
  environment: CommandEnvironment,
): Promise<number> => {
  let isClient = false;
  let takesSecret = false;
  try {
    const program = await programForCommandLine(modules, commandLine, environment);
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
