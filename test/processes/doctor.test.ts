/** `futurestore doctor` with real servers, relays and Puppet. The last tests stop them. */
import { chmodSync, existsSync, mkdirSync, readdirSync, readFileSync, rmSync, writeFileSync } from 'node:fs';
import { afterAll, beforeAll, expect, onTestFinished, test } from 'vitest';
import { parse, stringify } from 'yaml';
import type { Client } from '../../src/client/index.ts';
import { leafDays } from '../../src/lib/issuing/index.ts';
import { writeSchedule } from '../../src/orchestration/plans/records/index.ts';
import { isPuppetInstalled } from '../../src/orchestration/work/index.ts';
import { runCommand } from '../cli/support/command.ts';
import { OrderNodes } from '../support/order-nodes.ts';
import { eventually, ProcessCluster, run } from '../support/process-cluster.ts';
import { useZones } from '../support/zones.ts';

let cluster: ProcessCluster;
let nodes: OrderNodes;
let admin: Client;
const isRoot = process.getuid?.() === 0;

beforeAll(async () => {
  cluster = await ProcessCluster.start({ servers: 3 });
  nodes = new OrderNodes(cluster);
  admin = await cluster.connect();
  const puppet = cluster.path('no-puppet');
  await nodes.add('web1', admin, { orders: { take: ['command'], commands: ['true'], puppet } });
  await nodes.add('db1', admin, { orders: { take: ['agent', 'apply'], puppet } });
  await eventually(
    'both relays have reported their connection',
    async () => (await admin.list('nodes/*/relay/connection')).futures.length === 2,
  );
});
afterAll(async () => {
  await nodes.close();
  await cluster.close();
});

const relay = (node: string, profile = `agents/${node}.yaml`): string =>
  `--relay-profile ${profile} --socket ${node}.sock`;

/** Returns the exit code, and each check's findings as lines. */
const doctor = async (line: string, aheadMs = 0): Promise<Record<string, unknown>> => {
  const { code, stdout, stderr } = await runCommand(
    ['doctor', '--json', '--timeout', '100s', ...line.split(' ')],
    {
      workingDirectory: cluster.path(),
      variables: { FUTURESTORE_PROFILE: 'admin.yaml' },
      now: () => Date.now() + aheadMs,
    },
  );
  expect(stderr).toBe('');
  const checks: Record<string, string> = {};
  for (const { check, status, message } of JSON.parse(stdout).findings)
    checks[check] = `${checks[check] ?? ''}${status}: ${message}\n`;
  return { code, ...checks };
};

const like = (pattern: RegExp): unknown => expect.stringMatching(pattern);
const only = (status: string): unknown => like(new RegExp(`^(${status}: .*\\n)+$`));
const [passed, unknown, skipped] = ['ok', 'unknown', 'skipped'].map(only);

const changedProfile = (changes: object): string => {
  writeFileSync(
    cluster.path('agents/changed.yaml'),
    stringify({ ...parse(readFileSync(cluster.path('agents/web1.yaml'), 'utf8')), ...changes }),
  );
  return relay('web1', 'agents/changed.yaml');
};

test('a healthy machine passes, and neither the store nor the home directory changes', async () => {
  const keys = async () => (await admin.list('**')).futures.map(({ key, revision }) => [key, revision]);
  const before = await keys();
  const home = cluster.path('home');
  mkdirSync(home);
  const line = `doctor ${relay('web1')} --config server-1/server.yaml --profile admin.yaml --timeout 100s`;
  const result = await run(line.split(' '), { cwd: cluster.path(), env: { HOME: home, XDG_CACHE_HOME: '' } });
  for (const check of 'certificate profile ports server socket clock policy cluster versions secrets plans order'.split(
    ' ',
  ))
    expect(result.stdout).toMatch(new RegExp(`^ok +${check} `, 'm'));
  expect(result).toEqual({ code: 0, stdout: like(/\nok: \d+, skipped: \d\n$/), stderr: '' });
  expect(await keys()).toEqual(before);
  expect(readdirSync(home)).toEqual([]);
});

test('a node skips what it may not check, and an administrator checks it from elsewhere', async () => {
  expect(await doctor(`${relay('web1')} --profile agents/web1.yaml`)).toMatchObject({
    code: 0,
    policy: passed,
    clock: passed,
    cluster: skipped,
    versions: skipped,
    plans: skipped,
    order: like(/^ok: web1 has registered for command orders\nskipped: .*doctor --node web1\n$/),
    puppetdb: skipped,
  });
  expect(await doctor('--node web1 --profile agents/web1.yaml')).toMatchObject({ code: 4, cluster: unknown });
  expect(await doctor('--node web1')).toEqual({
    code: 0,
    profile: passed,
    cluster: passed,
    versions: passed,
    secrets: passed,
    plans: passed,
    order: passed,
    puppetdb: skipped,
  });
  expect(await doctor('--node web9')).toMatchObject({
    code: 3,
    order: like(/^failed: no relay has registered/),
  });
});

