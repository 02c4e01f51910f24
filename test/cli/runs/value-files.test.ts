/** Parameters in files, as editors and shells save them. */
import { mkdirSync, writeFileSync } from 'node:fs';
import { join } from 'node:path';
import { afterAll, describe, expect, test } from 'vitest';
import { readPlanRun } from '../../../src/orchestration/plans/index.ts';
import { runCommand, temporaryDirectory } from '../support/command.ts';
import { catalogKey, FakeCluster, nodeRecordOf } from './support.ts';

const directory = temporaryDirectory();
afterAll(() => directory.remove());
const write = (name: string, content: string | Uint8Array): void =>
  writeFileSync(join(directory.path, name), content);
mkdirSync(join(directory.path, 'modules/shop/tasks'), { recursive: true });
write('modules/shop/tasks/set.sh', '');
write(
  'p.yaml',
  'parameters: { word: { type: String } }\nsteps: [{ name: a, task: shop::set, targets: web1, parameters: { word: $word } }]',
);

const plan = ['plan', 'run', 'p.yaml', '--no-wait'];
const task = ['task', 'run', 'shop::set', '--nodes', 'web1', '--no-wait'];

/** The value that the node is sent. */
const sent = async (...line: readonly string[]): Promise<{ word: unknown; stderr: string }> => {
  const cluster = new FakeCluster({
    web1: nodeRecordOf({ takes: ['task', 'script'], knows: ['task', 'script'], catalogKey }),
  });
  const { stderr } = await runCommand(line, { workingDirectory: directory.path, client: cluster.client });
  const read = readPlanRun(cluster.matching('plans/*/runs/*')[0]?.value ?? new Uint8Array());
  const work = read.ok ? read.value.plan.steps[0]?.work : undefined;
  return { word: work?.kind === 'task' ? work.parameters['word'] : undefined, stderr };
};

const savedAs: Readonly<Record<string, (line: string) => string | Uint8Array>> = {
  'no newline': (line) => line,
  'a newline': (line) => `${line}\n`,
  'a byte-order mark and CRLF': (line) => `\uFEFF${line}\r\n`,
  'UTF-16': (line) => Buffer.from(`\uFEFF${line}\r\n`, 'utf16le'),
  'big-endian UTF-16': (line) => Buffer.from(`\uFEFF${line}\r\n`, 'utf16le').swap16(),
};

describe.each([plan, task])('%s', (...command) => {
  test.each(Object.entries(savedAs))('reads a file with %s', async (_, save) => {
    write('word.txt', save(' gehéim '));
    write('all.json', save('{"word":" gehéim "}'));
    const { word, stderr } = await sent(...command, 'word=@word.txt');
    expect([word, stderr]).toEqual([' gehéim ', expect.stringContaining('read word from the file word.txt')]);
    expect((await sent(...command, '--params', '@all.json')).word).toBe(' gehéim ');
  });

  test('refuses another encoding, instead of changing the value', async () => {
    write('word.txt', Buffer.from('gehéim\n', 'latin1'));
    expect(await sent(...command, 'word=@word.txt')).toEqual({
      word: undefined,
      stderr: 'futurestore: word.txt, the file for word, is not UTF-8 text: save it as UTF-8\n',
    });
  });
});

