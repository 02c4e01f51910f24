import { spawn } from 'node:child_process';
import { createHash } from 'node:crypto';
import { symlinkSync, writeFileSync } from 'node:fs';
import { join } from 'node:path';
import { afterEach, beforeEach, describe, expect, test } from 'vitest';
import { textOf, type Client } from '../../src/client/index.ts';
import { orderResultKey, packagePartKey, certificateKey } from '../../src/protocol/keys/index.ts';
import { readNodeRecord } from '../../src/orchestration/plans/records/index.ts';
import { workKinds, type Order, type Work } from '../../src/orchestration/plans/model/index.ts';
import { makeOperatorKey, signWork } from '../../src/orchestration/work/index.ts';
import { encryptCatalog } from '../support/catalog-encryption.ts';
import { FuturestoreError, limits, sealedContentType, type Operation } from '../../src/protocol/index.ts';
import { Notifier } from '../../src/relay/notifier.ts';
import { NodePackages } from '../../src/relay/orders/encrypted-catalogs.ts';
import { maintainNodeRecord } from '../../src/relay/orders/node-record.ts';
import { classOf, Node } from './support/orders.ts';
import { Site } from './support/site.ts';
import { systemHost } from '../../src/relay/system-host.ts';

let site: Site;
let node: Node;

beforeEach(async () => {
  site = await Site.start();
  node = new Node(site);
});
afterEach(async () => {
  node.go();
  await node.idle();
  await site.close();
});

const cancelled = { json: { outcome: 'cancelled', runs: [] } };

/** The node has announced that it begins. */
const taken = (order: string): Promise<void> =>
  expect.poll(async () => (await site.connect().get(orderResultKey(order)))?.state).toBe('pending');

