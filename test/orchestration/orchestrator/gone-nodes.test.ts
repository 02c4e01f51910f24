/** The servers forget nodes that have been offline for a week. */
import { afterEach, expect, test } from 'vitest';
import { nodeStates, type StoreReader } from '../../../src/orchestration/operations/index.ts';
import { limits, type Future, type Operation } from '../../../src/protocol/index.ts';
import { resolveOperation, ServerCluster, type Agent } from '../../store/server/support/server-cluster.ts';
import { declareOperation } from './support/nodes.ts';
import { orchestrate } from './support/orchestrate.ts';
import { openPolicies } from './support/plan-cluster.ts';

const hourMs = 3600 * 1000;
const dayMs = 24 * hourMs;
const week = { ttlMs: 7 * dayMs, supersede: true };
const lasting = { ttlMs: limits.durationMsMax, supersede: true };
let cluster: ServerCluster;
let logged: string[];
let supervisor: ReturnType<typeof orchestrate>;

const begin = async (): Promise<void> => {
  cluster = await ServerCluster.start({ servers: 1 });
  logged = [];
  supervisor = orchestrate(cluster, 1, openPolicies, logged);
};
afterEach(() => expect(cluster.fatal).toEqual([]));

/** The server is suspended for all but the last `awakeMs`. */
const suspend = async (ms: number, awakeMs: number): Promise<void> => {
  await cluster.time.run(100);
  for (const clock of cluster.clocks.values()) clock.stoppedUntilMs = cluster.time.nowMs + ms - awakeMs;
  await cluster.time.run(ms - 100);
};

/** The server runs only for its sweeps, because its ticks would take too long. */
const passDays = async (days: number): Promise<void> => {
  for (let hours = 0; hours < 24 * days; hours += 2) await suspend(2 * hourMs, 200);
};

/** Returns after the first sweep. */
const restartAfter = async (downMs: number): Promise<void> => {
  supervisor.stop();
  await cluster.stop(1);
  await cluster.time.run(downMs);
  await cluster.start(1);
  supervisor = orchestrate(cluster, 1, openPolicies, logged);
  await cluster.time.run(25_000);
};

const write = async (agent: Agent, ...operations: Operation[]): Promise<void> =>
  expect(await cluster.answer(agent, agent.write(operations))).toMatchObject({ kind: 'written' });

/** Writes what a relay and the Puppet module write. */
const join = async (name: string, recordOptions = lasting): Promise<Agent> => {
  const agent = await cluster.node(1, name);
  await write(
    agent,
    declareOperation(`nodes/${name}/relay/connection`, true),
    ...['relay', 'relay/certificate'].map((path) =>
      resolveOperation(`nodes/${name}/${path}`, '{}', recordOptions),
    ),
    ...['classes', 'run', 'runs/1', 'out/address'].map((path) =>
      resolveOperation(`nodes/${name}/${path}`, '{}', { supersede: true }),
    ),
    declareOperation(`nodes/${name}/runs/2`, true),
  );
  return agent;
};

const list = async (pattern: string): Promise<{ readonly futures: readonly Future[] }> => {
  const agent = cluster.agent(1);
  const answer = await cluster.answer(
    agent,
    agent.send({ kind: 'list', pattern, after: '', limit: 1000, values: false, stale: false }),
  );
  if (answer.kind !== 'listed' || answer.next !== undefined) throw new Error('the keys do not fit one page');
  return answer;
};

const keys = async (pattern = '**'): Promise<readonly string[]> =>
  (await list(pattern)).futures.map(({ key }) => key);

/** What `futurestore nodes` and the metrics see. */
const listedNodes = async (): Promise<readonly string[]> => {
  const { futures } = await list('**');
  const matching = (pattern: string) =>
    futures.filter(({ key }) => new RegExp(`^${pattern.replaceAll('*', '[^/]+')}$`).test(key));
  const reader = {
    list: (pattern: string) => Promise.resolve({ futures: matching(pattern) }),
  } as unknown as StoreReader;
  const nowMs = cluster.status(1).wallTimeMs ?? 0;
  return [...(await nodeStates(reader, '*', { timeoutMs: 1000, nowMs, records: [] })).keys()];
};

test('with nodes that come and go every day, there are as many of our keys after a month as after two weeks', async () => {
  await begin();
  const ownKeys = async (): Promise<number> => (await keys()).filter((key) => !key.includes('/out/')).length;
  const running: Agent[] = [];
  let afterTwoWeeks = 0;
  for (let day = 1; day <= 31; day += 1) {
    const agent = await join(`web${day}`);
    await write(agent, resolveOperation(`nodes/web${day}/waiting/1`, '{}', { ttlMs: 60_000 }));
    if (running.push(agent) > 3) running.shift()?.close();
    await passDays(1);
    if (day === 14) afterTwoWeeks = await ownKeys();
  }
  expect(await ownKeys()).toBe(afterTwoWeeks);
  expect(await keys('nodes/*/out/address')).toHaveLength(31);
});

