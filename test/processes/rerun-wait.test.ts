/**
 * `reruns wait` with a real server, PuppetDB and PuppetDB service, while PuppetDB's queue is delayed. The test stands in for Puppet: it
 * submits the catalogs, and collects for the load balancer.
 */
import { spawn, type ChildProcess } from 'node:child_process';
import { randomUUID } from 'node:crypto';
import { readFileSync, writeFileSync } from 'node:fs';
import { afterAll, beforeAll, describe, expect, test } from 'vitest';
import { parse } from 'yaml';
import type { Client } from '../../src/client/index.ts';
import { sumOfDigests } from '../../src/orchestration/reruns/index.ts';
import { collectionOf, secret, secretText } from '../orchestration/reruns/support/memory-puppet-db.ts';
import { applyPolicies } from '../support/apply-policies.ts';
import { command, eventually, ProcessCluster, run, type CommandResult } from '../support/process-cluster.ts';
import { missingForPuppetDb, RealPuppetDb } from '../support/real-puppet-db.ts';

const missing = missingForPuppetDb();
if (missing !== undefined)
  console.warn(`SKIPPED: no wait for reruns is tested with PuppetDB, because this machine lacks ${missing}`);

/** As in the guide, from before the service checked the queue. */
const servicePolicy = [
  { allow: ['subscribe'], on: ['reruns/questions/*', 'reruns/answers/*'] },
  { allow: ['resolve'], on: ['reruns/answers/*', 'reruns/puppetdb'] },
];
const relay = { version: '1', takes: ['agent'], knows: ['reruns'], variables: {}, start: '1' };
const collection = collectionOf('Member');

