import { Command } from 'commander';
import { describe, expect, test } from 'vitest';
import { helpGroups } from '../../src/cli/command/overview.ts';
import type { CommandEnvironment } from '../../src/cli/index.ts';
import { commandModules, wholeProgram } from '../../src/cli/program.ts';
import { runCommand } from './support/command.ts';

const environment = {} as CommandEnvironment;

test('each command is found by its name without loading the others', async () => {
  for (const { names, load } of commandModules) {
    const program = new Command();
    (await load())(program, environment);
    expect(program.commands.map((command) => command.name())).toEqual(names);
  }
});

test('a misspelled command gets a suggestion', async () => {
  const { code, stderr } = await runCommand(['reslove', 'a', 'b']);
  expect(code).toBe(2);
  expect(stderr).toContain('Did you mean resolve?');
});

test.each([
  ['help', 'plan'],
  ['plan', '--help'],
])('%s %s prints the help of that command', async (...line) => {
  const { code, stdout } = await runCommand(line);
  expect({ code, usage: stdout.split('\n')[0] }).toEqual({
    code: 0,
    usage: 'Usage: futurestore plan [options] [command]',
  });
});

describe('--help', () => {
  const listed = helpGroups.flatMap(({ commands }) => commands);

  /** Splits as a shell does, for words that are plain or in single quotes. */
  const wordsOf = (line: string): string[] =>
    [...line.matchAll(/'([^']*)'|\S+/g)].map(([word, quoted]) => quoted ?? word);

  /** The command that the line would run. Rejects if commander refuses the line. */
  const parsed = async (line: string): Promise<string | undefined> => {
    const program = await wholeProgram(environment);
    const stop = new Error('parsed');
    program.hook('preAction', () => {
      throw stop;
    });
    await program.parseAsync(wordsOf(line), { from: 'user' }).catch((error: unknown) => {
      if (error !== stop) throw error;
    });
    return program.args[0];
  };

  test('has every command in exactly one group', async () => {
    const program = await wholeProgram(environment);
    const visible = program.createHelp().visibleCommands(program);
    expect(listed.map(({ name }) => name).toSorted()).toEqual(visible.map((one) => one.name()).toSorted());
  });

  test.each([['--help'], ['help'], ['-h', 'get']])('prints all groups in 80 columns: %s', async (...line) => {
    const { code, stdout } = await runCommand(line);
    expect(code).toBe(0);
    const names = [...stdout.matchAll(/^ {2}([a-z][a-z-]+) /gm)].map(([, name]) => name);
    expect(names).toEqual(listed.map(({ name }) => name));
    expect(stdout.split('\n').filter((text) => text.length > 80)).toEqual([]);
  });

  test('has examples that parse', async () => {
    for (const { name, examples = [] } of listed.filter((one) => one.name !== 'help'))
      for (const example of examples) expect(await parsed(example), example).toBe(name);
    await expect(parsed('get db/url --no-such-option')).rejects.toThrow('unknown option');
    await expect(parsed('user add alice')).rejects.toThrow('--role');
  });
});