test('a node is forgotten after a week offline, but not while it is connected', async () => {
  await begin();
  await join('connected');
  (await join('gone')).close();
  (await join('older', week)).close();
  const late = await join('late');
  await passDays(4);
  late.close();
  await passDays(6);
  expect(await keys('nodes/gone/**')).toEqual(['nodes/gone/out/address']);
  expect(await keys('nodes/older/**')).toEqual(['nodes/older/out/address']);
  expect(await keys('nodes/late/**')).toHaveLength(9);
  expect(await keys('nodes/connected/**')).toHaveLength(8);
});

const hasClasses = async (node: string): Promise<boolean> => (await keys(`nodes/${node}/classes`)).length > 0;

test.each([
  ['switched off', restartAfter],
  ['suspended', (ms: number) => suspend(ms, 1000)],
])('the time for which the servers were %s does not count', async (_, outage) => {
  await begin();
  (await join('web1')).close();
  await passDays(3);
  for (const days of [8, 30]) {
    await outage(days * dayMs);
    expect((await list('nodes/web1/relay')).futures).toMatchObject([{ state: 'resolved' }]);
    expect(await hasClasses('web1')).toBe(true);
    expect(await listedNodes()).toEqual(['web1']);
  }
  await passDays(3.5);
  expect(await hasClasses('web1')).toBe(true);
  await passDays(1);
  expect(await keys()).toEqual(['nodes/web1/out/address']);
  expect(logged).not.toContainEqual(expect.stringContaining('--forget'));
});

test('a gone node is forgotten after a week although no server leads for as long as an hour', async () => {
  await begin();
  (await join('gone')).close();
  await passDays(1);
  const sinceMs = cluster.time.nowMs - dayMs;
  while ((await hasClasses('gone')) && cluster.time.nowMs - sinceMs < 8 * dayMs) {
    await suspend(0.9 * hourMs, 200);
    await restartAfter(1000);
  }
  expect((cluster.time.nowMs - sinceMs) / dayMs).toBeCloseTo(7.1, 0.5);
});

test('the week starts again when a node has connected, also between two sweeps', async () => {
  await begin();
  (await join('spare')).close();
  (await join('back')).close();
  await passDays(5);
  for (const name of ['spare', 'back']) {
    const agent = await cluster.node(1, name);
    const declaration = declareOperation(`nodes/${name}/relay/connection`, true);
    await write(agent, { ...declaration, renew: true } as Operation);
    if (name === 'spare') agent.close();
  }
  await passDays(6);
  expect(await hasClasses('spare')).toBe(true);
  expect(await keys('nodes/back/**')).toHaveLength(8);
  await passDays(2);
  expect(await hasClasses('spare')).toBe(false);
});

test('a kept turn stays until an operator releases it, and so does what others wrote for the node', async () => {
  await begin();
  const [node, operator] = [await join('db1'), await cluster.node(1, 'operator')];
  const turn = ['nodes/db1/turns/db', 'nodes/db1/turns/db/granted'] as const;
  await write(node, ...turn.map((key) => resolveOperation(key, '{"at_most":1}')));
  await write(operator, resolveOperation('nodes/db1/config/workers', '4'));
  node.close();
  await passDays(10);
  const values = ['nodes/db1/config/workers', 'nodes/db1/out/address'];
  expect(await keys()).toEqual([...values, ...turn]);
  const rejection = { code: 'TURN_RELEASED', message: 'gone' };
  await write(operator, { kind: 'reject', key: turn[1], preconditions: {}, rejection, ...week });
  await passDays(15);
  expect(await keys()).toEqual(values);
});

test('a node that cannot report its connection is forgotten once it has stopped renewing its record', async () => {
  await begin();
  const [live, gone] = [await cluster.node(1, 'live'), await cluster.node(1, 'gone')];
  await write(gone, resolveOperation('nodes/gone/relay', '{}', lasting));
  await write(gone, resolveOperation('nodes/relayless/relay', '{}'));
  for (let day = 1; day <= 9; day += 1) {
    await write(live, resolveOperation('nodes/live/relay', '{}', lasting));
    await passDays(1);
    if (day === 7) expect(await listedNodes()).toContain('gone');
  }
  expect(await keys()).toEqual(['nodes/live/relay', 'nodes/relayless/relay']);
});

test('a revoked node is forgotten after a week too', async () => {
  await begin();
  (await join('gone')).close();
  const operator = await cluster.node(1, 'operator');
  const revocation = { kind: 'principal', realm: 'agents', name: 'gone' } as const;
  expect(
    await cluster.answer(operator, operator.send({ kind: 'acl_revoke', revocation })),
  ).not.toHaveProperty('failure');
  await passDays(6);
  expect(await listedNodes()).toEqual(['gone']);
  await passDays(4);
  expect(await listedNodes()).toEqual([]);
  expect(await keys()).toEqual(['nodes/gone/out/address']);
  expect(logged).toEqual([]);
});
