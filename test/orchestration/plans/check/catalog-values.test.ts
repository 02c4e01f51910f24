import { expect, test } from 'vitest';
import { readCatalog } from '../../../../src/orchestration/plans/records/index.ts';

interface Written {
  readonly type: string;
  readonly title: string;
  readonly parameters?: object;
}

const awaits = (...given: readonly unknown[]): object => ({
  __ptype: 'Deferred',
  name: 'futurestore::await',
  arguments: given,
});

/** As `puppet catalog compile --render-as rich_data_json` prints it. */
const valuesOf = (resources: readonly Written[], edges: readonly (readonly [string, string])[] = []) => {
  const read = readCatalog(
    JSON.stringify({
      name: 'web1',
      resources,
      edges: edges.map(([source, target]) => ({ source, target })),
    }),
  );
  if (!read.ok) throw new Error(read.problem);
  return read.values;
};

test('a catalog yields its waits, including nested ones, and what it publishes after them', () => {
  const { waits, owes, unknown } = valuesOf([
    {
      type: 'File',
      title: '/etc/app',
      parameters: {
        content: {
          __ptype: 'Deferred',
          name: 'inline_epp',
          arguments: ['', { peers: awaits(['a/x', 'b/x']) }],
        },
        before: ['Exec[start]'],
      },
    },
    { type: 'Exec', title: 'start' },
    { type: 'Futurestore_wait', title: 'gate', parameters: { keys: ['a/x', 'b/x'], at_least: 1 } },
    { type: 'Futurestore_value', title: 'nodes/web1/out/url', parameters: { subscribe: 'Exec[start]' } },
    { type: 'Futurestore_value', title: 'free', parameters: { key: 'nodes/web1/out/name' } },
  ]);
  expect(waits).toEqual([
    { kind: 'sets', sets: [['a/x', 'b/x']], what: 'File[/etc/app]' },
    { kind: 'sets', sets: [['a/x'], ['b/x']], atLeast: 1, what: 'Futurestore_wait[gate]' },
  ]);
  expect(owes.map(({ key, after }) => [key, after])).toEqual([
    ['nodes/web1/out/url', [0]],
    ['nodes/web1/out/name', []],
  ]);
  expect(unknown).toEqual([]);
});

test('the contents of a class come before whatever requires the class', () => {
  const { owes } = valuesOf(
    [
      { type: 'Class', title: 'Db', parameters: { before: ['Class[Web]'] } },
      { type: 'Class', title: 'Web' },
      { type: 'File', title: '/etc/db', parameters: { content: awaits('a/x') } },
      { type: 'Futurestore_value', title: 'b/x' },
      { type: 'Futurestore_value', title: 'c/x' },
    ],
    [
      ['Class[Db]', 'File[/etc/db]'],
      ['Class[Web]', 'Futurestore_value[b/x]'],
    ],
  );
  expect(owes.map(({ key, after }) => [key, after])).toEqual([
    ['b/x', [0]],
    ['c/x', []],
  ]);
});

test('a file comes after its directory, and a value after the file that it comes from', () => {
  const { owes } = valuesOf([
    { type: 'File', title: '/srv', parameters: { content: awaits('a/x') } },
    { type: 'File', title: '/srv/app/token' },
    { type: 'Futurestore_value', title: 'b/x', parameters: { source: '/srv/app/token' } },
  ]);
  expect(owes.map(({ after }) => after)).toEqual([[0]]);
});

test('a wait with a default holds nothing up, and a key that is worked out later is not known', () => {
  const { waits, unknown } = valuesOf([
    { type: 'File', title: '/a', parameters: { content: awaits('a/x', { default: 'none' }) } },
    { type: 'File', title: '/b', parameters: { content: awaits(awaits('a/x')) } },
  ]);
  expect(waits).toEqual([{ kind: 'sets', sets: [['a/x']], what: 'File[/b]' }]);
  expect(unknown).toEqual([{ what: 'File[/b]' }]);
});

test('other files are refused', () => {
  expect(readCatalog('{"a":1')).toMatchObject({ ok: false });
  expect(readCatalog('{"a":1}')).toMatchObject({
    ok: false,
    problem: expect.stringContaining('not a catalog') as string,
  });
});

test.each(['rejected', 'absent'])('a value with ensure => %s is not published', (ensure) => {
  expect(valuesOf([{ type: 'Futurestore_value', title: 'b/x', parameters: { ensure } }]).owes).toEqual([]);
});
