/** The real command parses every `futurestore` command that the manual shows, without running it. */
import { readFileSync } from 'node:fs';
import { relative } from 'node:path';
import { expect, test } from 'vitest';
import type { CommandEnvironment } from '../../src/cli/index.ts';
import { wholeProgram } from '../../src/cli/program.ts';
import { pagesBelow, proseOf } from '../support/markdown.ts';

interface DocumentedCommand {
  readonly words: readonly string[];
  /** In a sentence, a command may be named without its arguments. */
  readonly isInProse: boolean;
}

/** Splits as a shell does, up to a comment, pipe or redirection. Drops the brackets around an optional word. */
const wordsOf = (line: string): string[] => {
  const words = line.match(/(?:'[^']*'|"[^"]*"|\$\([^)]*\)|[^\s'"])+/g) ?? [];
  const end = words.findIndex((word) => /^(?:[#|&;<>]|\d>)/.test(word));
  return words.slice(0, end === -1 ? undefined : end).map((word) => word.replaceAll(/^\[|\]$|['"]/g, ''));
};

const commandInCode = /(?:^ *(?:\$ |- )?|[|;&] +)(?:[A-Z_]+=\S+ )*(?:sudo |npx )?futurestore +([a-z-].*)/gm;

const commandsIn = (page: string): readonly DocumentedCommand[] => {
  const code = (page.match(/^ *```[\s\S]*?^ *```$/gm) ?? []).join('\n').replaceAll(/\\\n/g, ' ');
  const found = (text: string, pattern: RegExp, isInProse: boolean): DocumentedCommand[] =>
    [...text.matchAll(pattern)].map(([, line = '']) => ({ words: wordsOf(line), isInProse }));
  return [
    ...found(code, commandInCode, false),
    ...found(proseOf(page), /`(?:npx )?futurestore +([a-z-][^`]*)`/g, true),
  ];
};

const incomplete = /missing required argument|argument missing|required option|no command was given/;

const silent = { write: (): boolean => true };
const environment = { stdout: silent, stderr: silent } as unknown as CommandEnvironment;
// Loading all commands is no part of a test's time.
await wholeProgram(environment);

/** Why the command would refuse these arguments. */
const usageProblemOf = async ({ words, isInProse }: DocumentedCommand): Promise<string | undefined> => {
  const program = await wholeProgram(environment);
  const parsed = new Error('parsed');
  program.hook('preAction', () => {
    throw parsed;
  });
  try {
    await program.parseAsync(words, { from: 'user' });
    return undefined;
  } catch (error) {
    const { message, exitCode } = error as Error & { readonly exitCode?: number };
    const isAccepted = error === parsed || exitCode === 0 || (isInProse && incomplete.test(message));
    return isAccepted ? undefined : `futurestore ${words.join(' ')}: ${message}`;
  }
};

/** A constant of the protocol. */
const notCommands = new Set(['stream 1']);

const pages = pagesBelow('.')
  .map((path) => ({
    page: relative('.', path),
    commands: commandsIn(readFileSync(path, 'utf8')).filter(({ words }) => !notCommands.has(words.join(' '))),
  }))
  .filter(({ commands }) => commands.length > 0);

test('commands are found in code and in sentences, and wrong ones are refused', async () => {
  const page = [
    '`futurestore get` or `futurestore get a --jsno`',
    '```',
    "$ npx futurestore resolve 'a b' c | cat",
    'futurestore get  # a',
    '```',
  ];
  expect(await Promise.all(commandsIn(page.join('\n')).map(usageProblemOf))).toEqual([
    undefined,
    expect.stringContaining('missing required argument'),
    undefined,
    expect.stringContaining('unknown option'),
  ]);
  expect(pages.flatMap(({ commands }) => commands).length).toBeGreaterThan(300);
});

test.each(pages)('$page shows only commands and options that exist', async ({ commands }) => {
  const problems = await Promise.all(commands.map(usageProblemOf));
  expect(problems.filter((problem) => problem !== undefined)).toEqual([]);
});

test("cert gets the cluster's directory, except where that is the one of npm start", () => {
  const withDemoCluster = new Set([
    'docs/guides/publish.md',
    'docs/reference/client.md',
    'docs/reference/relay.md',
    'proto/README.md',
  ]);
  const lacking = pages
    .filter(({ page }) => !withDemoCluster.has(page))
    .flatMap(({ page, commands }) => commands.map(({ words }) => `${page}: ${words.join(' ')}`))
    .filter((line) => /: cert (?!(renew|list)$)/.test(line) && !line.includes(' --dir '));
  expect(lacking).toEqual([]);
});