test('a server without a profile passes', async () => {
  const { code, stdout } = await runCommand(['doctor', '--config', 'server.yaml', '--timeout', '100s'], {
    workingDirectory: cluster.serverPath(1),
    variables: { FUTURESTORE_PROFILE: '' },
    now: Date.now,
  });
  expect(stdout).toMatch(/^ok +server .*\n[^]*^skipped +cluster /m);
  expect(code, stdout).toBe(0);
});

test('finds a PuppetDB service that has stopped or gets no answers, if reruns need it', async () => {
  const found = async (): Promise<unknown> => (await doctor('--node web1'))['puppetdb'];
  onTestFinished(async () => {
    for (const { key } of (await admin.list('reruns/**')).futures) await admin.delete(key);
  });
  await admin.resolve('reruns/settings', { json: { mode: 'report' } });
  expect(await found()).toEqual(skipped);
  await admin.resolve('reruns/puppetdb', { json: {} });
  expect(await found()).toEqual(passed);
  await admin.resolve('reruns/puppetdb', { json: { lacks: ['reports', 'clientnoop'] } }, { supersede: true });
  expect(await found()).toMatch(/warning: PuppetDB has no reports.*\nwarning: .*facts-blocklist/);
  await admin.resolve('reruns/puppetdb', { json: { problem: 'PuppetDB is down' } }, { supersede: true });
  expect(await found()).toMatch(/^failed: PuppetDB is down/);
  await admin.resolve('reruns/puppetdb', { json: {} }, { supersede: true, ttlMs: 1 });
  await expect.poll(found).toMatch(/^failed: the PuppetDB service is not running/);
});

test('names a schedule that would be refused today, and one that it cannot read', async () => {
  onTestFinished(async () => {
    for (const { key } of (await admin.list('schedules/**')).futures) await admin.delete(key);
  });
  const text = "steps: [{ name: one, command: 'true', targets: web1, concurrency: }]";
  const schedule = writeSchedule({
    plan: 'tidy',
    files: { tidy: { file: 'tidy.yaml', text } },
    tasks: {},
    parameters: {},
    noop: false,
    begins: { kind: 'once', atMs: Date.now() + 86_400_000 },
    zone: 'UTC',
  });
  await admin.resolve('schedules/nightly', schedule);
  expect(await doctor('--node web1')).toMatchObject({
    code: 0,
    plans:
      'warning: the schedule nightly would be refused today: tidy.yaml:1: step one, concurrency: has no value, so it would have no effect: give it one, or remove the keyword. Then store it again with futurestore schedule add --replace\n',
  });
  await admin.resolve('schedules/other', { json: {} });
  expect(await doctor('--node web1')).toMatchObject({
    code: 4,
    plans: like(/\nunknown: the schedule other cannot be read/),
  });
});

test('names a schedule in a zone whose rules have changed since this Node.js', async () => {
  onTestFinished(async () => {
    for (const { key } of (await admin.list('schedules/**')).futures) await admin.delete(key);
  });
  useZones(cluster.path('zones'), '9999a');
  for (const [name, zone] of Object.entries({ moved: 'Europe/Berlin', same: 'Europe/Paris' })) {
    const files = {
      tidy: { file: 'tidy.yaml', text: "steps: [{ name: one, command: 'true', targets: web1 }]" },
    };
    const begins = { kind: 'again', calendar: '0 3 1 1 *' } as const;
    const schedule = { plan: 'tidy', files, tasks: {}, parameters: {}, noop: false, begins, zone };
    await admin.resolve(`schedules/${name}`, writeSchedule(schedule));
  }
  expect(await doctor('--node web1')).toMatchObject({
    plans: like(/^failed: schedule moved: the time zone rules for Europe\/Berlin .*\n$/),
  });
});

test('a refused order does not pass for an executed one', async () => {
  expect(await doctor(relay('db1'))).toMatchObject({
    order: like(/^ok: db1 received.*\nskipped: db1 started no process/),
    puppet: like(/^failed: .*set orders.puppet/),
  });
});

test('--ready checks only the server', async () => {
  expect(await doctor('--ready --config server-1/server.yaml')).toEqual({ code: 0, server: passed });
});

