import { afterEach, expect, test } from 'vitest';
import type { PlanResult } from '../../../src/orchestration/plans/model/index.ts';
import type { QueueRequest } from '../../../src/orchestration/reruns/index.ts';
import { resolveOperation } from '../../store/server/support/server-cluster.ts';
import { declareOperation } from './support/nodes.ts';
import { teamPolicies } from './support/plan-cluster.ts';
import { record, RerunCluster } from './support/rerun-cluster.ts';

let site: RerunCluster;
afterEach(() => expect(site.plans.servers.fatal).toEqual([]));

/** Answers each request to check the queue after half a second. */
const serveQueueChecks = (): RerunCluster['serve'] => {
  let ticks = 0;
  return () => {
    const request = site.valueOf('reruns/questions/queue') as QueueRequest | undefined;
    const reportedAtMs =
      (site.valueOf('reruns/answers/queue') as { asOfMs: number } | undefined)?.asOfMs ?? 0;
    if (request === undefined || request.afterMs <= reportedAtMs || (ticks += 1) % 10 !== 0) return [];
    const nodes = request.nodes.map((name) => ({
      name,
      catalog: site.catalogs.get(name)?.uuid,
      ...(site.inactive.has(name) && { isInactive: true }),
      ...(!site.catalogs.has(name) && { isUnknown: true }),
    }));
    const found = site.queue.length > 0 ? { problem: 'its queue is not empty', nodes: [] } : { nodes };
    return [record('reruns/answers/queue', { asOfMs: request.afterMs, ...found })];
  };
};

/** Two balancers have web1 and web2 as members. web3 exports nothing yet. */
const begin = async (...options: Parameters<typeof RerunCluster.begin>): Promise<void> => {
  site = await RerunCluster.begin(...options);
  site.serve = serveQueueChecks();
  await site.add({
    web1: { exports: 1 },
    web2: { exports: 2 },
    web3: {},
    lb1: { collects: true },
    lb2: { collects: true },
  });
};

const wait = (settings: string, rest = ''): string =>
  `{ name: arrived, wait_for_reruns: { ${settings} }${rest} }`;
const deploy = '{ name: deploy, targets: web3, agent: true }';
const members = (): readonly (string | undefined)[] =>
  ['lb1', 'lb2'].map((node) => site.applied.get(node)?.join());
const detail = (): string | undefined =>
  (site.valueOf('plans/release/runs/r1/approvals/arrived/question') as { detail: string } | undefined)
    ?.detail;

/** Stops at the moment at which the run finishes. */
const result = async (withinMs = 20_000): Promise<PlanResult | undefined> => {
  await site.pass(withinMs, () => site.plans.resultOf() !== undefined);
  return site.plans.resultOf();
};

// Promise: rerun-waits
test.each(["from: web3, consumers: 'lb*'", 'from: web3'])(
  'with { %s }, a new member has arrived despite a delayed queue and a new leader',
  async (settings) => {
    await begin();
    site.manifests.set('web3', { exports: 4 });
    site.isQueueDelayed = true;
    site.isServiceSlow = true;
    await site.start(`${deploy}, ${wait(settings)}`);
    expect(await result(5000)).toBeUndefined();
    expect(detail()).toBe('waiting for PuppetDB: its queue is not empty');
    await site.plans.loseLeader();
    site.isQueueDelayed = false;
    expect(await result()).toMatchObject({
      outcome: 'ok',
      steps: [{}, { cause: 'the present state of web3 has reached lb1, lb2' }],
    });
    expect(members()).toEqual(['web1,web2,web3', 'web1,web2,web3']);
  },
);

test('a member without a relay has left the balancers before the next step starts', async () => {
  await begin();
  site.submit('plain', 8);
  await site.pass(5000);
  expect(members()).toEqual(['web1,web2,plain', 'web1,web2,plain']);
  site.ordered.length = 0;
  site.isQueueDelayed = true;
  site.isServiceSlow = true;
  site.deactivate('plain');
  await site.start(`${wait('from: plain')}, { name: off, targets: web1, command: id }`);
  expect(await result(5000)).toBeUndefined();
  site.isQueueDelayed = false;
  expect((await result())?.outcome).toBe('ok');
  expect(site.ordered).toEqual(['lb1/auto-rerun', 'lb2/auto-rerun', 'web1/off']);
  expect(members()).toEqual(['web1,web2', 'web1,web2']);
});

