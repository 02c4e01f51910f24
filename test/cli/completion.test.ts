import { describe, expect, test } from 'vitest';
import { helpGroups } from '../../src/cli/command/overview.ts';
import { runCommand } from './support/command.ts';

/** The answer to a shell: the words, and whether paths are offered. */
const next = async (...line: string[]): Promise<{ readonly words: string[]; readonly files: boolean }> => {
  const { code, stdout, stderr } = await runCommand(['complete-words', '--', ...line]);
  expect({ code, stderr }).toEqual({ code: 0, stderr: '' });
  const words = stdout.split('\n').flatMap((one) => one.split('\t')[0] ?? '');
  return { words: words.filter((word) => word !== ''), files: stdout.split('\n').includes('\t') };
};

/** The names in a section of a help page. */
const inHelp = async (command: readonly string[], section: string): Promise<string[]> => {
  const { stdout } = await runCommand([...command, '--help']);
  const lines = (stdout.split(`${section}:\n`)[1] ?? '').split('\n\n')[0] ?? '';
  return [...lines.matchAll(/^ {2}(?:-\w, )?(-?-?[\w-]+)/gm)].map(([, name = '']) => name);
};

describe('completion', () => {
  test('offers the commands and options that --help lists, of every command', async () => {
    const commands = helpGroups.flatMap((group) => group.commands.map(({ name }) => name));
    expect(commands.length).toBeGreaterThan(20);
    expect((await next('')).words.toSorted()).toEqual(commands.toSorted());
    for (const command of commands.filter((name) => name !== 'help')) {
      expect((await next(command, '--')).words).toEqual(await inHelp([command], 'Options'));
      const inner = await inHelp([command], 'Commands');
      expect((await next(command, '')).words).toEqual(expect.arrayContaining(inner));
    }
  });

  test.each([
    ['a begun command', ['dr'], ['drain'], false],
    ['a subcommand', ['member', 'rep'], ['replace'], false],
    ['a path for an option', ['get', '--profile', ''], [], true],
    ['a path behind =, which bash makes a word of its own', ['get', '--profile', '=', 'a'], [], true],
    ['nothing for a duration', ['get', '--timeout', ''], [], false],
    ['nothing for a key', ['get', ''], [], false],
    ['a path for an argument', ['snapshot', 'verify', ''], [], true],
    ['one of several values', ['net', 'convert', 'a.pnml', '--to', 'p'], ['pnml'], false],
    ['an argument with few values', ['completion', 'z'], ['zsh'], false],
    ['the next option after a list', ['init', '--host', 'a', 'b', '--ser'], ['--servers'], false],
    ['a path for an option after a list', ['init', '--host', 'a', 'b', '--puppet-ca', ''], [], true],
    ['a path for a socket', ['relay', '--socket', ''], [], true],
    ['an option of the doctor', ['doctor', '--rel'], ['--relay-profile'], false],
    ['an option of bench', ['bench', '--ra'], ['--rate'], false],
    ['paths of certificates', ['cert', 'list', 'a.pem', ''], [], true],
    ['no option twice', ['get', '--json', '--js'], [], false],
    ['no option behind --', ['check-config', '--', '--j'], [], true],
    ['nothing for a command that does not exist', ['nonsense', '--profile', 'x'], [], false],
  ])('offers %s', async (_what, line, words, files) => {
    expect(await next(...line)).toEqual({ words, files });
  });

  test('a shell that is not known is refused', async () => {
    const { code, stderr } = await runCommand(['completion', 'cmd']);
    expect(code).toBe(2);
    expect(stderr).toContain('bash, zsh, fish');
  });
});
