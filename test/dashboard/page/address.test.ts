import { fc, test } from '@fast-check/vitest';
import { describe, expect } from 'vitest';
import {
  addressOf,
  parseOneTimeLink,
  routeOf,
  type Route,
} from '../../../src/dashboard/page/state/address.ts';

const segment = fc.oneof(
  fc.constantFrom('web1', '..', 'a?b', 'a#b', '100%', '%41', 'a&filter=b', 'ü', '\u202e'),
  fc.string({ minLength: 1, unit: 'grapheme' }).filter((text) => !text.includes('/')),
);
const key = fc.array(segment, { minLength: 1, maxLength: 5 }).map((segments) => segments.join('/'));

const place: fc.Arbitrary<Route> = fc.oneof(
  fc.record({ kind: fc.constantFrom('home', 'approvals', 'now', 'cluster', 'plan-runs', 'incidents') }),
  fc.record({ kind: fc.constantFrom('waits', 'nodes'), filter: fc.oneof(fc.constant(''), segment) }),
  fc.record({ kind: fc.constantFrom('wait', 'future'), key }),
  fc.record({ kind: fc.constant('node'), node: segment }),
  fc.record(
    { kind: fc.constant('plan-run'), plan: segment, run: segment, step: segment },
    { requiredKeys: ['kind', 'plan', 'run'] },
  ),
  fc.record({ kind: fc.constant('plan-net'), plan: segment, run: segment }),
  fc.record(
    { kind: fc.constant('incident'), cluster: segment, id: segment, atMs: fc.nat(4e12) },
    { requiredKeys: ['kind', 'cluster', 'id'] },
  ),
);

describe('the address of a page', () => {
  test.prop([place])('leads to the same page again', (place) => {
    expect(routeOf(addressOf(place))).toEqual(place);
  });

  test.prop([place])('is still the same after a browser has read it', (place) => {
    const { hash } = new URL(addressOf(place), 'http://127.0.0.1:1/');
    expect(routeOf(hash)).toEqual(place);
  });

  test('of a run in an older console’s history leads to the run', () => {
    expect(routeOf('#/history/deploy/r1')).toEqual({ kind: 'plan-run', plan: 'deploy', run: 'r1' });
  });

  test('keeps what follows a second question mark', () => {
    expect(routeOf('#/nodes?filter=a?b')).toEqual({ kind: 'nodes', filter: 'a?b' });
  });

  test('can be read by people', () => {
    expect(addressOf({ kind: 'future', key: 'nodes/db1/out/url' })).toBe('#/futures/nodes/db1/out/url');
    expect(addressOf({ kind: 'plan-run', plan: 'release', run: 'r1', step: 'web' })).toBe(
      '#/plans/release/r1?step=web',
    );
    expect(addressOf({ kind: 'incident', cluster: 'shop.91501681', id: '3fa9c1', atMs: 0 })).toBe(
      `#/incidents/shop.91501681/3fa9c1?at=${encodeURIComponent('1970-01-01T00:00:00.000Z')}`,
    );
  });

  test('shows what is wrong now if it is empty', () => {
    expect(routeOf('')).toEqual({ kind: 'home' });
  });

  test.each([
    '#/nothing',
    '#/nodes/a/b',
    '#/plans/release',
    '#/plans/release/r1/steps',
    '#/futures',
    '#/nodes/%E0%A4%A',
    '#/cluster/a',
  ])('%s is no page', (address) => {
    expect(routeOf(address).kind).toBe('nowhere');
  });
});

test('the secret of a new link is taken off the address', () => {
  expect(parseOneTimeLink('#link=abc')).toEqual({ link: 'abc', address: '#/' });
  expect(parseOneTimeLink('#link=abc/nodes/web1')).toEqual({ link: 'abc', address: '#/nodes/web1' });
  expect(parseOneTimeLink('#/nodes/web1')).toBeUndefined();
});