test('its progress names the consumers that are behind, and what the first one is doing', async () => {
  await begin({ merge_delay_ms: 10_000 });
  site.manifests.set('web3', { exports: 4 });
  await site.start(`${deploy}, ${wait('from: web3')}`);
  await site.pass(4000);
  expect(detail()).toBe('waiting for lb1, lb2: lb1 is waiting for more changes');
  await site.plans.write([declareOperation('nodes/lb1/runs/slow')]);
  await site.pass(2000);
  expect(detail()).toBe('waiting for lb1, lb2: Puppet is running on lb1');
});

test('an empty queue is not enough while PuppetDB lacks the last catalog', async () => {
  await begin();
  site.manifests.set('web3', { exports: 4 });
  site.run('web3');
  site.queue.length = 0;
  await site.pass(500);
  await site.start(wait('from: web3, consumers: lb1', ', timeout: 5s'));
  expect(await result()).toMatchObject({
    outcome: 'failed',
    cause:
      'step arrived timed out: after 5s, it was still waiting for PuppetDB to store the last catalog of web3',
  });
});

test('it waits for a Puppet run that the producer has started', async () => {
  await begin();
  const key = 'nodes/web3/out/port';
  await site.add({ proxy: { reads: [key] } });
  await site.plans.write([declareOperation('nodes/web3/runs/slow')]);
  await site.start(wait('from: web3, consumers: proxy'));
  expect(await result(3000)).toBeUndefined();
  expect(detail()).toBe('waiting for the Puppet run on web3');
  // Without questions, the PuppetDB service is not needed.
  site.serve = () => [];
  await site.plans.write([record(key, {}), record('nodes/web3/runs/slow', { outcome: 'changed' })]);
  expect((await result())?.outcome).toBe('ok');
  expect(site.ordered).toEqual(['proxy/auto-rerun']);
});

test.each([
  ['arrive after its result', { outcome: 'ok' }],
  ['never arrive', { outcome: 'failed', cause: expect.stringContaining('proxy is held (unrecorded)') }],
])("it gives the inputs of a consumer's run some time, if they %s", async (_, expected) => {
  await begin();
  const key = 'nodes/web3/out/port';
  await site.add({ proxy: { reads: [key] } });
  await site.plans.write([
    record('nodes/proxy/runs/late', { outcome: 'changed', catalog: { uuid: 'late' }, inputs: [] }),
  ]);
  await site.start(wait('from: web3, consumers: proxy'));
  expect(await result(5000)).toBeUndefined();
  if (expected.outcome === 'ok')
    await site.plans.write([
      record('reruns/drafts/proxy/late', { complete: true, inputs: [{ key, digest: 0 }] }),
    ]);
  expect(await result()).toMatchObject(expected);
});

test('it says so if no input of a named consumer comes from the producer', async () => {
  await begin();
  await site.start(wait('from: web3, consumers: lb1'));
  expect(await result()).toMatchObject({
    outcome: 'ok',
    steps: [{ cause: expect.stringContaining('(no recorded input of lb1 comes from there)') as unknown }],
  });
});

test('only named consumers are rerun for a crowded input', async () => {
  await begin({ consumers_max: 1 });
  site.manifests.set('web3', { exports: 4 });
  await site.start(`${deploy}, ${wait('from: web3, consumers: lb2')}`);
  expect((await result())?.outcome).toBe('ok');
  expect(members()).toEqual(['web1,web2', 'web1,web2,web3']);
});

test('a change by another producer that is held elsewhere does not concern the wait', async () => {
  await begin();
  await site.add({ monitor: { reads: ['nodes/web1/out/port', 'shared/motd'] } });
  await site.plans.write([
    record('reruns/paused/monitor', {}),
    record('nodes/web1/out/port', {}),
    record('shared/motd', {}),
  ]);
  site.manifests.set('web3', { exports: 4 });
  await site.start(`${deploy}, ${wait('from: web3')}`);
  expect((await result())?.outcome).toBe('ok');
});

test.each([
  [0, 'ok'],
  [1, 'failed'],
])('with an old failure and %i skipped resources, it ends as %s', async (skipped, outcome) => {
  await begin();
  const report = { outcome: 'failed', failed: [{ resource: 'Exec[old]' }], counts: { changed: 1, skipped } };
  await site.add({ lb3: { collects: true, report } });
  site.manifests.set('web3', { exports: 4 });
  await site.start(`${deploy}, ${wait('from: web3, consumers: lb3')}`);
  expect((await result())?.outcome).toBe(outcome);
});

