import { afterEach, beforeEach, describe, expect, test } from 'vitest';
import {
  nodeRecordKey,
  orderKey,
  orderResultKey,
  puppetDbAnswerKey,
  puppetDbQueryKey,
} from '../../../src/protocol/keys/index.ts';
import {
  readChosenNodes,
  readNodeRecord,
  readOrderResult,
  writeNodeRecord,
  writeOrder,
} from '../../../src/orchestration/plans/records/index.ts';
import type { NodeRecord, Order, OrderResult } from '../../../src/orchestration/plans/model/index.ts';
import { Bridge, PuppetDb } from '../../../src/orchestration/puppetdb/index.ts';
import type { BridgeOptions } from '../../../src/orchestration/puppetdb/index.ts';
import type { Client } from '../../../src/client/index.ts';
import { Site } from '../../relay/support/site.ts';
import { MockPuppetDb } from './support/mock-puppet-db.ts';
import type { MockRun } from './support/mock-puppet-db.ts';

let site: Site;
let mock: MockPuppetDb;
let client: Client;
let logged: string[];
let stops: (() => Promise<void>)[];

beforeEach(async () => {
  [site, mock] = await Promise.all([Site.start(), MockPuppetDb.start()]);
  client = site.connect();
  logged = [];
  stops = [];
});
afterEach(async () => {
  await Promise.all(stops.map((stop) => stop()));
  await mock.close();
  await site.close();
});

/** Returns a function that stops the bridge. */
const bridge = (options: Partial<BridgeOptions> = {}): (() => Promise<void>) => {
  const puppetDb = new PuppetDb({ url: mock.url, tls: () => ({}), pageLength: 2 });
  const stopping = new AbortController();
  const log = (_: object, message: string): void => void logged.push(message);
  const own = site.connect();
  const running = new Bridge({
    client: own,
    puppetDb,
    nodes: '*',
    intervalMs: 20,
    nodesEveryMs: 50,
    version: 'test',
    logger: { info: log, warn: log },
    ...options,
  }).run(stopping.signal);
  const stop = async (): Promise<void> => {
    stopping.abort();
    await running;
    await own.close();
    puppetDb.close();
  };
  stops.push(stop);
  return stop;
};

const nodeRecordOf = async (node: string): Promise<NodeRecord | undefined> => {
  const read = readNodeRecord((await client.get(nodeRecordKey(node)))?.value ?? new Uint8Array());
  return read.ok ? read.value : undefined;
};

/** Waits until the bridge has written the node's record. */
const known = (node: string): Promise<void> =>
  expect.poll(async () => (await nodeRecordOf(node))?.ownSchedule).toBeDefined();

let orders = 0;

const give = async (node: string, order: Partial<Order> = {}): Promise<string> => {
  orders += 1;
  const key = orderKey(node, 'r1', `step.${orders}`);
  const value = writeOrder({
    work: { kind: 'agent', tags: [] },
    noop: false,
    beginByMs: (await client.clock()) + 600_000,
    timeoutMs: 600_000,
    purpose: 'a test',
    ...order,
  });
  await client.resolve(key, value, { ifAbsent: true });
  return key;
};

const claimed = (order: string): Promise<void> =>
  expect.poll(async () => (await client.get(orderResultKey(order)))?.state).toBe('pending');

const resultOf = async (order: string): Promise<OrderResult> => {
  const read = readOrderResult((await client.await(orderResultKey(order))).value ?? new Uint8Array());
  if (!read.ok) throw new Error(read.problem);
  return read.value;
};

/** Clearly before an order, although the bridge measures PuppetDB's clock only to within a round trip. */
const earlier = (): MockRun => ({ beganAtMs: Date.now() - 60_000 });