describe('a node', () => {
  test('applies a class that an order names, and says how it went', async () => {
    await site.relay(node.options);
    expect(await node.result(await node.give(classOf('changes')))).toEqual({ outcome: 'changed', runs: [] });
    // Puppet's own packages are there, and the PATH of a service doesn't have it.
    expect(node.programs).toContain('/opt/puppetlabs/bin');
    expect(await node.result(await node.give(classOf('fails')))).toEqual({
      outcome: 'failed',
      cause: 'Exec[a] returned 1 instead of one of [0] (and 1 more)',
      runs: [],
    });
  });

  test('applies sections one after the other, up to the first that fails', async () => {
    await site.relay(node.options);
    const sections = ['changes', 'fails', 'changes'].map(
      (name) => ({ kind: 'class', name, parameters: {} }) as const,
    );
    expect(await node.result(await node.give({ kind: 'apply', sections }))).toMatchObject({
      outcome: 'failed',
      cause: expect.stringMatching(/^fails: Exec/) as string,
    });
    expect(node.runs).toHaveLength(2);
  });

  test('runs the agent with the flags that the order may choose', async () => {
    await site.relay(node.options);
    const work: Work = { kind: 'agent', tags: ['shop', 'a::b'], environment: 'test' };
    expect(await node.result(await node.give(work, { noop: true }))).toMatchObject({ outcome: 'changed' });
    const [run = ''] = node.runs;
    expect(run).toMatch(/^agent .*--noop --onetime --no-daemonize .*--tags=shop,a::b --environment=test$/);
  });

  test('applies a class in the ordered environment, unless the profile limits the modules', async () => {
    const work = { ...classOf('changes'), environment: 'test' };
    await site.relay(node.options);
    expect(await node.result(await node.give(work))).toMatchObject({ outcome: 'changed' });
    await site.replaceRelay(node.with({ settings: { ...node.settings, modulepath: site.directory } }));
    expect((await node.result(await node.give(work))).cause).toMatch(/sets orders\.modulepath$/);
    expect(node.runs).toEqual([expect.stringMatching(/^apply .* --environment=test /)]);
  });

  test('asks with a signed catalog only what it would change, whatever its resources say', async () => {
    const { privateKey, publicKey } = makeOperatorKey();
    await site.relay(node.with({ settings: { ...node.settings, keys: { ops: publicKey } } }));
    const parameters = { content: 'x', noop: false };
    const content = JSON.stringify({ name: 'web1', resources: [{ type: 'File', title: '/a', parameters }] });
    const catalog = { kind: 'catalog', nodes: ['web1'], noop: true, id: 'c1', content } as const;
    const signed = signWork({ ...catalog, untilMs: Date.now() + 3_600_000 }, 'ops', privateKey);
    await node.result(
      await node.give({ kind: 'apply', sections: [{ kind: 'catalog', signed }] }, { noop: true }),
    );
    expect(JSON.parse(node.manifests)).toMatchObject({ resources: [{ parameters: { content: 'x' } }] });
    expect(node.manifests).not.toContain('noop');
  });

  test.each([
    ['/bin/true', { outcome: 'changed', runs: [] }],
    ['/bin/false', { outcome: 'failed', cause: 'exited with code 1', runs: [] }],
    ['/bin/none', { outcome: 'failed', cause: 'program not found: /bin/none', runs: [] }],
  ])(
    'restarts a service with systemctl, whose exit code tells how it went: %s',
    async (systemctl, result) => {
      const settings = { ...node.settings, take: ['restart'], services: ['nginx'], systemctl } as const;
      await site.relay(node.with({ settings }));
      expect(await node.result(await node.give({ kind: 'restart', service: 'nginx' }))).toEqual(result);
    },
  );

  test.each([
    ['cat', { outcome: 'changed', cause: 'would restart nginx', runs: [] }],
    ['none', { outcome: 'failed', cause: 'exited with code 1: no cat', runs: [] }],
  ])('only asks with noop whether there is such a service: %s', async (known, result) => {
    const systemctl = join(site.directory, 'systemctl');
    writeFileSync(systemctl, `#!/bin/sh\n[ "$*" = "${known} -- nginx" ] || { echo "no $1"; exit 1; }\n`, {
      mode: 0o755,
    });
    const settings = { ...node.settings, take: ['restart'], services: ['nginx'], systemctl } as const;
    await site.relay(node.with({ settings }));
    const order = await node.give({ kind: 'restart', service: 'nginx' }, { noop: true });
    expect(await node.result(order)).toEqual(result);
  });

  test('does one order at a time, and equal ones together only if no other stands between them', async () => {
    await site.relay(node.options);
    const first = await node.give(classOf('waits'));
    await expect.poll(() => node.runs.length).toBe(1);
    const equal = [await node.give(classOf('changes')), await node.give(classOf('changes'))];
    const other = await node.give(classOf('fails'));
    const last = await node.give(classOf('changes'));
    expect(node.runs).toHaveLength(1);
    node.go();
    for (const order of [first, ...equal])
      expect(await node.result(order)).toMatchObject({ outcome: 'changed' });
    expect(await node.result(other)).toMatchObject({ outcome: 'failed' });
    expect(await node.result(last)).toMatchObject({ outcome: 'changed' });
    expect(node.manifests.match(/waits|changes|fails/g)).toEqual(['waits', 'changes', 'fails', 'changes']);
  });

  test('is served by one of two relays with its certificate, and not by both', async () => {
    const second = join(site.directory, 'second');
    const sockets = { socket: `${second}.sock`, readOnlySocket: `${second}-read-only.sock` };
    const relays = [
      await site.relay(node.options),
      await site.relay({ ...node.options, ...sockets, stateDirectory: second }),
    ];
    for (const relay of relays) await relay.connected();
    const order = await node.give(classOf('waits'));
    // The relay that is free does this one.
    expect(await node.result(await node.give(classOf('changes')))).toMatchObject({ outcome: 'changed' });
    node.go();
    expect(await node.result(order)).toMatchObject({ outcome: 'changed' });
    expect(node.runs).toHaveLength(2);
  });

  test('ends what somebody cancels, and never begins it if it still waits', async () => {
    await site.relay(node.options);
    const client = site.connect();
    const running = await node.give(classOf('waits'));
    await expect.poll(() => node.runs.length).toBe(1);
    const waiting = await node.give(classOf('fails'));
    await client.resolve(orderResultKey(waiting), cancelled);
    await client.resolve(orderResultKey(running), cancelled);
    expect(await node.result(await node.give(classOf('changes')))).toMatchObject({ outcome: 'changed' });
    expect(node.runs).toHaveLength(2);
    expect(await node.result(running)).toEqual({ outcome: 'cancelled', runs: [] });
  });

  test('never does what was cancelled between its declaration and its beginning', async () => {
    node.hesitate();
    await site.relay(node.options);
    const order = await node.give(classOf('waits'));
    await taken(order);
    await site.connect().resolve(orderResultKey(order), cancelled);
    const next = await node.give(classOf('changes'));
    node.tell();
    expect(await node.result(next)).toMatchObject({ outcome: 'changed' });
  });

  test('is not held up for ever by a Puppet that does not tell its settings', async () => {
    node.hesitate();
    await site.relay(node.options);
    const first = await node.give(classOf('changes'));
    await taken(first);
    await site.connect().resolve(orderResultKey(first), cancelled);
    const second = await node.give(classOf('waits'), { timeoutMs: 200 });
    expect(await node.result(second)).toMatchObject({ outcome: 'timed_out' });
    node.tell();
    expect(node.runs).toEqual([]);
  });

  test('is not held up by a damaged sealed value among its orders', async () => {
    await site.relay(node.options);
    const label = { key: 'a', generation: 1, for: [], cty: '' };
    const value = { protected: btoa(JSON.stringify(label)), recipients: [null] };
    await site
      .connect()
      .resolve('nodes/web1/orders/a/b/result', JSON.stringify(value), { contentType: sealedContentType });
    expect(await node.result(await node.give(classOf('changes')))).toMatchObject({ outcome: 'changed' });
  });

  test('ends an order that was deleted', async () => {
    await site.relay(node.options);
    const order = await node.give(classOf('waits'));
    await expect.poll(() => node.runs.length).toBe(1);
    await site.connect().batch((batch) => batch.delete(order).delete(orderResultKey(order)));
    expect(await node.result(await node.give(classOf('changes')))).toMatchObject({ outcome: 'changed' });
    expect(await site.connect().get(orderResultKey(order))).toBeUndefined();
  });

  test('has its result ready while no server can be reached, so that it comes first when they are back', async () => {
    const relay = await site.relay(node.options);
    const order = await node.give(classOf('waits'));
    await expect.poll(() => node.runs.length).toBe(1);
    await site.away();
    await relay.connected(false);
    node.go();
    const queued = async () => (await relay.ask('/v1/queue')).body;
    await expect.poll(queued).toMatchObject({ entries: [{ kind: 'resolve', key: orderResultKey(order) }] });
    await site.back();
    expect(await node.result(order)).toEqual({ outcome: 'changed', runs: [] });
  });

  test('ends an order that takes too long', async () => {
    await site.relay(node.options);
    expect(await node.result(await node.give(classOf('waits'), { timeoutMs: 1 }))).toEqual({
      outcome: 'timed_out',
      cause: 'timed out after 0.001 s',
      runs: [],
    });
  });

  test('does not begin while another run of Puppet is under way', async () => {
    await site.relay(node.options);
    // Puppet takes a process for its own by the name.
    const program = join(site.directory, 'puppet-run');
    symlinkSync('/bin/sleep', program);
    const other = spawn(program, ['60']);
    writeFileSync(join(site.directory, 'agent.lock'), String(other.pid));
    const late = await node.result(await node.give(classOf('changes'), { timeoutMs: 500 }));
    const order = await node.give(classOf('changes'));
    other.kill();
    expect(late).toMatchObject({
      outcome: 'timed_out',
      cause: 'timed out after 0.5 s: another Puppet run was in progress',
    });
    expect(await node.result(order)).toMatchObject({ outcome: 'changed' });
    expect(node.runs).toHaveLength(1);
  });

  test('does not begin an order of which it has learned too late', async () => {
    const order = await node.give(classOf('changes'), { beginByMs: 1 });
    await site.relay(node.options);
    expect(await node.result(order)).toMatchObject({
      outcome: 'timed_out',
      cause: 'web1 did not receive the order until after its start deadline, 1970-01-01T00:00:00.001Z',
    });
    expect(node.runs).toEqual([]);
  });
});

