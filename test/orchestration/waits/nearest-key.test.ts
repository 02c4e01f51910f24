import { describe, expect, test } from 'vitest';
import { nearestKey } from '../../../src/orchestration/waits/index.ts';

const keys = [
  'nodes/db1/out/port',
  'nodes/db1/out/postgres/address',
  'nodes/db2/out/port',
  'nodes/web1/out/address',
  'x',
];

describe('the nearest key', () => {
  test.each([
    ['nodes/db1/out/prot', 'nodes/db1/out/port'],
    ['nodes/db1/out/Port', 'nodes/db1/out/port'],
    ['nodes/web1/out/ADDRESS', 'nodes/web1/out/address'],
    ['nodes/db3/out/port', 'nodes/db1/out/port'],
    ['node/db2/out/port', 'nodes/db2/out/port'],
    ['nodes/db1/out/posgres/adress', 'nodes/db1/out/postgres/address'],
    ['nodes/db1/out/postgresql/address', 'nodes/db1/out/postgres/address'],
    ['nodes/db1/out/name', undefined],
    ['nodes/mail/out/address', undefined],
    ['nodes/db1/port', 'nodes/db1/out/port'],
    ['plans/release', undefined],
    ['nodes/mail/in/queue', undefined],
    ['wanted', undefined],
  ])('to %s is %s', (wanted, nearest) => {
    expect(nearestKey(wanted, keys)).toBe(nearest);
    expect(nearestKey(wanted, keys.toReversed())).toBe(nearest);
  });

  test('is never the key itself', () => {
    expect(nearestKey('x', ['x'])).toBeUndefined();
  });
});