describe('a node without a relay', () => {
  test('finishes an order with the first run that starts after it', async () => {
    mock.run('web1', { status: 'failed', ...earlier() });
    bridge();
    await known('web1');
    const order = await give('web1');
    await claimed(order);
    expect(logged.at(-1)).toMatch(/^web1 runs the Puppet agent on its own schedule, most recently \d+s ago$/);
    // This run was under way already.
    mock.run('web1', { status: 'failed', beganAtMs: Date.now() - 60_000 });
    mock.run('web1', { status: 'changed' });
    mock.run('web1', { status: 'failed' });
    expect(await resultOf(order)).toEqual({ outcome: 'changed', runs: [] });
  });

  test.each<readonly [string, MockRun, Partial<OrderResult>]>([
    ['has changed nothing', {}, { outcome: 'unchanged' }],
    [
      'has failed resources',
      { status: 'failed', failures: { 'File[/a]': 'no such directory', 'Exec[b]': 'returned 1' } },
      { outcome: 'failed', cause: 'File[/a]: no such directory (and 1 more)' },
    ],
    [
      'has got no catalog',
      { status: 'failed', errors: ['Could not retrieve catalog; skipping run'] },
      { outcome: 'failed', cause: 'Could not retrieve catalog; skipping run' },
    ],
    [
      'has a compile error after a Facter error',
      {
        status: 'failed',
        hasCatalog: false,
        facterErrors: ['error while resolving custom fact'],
        errors: [
          'Could not retrieve catalog from remote server: Error 500 on SERVER: Server Error: Class[A]:\n  expects a value on node web1',
          'Could not retrieve catalog; skipping run',
        ],
      },
      {
        outcome: 'failed',
        cause: 'the Puppet server failed to compile the catalog: Class[A]: expects a value',
      },
    ],
    [
      'has a failing postrun_command',
      { errors: ['Could not run command from postrun_command: returned 1'] },
      { outcome: 'failed', cause: 'Could not run command from postrun_command: returned 1' },
    ],
    [
      'skips a resource for an unknown reason',
      { skipped: ['Exec[nightly]'] },
      {
        outcome: 'unchanged',
        cause:
          'Puppet skipped 1 of 3 resources, and the report does not show whether a schedule or tags caused that',
      },
    ],
    [
      'has no earlier report to compare its environment with',
      { environment: 'feature' },
      {
        outcome: 'unchanged',
        cause:
          "the Puppet run used the environment feature, and the reports do not show whether that is the node's regular one",
      },
    ],
    [
      'has applied its old catalog',
      { cached_catalog_status: 'on_failure', errors: ['Evaluation Error'] },
      {
        outcome: 'failed',
        cause: 'the Puppet agent got no new catalog, and applied its cached one: Evaluation Error',
      },
    ],
    [
      'is set to noop',
      { noop: true, noop_pending: true },
      {
        outcome: 'failed',
        cause:
          "Puppet is set to noop on this node, so these changes were not applied: File[/a]: should be 'file'",
      },
    ],
    [
      'has left out some changes because of noop',
      { status: 'changed', noop_pending: true },
      {
        outcome: 'failed',
        cause: "a resource is set to noop, so these changes were not applied: File[/a]: should be 'file'",
      },
    ],
    [
      'repeats its old catalog',
      { cached_catalog_status: 'explicitly_requested' },
      {
        outcome: 'failed',
        cause: 'the Puppet agent is set to use_cached_catalog, and applied its cached catalog',
      },
    ],
  ])('reports the outcome if it %s', async (_, run, result) => {
    mock.add('web1');
    bridge();
    await known('web1');
    const order = await give('web1');
    await claimed(order);
    mock.run('web1', run);
    expect(await resultOf(order)).toEqual({ runs: [], ...result });
  });

  test("fails if its environment differs from the order's", async () => {
    mock.add('web1');
    bridge();
    await known('web1');
    const order = await give('web1', { work: { kind: 'agent', tags: [], environment: 'staging' } });
    await claimed(order);
    mock.run('web1', { status: 'changed' });
    expect(await resultOf(order)).toMatchObject({
      outcome: 'failed',
      cause: 'the Puppet run used the environment production instead of staging',
    });
  });

  test.each<readonly [string, Partial<Order>, string]>([
    [
      'classes',
      { work: { kind: 'apply', sections: [{ kind: 'class', name: 'a', parameters: {} }] } },
      'cannot be ordered to apply classes or catalogs',
    ],
    ['restarts', { work: { kind: 'restart', service: 'nginx' } }, 'cannot be ordered to restart anything'],
    ['tags', { work: { kind: 'agent', tags: ['a'] } }, 'its Puppet runs cannot be limited to tags'],
    [
      'compile-only orders',
      { work: { kind: 'agent', tags: [], onlyCompile: true } },
      'cannot be ordered to compile a catalog',
    ],
    ['noop', { noop: true }, 'its Puppet runs cannot be switched to noop'],
  ])('refuses %s, with the reason', async (_, order, reason) => {
    mock.add('web1');
    bridge();
    await known('web1');
    const { outcome, cause } = await resultOf(await give('web1', order));
    expect([outcome, cause]).toEqual(['failed', expect.stringContaining(reason)]);
    expect(cause).toMatch(/^web1 has no relay, and runs the Puppet agent on its own schedule: /);
  });

  test('times out if it does not run', async () => {
    mock.add('web1');
    bridge();
    await known('web1');
    expect(await resultOf(await give('web1', { timeoutMs: 1_000 }))).toEqual({
      outcome: 'timed_out',
      cause:
        'web1 runs the Puppet agent on its own schedule, and PuppetDB has no report of a regular Puppet run that started in the last 1s',
      runs: [],
    });
  });

  test('gets the right report although the clocks differ', async () => {
    const hourMs = 3_600_000;
    mock.aheadMs = -3 * hourMs;
    mock.add('web1', 'web2');
    bridge();
    await Promise.all([known('web1'), known('web2')]);
    const [one, two] = [await give('web1'), await give('web2')];
    await Promise.all([claimed(one), claimed(two)]);
    // Both were under way when the order was given, though the clock of web1 says otherwise.
    mock.run('web1', { status: 'failed', beganAtMs: Date.now() - 120_000, nodeAheadMs: hourMs });
    mock.run('web2', { status: 'failed', beganAtMs: Date.now() - 120_000, nodeAheadMs: -hourMs });
    const late = { status: 'changed', nodeAheadMs: hourMs };
    mock.run('web1', late);
    expect((await resultOf(one)).outcome).toBe('changed');
    expect((await client.get(orderResultKey(two)))?.state).toBe('pending');
    expect(logged).toContainEqual(expect.stringContaining('the clocks of PuppetDB and the cluster differ'));
  });
});

