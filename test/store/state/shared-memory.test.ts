import { afterAll, beforeAll, expect, test } from 'vitest';
import { takeMemoryFrom } from '../../../src/protocol/index.ts';
import { Store, type Command } from '../../../src/store/state/index.ts';

// Servers keep their state in shared memory, which some of JavaScript's functions refuse.
beforeAll(() => takeMemoryFrom((bytes) => new SharedArrayBuffer(bytes)));
afterAll(() => takeMemoryFrom((bytes) => new ArrayBuffer(bytes)));

test('futures in shared memory are read as they were written, also if they are not ASCII', () => {
  const session = '0'.repeat(32);
  const principal = 'puppet:wéb1';
  const origin = { member: 1, incarnation: 1, request: 1 };
  const rejection = { code: 'NO', message: 'größer ✓' };
  const value = new Uint8Array([1, 2]);
  const commands: readonly Command[] = [
    { origin, kind: 'session_open', session, principal, graceMs: 1000, resume: false, connection: 1 },
    {
      origin,
      kind: 'write',
      session,
      principal,
      sequence: 1,
      answeredBelow: 1,
      operations: [
        { key: 'a', preconditions: {}, kind: 'reject', rejection, supersede: false },
        {
          key: 'b',
          preconditions: {},
          kind: 'resolve',
          value,
          contentType: 'text/ü',
          sensitive: false,
          supersede: false,
        },
      ],
    },
  ];
  const store = new Store({ clusterId: 'c' });
  store.apply({ timeMs: 1, commands }, 1);
  const before = [store.get('a'), store.get('b')];
  const records = store
    .takeStateWrites()
    .flatMap(({ key, value: record }) => (record ? [{ key, value: record }] : []));
  expect([store.get('a'), store.get('b')]).toEqual(before);
  expect(before[0]).toMatchObject({ producer: principal, rejection });
  const loaded = new Store({ clusterId: 'c' });
  loaded.load(records);
  loaded.finishLoad();
  expect([loaded.get('a'), loaded.get('b')]).toEqual(before);
  expect(loaded.digest()).toBe(store.digest());
});