describe('a password', () => {
  write('password.txt', 'hunter2');
  write('password.json', '{"word":"hunter2"}');
  write('modules/shop/tasks/open.sh', '');
  write('modules/shop/tasks/open.json', '{"parameters":{"word":{"type":"Optional[String]"},"user":{}}}');
  write('modules/shop/tasks/marked.sh', '');
  write('modules/shop/tasks/marked.json', '{"parameters":{"word":{"sensitive":true}}}');

  const outcomeOf = async (...line: readonly string[]) => {
    const cluster = new FakeCluster({
      web1: nodeRecordOf({ takes: ['task', 'script'], knows: ['task', 'script'], catalogKey }),
    });
    const options = { workingDirectory: directory.path, client: cluster.client };
    const { code, stderr } = await runCommand([...line, '--no-wait'], options);
    expect(stderr).not.toContain('hunter2');
    const isStored = cluster.matching('**').some(({ value }) => Buffer.from(value ?? []).includes('hunter2'));
    return { code, isStored, warnings: stderr.split('\n').filter((text) => text.includes('in plain text')) };
  };
  const ofTask = (name: string, ...words: readonly string[]) =>
    outcomeOf('task', 'run', `shop::${name}`, ...words, '--nodes', 'web1');
  const encrypted = { code: 0, isStored: false, warnings: [] };
  const warned = (text: string) => ({ code: 0, isStored: true, warnings: [expect.stringContaining(text)] });

  test.each([['word=@password.txt'], ['--params', '@password.json']])(
    'in %s is stored with a warning, unless the task or --sensitive marks it',
    async (...words) => {
      for (const name of ['set', 'open']) {
        expect(await ofTask(name, ...words)).toEqual(warned('add --sensitive word'));
        expect(await ofTask(name, ...words, '--sensitive', 'word')).toEqual(encrypted);
      }
      expect(await ofTask('marked', ...words)).toEqual(encrypted);
      expect(await outcomeOf('plan', 'run', 'p.yaml', ...words)).toEqual(warned('a run stores'));
    },
  );

  test.each(['wrod', 'word=hunter2'])('is not sent with --sensitive %s', async (name) => {
    for (const taskName of ['set', 'open'])
      expect(await ofTask(taskName, 'word=hunter2', '--sensitive', name)).toEqual({ ...encrypted, code: 2 });
  });

  test("in a plan's Sensitive parameter is warned of at each task that does not mark it", async () => {
    const run = (step: string, type = 'Sensitive[String]', argument = 'key=@password.txt') => {
      write('s.yaml', `parameters: { key: { type: '${type}' } }\nsteps: [{ name: a, ${step} }]`);
      return outcomeOf('plan', 'run', 's.yaml', argument);
    };
    const step = (name: string, parameters: string): string =>
      `task: shop::${name}, targets: web1, parameters: ${parameters}`;
    const warning = warned('word gets a Sensitive value');
    expect(await run(step('open', '{ word: $key, user: ann }'))).toEqual(warning);
    expect(await run(step('set', '{ word: [{ url: "db://ann:$key@db1" }] }'))).toEqual(warning);
    expect(await run(step('set', '$key'), 'Sensitive[Hash]', 'key=@password.json')).toEqual(warning);
    expect(await run('plan: p, parameters: { word: $key }')).toEqual(warning);
    expect(await run(step('marked', '{ word: $key }'))).toEqual(encrypted);
  });
});

test('a plan drops empty lines after a single one, and other white space at the end is mentioned', async () => {
  write('word.txt', 'secret\r\n \r\n\r\n');
  expect((await sent(...plan, 'word=@word.txt')).word).toBe('secret');
  write('word.txt', 'a\nb\n\n');
  const { word, stderr } = await sent(...plan, 'word=@word.txt');
  expect([word, stderr]).toEqual([
    'a\nb\n',
    expect.stringContaining('with the space or empty line at its end'),
  ]);
});

test('a plan gets the lines of a Windows file with LF, and a task as they are', async () => {
  write('word.txt', 'a\r\nb\r\n');
  expect((await sent(...plan, 'word=@word.txt')).word).toBe('a\nb');
  expect((await sent(...task, 'word=@word.txt')).word).toBe('a\r\nb');
});

test.each([
  '@example.com',
  '@scope/package',
  '@.example.com',
  '@modules',
  '@p.yaml/x',
  '@',
  `@${'x'.repeat(300)}`,
])('text %# names no file, and reaches the node as written', async (text) =>
  expect((await sent(...plan, `word=${text}`)).word).toBe(text),
);

test.each(['/none', './none', '../none', '~/none', String.raw`C:\none`])(
  'the missing file %s is an error',
  async (path) =>
    expect(await sent(...plan, `word=@${path}`)).toEqual({
      word: undefined,
      stderr: expect.stringContaining('does not exist') as string,
    }),
);