describe('the choice of report', () => {
  const hourMs = 3_600_000;
  const passTime = (ms: number): void => {
    site.passes(ms);
    mock.aheadMs += ms;
  };
  /** Orders a run of web1, an hour after its earlier runs. */
  const orderAfter = async (
    history: readonly MockRun[],
    order: Partial<Order> = {},
    options: Partial<BridgeOptions> = {},
  ): Promise<string> => {
    for (const [index, run] of history.entries()) {
      mock.aheadMs = -hourMs + index * 1_000;
      mock.run('web1', { nodeAheadMs: mock.aheadMs, ...run });
    }
    mock.aheadMs = 0;
    bridge({ nodesEveryMs: hourMs, ...options });
    await known('web1');
    const key = await give('web1', order);
    await claimed(key);
    return key;
  };
  const feature = { environment: 'feature' };

  test('ignores the late report of a run that finished before the order', async () => {
    mock.aheadMs = -hourMs;
    const deliver = mock.runWithLateReport('web1', { status: 'changed', nodeAheadMs: -hourMs });
    const order = await orderAfter([]);
    passTime(75_000);
    deliver();
    passTime(600_000);
    expect((await resultOf(order)).outcome).toBe('timed_out');
  });

  test.each<readonly [string, readonly MockRun[], MockRun]>([
    ['was limited by tags', [{}], { status: 'changed', skipped: ['Schedule[never]'] }],
    ['skipped every resource', [{}], { skipped: ['File[/a]', 'File[/b]', 'File[/c]'] }],
    ['was set to noop', [{}], { noop: true, noop_pending: true }],
    ["used the environment feature instead of the node's usual production", [{}, feature], feature],
    ['used the environment feature', [{ isFromDaemon: true }, feature, feature], feature],
    [
      'reported failed, but may have started before the step',
      [{}],
      { status: 'failed', hasCatalog: false, nodeAheadMs: hourMs },
    ],
  ])('ignores a run that %s, and says so', async (reason, history, run) => {
    const order = await orderAfter(history);
    mock.run('web1', run);
    passTime(601_000);
    const { outcome, cause } = await resultOf(order);
    expect([outcome, cause]).toEqual(['timed_out', expect.stringContaining(`ignored a run that ${reason}`)]);
  });

  test.each<readonly [string, readonly MockRun[], MockRun, Partial<Order>]>([
    ['is the usual one', [feature], feature, {}],
    ['the daemon has moved to', [{}], { ...feature, isFromDaemon: true }, {}],
    ['the order names', [{}], feature, { work: { kind: 'agent', tags: [], ...feature } }],
  ])('accepts an environment that %s, after a one-off run', async (_, history, run, ordered) => {
    const order = await orderAfter(history, ordered);
    mock.run('web1', { environment: 'other', status: 'failed' });
    mock.run('web1', { ...run, status: 'changed' });
    expect(await resultOf(order)).toEqual({ outcome: 'changed', runs: [] });
  });

  test('accepts tags if all runs of the node have them', async () => {
    const tagged = { skipped: ['Schedule[never]'] };
    const order = await orderAfter([tagged, tagged]);
    mock.run('web1', tagged);
    expect((await resultOf(order)).outcome).toBe('unchanged');
  });

  test('finds a compile error on a node with a wrong clock and a long history of them', async () => {
    const broken = { status: 'failed', hasCatalog: false, errors: ['earlier'] };
    const order = await orderAfter([
      { nodeAheadMs: -3 * hourMs },
      ...Array.from({ length: 25 }, () => broken),
    ]);
    mock.run('web1', { ...broken, errors: ['now'], nodeAheadMs: -2 * hourMs });
    expect(await resultOf(order)).toMatchObject({ outcome: 'failed', cause: 'now' });
  });

  test.each(['during the order', 'before a restart'])(
    'blames PuppetDB if it goes down %s, without waiting for the next poll',
    async (when) => {
      const order = await orderAfter([{}], {}, { intervalMs: hourMs });
      mock.trouble = (_, response) => response.writeHead(503).end('maintenance');
      if (when === 'before a restart') {
        await stops.pop()?.();
        bridge();
      }
      passTime(601_000);
      expect(await resultOf(order)).toEqual({
        outcome: 'timed_out',
        cause: `PuppetDB at ${mock.url.host} refused the request (HTTP status 503): maintenance, so it is unknown whether Puppet ran on web1`,
        runs: [],
      });
    },
  );
});