describe('a relay that is replaced', () => {
  test('leaves the order to the next one, which does not repeat it', async () => {
    const relay = await site.relay(node.options);
    const order = await node.give(classOf('waits'));
    await expect.poll(() => node.runs.length).toBe(1);
    await relay.close();
    await site.relay(node.options);
    node.go();
    expect(await node.result(order)).toMatchObject({ outcome: 'changed' });
    expect(node.runs).toHaveLength(1);
  });

  test.each([
    ['cancelled', async (client: Client, key: string) => client.resolve(key, cancelled, { supersede: true })],
    [
      'timed out',
      async (client: Client, key: string) =>
        client.resolve(key, { json: { outcome: 'timed_out', runs: [] } }, { supersede: true }),
    ],
    [
      'deleted',
      async (client: Client, key: string) =>
        client.batch((batch) => batch.delete(key).delete(key.replace('/result', ''))),
    ],
  ])('ends an order that counted as lost and was %s meanwhile', async (_how, end) => {
    const relay = await site.relay(node.options);
    const order = await node.give(classOf('waits'));
    await expect.poll(() => node.runs.length).toBe(1);
    await relay.close();
    const client = site.connect();
    await client.reject(orderResultKey(order), { code: 'PRODUCER_LOST' });
    await end(client, orderResultKey(order));
    await site.relay(node.options);
    await node.idle();
    expect(await node.result(await node.give(classOf('changes')))).toMatchObject({ outcome: 'changed' });
  });

  test('says that an order is lost if the machine was restarted meanwhile', async () => {
    const relay = await site.relay(node.options);
    const order = await node.give(classOf('waits'));
    await expect.poll(() => node.runs.length).toBe(1);
    await relay.close();
    site.machine.bootId = 'boot-2';
    await site.relay(node.options);
    expect(await node.result(order)).toMatchObject({
      outcome: 'lost',
      cause: 'the machine rebooted while the order was running',
    });
    expect(node.runs).toHaveLength(1);
  });

  test('begins what the earlier one has only taken, under the lock and with its signature', async () => {
    const { privateKey, publicKey } = makeOperatorKey();
    const settings = { ...node.settings, keys: { ops: publicKey } };
    const options = node.with({ settings });
    node.hesitate();
    const relay = await site.relay(options);
    const untilMs = Date.now() + 3_600_000;
    const catalog = { kind: 'catalog', nodes: ['web1'], untilMs, id: 'c1', content: '{}' } as const;
    const signed = signWork(catalog, 'ops', privateKey);
    const order = await node.give({ kind: 'apply', sections: [{ kind: 'catalog', signed }] });
    await taken(order);
    await relay.close();
    expect(node.runs).toEqual([]);
    node.tell();
    await site.relay(options);
    expect(await node.result(order)).toMatchObject({ outcome: 'changed' });
  });

  test('refuses what the earlier one has taken if its profile does not allow it any more', async () => {
    node.hesitate();
    const relay = await site.relay(node.options);
    const order = await node.give(classOf('changes'));
    await taken(order);
    await relay.close();
    node.tell();
    const settings = { ...node.settings, take: ['agent'] } as const;
    await site.relay(node.with({ settings }));
    expect(await node.result(order)).toMatchObject({ outcome: 'failed' });
  });

  test('does not look again at what was refused, also if the result is gone', async () => {
    const settings = { ...node.settings, take: ['agent'] } as const;
    const options = node.with({ settings });
    const relay = await site.relay(options);
    const order = await node.give(classOf('changes'));
    await node.result(order);
    await relay.close();
    await site.connect().delete(orderResultKey(order));
    await site.relay(options);
    for (const name of ['a', 'b']) await node.result(await node.give(classOf(name)));
    expect(await site.connect().get(orderResultKey(order))).toBeUndefined();
  });

  test('has carried out the order to restart itself', async () => {
    const settings = { ...node.settings, take: ['restart'] } as const;
    const restarted = new Promise<void>((restart) => {
      void site.relay(node.with({ settings, restart }));
    });
    const order = await node.give({ kind: 'restart' });
    await restarted;
    expect((await site.connect().get(orderResultKey(order)))?.state).toBe('pending');
    await site.replaceRelay(node.with({ settings }));
    expect(await node.result(order)).toEqual({ outcome: 'changed', runs: [] });
  });
});

