/** Which orders Bolt's calls become, and what the history shows of them. test/processes/bolt.test.ts runs them on real nodes. */
import { randomUUID } from 'node:crypto';
import { mkdirSync, readdirSync, readFileSync, rmSync, writeFileSync } from 'node:fs';
import { dirname, join } from 'node:path';
import { Readable } from 'node:stream';
import { describe, expect, onTestFinished, test } from 'vitest';
import { parseCall } from '../../../src/cli/bolt/calls.ts';
import { describeCommand, describeProgram } from '../../../src/cli/bolt/history.ts';
import { innerCommand, wordsOf } from '../../../src/cli/bolt/lines.ts';
import { BoltSession } from '../../../src/cli/bolt/session.ts';
import type { NodeAccess, NodeLine } from '../../../src/cli/bolt/session.ts';
import { temporaryDirectory } from '../support/command.ts';

const begin = (run: (line: NodeLine) => number = () => 0) => {
  const directory = temporaryDirectory();
  onTestFinished(() => directory.remove());
  const state = join(directory.path, 'state');
  mkdirSync(state);
  const session = new BoltSession(state, directory.path);
  const orders: NodeLine[] = [];
  const access: NodeAccess = {
    checkReachable: async () => undefined,
    run: async (line) => (orders.push(line), run(line)),
    download: async () => undefined,
  };
  const discard = async (): Promise<void> => undefined;
  const call = (...args: readonly string[]): Promise<number> => {
    const { login, request } = parseCall(args);
    const streams = {
      stdin: Readable.from([]),
      stdout: discard,
      stderr: discard,
      signal: new AbortController().signal,
    };
    return session.handle(login, request, access, streams);
  };
  const tmp = `/tmp/${randomUUID()}`;
  return {
    tmp,
    state,
    orders,
    path: directory.path,
    ssh: (line: string, node = 'web1') => call(`root@${node}`, '--', line),
    copy: (source: string, name: string) => call('--copy', source, `root@web1:${tmp}/${name}`),
    write: (name: string): string => {
      mkdirSync(dirname(join(directory.path, name)), { recursive: true });
      writeFileSync(join(directory.path, name), name);
      return name;
    },
  };
};

const withTask = async (run?: (line: NodeLine) => number) => {
  const bolt = begin(run);
  await bolt.ssh(`mkdir -m 700 ${bolt.tmp}`);
  await bolt.copy(bolt.write('shop/tasks/pay.py'), 'pay.py');
  await bolt.ssh(`chmod u+x ${bolt.tmp}/pay.py`);
  return bolt;
};

describe('a temporary directory', () => {
  test.each([
    ['', ['bolt task shop::pay']],
    ['/usr/bin/python3.11 -u ', ['bolt task shop::pay']],
    ['/opt/unknown ', ['bolt task shop::pay', 'bolt cleanup']],
  ])('is removed by the same order only if that is clearly the last: "%s"', async (prefix, labels) => {
    const { ssh, tmp, orders, state } = await withTask();
    await ssh(`${prefix}${tmp}/pay.py`);
    await ssh(`rm -rf ${tmp}`);
    expect(orders.map(({ label }) => label)).toEqual(labels);
    expect(orders[0]?.line.includes('rm -rf')).toBe(labels.length === 1);
    expect(readdirSync(state)).toEqual([]);
  });

  test('is removed by another order if the work has not run to its end', async () => {
    const { ssh, tmp, orders } = await withTask(({ files }) => {
      if (files !== undefined) throw new Error('lost');
      return 0;
    });
    await expect(ssh(`${tmp}/pay.py`)).rejects.toThrow('lost');
    await ssh(`rm -rf ${tmp}`);
    expect(orders.at(-1)?.label).toBe('bolt cleanup');
  });

  test('that was never needed costs no order', async () => {
    const { ssh, tmp, orders, copy } = await withTask();
    await expect(copy('missing', 'missing')).rejects.toThrow('no such file');
    await ssh(`rm -rf ${tmp}`);
    expect(orders).toEqual([]);
  });

  test('goes to no other node', async () => {
    const { ssh, tmp, orders } = await withTask();
    await ssh(`ls ${tmp}`, 'web2');
    expect(orders).toEqual([expect.not.objectContaining({ files: expect.anything() })]);
  });

  test('keeps a file that Bolt deletes after copying it', async () => {
    const { ssh, tmp, orders, copy, write, path } = await withTask();
    await copy(write('wrapper.sh123'), 'wrapper.sh');
    rmSync(join(path, 'wrapper.sh123'));
    await ssh(`${tmp}/pay.py`);
    expect(readFileSync(join(orders[0]?.files?.source ?? '', 'wrapper.sh'), 'utf8')).toBe('wrapper.sh123');
  });

  test.each(['shop/new', '../new'])(
    'writes nothing outside of itself on this machine for %s',
    async (name) => {
      const { copy, write, path, state, orders, ssh, tmp } = await withTask();
      await copy('shop', 'shop');
      await copy(write('new'), name);
      await ssh(`mkdir -p ${tmp}/${name}2`);
      expect([readdirSync(join(path, 'shop')), readdirSync(state).length]).toEqual([['tasks'], 1]);
      expect(orders).toHaveLength(3);
    },
  );
});