describe('the bridge', () => {
  const relay = { version: '1', takes: ['apply'], variables: {}, start: 'a' } as const;

  test('represents the nodes of all pages, except those that have a relay or do not match', async () => {
    const other = site.connect(await site.certificateOf('relay'));
    await other.resolve(nodeRecordKey('web2'), writeNodeRecord(relay));
    mock.add('web1', 'web3', 'web4', 'web5', 'db1');
    mock.run('web2');
    bridge({ nodes: 'web*' });
    await Promise.all(['web1', 'web3', 'web4', 'web5'].map(known));
    expect(await nodeRecordOf('web1')).toMatchObject({ takes: ['agent'], ownSchedule: {} });
    expect(await nodeRecordOf('web2')).toEqual(relay);
    expect(await nodeRecordOf('db1')).toBeUndefined();
    const order = await give('web2');
    await resultOf(await give('web3', { noop: true }));
    expect(await client.get(orderResultKey(order))).toBeUndefined();
  });

  test.each([
    ['a number', 9, '9'],
    ['a map', { full: '9.4' }, undefined],
    ['too long for a node record', 'x'.repeat(1_100_000), undefined],
  ])('represents all nodes if one has a fact that is %s', async (_, value, recorded) => {
    mock.add('web1', 'web2');
    mock.tell('web1', 'os.release.major', value);
    bridge();
    await Promise.all([known('web1'), known('web2')]);
    expect((await nodeRecordOf('web1'))?.facts?.['os.release.major']).toBe(recorded);
  });

  test('leaves alone the record, the orders and the claims of a relay that has its certificate', async () => {
    for (const node of ['puppet', 'gone']) await client.resolve(nodeRecordKey(node), writeNodeRecord(relay));
    mock.add('puppet', 'web1');
    const [offered, running] = [await give('puppet', { noop: true }), await give('puppet')];
    await client.declare(orderResultKey(running));
    bridge();
    await known('web1');
    // By the end of this order, the bridge has seen those of the relay, and the report that would finish one.
    const order = await give('web1');
    await claimed(order);
    mock.run('puppet', { status: 'changed' });
    mock.run('web1', { status: 'changed' });
    await resultOf(order);
    expect(await client.get(orderResultKey(offered))).toBeUndefined();
    expect((await client.get(orderResultKey(running)))?.state).toBe('pending');
    expect([await nodeRecordOf('puppet'), await nodeRecordOf('gone')]).toEqual([relay, relay]);
  });

  test('finishes an order whose run installed a relay', async () => {
    mock.add('web1', 'web2');
    bridge();
    await Promise.all([known('web1'), known('web2')]);
    const order = await give('web1');
    await claimed(order);
    const other = site.connect(await site.certificateOf('relay'));
    await other.resolve(nodeRecordKey('web1'), writeNodeRecord(relay), { supersede: true });
    const later = await give('web1');
    // By now the bridge has seen the node record.
    await claimed(await give('web2'));
    mock.run('web1', { status: 'changed' });
    expect((await resultOf(order)).outcome).toBe('changed');
    expect(await client.get(orderResultKey(later))).toBeUndefined();
  });

  test('keeps a node record up to date after a report from the future, and without a report', async () => {
    mock.run('web1', { nodeAheadMs: 365 * 24 * 3_600_000 });
    bridge();
    await known('web1');
    mock.run('web1');
    await expect
      .poll(async () => (await nodeRecordOf('web1'))?.ownSchedule?.lastReportMs)
      .toBeLessThan(Date.now() + 3_600_000);
    mock.tell('web1', 'os.release.major', '10');
    await expect.poll(async () => (await nodeRecordOf('web1'))?.facts?.['os.release.major']).toBe('10');
  });

  test('takes over a node whose relay has expired, if its agent still runs', async () => {
    const other = site.connect(await site.certificateOf('relay'));
    for (const node of ['web1', 'web2']) {
      mock.run(node, { nodeAheadMs: -3_600_000 });
      await other.resolve(nodeRecordKey(node), writeNodeRecord(relay), { ttlMs: 1_000 });
    }
    site.passes(2_000);
    mock.aheadMs = 2_000;
    bridge();
    await expect
      .poll(() => {
        mock.run('web2', { nodeAheadMs: 2_000 });
        return nodeRecordOf('web2');
      })
      .toMatchObject({ takes: ['agent'] });
    expect((await client.get(nodeRecordKey('web1')))?.state).toBe('expired');
    await claimed(await give('web2'));
  });

  test('does not bring back a node that has been silent for a week', async () => {
    const eightDaysMs = 8 * 24 * 3_600_000;
    mock.run('web1');
    site.passes(eightDaysMs);
    mock.aheadMs = eightDaysMs;
    mock.run('web2', { nodeAheadMs: eightDaysMs });
    bridge();
    await known('web2');
    expect(await nodeRecordOf('web1')).toBeUndefined();
  });

  test('forgets a node that PuppetDB has forgotten', async () => {
    mock.add('web1', 'web2');
    bridge();
    await Promise.all([known('web1'), known('web2')]);
    mock.deactivate('web1');
    await expect.poll(() => nodeRecordOf('web1')).toBeUndefined();
    expect(await nodeRecordOf('web2')).toBeDefined();
  });

  test('resumes open orders after a restart', async () => {
    mock.add('web1');
    const stop = bridge();
    await known('web1');
    const order = await give('web1');
    await claimed(order);
    await stop();
    // End the session of the process that claimed the order.
    await client.close();
    await site.sessionsEnd();
    client = site.connect();
    mock.run('web1', { status: 'changed' });
    bridge();
    expect((await resultOf(order)).outcome).toBe('changed');
  });

  test('does not count an earlier run after it has waited for the servers', async () => {
    const awayMs = 600_000;
    mock.add('web1');
    await site.away();
    bridge({ nodesEveryMs: 3_600_000 });
    await expect.poll(() => mock.asked).toContain('the time');
    site.passes(awayMs);
    mock.aheadMs = awayMs;
    await site.back();
    await known('web1');
    const order = await give('web1');
    await claimed(order);
    mock.run('web1', { status: 'failed', beganAtMs: Date.now() - 120_000, nodeAheadMs: awayMs });
    mock.run('web1', { status: 'changed', nodeAheadMs: awayMs });
    expect((await resultOf(order)).outcome).toBe('changed');
    expect(logged).not.toContainEqual(expect.stringContaining('clocks'));
  });

  test('ignores cancelled orders', async () => {
    mock.add('web1');
    bridge();
    await known('web1');
    const cancelled = await give('web1');
    await claimed(cancelled);
    await client.resolve(orderResultKey(cancelled), { json: { outcome: 'cancelled', runs: [] } });
    const order = await give('web1');
    await claimed(order);
    mock.run('web1', { status: 'changed' });
    expect((await resultOf(order)).outcome).toBe('changed');
    expect((await resultOf(cancelled)).outcome).toBe('cancelled');
  });

  test('logs a PuppetDB error once, and recovers', async () => {
    mock.trouble = (_, response) => response.writeHead(500).end('out of memory');
    mock.add('web1');
    bridge();
    await expect.poll(() => logged.length).toBe(1);
    expect(logged[0]).toMatch(/^PuppetDB at 127.* refused the request \(HTTP status 500\): out of memory$/);
    mock.trouble = undefined;
    await known('web1');
    expect(logged).toHaveLength(1);
  });
});