describe('a relay that updates itself', () => {
  const archive = Buffer.from('the new version');
  const facts = { version: '2.0.0', digest: createHash('sha256').update(archive).digest('hex'), parts: 2 };
  const ops = makeOperatorKey();

  /** Gives the order to a relay that takes it. `parts`: what is in the store. */
  const updated = async (
    parts: readonly string[],
    order: Partial<Order> = {},
    kind: 'update' | 'catalog' = 'update',
  ): Promise<{
    readonly order: string;
    readonly restarted: Promise<void>;
    readonly next: () => Promise<void>;
  }> => {
    for (const [number, part] of parts.entries())
      await site.connect().resolve(packagePartKey(facts.digest, number), part);
    const settings = { ...node.settings, take: ['update'], keys: { ops: ops.publicKey } } as const;
    const restarted = new Promise<void>((restart) => {
      void site.relay(node.with({ settings, restart }));
    });
    const content = JSON.stringify(facts);
    const work = { kind, nodes: ['web1'], untilMs: Date.now() + 3_600_000, id: 'u1', content } as const;
    return {
      order: await node.give({ kind: 'update', signed: signWork(work, 'ops', ops.privateKey) }, order),
      restarted,
      next: async () => void (await site.replaceRelay(node.with({ settings }))),
    };
  };

  test('has done it when the new version runs', async () => {
    const { order, restarted, next } = await updated(['the new ', 'version']);
    await restarted;
    expect(node.versions.installed).toEqual([[archive, facts.digest]]);
    expect(node.versions.chosen).toEqual([facts.digest]);
    node.versions.running = facts.digest;
    await next();
    expect(await node.result(order)).toEqual({ outcome: 'changed', cause: 'now runs 2.0.0', runs: [] });
  });

  test('has failed if the old version runs again', async () => {
    const { order, restarted, next } = await updated(['the new ', 'version']);
    await restarted;
    await next();
    expect(await node.result(order)).toMatchObject({
      outcome: 'failed',
      cause:
        "2.0.0 failed to start or to stay connected, so the relay rolled back to test: see the relay's log",
    });
  });

  test('has failed if the new version never had a connection', async () => {
    const { order, restarted, next } = await updated(['the new ', 'version']);
    await restarted;
    await site.away();
    node.versions.running = facts.digest;
    await next();
    node.versions.running = undefined;
    await next();
    await site.back();
    expect(await node.result(order)).toMatchObject({ outcome: 'failed' });
  });

  test('has failed if the new version had a connection, and has died soon afterwards', async () => {
    const { order, restarted, next } = await updated(['the new ', 'version']);
    await restarted;
    Object.assign(node.versions, { running: facts.digest, trialMs: 3_600_000 });
    await next();
    // The node record is written over a connection.
    const start = async () => JSON.parse(textOf(await site.connect().await('nodes/web1/relay'))) as unknown;
    const first = await start();
    Object.assign(node.versions, { running: undefined, trialMs: 0 });
    await next();
    await expect.poll(start).not.toEqual(first);
    expect(await node.result(order)).toMatchObject({ outcome: 'failed' });
  });

  test.each([
    ['a part is missing', ['the new '], {}, 'update', /^2.0.0 is no longer in the store/],
    [
      'it is not what was signed',
      ['the new ', 'virus'],
      {},
      'update',
      /for 2.0.0 does not match what was signed$/,
    ],
    [
      'only a catalog was signed',
      [],
      {},
      'catalog',
      /the signature is for work of kind catalog, not update$/,
    ],
    ['it is only asked with noop', [], { noop: true }, 'update', /^would update from test to 2.0.0$/],
  ] as const)('changes nothing if %s', async (_what, parts, rest, kind, cause) => {
    const { order } = await updated(parts, rest, kind);
    expect((await node.result(order)).cause).toMatch(cause);
    expect(node.versions.installed).toEqual([]);
  });
});

