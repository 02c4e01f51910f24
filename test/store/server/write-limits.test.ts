/** The store's size limit and the quotas in policy files, on whole servers. */
import { describe, expect, test } from 'vitest';
import type { Operation } from '../../../src/protocol/index.ts';
import { canonicalJson, compilePolicies, type PolicyDocument } from '../../../src/protocol/scopes/index.ts';
import { resolveOperation, ServerCluster, type Agent } from './support/server-cluster.ts';

const limit = 4 * 2 ** 20;
const refused = 'QUOTA_EXCEEDED';

const put = (key: string, bytes: number, fill = 'x'): Operation =>
  resolveOperation(key, fill.repeat(bytes), { supersede: true });
const remove = (key: string, preconditions = {}): Operation => ({ kind: 'delete', key, preconditions });
const declare = (key: string): Operation => ({
  kind: 'declare',
  key,
  preconditions: {},
  tied: false,
  renew: false,
});
const values = (prefix: string, count: number, bytes = 50_000): Operation[] =>
  Array.from({ length: count }, (_, index) => put(`${prefix}/${index}`, bytes));

/** Sends all operations at once, each as a write. */
const outcomes = async (
  cluster: ServerCluster,
  agent: Agent,
  ...operations: Operation[]
): Promise<string[]> => {
  const results: string[] = [];
  for (const request of operations.map((operation) => agent.write([operation]))) {
    const answer = await cluster.answer(agent, request);
    results.push(answer.kind === 'failed' ? answer.failure.code : 'ok');
  }
  return results;
};

const start = async (storeBytesMax: (id: number) => number = () => limit) => {
  const cluster = await ServerCluster.start({ servers: 3, storeBytesMax });
  await cluster.time.run(2000);
  const [at = 0] = cluster.followers;
  const [web, db] = [await cluster.node(at, 'web1'), await cluster.node(at, 'db1')];
  return { cluster, at, web, db, fullness: () => cluster.status(at).storeBytes / limit };
};