test('it fails after a failed restart, although an idle run has succeeded since', async () => {
  await begin();
  const report = { outcome: 'failed', failed: [{ resource: 'Service[haproxy]', refresh: true }] };
  site.manifests.set('lb1', { collects: true, report });
  site.submit('plain', 8);
  await site.pass(5000);
  site.manifests.set('lb1', { collects: true });
  site.run('lb1');
  await site.pass(1000);
  await site.start(wait('from: plain, consumers: lb1'));
  expect((await result())?.cause).toContain('lb1 is held (failed): a restart failed after');
});

const failures: [what: string, steps: string, cause: string, prepare: () => unknown][] = [
  [
    'a consumer is paused',
    wait('from: web3'),
    'lb2 is held (paused): paused by',
    () => site.plans.write([record('reruns/paused/lb2', {})]),
  ],
  [
    'the waiting plan holds a consumer',
    `${wait('from: web3')}, { name: late, targets: lb1, agent: true }`,
    'lb1 is held (plan): run r1 of the plan release',
    () => undefined,
  ],
  [
    'a rerun fails',
    wait('from: web3, consumers: lb1'),
    'lb1 is held (failed)',
    () => site.manifests.set('lb1', { collects: true, fails: true }),
  ],
  [
    'an unnamed consumer has a crowded input',
    wait('from: web3'),
    'lb1 is held (crowded)',
    () => site.plans.write([record('reruns/settings', { mode: 'on', consumers_max: 1 })]),
  ],
  [
    'reruns are only reported',
    wait('from: web3'),
    'lb1 is held (report)',
    () => site.plans.write([record('reruns/settings', { mode: 'report' })]),
  ],
  [
    'reruns are off',
    wait('from: web3'),
    'reruns are off',
    () => site.plans.write([record('reruns/settings', { mode: 'off' })]),
  ],
  [
    'PuppetDB is down',
    wait('from: web3'),
    'cannot be checked: PuppetDB is down',
    () => site.plans.write([record('reruns/puppetdb', { problem: 'PuppetDB is down' })]),
  ],
  [
    'the producer is misspelt',
    wait('from: wbe3, consumers: lb1'),
    'there is no producer wbe3',
    () => undefined,
  ],
  [
    'nobody uses the producer',
    wait('from: lb1'),
    'no node is known to use anything from lb1',
    () => undefined,
  ],
  [
    'a named consumer has no recorded input',
    wait('from: web3, consumers: web1'),
    'web1 has no recorded inputs, so the wait cannot tell whether a change has arrived',
    () => undefined,
  ],
  [
    'a named consumer has never run',
    wait('from: web3, consumers: fresh'),
    'fresh has reported no Puppet run with inputs',
    async () => {
      site.manifests.set('fresh', {});
      await site.plans.write([record('nodes/fresh/relay', site.valueOf('nodes/lb1/relay') ?? {})]);
    },
  ],
];

test.each(failures)('it fails if %s', async (_, steps, cause, prepare) => {
  await begin();
  await prepare();
  site.manifests.set('web3', { exports: 4 });
  await site.start(`${deploy}, ${steps}`);
  expect(await result()).toMatchObject({
    outcome: 'failed',
    cause: expect.stringContaining(cause) as unknown,
  });
});

test('a service that does not check the queue makes it time out, and no user can answer it', async () => {
  await begin();
  site.serve = () => [];
  await site.start(wait('from: web1', ', timeout: 3s'));
  await site.plans.write([resolveOperation('plans/release/runs/r1/approvals/arrived', 'yes')]);
  expect(await result()).toMatchObject({ outcome: 'failed', steps: [{ outcome: 'timed_out' }] });
  expect(detail()).toContain('update the service');
});

test('a dry run does not wait', async () => {
  await begin();
  site.serve = () => [];
  await site.start(wait('from: web1'), { noop: true });
  expect((await result())?.outcome).toBe('ok');
});

test('a user who may not see reruns cannot wait for them', async () => {
  await begin({}, { policies: teamPolicies });
  await site.plans.start(
    site.compile(wait('from: web1')),
    'r1',
    await site.plans.operator('carol', { team: 'web' }),
  );
  expect((await result())?.cause).toContain('agents:carol may not list reruns/nodes/*');
});