describe('a node query', () => {
  const asked = async (asker: string, query: string) => {
    const key = puppetDbQueryKey(asker);
    await client.resolve(key, query);
    const { value = new Uint8Array() } = await client.await(puppetDbAnswerKey(key) ?? '');
    const read = readChosenNodes(value);
    return read.ok ? read.value : read.problem;
  };

  test('returns names or an error', async () => {
    mock.add('web1', 'db1');
    bridge();
    expect(await asked('a', 'nodes[certname] { certname = "web1" }')).toEqual({ nodes: ['web1'] });
    expect(await asked('b', 'nodes { ]')).toEqual({
      problem: expect.stringContaining('PQL parse error') as string,
    });
    mock.trouble = (_, response) => response.end('[{"count":2}]');
    expect(await asked('c', 'nodes[count()] { }')).toEqual({
      problem: 'the query must return certname, as in inventory[certname] { … }',
    });
  });

  test('is refused while eight others are in progress', async () => {
    mock.add('web1');
    bridge();
    await known('web1');
    // PuppetDB stops responding.
    mock.trouble = () => undefined;
    const answers = Array.from({ length: 9 }, (_, index) => asked(`${index}`, 'nodes[certname] { }'));
    expect(await Promise.any(answers)).toEqual({
      problem: 'too many PuppetDB queries are in progress: try again',
    });
    mock.trouble = undefined;
  });
});
