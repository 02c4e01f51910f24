import { mkdtempSync, rmSync, writeFileSync } from 'node:fs';
import { tmpdir } from 'node:os';
import { join } from 'node:path';
import { afterEach, beforeEach, expect, test } from 'vitest';
import { makeOperatorKey } from '../../src/orchestration/work/index.ts';
import { readOrderSettings } from '../../src/relay/index.ts';

let directory: string;

beforeEach(() => {
  directory = mkdtempSync(join(tmpdir(), 'futurestore-settings-'));
});
afterEach(() => rmSync(directory, { recursive: true }));

const read = (text: string): ReturnType<typeof readOrderSettings> => {
  const profile = join(directory, 'relay.yaml');
  writeFileSync(profile, text);
  return readOrderSettings(profile);
};

test('a relay takes the orders that its profile names, and none without a section', () => {
  const { publicKey } = makeOperatorKey();
  writeFileSync(join(directory, 'ops.pub'), publicKey);
  expect(read('{}')).toBeUndefined();
  expect(read('orders: { take: [apply], node: web1 }')).toMatchObject({ node: 'web1' });
  expect(read('orders: { take: [apply, update], keys: { ops: ops.pub } }')).toEqual({
    take: ['apply', 'update'],
    services: [],
    keys: { ops: publicKey },
    puppet: 'puppet',
    systemctl: 'systemctl',
  });
  expect(read('orders: { take: [command], in_sandbox: true }')).toMatchObject({ inSandbox: true });
  expect(read('orders: { take: [apply], classes: server }')).toMatchObject({ classes: 'server' });
  expect(read('orders: { take: [file], directories: [/srv], parallel_max: 0 }')).toMatchObject({
    directories: ['/srv'],
    parallelMax: 0,
  });
});

test.each([
  ['no kind', 'services: [nginx]', /must specify which orders to accept/],
  ['an unknown kind', 'take: [aply]', /must be a list of order kinds: apply, agent, restart, reboot, update/],
  ['an unknown setting', 'take: [apply], keyes: {}', /orders.keyes is unknown/],
  ['an unknown place for classes', 'take: [apply], classes: there', /orders.classes must be node or server/],
  [
    'a relative directory',
    'take: [file], directories: [srv]',
    /directories must be a list of absolute paths/,
  ],
  [
    'directories without a value',
    'take: [file], directories: ',
    /directories must be a list of absolute paths/,
  ],
  ['directories that limit nothing', 'take: [script], directories: [/srv]', /has no effect without file/],
  ['a limit that is no number', 'take: [file], parallel_max: many', /parallel_max must be a whole number/],
  ['a switch that is no boolean', 'take: [apply], send_partial_reports: no', /must be true or false/],
  [
    'signed classes that the Puppet server would read from the store',
    'take: [apply], signed: [apply], classes: server',
    /cannot contain apply/,
  ],
  ['updates that nobody could sign', 'take: [update]', /must list the operators who may sign updates/],
  ['a key that is not there', 'take: [update], keys: { ops: none.pub }', /orders.keys.ops cannot be used/],
])('refuses %s', (_what, settings, problem) => {
  expect(() => read(`orders: { ${settings} }`)).toThrow(problem);
});

test('a value of signed that is no list is reported once', () => {
  const readInvalid = () => read('orders: { take: [apply], signed: apply }');
  expect(readInvalid).toThrow('orders.signed');
  expect(readInvalid).not.toThrow(/orders\.signed.*orders\.signed/s);
});
