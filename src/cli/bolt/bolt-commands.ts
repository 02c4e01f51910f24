/** The `bolt` command: lets Bolt and OpenBolt use relays instead of SSH. */
import type { Command } from 'commander';
import { clientCommand, nodesHelp } from '../command/command-options.ts';
import type { CommandEnvironment } from '../command/environment.ts';
import type { InventoryOptions } from './print-inventory.ts';
import type { SetupOptions } from './setup.ts';

export const addBoltCommands = (program: Command, environment: CommandEnvironment): void => {
  const bolt = program.command('bolt').description('Let Bolt or OpenBolt reach nodes through their relays.');
  bolt
    .command('setup')
    .description("Change a Bolt project's inventory, so that its SSH targets are reached through relays.")
    .option('--project <directory>', 'the Bolt project (default: the one that Bolt would use here)')
    .option('--inventoryfile <file>', "the inventory (default: the project's inventory.yaml)")
    .option('--add-nodes', 'add all nodes and groups, also if the inventory has targets of its own')
    .option('--profile <file>', 'the profile that Bolt uses (default: $FUTURESTORE_PROFILE when Bolt runs)')
    .option('--token-file <file>', 'a file with a token (JWT), instead of the one in the profile')
    .option('--key <file>', 'your private key, for nodes that accept only signed scripts')
    .option('--noop', 'only print what would change')
    .action(async (options: SetupOptions) => (await import('./setup.ts')).setUpProject(environment, options));
  clientCommand(bolt, 'inventory')
    .description(
      'Print the nodes that accept scripts as a Bolt inventory, in JSON. The inventory plugin runs this.',
    )
    .argument('[nodes...]', `${nodesHelp} (default: all)`)
    .option('--groups', 'print the groups instead')
    .option('--prefix <text>', 'put this before the name of each group')
    .action(async (selectors: readonly string[], options: InventoryOptions) =>
      (await import('./print-inventory.ts')).printInventory(environment, selectors, options),
    );
  bolt
    .command('serve', { hidden: true })
    .description('Serve the calls of futurestore-ssh for one Bolt process.')
    .argument('<directory>', 'the private directory with the socket')
    .argument('<pid>', "Bolt's process id")
    .action(async (directory: string, pid: string) =>
      (await import('./serve.ts')).serveBolt(environment, directory, pid),
    );
};
