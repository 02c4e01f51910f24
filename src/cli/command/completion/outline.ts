/**
 * All commands as plain data. The build writes it to a file, because a shell asks on every TAB, and loading all commands takes
 * longer than starting Node.js.
 */
import type { Argument, Command, Option } from 'commander';

export interface OutlinedValue {
  /** As `--help` shows it, such as `file`. Empty: there is no value. */
  readonly name: string;
  readonly variadic: boolean;
  readonly choices?: readonly string[];
}

export interface OutlinedOption {
  readonly names: readonly string[];
  readonly description: string;
  readonly value: OutlinedValue;
  /** It can be given more than once. */
  readonly repeats: boolean;
}

export interface OutlinedCommand {
  readonly name: string;
  readonly description: string;
  readonly options: readonly OutlinedOption[];
  readonly arguments: readonly OutlinedValue[];
  readonly commands: readonly OutlinedCommand[];
}

const valueOf = (name: string, { variadic, argChoices }: Option | Argument): OutlinedValue => ({
  name,
  variadic,
  ...(argChoices !== undefined && { choices: argChoices }),
});

/** The name in angle or square brackets: `file` for the flags `-p, --profile <file>`. Empty if the option takes no value. */
const valueNameOf = ({ flags }: Option): string => /[<[]([\w-]+)/.exec(flags)?.[1] ?? '';

const optionOf = (option: Option): OutlinedOption => ({
  names: [option.long, option.short].filter((name) => name !== undefined),
  description: option.description,
  value: valueOf(valueNameOf(option), option),
  // A custom parser is taken to collect repeated values, which is how Commander supports them.
  repeats: option.parseArg !== undefined,
});

/** A subcommand also accepts its parent's options, except those of the program itself, such as --version. */
const optionsOf = ({ options, parent }: Command): readonly Option[] => {
  if (parent === null) return options;
  const isParentTheProgram = parent.parent === null;
  return isParentTheProgram ? options : [...options, ...parent.options];
};

export const outlineOf = (command: Command): OutlinedCommand => ({
  name: command.name(),
  description: command.description(),
  options: optionsOf(command)
    .filter(({ hidden }) => !hidden)
    .map(optionOf),
  arguments: command.registeredArguments.map((argument) => valueOf(argument.name(), argument)),
  commands: command.createHelp().visibleCommands(command).map(outlineOf),
});
