/** Input beyond a limit is refused with its cause, before it can fill the memory. */
import { createReadStream, truncateSync, writeFileSync } from 'node:fs';
import { join } from 'node:path';
import { afterAll, expect, test } from 'vitest';
import { parseYaml, readWholeStream } from '../../src/lib/text/index.ts';
import { FakeCluster, nodeRecordOf } from './runs/support.ts';
import { runCommand, temporaryDirectory } from './support/command.ts';

const directory = temporaryDirectory();
afterAll(() => directory.remove());
const write = (name: string, text: string): void => writeFileSync(join(directory.path, name), text);
write('profile.yaml', '');

const refusalOf = async (line: string): Promise<string> => {
  const { code, stderr } = await runCommand(line.split(' '), {
    client: new FakeCluster({ web1: nodeRecordOf() }).client,
    workingDirectory: directory.path,
    variables: { FUTURESTORE_PROFILE: join(directory.path, 'profile.yaml') },
  });
  expect(code, stderr).toBe(2);
  return stderr;
};

test.each([
  'plan check ./huge.yaml',
  'plan check ./script.yaml',
  'plan run ./text.yaml --params @huge.yaml',
  'plan run ./text.yaml text=@huge.yaml',
  'script run huge.yaml --nodes web1',
  'command run true --nodes @huge.yaml',
  `acl apply ${join(directory.path, 'huge.yaml')}`,
  'net check huge.yaml',
])('%s refuses a file of 3 GiB by its size', async (line) => {
  write('huge.yaml', '');
  truncateSync(join(directory.path, 'huge.yaml'), 3 * 2 ** 30);
  write('script.yaml', 'steps: [{ name: a, script: huge.yaml, targets: web1 }]');
  write('text.yaml', 'parameters: { text: }\nsteps: [{ name: a, command: echo $text, targets: web1 }]');
  expect(await refusalOf(line)).toMatch(/huge\.yaml.* has 3\.0 GiB, more than the limit of /);
  expect(await refusalOf(line)).toContain(line.includes('--nodes @') ? '4.0 MiB' : '32.0 MiB');
});

test.each(['command run true --nodes @/dev/zero', 'plan run ./text.yaml --params @/dev/zero'])(
  '%s refuses a file without an end',
  async (line) => expect(await refusalOf(line)).toContain('/dev/zero has more than the limit of'),
);

test('a stream is read up to the limit of a file', async () => {
  await expect(readWholeStream(createReadStream('/dev/zero'))).rejects.toThrow('limit of 32.0 MiB');
});

test.each([
  ['a word', 'a'.repeat(4_000_000)],
  ['spaces', `a${' '.repeat(1_000_000)}b`],
  ['commas', `${','.repeat(1_000_000)}a`],
])('a list of nodes with one huge line of %s is read', async (_, line) => {
  write('line.txt', line);
  expect(await refusalOf('command run true --nodes @line.txt')).toMatch(/there is no node "?a/);
});

test('--params with millions of values is refused', async () => {
  write('values.json', `{"text":[${'1,'.repeat(1_000_000)}1]}`);
  expect(await refusalOf('plan run ./text.yaml --params @values.json')).toContain('limit of 1000000 values');
});

test('a duration beyond ten years names the limit', async () => {
  expect(await refusalOf('resolve a/b c --ttl 3700d')).toMatch(/longer than the limit of 3660d/);
});

test.each([101, 1000, 100_000])('a plan that is nested %i levels deep is refused', async (depth) => {
  write('deep.yaml', '['.repeat(depth) + ']'.repeat(depth));
  expect(await refusalOf('plan check ./deep.yaml')).toContain('nested more than 100 levels deep');
});

test('YAML may be nested 100 levels deep', () => {
  expect(parseYaml('['.repeat(100) + ']'.repeat(100)).data).toHaveLength(1);
});

test.each([
  ['string', `"${'${a}'.repeat(10)}"`],
  ['list', `[${Array.from({ length: 10 }, () => '$a').join()}]`],
])('a %s that grows tenfold in each sub-plan is refused', async (_, value) => {
  for (let level = 0; level < 8; level += 1)
    write(
      `grow${level}.yaml`,
      `parameters: { a: { default: abcdefghij } }\nsteps: [{ name: s, plan: grow${level + 1}, parameters: { a: ${value} } }]`,
    );
  write('grow8.yaml', 'parameters: { a: }\nsteps: [{ name: s, apply: { shop: { a: $a } }, targets: web1 }]');
  expect(await refusalOf('plan check ./grow0.yaml')).toContain('the parameters in this step exceed 16 MiB');
});

test('a plan with thousands of mistakes shows the first fifty', async () => {
  const lines = Array.from({ length: 2000 }, (_, index) => `wrong${index}: 1\n`);
  write('wrong.yaml', lines.join(''));
  const stderr = await refusalOf('plan check ./wrong.yaml');
  expect(stderr).toContain('and 1951 more problems');
  expect(stderr.length).toBeLessThan(10_000);
});
