/** What `futurestore sync` writes, and what it leaves alone. */
import * as fs from 'node:fs';
import { describe, expect, test } from 'vitest';
import { namedValues } from '../../../src/cli/sync/named-values.ts';
import { future } from '../support/command.ts';
import { filesIn, recording, Rig, toDirectory, toFile } from './rig.ts';

const state = '.live.futurestore-sync';
const isRoot = process.getuid?.() === 0;

/** Makes the replaced versions look an hour old. */
const age = (rig: Rig): void => {
  const then = new Date(Date.now() - 3_600_000);
  for (const name of fs.readdirSync(rig.path(state))) fs.utimesSync(rig.path(state, name), then, then);
};

describe('names', () => {
  test.each([
    [['a/b/**'], 'a/b/c/d', 'c/d'],
    [['a/b/c'], 'a/b/c', 'c'],
    [['a/*/out/*'], 'a/b/out/c', 'b/out/c'],
    [['a/bc/*', 'a/bd/*'], 'a/bc/x', 'bc/x'],
    [['a/b/*', 'a/b'], 'a/b', 'b'],
    [['a/*', 'b/*'], 'a/x', 'a/x'],
  ])('with %j, %s is named %s', (patterns, key, name) => {
    expect([...namedValues(patterns, new Map([[key, future(key)]])).keys()]).toEqual([name]);
  });

  test.each(['a/../../x', 'a//x', 'a/.', 'b/x'])('%s is refused, even from a server', (key) => {
    expect(() => namedValues(['a/**'], new Map([[key, future(key)]]))).toThrow('nothing was written');
  });
});

test('a directory has a file for every key, whatever its name', async (context) => {
  const rig = await Rig.start(context);
  const long = Array.from({ length: 3 }, () => 'x'.repeat(128)).join('/');
  const odd = { lock: '1', next: '2', [state]: '3', '...': '4', '-rf': '$(touch hacked)', [long]: '' };
  await rig.set({ ...odd, a: 'parent', 'a/b': 'child', keytab: Uint8Array.of(0xff, 0) });
  await rig.writer.declare('shared/pending');
  await rig.writer.reject('shared/rejected');
  expect(await rig.once(...toDirectory)).toMatchObject({ code: 0 });
  expect(rig.files()).toEqual({ ...odd, 'a/+value': 'parent', 'a/b': 'child', keytab: '\xff\0' });
  await rig.writer.delete('shared/a/b');
  await rig.once(...toDirectory);
  expect(rig.files()).toEqual({ ...odd, a: 'parent', keytab: '\xff\0' });
});

test('a JSON file has text as strings, and other bytes as base64', async (context) => {
  const rig = await Rig.start(context);
  await rig.set({ 'db/url': 'é"\n', ['__proto__']: '1', keytab: Uint8Array.of(0xff) });
  await rig.once(...toFile);
  expect(Object.entries(JSON.parse(fs.readFileSync(rig.path('live.json'), 'utf8')) as object)).toEqual([
    ['__proto__', '1'],
    ['db/url', 'é"\n'],
    ['keytab', { base64: '/w==' }],
  ]);
});

test('files are private, unless a group is named', async (context) => {
  const rig = await Rig.start(context);
  await rig.set({ 'a/b': '1' });
  const stats = () =>
    ['live.json', 'live/a/b', 'live/a', 'live', state].map((name) => fs.statSync(rig.path(name)));
  const modesAfter = async (...options: string[]): Promise<string> => {
    await Promise.all([rig.once(...toFile, ...options), rig.once(...toDirectory, ...options)]);
    return stats()
      .map(({ mode }) => (mode & 0o777).toString(8))
      .join(' ');
  };
  const group = isRoot ? 54_321 : process.getgid?.();
  expect(await modesAfter()).toBe('600 600 700 700 700');
  expect(await modesAfter('--group', `${group}`)).toBe('640 640 750 750 750');
  expect(new Set(stats().map(({ gid }) => gid))).toEqual(new Set([group]));
  expect(await modesAfter()).toBe('600 600 700 700 700');
});

