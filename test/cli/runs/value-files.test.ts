/** Parameters in files, as editors and shells save them. */
import { mkdirSync, writeFileSync } from 'node:fs';
import { join } from 'node:path';
import { afterAll, describe, expect, test } from 'vitest';
import { readPlanRun } from '../../../src/orchestration/plans/records/index.ts';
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
  const { parameters: secrets } = JSON.parse(cluster.sealed[0] ?? '{}') as { parameters?: { word: unknown } };
  return { word: work?.kind === 'task' ? (secrets?.word ?? work.parameters['word']) : undefined, stderr };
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

  const outcomeOf = async (...line: readonly string[]) => {
    const takes = ['task', 'script', 'command'] as const;
    const cluster = new FakeCluster({ web1: nodeRecordOf({ takes, knows: takes, catalogKey }) });
    const options = { workingDirectory: directory.path, client: cluster.client };
    const { code, stderr } = await runCommand(line, options);
    expect(stderr).not.toContain('hunter2');
    const isStored = cluster.matching('**').some(({ value }) => Buffer.from(value ?? []).includes('hunter2'));
    return { code, isStored, isSent: cluster.sealed.join().includes('hunter2') };
  };
  const encrypted = { code: 0, isStored: false, isSent: true };

  test.each([['word=@password.txt'], ['--params', '@password.json']])(
    'in %s is encrypted for a task that does not mark it',
    async (...words) => {
      for (const command of [task, task.with(2, 'shop::open'), plan])
        expect(await outcomeOf(...command, ...words)).toEqual(encrypted);
    },
  );

  test('in a file of its own is refused for a command, unlike a value that is typed or in --params', async () => {
    write('c.yaml', 'parameters: { word: {} }\nsteps: [{ name: a, command: login $word, targets: web1 }]');
    write('ordinary.json', '{"word":"2.4"}');
    const line = plan.with(2, 'c.yaml');
    expect(await outcomeOf(...line, 'word=@password.txt')).toEqual({
      code: 2,
      isStored: false,
      isSent: false,
    });
    expect(await outcomeOf(...line, 'word=typed')).toMatchObject({ code: 0 });
    expect(await outcomeOf(...line, '--params', '@ordinary.json')).toMatchObject({ code: 0 });
  });

  test('that has expired before it reached a node keeps the run from being resumed', async () => {
    const record = nodeRecordOf({ takes: ['task'], knows: ['task'], catalogKey });
    const cluster = new FakeCluster({ web1: record, web2: record }, () => ({ outcome: 'failed', runs: [] }));
    const options = { workingDirectory: directory.path, client: cluster.client };
    const step = 'task: shop::set, targets: web*, concurrency: 1, parameters: { word: $word }';
    write('two.yaml', `parameters: { word: { type: String } }\nsteps: [{ name: a, ${step} }]`);
    await runCommand(['plan', 'run', 'two.yaml', 'word=@password.txt'], options);
    const resume = ['plan', 'resume', cluster.matching('plans/*/runs/*')[0]?.key.split('/').at(-1) ?? ''];
    expect((await runCommand(resume, options)).code).toBe(3);
    for (const { key } of cluster.matching('shared/**')) cluster.futures.delete(key);
    expect(await runCommand(resume, options)).toMatchObject({
      code: 2,
      stderr: expect.stringContaining('have expired before they reached web2: start a new run') as string,
    });
  });

  test('that is typed is encrypted with --sensitive', async () =>
    expect(await outcomeOf(...task, 'word=hunter2', '--sensitive', 'word')).toEqual(encrypted));

  test.each(['wrod', 'word=hunter2'])('is not sent with --sensitive %s', async (name) => {
    for (const command of [task, task.with(2, 'shop::open')])
      expect(await outcomeOf(...command, 'word=hunter2', '--sensitive', name)).toEqual({
        code: 2,
        isStored: false,
        isSent: false,
      });
  });

  test("in a plan's Sensitive parameter is encrypted, also if it is typed", async () => {
    write(
      's.yaml',
      "parameters: { all: { type: 'Sensitive[Hash]' } }\nsteps: [{ name: a, task: shop::set, targets: web1, parameters: $all }]",
    );
    expect(await outcomeOf(...plan.with(2, 's.yaml'), 'all={"word":"hunter2"}')).toEqual(encrypted);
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

test.each(['password.text', 'example.com', './none', '~/none', 'modules', 'p.yaml/x', '', 'x'.repeat(300)])(
  'missing file %# is an error',
  async (path) =>
    expect(await sent(...plan, `word=@${path}`)).toEqual({
      word: undefined,
      stderr: expect.stringContaining('does not exist') as string,
    }),
);

test('--params passes a string that starts with @', async () =>
  expect((await sent(...plan, '--params', '{"word":"@example.com"}')).word).toBe('@example.com'));
