import { Command } from 'commander';
import { expect, test } from 'vitest';
import { commandGroups } from '../../src/cli/program.ts';
import type { CommandEnvironment } from '../../src/cli/index.ts';

test('each command is found by its name without loading the others', async () => {
  const environment = {} as CommandEnvironment;
  for (const { names, load } of commandGroups) {
    const program = new Command();
    (await load())(program, environment);
    expect(program.commands.map((command) => command.name())).toEqual(names);
  }
});