// Promise: bounded-store
describe('the size limit', () => {
  test('stops one principal at 80 %, and then the next largest, while small ones are served', async () => {
    const { cluster, at, web, db, fullness } = await start();
    expect(await outcomes(cluster, web, ...values('web', 100))).toContain(refused);
    expect(fullness()).toBeGreaterThan(0.78);
    expect(fullness()).toBeLessThan(0.81);
    expect(await cluster.answer(web, web.write([put('more', 50_000)]))).toMatchObject({
      failure: {
        message: expect.stringMatching(
          /size limit of 4.0 MiB, so agents:web1, which holds 3.2 MiB, .*: find .* futurestore sizes, .* futurestore delete .* limits.store_size/,
        ),
      },
    });
    expect(await outcomes(cluster, db, ...values('db', 30))).toContain(refused);
    expect(fullness()).toBeGreaterThan(0.94);
    expect(await outcomes(cluster, await cluster.node(at, 'lb1'), put('lb', 1000))).toEqual(['ok']);
  });

  test('leaves room for others if a principal floods all servers at once', async () => {
    const { cluster, db, fullness } = await start();
    const programs: Agent[] = [];
    for (const id of cluster.ids) programs.push(await cluster.node(id, 'web1'));
    for (const agent of programs)
      for (const value of values(`web${agent.connection}`, 100)) agent.write([value]);
    await cluster.time.run(2000);
    expect(fullness()).toBeLessThan(0.9);
    expect(await outcomes(cluster, db, put('db', 50_000))).toEqual(['ok']);
  });

  test('holds if many principals write to all servers at once', async () => {
    const { cluster, fullness } = await start();
    const nodes: Agent[] = [];
    for (let number = 0; number < 150; number += 1)
      nodes.push(await cluster.node(1 + (number % 3), `n${number}`));
    for (const [number, agent] of nodes.entries()) agent.write([put(`n/${number}`, 50_000)]);
    await cluster.time.run(2000);
    expect(fullness()).toBeGreaterThan(0.95);
    expect(fullness()).toBeLessThan(1.08);
  });

  test('lets only one of the writes in flight use the room that each would free', async () => {
    const { cluster, web, fullness } = await start();
    await outcomes(cluster, web, ...values('web', 100));
    for (const value of values('more', 50, 49_000)) web.write([put('web/0', 1), value]);
    await cluster.time.run(2000);
    expect(fullness()).toBeLessThan(0.81);
  });

  test('counts keys without values, and values of declared futures', async () => {
    const { cluster, web, fullness } = await start();
    for (let batch = 0; batch < 20; batch += 1)
      web.write(Array.from({ length: 256 }, (_, index) => declare(`web/${batch}/${index}`)));
    await cluster.time.run(500);
    expect(fullness()).toBe(0.75);
    expect(await outcomes(cluster, web, put('web/0/0', 500_000), put('web/0/0', 500))).toEqual([
      refused,
      'ok',
    ]);
  });

  test('holds while a member is down, also on a server that has restarted since', async () => {
    const { cluster, at, fullness } = await start();
    cluster.crash(cluster.followers[1] ?? 0);
    await cluster.stop(at);
    await cluster.start(at);
    expect(await outcomes(cluster, await cluster.node(at, 'web1'), ...values('web', 100))).toContain(refused);
    expect(fullness()).toBeLessThan(0.81);
  });

  test('lets the node that it refuses take orders, and nothing more', async () => {
    const { cluster, web, db } = await start();
    await outcomes(cluster, web, ...values('web', 100), ...values('small', 200, 1));
    await outcomes(
      cluster,
      db,
      put('nodes/web1/orders/run/stop', 500),
      put('nodes/web2/orders/run/stop', 500),
    );
    const allowed = [
      put('nodes/web1/relay', 5000),
      declare('nodes/web1/relay/connection'),
      declare('nodes/web1/orders/run/stop/result'),
      put('nodes/web1/orders/run/stop/result', 20_000),
    ];
    expect(await outcomes(cluster, web, ...allowed)).toEqual(allowed.map(() => 'ok'));
    const others = [
      'nodes/web1/orders/run/invented/result',
      'nodes/web2/orders/run/stop/result',
      'nodes/web2/relay',
    ];
    expect(await outcomes(cluster, web, ...others.map(declare))).toEqual(others.map(() => refused));
    expect(
      await cluster.answer(web, web.write([put('nodes/web1/relay', 1), put('more', 50_000)])),
    ).toMatchObject({
      failure: { code: refused, operation: 1 },
    });
  });

  test('warns before it refuses, names the largest holders, and stops warning', async () => {
    const { cluster, at, web, db } = await start();
    await outcomes(cluster, db, put('db', 1000));
    expect(await outcomes(cluster, web, ...values('web', 59))).not.toContain(refused);
    await cluster.time.run(2000);
    expect(cluster.status(at).warnings).toEqual([
      expect.stringContaining('agents:web1 (2.8 MiB), agents:db1 (1.4 KiB)'),
    ]);
    await outcomes(cluster, web, remove('web/0'));
    await cluster.time.run(2000);
    expect(cluster.status(at).warnings).toBeUndefined();
  });

  test('is the lowest of all servers', async () => {
    const { cluster, fullness } = await start((id) => id * limit);
    expect(await outcomes(cluster, await cluster.node(3, 'web1'), ...values('web', 100))).toContain(refused);
    await cluster.converged();
    expect(fullness()).toBeLessThan(0.81);
  });

  test('lets a larger store open, be read, be overwritten and shrink', async () => {
    let bytesMax = 10 * limit;
    const { cluster, at, web: before, fullness } = await start(() => bytesMax);
    await outcomes(cluster, before, ...values('web', 5, 1_000_000), declare('web/pending'));
    const fullnessBefore = fullness();
    bytesMax = limit;
    await cluster.stop(at);
    await cluster.start(at);
    const [web, db] = [await cluster.node(at, 'web1'), await cluster.node(at, 'db1')];
    expect(fullness()).toBe(fullnessBefore);
    expect((await cluster.answer(web, web.send({ kind: 'get', key: 'web/0', stale: false }))).kind).toBe(
      'got',
    );
    expect(await outcomes(cluster, db, put('db/small', 1), put('db/large', 50_000))).toEqual(['ok', refused]);
    expect(
      await outcomes(
        cluster,
        web,
        put('new', 1),
        put('web/0', 1_000_000, 'y'),
        remove('web/1'),
        remove('web/2'),
      ),
    ).toEqual([refused, 'ok', 'ok', 'ok']);
    expect(await outcomes(cluster, web, put('new', 1))).toEqual(['ok']);
    await cluster.converged();
  });

  // Promise: idempotent-retries
  test('does not refuse the retry of a committed write, even on a server that is behind', async () => {
    const { cluster, at, web } = await start();
    const leader = cluster.leader ?? 0;
    await outcomes(cluster, web, ...values('web', 100));
    let isBehind = true;
    cluster.network.lose(leader, at, () => isBehind);
    const elsewhere = cluster.agent(leader, web.session);
    elsewhere.subject = web.subject;
    await cluster.answer(elsewhere, elsewhere.write([remove('web/0'), remove('web/1')], 101));
    const first = await cluster.answer(elsewhere, elsewhere.write([put('new', 50_000)], 102));
    const retry = web.write([put('new', 50_000)], 102);
    cluster.time.after(50, () => (isBehind = false));
    expect(first.kind).toBe('written');
    expect(await cluster.answer(web, retry)).toEqual(first);
  });
});