test('with noop a relay only says that it would restart', async () => {
  const settings = { ...node.settings, take: ['restart'] } as const;
  let restarts = 0;
  await site.relay(node.with({ settings, restart: () => (restarts += 1) }));
  expect(await node.result(await node.give({ kind: 'restart' }, { noop: true }))).toMatchObject({
    cause: 'would restart the relay',
  });
  expect(restarts).toBe(0);
});

test('a node record that the policies refuse is written again later', async () => {
  const states = ['failed', 'committed'];
  const written: (string | undefined)[] = [];
  const over = new AbortController();
  const kept = maintainNodeRecord(
    { connected: { principal: 'agents:web1' }, changed: new Notifier() },
    ({ key }) => {
      written.push(key);
      return Promise.resolve({ state: states.shift() ?? 'none' });
    },
    () => ({ version: 'test', takes: [], start: 's' }),
    over.signal,
    { firstRetryMs: 1 },
  );
  await expect.poll(() => states).toEqual([]);
  over.abort();
  await expect(kept).rejects.toThrow();
  expect(written).toEqual(['nodes/web1/relay', 'nodes/web1/relay']);
});

test('a node record outlasts any outage of the servers, and each day renews it', async () => {
  const written: Operation[] = [];
  const over = new AbortController();
  const kept = maintainNodeRecord(
    { connected: { principal: 'agents:web1' }, changed: new Notifier() },
    (operation) => {
      written.push(operation);
      return Promise.resolve({ state: 'committed' });
    },
    () => ({ version: 'test', takes: [], start: 's' }),
    over.signal,
    { renewAfterMs: 1 },
  );
  await expect.poll(() => written.length).toBeGreaterThan(2);
  over.abort();
  await expect(kept).rejects.toThrow();
  expect(written[0]).toMatchObject({ key: 'nodes/web1/relay', ttlMs: limits.durationMsMax });
  // The same value again is no change for anybody who follows the node record.
  expect(new Set(written.map((operation) => JSON.stringify(operation))).size).toBe(1);
});