test.each([
  [String.raw`a b\ c '' d\'e`, ['a', 'b c', '', "d'e"]],
  ["a'\n'b", ['a\nb']],
  ['a "b"', undefined],
  ['a $b', undefined],
  ['a; b', undefined],
  ['a *', undefined],
])('the words of %j', (line, words) => expect(wordsOf(line)).toEqual(words));

test('a call names its user, node and options', () => {
  expect(parseCall(['--key', 'k', '-o', 'Port=2', '-i', 'id', 'a@corp@web1', '--', '--x'])).toEqual({
    options: { key: 'k' },
    login: { node: 'web1', runAs: 'a@corp' },
    request: { kind: 'line', line: '--x' },
  });
  expect(parseCall(['--copy', 'a@b:c', String.raw`@web1:/x\ y:z`])).toMatchObject({
    login: { node: 'web1' },
    request: { kind: 'upload', source: 'a@b:c', destination: '/x y:z' },
  });
  expect(() => parseCall(['--profil', 'p', 'root@web1', '--', 'id'])).toThrow('accepts only --profile');
});

describe('the history', () => {
  // Promise: bolt-keeps-secrets
  test.each([
    ['/usr/bin/mysql -phunter2', 'bolt command mysql'],
    ['PASSWORD=hunter2 login', 'bolt command'],
    ['"hunter2" x', 'bolt command'],
    [String.raw`sudo -u app /usr/bin/env A=hunter2 sh -c cd\;\ login\ hunter2`, 'bolt command login'],
  ])('names only the program of %s', (line, label) =>
    expect(describeCommand(innerCommand(line))).toEqual({ label }),
  );

  const task = '/m/shop/tasks/init.rb';
  const apply = '/bolt/libexec/apply_catalog.rb';
  test.each([
    [task, 'plain text', undefined],
    [task, '[{"_error":1}]', undefined],
    [task, '{"_changed":false}', { outcome: 'unchanged' }],
    [task, '{"_error":null}', { outcome: 'failed', cause: 'the task returned an error' }],
    [
      task,
      '{"_error":{"kind":"a/b","msg":"hunter2"}}',
      { outcome: 'failed', cause: 'the task returned the error a/b' },
    ],
    [task, '{"_error":{"kind":"no hunter2"}}', { outcome: 'failed', cause: 'the task returned an error' }],
    [task, '\xff', { outcome: 'failed', cause: 'the output is not valid UTF-8' }],
    ['/m/shop/scripts/x.sh', '{"_error":{}}', undefined],
    [apply, '{"status":"unchanged"}', { outcome: 'unchanged' }],
    [apply, 'Warning\n{"status":"changed"}', { outcome: 'failed', cause: 'Puppet returned no report' }],
    [
      apply,
      '{"status":"failed","resource_statuses":{"a":{"failed":true},"b":{}}}',
      { outcome: 'failed', cause: '1 resource failed' },
    ],
  ])('judges %s with %j as Bolt does', (source, stdout, verdict) =>
    expect(describeProgram(source, { line: '' }).judge?.(Buffer.from(stdout, 'latin1'))).toEqual(verdict),
  );
});
