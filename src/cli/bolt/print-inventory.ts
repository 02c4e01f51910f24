/** `futurestore bolt inventory` */
import { readInventory } from '../../orchestration/operations/index.ts';
import { timeoutOf, writeJson } from '../command/command-options.ts';
import type { ClientOptions } from '../command/command-options.ts';
import type { CommandEnvironment } from '../command/environment.ts';
import { UsageError } from '../command/exit-codes.ts';
import { withOperations } from '../runs/with-operations.ts';
import { boltGroups, boltTargets } from './inventory.ts';

export interface InventoryOptions extends ClientOptions {
  readonly groups?: true;
  readonly prefix?: string;
}

export const printInventory = async (
  environment: CommandEnvironment,
  selectors: readonly string[],
  options: InventoryOptions,
): Promise<void> => {
  const { prefix = '' } = options;
  if (!/^[\w.-]*$/.test(prefix)) throw new UsageError('--prefix can contain only letters, digits and . _ -');
  await withOperations(environment, options, await timeoutOf(options), async (context) => {
    const withGroups = options.groups === true;
    const found = await readInventory(context, { selectors, withGroups });
    await writeJson(
      environment,
      withGroups ? { groups: boltGroups(found, prefix) } : { targets: boltTargets(found) },
    );
  });
};