test('a node record is still published if a policy limits TTLs to a month', async () => {
  const committed: string[] = [];
  const over = new AbortController();
  const kept = maintainNodeRecord(
    { connected: { principal: 'agents:web1' }, changed: new Notifier() },
    (operation) => {
      if (operation.kind === 'resolve' && (operation.ttlMs ?? Infinity) > 30 * 24 * 3600 * 1000)
        return Promise.resolve({ state: 'failed', error: { code: 'LIMIT_EXCEEDED' } });
      committed.push(operation.key);
      return Promise.resolve({ state: 'committed' });
    },
    () => ({ version: 'test', takes: [], start: 's' }),
    over.signal,
  );
  await expect.poll(() => committed).toEqual(['nodes/web1/relay']);
  over.abort();
  await expect(kept).rejects.toThrow();
});

describe('a node refuses', () => {
  const refused = async (settings: Partial<Node['settings']> | undefined, work: Work): Promise<string> => {
    await site.relay(node.with({ settings: settings && { ...node.settings, ...settings } }));
    const { outcome, refusal, cause = '' } = await node.result(await node.give(work));
    expect([outcome, refusal, node.runs]).toEqual(['failed', 'not_allowed', []]);
    return cause;
  };

  test('everything, if its profile does not mention orders, and its node record says so', async () => {
    expect(await refused(undefined, classOf('changes'))).toBe(
      'web1 does not accept orders: its relay profile has no "orders" section',
    );
    const { value = new Uint8Array() } = await site.connect().await('nodes/web1/relay');
    expect(readNodeRecord(value)).toMatchObject({ ok: true, value: { takes: [], version: 'test' } });
  });

  test('everything, if somebody else could change what it has on disk, also what it had begun', async () => {
    const relay = await site.relay(node.options);
    const begun = await node.give(classOf('waits'));
    await expect.poll(() => node.runs.length).toBe(1);
    await relay.close();
    const strangers = (): string => 'other users can write to /state';
    await site.relay(node.with({ stateDirectoryProblem: strangers }));
    const cause = "the relay's state directory is insecure (other users can write to /state)";
    expect(await node.result(begun)).toMatchObject({ outcome: 'lost', cause });
    expect(await node.result(await node.give(classOf('changes')))).toMatchObject({
      outcome: 'failed',
      refusal: 'insecure_state',
      cause: `web1 does not accept orders: ${cause}`,
    });
    expect(node.runs).toHaveLength(1);
  });

  test('programs and files in its sandbox, with the remedy, and its node record says so', async () => {
    const settings = { ...node.settings, take: workKinds, services: ['nginx'], systemctl: '/bin/true' };
    await site.relay(node.with({ settings, isSandboxed: true }));
    for (const work of [classOf('changes'), { kind: 'command', command: 'true' }] satisfies Work[])
      expect(await node.result(await node.give(work))).toMatchObject({
        outcome: 'failed',
        refusal: 'sandboxed',
        cause: expect.stringMatching(/sandbox.*systemctl daemon-reload.*in_sandbox/),
      });
    expect(node.runs).toEqual([]);
    const restart = await node.give({ kind: 'restart', service: 'nginx' });
    expect(await node.result(restart)).toMatchObject({ outcome: 'changed' });
    const { value = new Uint8Array() } = await site.connect().await('nodes/web1/relay');
    const record = readNodeRecord(value);
    expect(record.ok && record.value.sandboxed?.toSorted().join(' ')).toBe(
      'agent apply command file script task',
    );
  });

  test('nothing because of its sandbox, if its profile allows orders there', async () => {
    await site.relay(node.with({ settings: { ...node.settings, inSandbox: true }, isSandboxed: true }));
    expect(await node.result(await node.give(classOf('changes')))).toMatchObject({ outcome: 'changed' });
    const { value = new Uint8Array() } = await site.connect().await('nodes/web1/relay');
    expect(readNodeRecord(value)).not.toHaveProperty('value.sandboxed');
  });

  test('kinds that its profile does not name', async () => {
    expect(await refused({ take: ['apply'] }, { kind: 'agent', tags: [] })).toBe(
      'web1 does not accept agent orders: its relay profile allows only apply',
    );
  });

  test('to restart a service that its profile does not name', async () => {
    expect(
      await refused({ take: ['restart'], services: ['nginx'] }, { kind: 'restart', service: 'sshd' }),
    ).toBe('web1 refused to restart sshd: it is not listed in orders.services in the relay profile');
  });
});

