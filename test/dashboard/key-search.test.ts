/** The search for a part of a key. */
import { afterAll, beforeAll, describe, expect, onTestFinished, test, vi } from 'vitest';
import { FuturestoreError, type Client } from '../../src/client/index.ts';
import { RightsReader } from '../../src/dashboard/server/actions/rights.ts';
import { readKeyPage, type KeyPage } from '../../src/dashboard/server/facts/key-page.ts';
import { KeySearch } from '../../src/dashboard/server/facts/key-search.ts';
import { keysView } from '../../src/dashboard/server/views/keys.ts';
import { exactPattern } from '../../src/protocol/scopes/index.ts';
import { Rig } from '../console/support/rig.ts';
import { FakeFacts, future, snapshotOf } from './support/fake-facts.ts';

const keysOf = ({ futures }: KeyPage): readonly string[] => futures.map(({ key }) => key);
const isComplete = (page: KeyPage): boolean => keysView(snapshotOf(new FakeFacts()), page).isComplete;

describe('on a real server', () => {
  let rig: Rig;
  const published = ['nodes/db1/out/address', 'nodes/web1/out/Address-v6'];
  const all = [...published, 'payroll/address', 'shared/addresses/mail'];
  beforeAll(async () => {
    rig = await Rig.start();
    await Promise.all(
      [...all, 'shared/port', 'nodes/db1/orders/r1/s.1/result'].map((key) => rig.admin.resolve(key, 'here')),
    );
  });
  afterAll(() => rig.close());

  test.each([
    ['address', all],
    ['*address*', all],
    ['**/ADDRESS', all],
    ['out/address', published],
    ['nodes/db*/out/', published.slice(0, 1)],
    ['nodes/*/out/address', published.slice(0, 1)],
    ['nodes/*/out/address/', published.slice(0, 1)],
    ['db1', published.slice(0, 1)],
    ['db1/', ['nodes/db1/orders/r1/s.1/result', ...published.slice(0, 1)]],
    ['no-such-name', []],
  ])('%s finds its keys, with their values', async (filter, keys) => {
    const page = await readKeyPage(rig.admin, { filter, after: '' }, undefined);
    expect(keysOf(page)).toEqual(keys);
    expect(page.futures.map(({ value }) => Buffer.from(value ?? []).toString())).toEqual(
      keys.map(() => 'here'),
    );
    expect(isComplete(page)).toBe(true);
  });

  test('a viewer who may list only some folders searches those, and is told so', async () => {
    const { client } = await rig.node('web1');
    const { allowed } = await new RightsReader(client).read('agents:web1');
    const page = await readKeyPage(client, { filter: 'address', after: '' }, allowed?.('list'));
    expect(keysOf(page)).toEqual(['nodes/web1/out/Address-v6', 'shared/addresses/mail']);
    expect(page.problems).toEqual([expect.stringContaining('permission to list')]);
    expect(isComplete(page)).toBe(false);
  });

  test('every permitted pattern is searched, however many there are', async () => {
    const allowed = [...Array.from({ length: 40 }, (_, at) => `a/${at}`), 'payroll/address'].map(
      exactPattern,
    );
    const page = await readKeyPage(rig.admin, { filter: 'dress', after: '' }, allowed);
    expect(keysOf(page)).toEqual(['payroll/address']);
  });

  test('if a deny rule forbids the list of all keys, the published values are still searched', async () => {
    const list: Client['list'] = (pattern, options) =>
      pattern === '**'
        ? Promise.reject(new FuturestoreError('PERMISSION_DENIED', 'no'))
        : rig.admin.list(pattern, options);
    const page = await readKeyPage({ list }, { filter: 'out/address', after: '' }, undefined);
    expect(keysOf(page)).toEqual(published);
    expect(isComplete(page)).toBe(false);
  });

  test('later polls find new keys', async () => {
    const search = new KeySearch();
    const poll = async () =>
      keysOf(await readKeyPage(rig.admin, { filter: 'ater', after: '' }, undefined, search));
    expect(await poll()).toEqual([]);
    await rig.admin.resolve('shared/later', '');
    expect(await poll()).toEqual(['shared/later']);
  });

  test('only the first of many large values are loaded', async () => {
    for (let at = 10; at < 22; at += 1) await rig.admin.resolve(`big/${at}`, 'x'.repeat(30_000));
    const { futures } = await readKeyPage(rig.admin, { filter: 'ig/', after: '' }, undefined);
    expect(futures.map(({ value }) => value !== undefined).lastIndexOf(true)).toBe(9);
    expect(futures).toHaveLength(12);
  });
});

describe('among a million keys', () => {
  const count = 1_000_000;
  const keyAt = (index: number): string => `k/${count + index}`;
  const listed = future('', 'ann');

  /** Each page of all keys takes 10 ms on a fake clock. */
  const hugeStore = () => {
    vi.useFakeTimers({ toFake: ['performance'] });
    onTestFinished(() => void vi.useRealTimers());
    const store = {
      pages: 0,
      isDown: false,
      list: async (pattern: string, { after = '', limit = 100 } = {}) => {
        if (store.isDown) throw new Error('no answer');
        if (pattern !== '**')
          return {
            next: undefined,
            futures: /^k\/1\d{6}$/.test(pattern) ? [{ ...listed, key: pattern }] : [],
          };
        store.pages += 1;
        vi.advanceTimersByTime(10);
        const from = after === '' ? 0 : Number(after.slice(2)) - count + 1;
        const length = Math.min(limit, count - from);
        const futures = Array.from({ length }, (_, at) => ({ ...listed, key: keyAt(from + at) }));
        return { futures, next: from + length < count ? keyAt(from + length - 1) : undefined };
      },
    };
    return store;
  };

  test('the last one is found, and the result is not complete before that, nor after an error', async () => {
    const store = hugeStore();
    const search = new KeySearch();
    const poll = (): Promise<KeyPage> =>
      readKeyPage(store, { filter: '1999999', after: '' }, undefined, search);
    let page = await poll();
    expect(page).toMatchObject({ futures: [], searchedCount: 100_000 });
    expect(isComplete(page)).toBe(false);

    store.isDown = true;
    expect(isComplete(await poll())).toBe(false);
    store.isDown = false;
    while (page.searchedCount !== undefined) page = await poll();
    expect([keysOf(page), isComplete(page), store.pages]).toEqual([['k/1999999'], true, 1000]);

    // A page that stays open keeps its result, and costs little.
    expect([keysOf(await poll()), store.pages]).toEqual([['k/1999999'], 1025]);
  });

  test('a text that all of them contain costs one list for each page', async () => {
    const store = hugeStore();
    const first = await readKeyPage(store, { filter: '/1', after: '' }, undefined);
    const second = await readKeyPage(store, { filter: '/1', after: first.next ?? '' }, undefined);
    expect([...keysOf(first), ...keysOf(second)]).toEqual(Array.from({ length: 200 }, (_, at) => keyAt(at)));
    expect(store.pages).toBe(2);
  });

  test('a whole key is shown at once, while the search continues', async () => {
    const page = await readKeyPage(hugeStore(), { filter: 'k/1999999', after: '' }, undefined);
    expect(page).toMatchObject({ futures: [{ key: 'k/1999999' }], searchedCount: expect.any(Number) });
  });
});