test(
  'names a node whose certificate has three days left, until its relay presents a renewed one',
  { timeout: 300_000 },
  async () => {
    const site = await ProcessCluster.start({ servers: 1, settings: { gateway: { workers: 1 } } });
    const relays = new OrderNodes(site);
    onTestFinished(async () => {
      await relays.close();
      await site.close();
    });
    const command = async (line: string): Promise<string> =>
      (await run(line.split(' '), { cwd: site.path(), env: { FUTURESTORE_PROFILE: 'admin.yaml' } })).stdout;
    const metrics = async (): Promise<object> => {
      const seconds = await site.metric(1, 'futurestore_agent_certificate_expiration_timestamp_seconds');
      return {
        days: Math.round(((seconds ?? 0) - Date.now() / 1000) / 86_400),
        due: await site.metric(1, 'futurestore_agent_certificates_expiring'),
      };
    };
    const issuedAtMs = Date.now() - (leafDays('old1') - 3) * 86_400_000;
    await runCommand(['cert', 'old1', '--dir', site.path()], { now: () => issuedAtMs });
    relays.start('old1');
    await expect.poll(metrics).toEqual({ days: 3, due: 1 });
    expect(await command('status')).toMatch(/^server-1: .* expire soon: agents:old1 /m);
    const warning = /^warning +certificate +the certificate of old1 expires .* cert renew old1 .* to old1$/m;
    await expect.poll(() => command('doctor --node old1')).toMatch(warning);

    await command('cert renew old1 --dir .');
    // A relay looks at its certificate once a minute.
    const patiently = { timeout: 180_000, interval: 2000 };
    await expect.poll(metrics, patiently).toEqual({ days: leafDays('old1'), due: 0 });
    await expect.poll(() => command('doctor --node old1'), patiently).not.toContain('expire');
    expect(await command('nodes')).toMatch(/^old1 +connected/m);
  },
);

test('finds a wrong clock and expired certificates', async () => {
  expect(await doctor(relay('web1'), -120_000)).toMatchObject({
    code: 3,
    clock: like(/^failed: .* s behind.*timedatectl.*futurestore status/),
  });
  expect(await doctor(`${relay('web1')} --config server-1/server.yaml`, 3000 * 86_400_000)).toMatchObject({
    clock: like(/^failed: .* s ahead/),
    certificate: like(/^(failed: .*expired.*\n){2}$/),
  });
});

test("finds a wrong key, a wrong CA, another relay's profile and missing files", async () => {
  expect(await doctor(changedProfile({ key: 'db1.key' }))).toMatchObject({
    certificate: like(/^failed: .*matching pair/),
    ports: unknown,
    policy: unknown,
  });
  expect(await doctor(changedProfile({ ca: '../ca/agents.pem' }))).toMatchObject({
    ports: like(/^(failed: .*certificate.*\n){3}$/),
  });
  expect(await doctor(relay('db1', 'agents/web1.yaml'))).toMatchObject({
    socket: like(/failed: .*unlike the running relay/),
  });
  expect(await doctor('--config missing.yaml')).toMatchObject({
    code: 3,
    ports: unknown,
    server: unknown,
    policy: unknown,
  });
});

test('does not use a profile of another cluster', async () => {
  const settings = parse(readFileSync(cluster.configuration(1), 'utf8'));
  settings.cluster.id = 'a'.repeat(32);
  writeFileSync(cluster.serverPath(1, 'other.yaml'), stringify(settings));
  expect(await doctor('--config server-1/other.yaml')).toMatchObject({
    profile: like(/^failed: your profile is for cluster/),
    cluster: unknown,
  });
});

test('finds an open socket, and a state directory that prevents orders', async () => {
  mkdirSync(cluster.path('open1.state/extra'), { recursive: true });
  chmodSync(cluster.path('open1.state/extra'), 0o777);
  await nodes.add('open1', admin, { orders: { take: ['command'], puppet: cluster.path('no-puppet') } });
  onTestFinished(() => nodes.kill('open1'));
  await expect.poll(() => existsSync(cluster.path('open1.sock'))).toBe(true);
  chmodSync(cluster.path('open1.sock'), 0o777);
  expect(await doctor(relay('open1'))).toMatchObject({
    socket: like(/warning: .*chmod/),
    order: like(/^failed: .*state directory/),
  });
  expect(await doctor('--node open1')).toMatchObject({ order: like(/^warning: open1 accepts no orders/) });
});