test('a signed catalog is applied once', async () => {
  const { privateKey, publicKey } = makeOperatorKey();
  const { puppet, systemctl } = node.settings;
  const settings = { take: ['apply'], services: [], keys: { ops: publicKey }, puppet, systemctl } as const;
  await site.relay(node.with({ settings }));
  const content = '{"name":"web1"}';
  const catalog = {
    kind: 'catalog',
    nodes: ['web1'],
    untilMs: Date.now() + 3_600_000,
    id: 'c1',
    content,
  } as const;
  const work: Work = {
    kind: 'apply',
    sections: [{ kind: 'catalog', signed: signWork(catalog, 'ops', privateKey) }],
  };
  expect(await node.result(await node.give(work))).toEqual({ outcome: 'changed', runs: [] });
  expect(node.manifests).toBe(content);
  expect(await node.result(await node.give(work))).toMatchObject({
    cause:
      'web1 refused to apply the catalog: the signature was already used: it is valid for one order per node',
  });
});

describe('a catalog that only its nodes can read', () => {
  const ops = makeOperatorKey();
  const content = '{"password":"hunter2"}';

  /** Returns the result of the order. `store`: what becomes of the encrypted catalog, and of the relay, before the order is given. */
  const applied = async (
    store: (catalog: Buffer, options: ReturnType<Node['with']>) => Promise<Uint8Array | undefined>,
    readers = ['web1'],
    sealed?: Uint8Array,
  ) => {
    const options = node.with({ settings: { ...node.settings, keys: { ops: ops.publicKey } } });
    await site.relay(options);
    const client = site.connect();
    const nodeRecord = readNodeRecord((await client.await('nodes/web1/relay')).value ?? new Uint8Array());
    const key = nodeRecord.ok ? nodeRecord.value.catalogKey : undefined;
    if (key === undefined) throw new Error('there is no key on the node record');
    expect(Object.keys(key).sort()).toEqual(['crv', 'kid', 'kty', 'x', 'y']);
    const keys = new Map(readers.map((name) => [name, name === 'web1' ? key : { ...key, kid: name }]));
    const encrypted = Buffer.from(sealed ?? (await encryptCatalog(content, keys)));
    const digest = createHash('sha256').update(encrypted).digest('hex');
    const stored = await store(encrypted, options);
    if (stored !== undefined)
      for (const part of [0, 1])
        await client.resolve(
          packagePartKey(digest, part),
          stored.subarray(part * 100, part === 0 ? 100 : undefined),
        );
    const facts = { nodes: ['web1'], untilMs: Date.now() + 3_600_000, id: 'c1' };
    const place = JSON.stringify({ digest, parts: 2 });
    const signed = signWork({ kind: 'encrypted_catalog', ...facts, content: place }, 'ops', ops.privateKey);
    return node.result(await node.give({ kind: 'apply', sections: [{ kind: 'catalog', signed }] }));
  };

  test('is applied, also by the next relay of the node', async () => {
    const result = await applied(
      async (catalog, options) => {
        expect(catalog.toString()).not.toContain('hunter2');
        await site.replaceRelay(options);
        return catalog;
      },
      ['db1', 'web1'],
    );
    expect(result).toEqual({ outcome: 'changed', runs: [] });
    expect(node.manifests).toBe(content);
  });

  test('is applied if it was encrypted for the certificate of the node, whatever key a server puts on its node record', async () => {
    const operator = site.connect({ readersCa: site.agentCa.cert });
    await operator.resolve(certificateKey('web1'), site.agent.cert);
    const sealed = await operator.sealPackage(Buffer.from(content), ['web1']);
    const result = await applied(async () => Promise.resolve(Buffer.from(sealed)), ['web1'], sealed);
    expect(result).toEqual({ outcome: 'changed', runs: [] });
    expect(node.manifests).toBe(content);
  });

  test.each([
    [
      'was changed',
      (catalog: Buffer) => catalog.fill('x', 150, 151),
      ['web1'],
      /for the catalog does not match what was signed$/,
    ],
    ['is gone', () => undefined, ['web1'], /^the catalog is no longer in the store/],
    ['is for others', (catalog: Buffer) => catalog, ['db1'], /^the catalog is encrypted for another relay/],
  ])('is refused if it %s', async (_what, change, readers, cause) => {
    const result = await applied((catalog) => Promise.resolve(change(catalog)), readers);
    expect(result).toMatchObject({ outcome: 'failed', cause: expect.stringMatching(cause) as string });
    expect(node.runs).toEqual([]);
  });

  test('is not offered by a relay that may not fetch it', async () => {
    const denied = new FuturestoreError('PERMISSION_DENIED', 'no policy allows it');
    const client = { get: () => Promise.reject(denied), openPackage: () => Promise.resolve(undefined) };
    const uplink = { client };
    const state = { directory: '/', read: () => Promise.reject(new Error('no key is needed')) } as never;
    expect(
      await new NodePackages({ uplink, state, host: systemHost }).publicKey(new AbortController().signal),
    ).toBeUndefined();
  });
});