// Promise: bounded-store
describe('the size limit once all servers are upgraded', () => {
  test("counts a value for its writer, also in another principal's future", async () => {
    const { cluster, web, db, fullness } = await start();
    const jobs = values('jobs', 200);
    await cluster.answer(db, db.write(jobs.map(({ key }) => declare(key))));
    expect(await outcomes(cluster, web, ...jobs)).toContain(refused);
    expect(fullness()).toBeLessThan(0.85);
  });

  test('is not reached by expired keys, of which a node record stays', async () => {
    const { cluster, web } = await start(() => limit / 4);
    const brief = (key: string): Operation => resolveOperation(key, 'done', { ttlMs: 500 });
    const stateOf = async (key: string) => {
      const answer = await cluster.answer(web, web.send({ kind: 'get', key, stale: false }));
      return answer.kind === 'got' ? answer.future?.state : answer.kind;
    };
    await outcomes(cluster, web, brief('nodes/db1/relay'), put('lasting', 1));
    for (let round = 0; round < 16; round += 1) {
      const jobs = Array.from({ length: 250 }, (_, index) => brief(`jobs/${round}/${index}`));
      expect((await cluster.answer(web, web.write(jobs))).kind).toBe('written');
      await cluster.time.run(200);
      if (round === 3) expect(await stateOf('jobs/0/0')).toBe('expired');
    }
    expect(await stateOf('jobs/0/0')).toBeUndefined();
    expect(await stateOf('nodes/db1/relay')).toBe('expired');
    expect(await stateOf('lasting')).toBe('resolved');
    await cluster.converged();
  });
});

const policiesWith = (quotas: object): PolicyDocument => ({
  realms: { agents: { tls: { issuer: 'PEM', identity: 'cn' } } },
  policies: { all: [{ allow: ['*'], on: '**' }, { limit: quotas }] },
  bindings: [{ realm: 'agents', policies: ['all'] }],
});

const startWithQuotas = async (quotas: object) => {
  const policies = compilePolicies(policiesWith(quotas));
  const cluster = await ServerCluster.start({
    servers: 3,

    fileLimits: (principal) => policies.scopeFor(principal).limits,
  });
  return { cluster, web: await cluster.node(1, 'web1') };
};

// Promise: quotas
describe('quotas in the policy file', () => {
  test.each([
    [{ keys: 2 }, [put('a', 1), put('a', 2), put('b', 1), put('c', 1), remove('a'), put('c', 1)]],
    [
      { stored: '1KiB' },
      [declare('a'), put('b', 1000), put('b', 1024), put('c', 1), put('a', 5000), remove('b')],
    ],
    [{ pending: 2 }, [declare('a'), declare('a'), declare('b'), declare('c'), put('a', 1), declare('c')]],
  ])('%j counts writes that are still in flight', async (quotas, operations) => {
    const { cluster, web } = await startWithQuotas(quotas);
    expect(await outcomes(cluster, web, ...operations)).toEqual(['ok', 'ok', 'ok', refused, 'ok', 'ok']);
  });

  test('a refusal names its operation only if it is final', async () => {
    const { cluster, web } = await startWithQuotas({ keys: 1 });
    expect(await cluster.answer(web, web.write([put('a', 1), put('b', 1)]))).toEqual({
      kind: 'failed',
      failure: {
        code: refused,
        message: expect.any(String),
        operation: 1,
      },
    });
  });

  test("count the writes of all of a principal's connections", async () => {
    const { cluster } = await startWithQuotas({ keys: 3 });
    const programs: Agent[] = [];
    for (let count = 0; count < 10; count += 1) programs.push(await cluster.node(1, 'web1'));
    const keysBefore = cluster.status(1).keys;
    for (const agent of programs) agent.write([put(`web/${agent.connection}`, 5000)]);
    await cluster.time.run(2000);
    expect(cluster.status(1).keys - keysBefore).toBe(3);
  });

  test('a follower that lags refuses nothing that an acknowledged write has made room for', async () => {
    const { cluster } = await startWithQuotas({ keys: 1 });
    const [leader = 0, follower = 0] = [cluster.leader, ...cluster.followers];
    const [one, other] = [await cluster.node(leader, 'web1'), await cluster.node(follower, 'web1')];
    await outcomes(cluster, other, put('a', 1));
    cluster.slowDisk(follower, () => 50);
    await outcomes(cluster, one, remove('a'));
    expect(await outcomes(cluster, other, put('b', 1))).toEqual(['ok']);
  });

  test('a deletion that fails makes no room', async () => {
    const { cluster, web } = await startWithQuotas({ keys: 1 });
    expect(await outcomes(cluster, web, put('a', 1), remove('a', { ifRevision: 99 }), put('b', 1))).toEqual([
      'ok',
      'PRECONDITION_FAILED',
      refused,
    ]);
  });

  test('hold for each principal on all servers, until policies are applied', async () => {
    const { cluster, web } = await startWithQuotas({ keys: 1 });
    await outcomes(cluster, web, put('a', 1));
    expect(await outcomes(cluster, await cluster.node(2, 'web1'), put('b', 1))).toEqual([refused]);
    expect(await outcomes(cluster, await cluster.node(2, 'db1'), put('c', 1))).toEqual(['ok']);
    const document = Buffer.from(canonicalJson(policiesWith({ keys: 2 })));
    await cluster.answer(web, web.send({ kind: 'acl_apply', document }));
    await cluster.time.run(100);
    expect(await outcomes(cluster, web, put('b', 1), put('d', 1))).toEqual(['ok', refused]);
  });
});