describe.skipIf(missing !== undefined)("a wait for reruns, with Debian's PuppetDB", () => {
  let cluster: ProcessCluster;
  let puppetDb: RealPuppetDb;
  let service: ChildProcess;
  let client: Client;
  /** What the load balancer has applied. */
  let members = '';
  const stop = new AbortController();
  let orders: Promise<void>;

  const write = (key: string, json: object): Promise<unknown> =>
    client.resolve(key, JSON.stringify(json), { supersede: true });
  const futurestore = (...args: readonly string[]): Promise<CommandResult> =>
    run([...args, '--profile', cluster.path('admin.yaml')]);

  const runPuppet = async (node: string): Promise<void> => {
    const uuid = randomUUID();
    const rows =
      node === 'lb'
        ? await puppetDb.query(
            'resources[certname, title, parameters] { type = "Member" and exported = true }',
          )
        : [];
    const digests = rows.map(({ certname, title, parameters }) =>
      secret.rowDigest(collection.question, [`${String(certname)}|Member|${String(title)}`, parameters]),
    );
    await puppetDb.submitCatalog(
      node,
      uuid,
      node === 'lb' ? [] : [{ type: 'Member', title: node, parameters: { port: 80 } }],
    );
    const inputs = node === 'lb' ? [{ ...collection, digest: sumOfDigests(digests) }] : [];
    await write(`reruns/drafts/${node}/${uuid}`, { complete: true, inputs });
    if (node === 'lb')
      members = rows
        .map(({ title }) => String(title))
        .sort()
        .join();
    await write(`nodes/${node}/runs/${uuid}`, { outcome: 'changed', catalog: { uuid }, inputs: [] });
  };

  const carryOutOrders = async (): Promise<void> => {
    for await (const event of client.subscribe('nodes/*/orders/*/*', { signal: stop.signal })) {
      if (event.kind !== 'future') continue;
      await runPuppet(event.key.split('/')[1] ?? '');
      await write(`${event.key}/result`, { outcome: 'changed', runs: [] });
    }
  };

  /** Resolves once the servers have found the queue not empty. */
  const waitsForQueue = (plan: string): Promise<void> =>
    eventually('the wait has noticed the queue', async () => {
      const { futures } = await client.list(`plans/${plan}/runs/*/approvals/*/question`, { values: true });
      return futures.some(({ value = new Uint8Array() }) =>
        Buffer.from(value).includes('its queue has commands'),
      );
    });

  beforeAll(async () => {
    // It takes far longer than the cluster.
    const starting = RealPuppetDb.start();
    cluster = await ProcessCluster.start({ servers: 1 });
    expect((await run(['cert', 'puppetdb', '--dir', cluster.path()])).code).toBe(0);
    const own = parse(readFileSync(cluster.path('policy.yaml'), 'utf8')) as {
      policies: object;
      bindings: object[];
    };
    const guide = parse(
      /```yaml\n([^`]+)```/.exec(readFileSync('docs/guides/puppetdb.md', 'utf8'))?.[1] ?? '',
    ) as typeof own;
    const bindings = [
      ...own.bindings,
      ...guide.bindings,
      { realm: 'agents', principal: 'puppetdb', policies: ['answers'] },
    ];
    await applyPolicies(
      cluster,
      { ...own, policies: { ...own.policies, ...guide.policies, answers: servicePolicy }, bindings },
      'new-policy.yaml',
    );
    client = await cluster.connect();
    await write('reruns/settings', { mode: 'on', merge_delay_ms: 200, node_interval_ms: 0 });
    for (const node of ['lb', 'web1', 'web2']) await write(`nodes/${node}/relay`, relay);
    writeFileSync(cluster.path('secret'), secretText);
    puppetDb = await starting;
    const files = Object.entries<string>({ ...puppetDb.tls }).flatMap(([name, file]) => [`--${name}`, file]);
    const options = [
      '--profile',
      cluster.path('agents', 'puppetdb.yaml'),
      '--reruns-secret',
      cluster.path('secret'),
      '--nodes',
      'none',
    ];
    service = spawn(
      process.execPath,
      [command, 'puppetdb', '--url', puppetDb.url.href, ...files, ...options],
      { stdio: 'ignore' },
    );
    orders = carryOutOrders().catch((error: unknown) =>
      expect(stop.signal.aborted, String(error)).toBe(true),
    );
    await client.await(['reruns/puppetdb']);
    await runPuppet('lb');
    await runPuppet('web1');
    await eventually('the first member has arrived', () => Promise.resolve(members === 'web1'));
  }, 900_000);

  afterAll(async () => {
    stop.abort();
    await orders;
    service?.kill('SIGKILL');
    await puppetDb?.close();
    await cluster?.close();
  });

  test('a plan adds a member, and finishes only when the balancer has it', async () => {
    const steps =
      '[{ name: deploy, targets: web2, agent: true }, { name: arrived, wait_for_reruns: { from: web2, consumers: lb } }]';
    writeFileSync(cluster.path('add.yaml'), `steps: ${steps}`);
    const resume = await puppetDb.delayQueue();
    const finished = futurestore('plan', 'run', cluster.path('add.yaml')).then((result) => ({
      ...result,
      members,
    }));
    await waitsForQueue('add');
    expect(members).toBe('web1');
    await resume();
    expect(await finished).toMatchObject({ code: 0, members: 'web1,web2' });
  });

  test('the command finishes only when a deactivated member has left the balancer', async () => {
    const resume = await puppetDb.delayQueue();
    await puppetDb.submitDeactivation('web1');
    const finished = futurestore('reruns', 'wait', '--from', 'web1').then((result) => ({
      ...result,
      members,
    }));
    await waitsForQueue('reruns-wait');
    expect(members).toBe('web1,web2');
    await resume();
    const result = await finished;
    expect(result).toMatchObject({ code: 0, members: 'web2' });
    expect(result.stdout).toMatch(/^(waiting for .*\n)+the present state of web1 has reached lb after .*\n$/);
  });

  test('the command fails for a producer that PuppetDB does not know', async () => {
    const { code, stdout } = await futurestore('reruns', 'wait', 'lb', '--from', 'wbe2');
    expect([code, stdout]).toEqual([3, expect.stringContaining('there is no producer wbe2')]);
  });
});
