/** The commands user add and user remove. */
import { Option, type Command } from 'commander';
import { clientCommand } from '../command-options.ts';
import type { CommandEnvironment } from '../environment.ts';
import { defaultDirectory } from '../profile-places.ts';
import { roles } from './roles.ts';
import type { AddOptions, UserOptions } from './users.ts';

const userCommand = (user: Command, name: string): Command =>
  clientCommand(user, name)
    .argument('<name>', 'the person, such as alice')
    .option('--dir <dir>', 'the directory that init made', defaultDirectory);

export const addUserCommands = (program: Command, environment: CommandEnvironment): void => {
  const user = program.command('user').description('add and remove administrators and viewers');
  userCommand(user, 'add')
    .description('give a person a role, and write a profile of one file for that person')
    .addOption(
      new Option('--role <role>', 'admin may do everything, viewer may only read')
        .choices(roles)
        .makeOptionMandatory(),
    )
    .option('--out <file>', 'where to write the profile (default: NAME.yaml)')
    .action(async (name: string, options: AddOptions) =>
      (await import('./users.ts')).addUser(environment, name, options),
    );
  userCommand(user, 'remove')
    .description("take a person's role away, and revoke that person's certificates")
    .action(async (name: string, options: UserOptions) =>
      (await import('./users.ts')).removeUser(environment, name, options),
    );
};
