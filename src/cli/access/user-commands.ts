/** The commands user add and user remove. */
import { Option, type Command } from 'commander';
import { clientCommand } from '../command/command-options.ts';
import type { CommandEnvironment } from '../command/environment.ts';
import { defaultDirectory } from '../command/profile-places.ts';
import { roles } from '../../protocol/scopes/index.ts';
import type { AddOptions, UserOptions } from './users.ts';
import { addUser, removeUser } from './users.ts';

const userCommand = (user: Command, name: string): Command =>
  clientCommand(user, name)
    .argument('<name>', 'the user name, such as alice')
    .option('--dir <dir>', 'the cluster directory that init created', defaultDirectory);

export const addUserCommands = (program: Command, environment: CommandEnvironment): void => {
  const user = program.command('user').description('add and remove administrators and viewers');
  userCommand(user, 'add')
    .description('give a user a role, and write a single-file profile for that user')
    .addOption(
      new Option('--role <role>', 'admin has full access, viewer reads all but sensitive values')
        .choices(roles)
        .makeOptionMandatory(),
    )
    .option('--out <file>', 'where to write the profile (default: NAME.yaml)')
    .action((name: string, options: AddOptions) => addUser(environment, name, options));
  userCommand(user, 'remove')
    .description("remove a user's role, and revoke the user's certificates")
    .action((name: string, options: UserOptions) => removeUser(environment, name, options));
};