test("reads the real Puppet's settings, and creates none of its directories", async ({ skip }) => {
  skip(!isPuppetInstalled('puppet') || !isRoot, 'Puppet and root are needed');
  const path = (name = ''): string => cluster.path('puppet', name);
  mkdirSync(path());
  const places = ['vardir', 'ssldir', 'logdir', 'rundir', 'codedir']
    .map((name) => `--${name} ${path(name)}`)
    .join(' ');
  const noClouds = new URL('../support/ruby/without_metadata_services', import.meta.url).pathname;
  writeFileSync(
    path('run'),
    `#!/bin/sh\nRUBYOPT=-r${noClouds} exec puppet "$@" --confdir ${path()} ${places}\n`,
    { mode: 0o755 },
  );
  const findingsWith = async (conf: string) => {
    writeFileSync(path('puppet.conf'), conf);
    return (await doctor(changedProfile({ orders: { take: ['agent'], puppet: path('run') } })))['puppet'];
  };
  writeFileSync(path('futurestore.yaml'), `socket: ${cluster.path('web1.sock')}`);
  expect(await findingsWith('[main]\ncertname = web1\n[server]\npreprocess_deferred = true\n')).toEqual(
    passed,
  );
  rmSync(path('futurestore.yaml'));
  expect(
    await findingsWith(
      `[main]\ncertname = other\npreprocess_deferred = true\n[agent]\nnoop = true\nuse_cached_catalog = true\nagent_disabled_lockfile = ${path('run')}\n`,
    ),
  ).toMatch(
    /^failed: preprocess_deferred.*\n.*noop.*\n.*use_cached_catalog.*\n.*--enable\n.*node other.*\n.*futurestore.yaml\n$/,
  );
  expect(readdirSync(path())).toEqual(['puppet.conf', 'run']);
});

test('finds a missing policy rule', async () => {
  const policy = parse(readFileSync(cluster.path('policy.yaml'), 'utf8'));
  policy.policies.agent.push({ deny: ['resolve'], on: 'nodes/web1/waiting/**' });
  writeFileSync(cluster.path('changed.yaml'), stringify(policy));
  expect(
    await run(['acl', 'apply', 'changed.yaml', '--profile', 'admin.yaml'], { cwd: cluster.path() }),
  ).toMatchObject({ code: 0 });
  await expect
    .poll(() => doctor(relay('web1')))
    .toMatchObject({ policy: like(/^failed: .* may not resolve nodes\/web1\/waiting\/\*\*: /) });
});

test('finds a stopped relay, and leaves no order for its return', async () => {
  await nodes.kill('db1');
  await expect
    .poll(() => doctor(`${relay('db1')} --timeout 2s`))
    .toMatchObject({
      code: 3,
      socket: like(/^failed: no relay listens/),
      versions: unknown,
      order: like(/^failed: .*offline or busy/),
    });
  expect((await admin.list('nodes/db1/orders/**')).futures).toEqual([]);
});

test('finds a revoked node', async () => {
  await admin.revoke({ kind: 'principal', realm: 'agents', name: 'db1' });
  await expect
    .poll(() => doctor(`${relay('db1')} --profile agents/db1.yaml`))
    .toMatchObject({ code: 3, ports: like(/^(failed: .*\n){3}$/), policy: unknown });
});

test('does not wait forever for a server that hangs', async () => {
  cluster.pause(1, 'SIGSTOP');
  expect(await doctor(`${relay('web1')} --config server-1/server.yaml --timeout 1s`)).toMatchObject({
    ports: like(/^failed: /),
    server: like(/^failed: .*no response/),
  });
});

test('finds a stopped server despite failover, a lost majority, and a cluster that is down', async () => {
  await cluster.kill(1);
  await expect
    .poll(() => doctor(`${relay('web1')} --config server-1/server.yaml`))
    .toMatchObject({
      ports: like(
        /^failed: .*firewall.*\nok: .*\nok: .*\nfailed: the client port.*\nfailed: the peer port.*\nok: .*\nok: /,
      ),
      server: like(/^failed: .*systemctl/),
      cluster: like(/failed: .*no other server can reach it/),
      order: passed,
    });
  await cluster.kill(2);
  await expect
    .poll(() => doctor('--config server-3/server.yaml --timeout 1s'))
    .toMatchObject({
      server: like(/^failed: .*not ready/),
      clock: like(/^(failed|unknown)/),
      cluster: like(/^(failed|unknown)/),
    });
  expect(await doctor('--ready --config server-3/server.yaml')).toEqual({
    code: 3,
    server: like(/^failed: .*not ready/),
  });
  await cluster.kill(3);
  await expect
    .poll(() => doctor(relay('web1')))
    .toMatchObject({
      code: 3,
      socket: like(/^failed: .*not connected/),
      clock: unknown,
      policy: unknown,
      cluster: unknown,
      versions: unknown,
      order: unknown,
    });
});
