/** The key browser on a real server, and the flow of values. */
import { afterAll, beforeAll, describe, expect, test, vi } from 'vitest';
import type { Client } from '../../src/client/index.ts';
import { RightsReader } from '../../src/dashboard/server/actions/rights.ts';
import { readKeyPage } from '../../src/dashboard/server/facts/key-page.ts';
import { flowView } from '../../src/dashboard/server/views/flow.ts';
import { keysView } from '../../src/dashboard/server/views/keys.ts';
import { Rig } from '../console/support/rig.ts';
import { FakeFacts, future, nowMs, snapshotOf } from './support/fake-facts.ts';

describe('a page of keys', () => {
  let rig: Rig;
  const keys = ['nodes/web1/out', 'nodes/web10/out', 'nodes/web1-b/out', 'shared']
    .flatMap((folder) => Array.from({ length: 70 }, (_, at) => `${folder}/${at}`))
    .toSorted();
  beforeAll(async () => {
    rig = await Rig.start();
    await Promise.all([...keys, 'payroll/total'].map((key) => rig.admin.resolve(key, 'hunter2')));
  });
  afterAll(() => rig.close());

  const browse = async (client: Client, name: string, filter: string): Promise<readonly string[]> => {
    const { allowed } = await new RightsReader(client).read(`agents:${name}`);
    const found: string[] = [];
    for (let after: string | undefined = ''; after !== undefined;) {
      const page = await readKeyPage(client, { filter, after }, allowed?.('list'));
      expect(page.futures.length).toBeLessThanOrEqual(100);
      found.push(...page.futures.map(({ key }) => key));
      after = page.next;
    }
    return found;
  };

  test('leads to the next, until each key has appeared once', async () => {
    expect(await browse(rig.admin, 'admin', '')).toEqual(keys);
    expect(await browse(rig.admin, 'admin', 'payroll/')).toEqual(['payroll/total']);
    expect(await browse(rig.admin, 'admin', 'web10')).toHaveLength(70);
  });

  test('costs one limited request, however many keys follow', async () => {
    const list = vi.fn<Client['list']>((...request) => rig.admin.list(...request));
    await readKeyPage({ list }, { filter: '**', after: '' }, undefined);
    expect(list.mock.calls).toMatchObject([['**', { limit: 100 }]]);
  });

  test('has no gap if a server ends one of its lists early', async () => {
    const list: Client['list'] = (pattern, options) => rig.admin.list(pattern, { ...options, limit: 3 });
    const { futures } = await readKeyPage({ list }, { filter: '', after: '' }, undefined);
    // Three with their values, and three without.
    expect(futures.map(({ key }) => key)).toEqual(keys.slice(0, 6));
  });

  test('has only what the viewer may list', async () => {
    const { client } = await rig.node('web1');
    const found = await browse(client, 'web1', '**');
    expect(found).toEqual(expect.arrayContaining(keys.filter((key) => /^(nodes\/web1|shared)\//.test(key))));
    expect(found).not.toContain('payroll/total');
    const dora = await (
      await rig.login('dora', ['developers'])
    )
      .tab()
      .follow({ kind: 'keys', filter: '**', after: '' });
    await expect.poll(dora).toMatchObject({
      keys: [],
      unseen: expect.arrayContaining([expect.stringContaining('permission to list')]),
    });
  });

  const valuesShown = async (filter: string): Promise<readonly unknown[]> => {
    const page = await readKeyPage(rig.admin, { filter, after: '' }, undefined);
    return keysView(snapshotOf(new FakeFacts()), page).keys.map(({ value }) => value);
  };

  test('shows the start of each value, unless it is sensitive', async () => {
    await rig.admin.resolve('kinds/1', 'db2:5432');
    await rig.admin.resolve('kinds/2', 'x'.repeat(5000));
    await rig.admin.resolve('kinds/3', Uint8Array.of(0xff, 0xfe));
    await rig.admin.resolve('kinds/4', 'hunter2', { sensitive: true });
    await rig.admin.resolve('kinds/5', '');
    await rig.admin.declare('kinds/6');
    expect(await valuesShown('kinds')).toEqual([
      { kind: 'text', text: 'db2:5432', isWhole: true },
      { kind: 'text', text: 'x'.repeat(80), isWhole: false },
      { kind: 'bytes', size: 2 },
      undefined,
      { kind: 'text', text: '', isWhole: true },
      undefined,
    ]);
  });

  test('has all its keys despite large values, of which it loads only the first', async () => {
    for (const name of ['a', 'b', 'c']) await rig.admin.resolve(`large/${name}`, 'x'.repeat(300_000));
    expect(await valuesShown('large/*')).toMatchObject([{ kind: 'text' }, undefined, undefined]);
  });

  test('explains an invalid filter', async () => {
    const { note } = await readKeyPage(rig.admin, { filter: 'a?b', after: '' }, undefined);
    expect(note).toContain('No key can contain "?"');
  });
});

describe('consumers', () => {
  const facts = new FakeFacts();
  const [first, second] = ['nodes/db1/out/port', 'nodes/db2/out/port'];
  facts.addRun('web1', 'r1', { outcome: 'changed', used: [{ key: first, generation: 1 }] });
  facts.addRun('web2', 'r1', {
    outcome: 'changed',
    used: [first, second].map((key) => ({ key, generation: 2 })),
  });
  facts.addWait('lb1', ['shared/url']);
  const snapshot = snapshotOf(facts);

  test('are listed with each key', () => {
    const futures = [
      future(first, 'db1', { state: 'resolved', generation: 2 }),
      future('shared/url', 'ann', { state: 'resolved', expiresAtMs: nowMs }),
    ];
    expect(keysView(snapshot, { futures, problems: [] }).keys).toMatchObject([
      { producer: 'db1', users: { first: ['web1', 'web2'] }, outdated: 1 },
      { state: 'expired', users: { total: 0 }, waiters: { first: ['lb1'] } },
    ]);
  });

  test('are grouped by name in the flow, with missing values first', () => {
    const flows = (filter: string) =>
      flowView(snapshot, { filter, window: { from: 0, count: 9 } }).flows.rows;
    expect(flows('')).toMatchObject([
      { keys: 'shared/url', status: 'stuck', to: [{ name: 'lb1' }] },
      { keys: 'nodes/*/out/port', from: { name: 'db*', count: 2 }, to: [{ name: 'web*', count: 2 }] },
    ]);
    expect(flows('WEB1')).toMatchObject([{ keys: first, from: { name: 'db1' }, to: [{ name: 'web1' }] }]);
  });
});