// Promise: synced-files
test('a reader that has opened the directory keeps its version, which is removed later', async (context) => {
  const rig = await Rig.start(context);
  await rig.set({ cert: '1', 'private/key': '1', same: 's' });
  await rig.once(...toDirectory);
  const opened = fs.realpathSync(rig.path('live'));
  // The time counts from the replacement, however old the version is.
  age(rig);
  await rig.set({ cert: '2', 'private/key': '2' });
  await rig.once(...toDirectory);
  await rig.once(...toDirectory);
  expect(filesIn(opened)).toEqual({ cert: '1', 'private/key': '1', same: 's' });
  age(rig);
  expect(await rig.once(...toDirectory)).toEqual({ code: 0, stderr: '' });
  expect(fs.readdirSync(rig.path(state))).toHaveLength(['lock', 'patterns', 'version', 'manifest'].length);
  expect(rig.files()).toEqual({ cert: '2', 'private/key': '2', same: 's' });
});

test('an edited or deleted file is repaired, and an added one is never deleted', async (context) => {
  const rig = await Rig.start(context);
  await rig.set({ a: '1', b: '1' });
  await rig.once(...toDirectory, ...recording());
  fs.writeFileSync(rig.path('live/a'), '2');
  fs.rmSync(rig.path('live/b'));
  fs.writeFileSync(rig.path('live/notes'), 'mine');
  await rig.once(...toDirectory, ...recording());
  expect([rig.files(), rig.runs()]).toEqual([{ a: '1', b: '1' }, ['1', '1']]);
  age(rig);
  const { stderr } = await rig.once(...toDirectory);
  expect(
    filesIn(/: (\S+) has files that sync did not write/.exec(stderr)?.[1] ?? rig.path('unreported')),
  ).toEqual({
    notes: 'mine',
  });
});

test('a path that sync did not write is refused, except an empty directory', async (context) => {
  const rig = await Rig.start(context);
  await rig.set({ a: '1' });
  fs.mkdirSync(rig.path('theirs/full'), { recursive: true });
  fs.writeFileSync(rig.path('theirs/full/file'), 'mine');
  fs.symlinkSync('full', rig.path('theirs/link'));
  for (const format of ['--file', '--directory'])
    for (const path of ['full', 'full/file', 'link'])
      expect(await rig.once('shared/*', format, `theirs/${path}`)).toEqual({
        code: 2,
        stderr: expect.stringContaining('sync did not write it') as unknown,
      });
  expect(fs.readdirSync(rig.path('theirs')).toSorted()).toEqual(['full', 'link']);
  expect(filesIn(rig.path('theirs/link'))).toEqual({ file: 'mine' });
  fs.mkdirSync(rig.path('live'));
  await rig.once(...toDirectory);
  expect(rig.files()).toEqual({ a: '1' });
});

test('a file that appears while sync waits for the servers is not replaced', async (context) => {
  const rig = await Rig.start(context);
  await rig.site.away();
  const sync = rig.sync(...toFile);
  await expect.poll(() => fs.existsSync(rig.path('.live.json.futurestore-sync/lock'))).toBe(true);
  fs.writeFileSync(rig.path('live.json'), 'mine');
  await rig.site.back();
  expect(await sync.exited).toBe(2);
  expect(fs.readFileSync(rig.path('live.json'), 'utf8')).toBe('mine');
});

test('a state directory that leads elsewhere is refused', async (context) => {
  const rig = await Rig.start(context);
  fs.mkdirSync(rig.path('elsewhere'));
  fs.symlinkSync('elsewhere', rig.path(state));
  expect((await rig.once(...toDirectory)).stderr).toContain('is not a directory of this user');
  expect(fs.readdirSync(rig.path('elsewhere'))).toEqual([]);
});

test('a second sync of a path fails until the first has stopped', async (context) => {
  const rig = await Rig.start(context);
  const first = rig.sync(...toDirectory);
  await first.said('wrote 0 keys');
  expect(await rig.once(...toDirectory)).toEqual({
    code: 1,
    stderr: expect.stringContaining('another futurestore sync') as unknown,
  });
  expect(await first.stop()).toBe(0);
  expect(await rig.once(...toDirectory)).toEqual({ code: 0, stderr: '' });
});

test('wrong usage writes nothing', async (context) => {
  const rig = await Rig.start(context);
  for (const args of [
    ['shared/*'],
    [...toFile, '--directory', 'live'],
    ['--file', 'live.json', '--', 'true'],
    ['shared/../*', '--file', 'live.json'],
    [...toFile, '--group', 'no such group'],
    [...toFile, '--timeout', '1s'],
  ])
    expect(await rig.sync(...args).exited, args.join(' ')).toBe(2);
  expect(fs.readdirSync(rig.path())).toEqual(['profile.yaml']);
});
