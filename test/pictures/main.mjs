/**
 * Makes the pictures in docs/pictures: a cluster on this machine, nodes that play a release with one failure, and a browser that
 * looks at the dashboard. `npm run pictures` builds first.
 */
import { execFileSync, spawn } from 'node:child_process';
import { mkdtempSync, readFileSync, rmSync, writeFileSync } from 'node:fs';
import { tmpdir } from 'node:os';
import { join, resolve } from 'node:path';
import process from 'node:process';
import { setTimeout as sleep } from 'node:timers/promises';
import { chromium } from 'playwright-core';
import { connectWithProfile, textOf } from '../../dist/client/index.js';

const command = resolve('dist', 'cli', 'futurestore.js');
const pictures = resolve('docs', 'pictures');
const browserFile = process.env.CHROMIUM ?? '/usr/bin/chromium';
/** The first port for agents. The other ports are up to 22 higher. */
const port = process.env.PORT ?? '27421';

const plan = `description: Release the shop, the database first, then two web servers at a time
steps:
  - name: database
    apply: profile::postgresql
    targets: [db1, db2]
  - name: web
    apply: profile::shop
    targets: [web1, web2, web3, web4, web5, web6]
    concurrency: 2
  - name: smoke
    apply: profile::shop::smoke_test
    targets: mon1
  - name: announce
    approve: Send the customers to the new version?
`;

/** How long the work of a node takes, and how it ends if not well. */
const work = {
  db1: { ms: 5000 },
  db2: { ms: 8000 },
  web1: { ms: 4000 },
  web2: { ms: 6000 },
  web3: { ms: 2500, cause: 'Service[nginx] failed: could not start: exit code 1' },
  web4: { ms: 3600_000 },
  web5: { ms: 3600_000 },
  web6: { ms: 3600_000 },
  mon1: { ms: 3600_000 },
  lb1: { ms: 3600_000 },
};

const directory = mkdtempSync(join(tmpdir(), 'futurestore-pictures-'));
const runCommand = (...args) =>
  execFileSync(process.execPath, [command, ...args], { cwd: directory, encoding: 'utf8' });
const clients = [];

/** Carries out orders as a relay does, but only waits instead of calling Puppet. */
const playNode = async (node) => {
  runCommand('cert', node);
  const client = connectWithProfile(join(directory, '.futurestore', 'agents', `${node}.yaml`), {
    name: 'relay',
  });
  clients.push(client);
  const nodeRecord = {
    version: '0.1.0',
    takes: ['apply', 'command'],
    knows: ['command'],
    variables: {},
    start: '1',
  };
  await client.resolve(`nodes/${node}/relay`, { json: nodeRecord });
  const follow = async () => {
    for await (const event of client.subscribe(`nodes/${node}/orders/*/*`)) {
      if (event.kind !== 'future' || event.future.state !== 'resolved') continue;
      void carryOut(client, node, event.key);
    }
  };
  void follow().catch(() => undefined);
  return client;
};

const check = `steps:
  - name: nginx
    command: systemctl is-active nginx
    targets: [web1, web2, web3, web4, web5, web6]
`;
/** What the command prints, and how it ends. */
const checked = (node) => {
  const isActive = node !== 'web3';
  const text = isActive ? 'active\n' : 'failed\n';
  return {
    outcome: isActive ? 'changed' : 'failed',
    ...(!isActive && { cause: 'exited with code 3: failed' }),
    runs: [],
    output: { text, bytes: text.length },
    exitCode: isActive ? 0 : 3,
  };
};

const carryOut = async (client, node, order) => {
  if (order.includes('/nginx.')) {
    await client.declare(`${order}/result`);
    await client.resolve(`${order}/result`, { json: checked(node) });
    return;
  }
  const { ms, cause } = work[node];
  await client.declare(`${order}/result`);
  await sleep(ms, undefined, { ref: false });
  const result =
    cause === undefined ? { outcome: 'changed', runs: [] } : { outcome: 'failed', cause, runs: [] };
  await client.resolve(`${order}/result`, { json: result });
};

/** lb1 waits for web1, which waits for db9, which has lost its connection. */
const playWaits = async (lb1, web1) => {
  runCommand('cert', 'db9');
  const db9 = connectWithProfile(join(directory, '.futurestore', 'agents', 'db9.yaml'), { name: 'relay' });
  await db9.declare('nodes/db9/out/schema');
  await db9.close();
  const url = 'nodes/web1/out/url';
  await web1.declare(url);
  const waits = [
    web1.await('nodes/db9/out/schema', { blocking: { what: 'Exec[migrate]', owes: [url] } }),
    lb1.await(url, { blocking: { what: 'File[/etc/haproxy/haproxy.cfg]', owes: [] } }),
  ];
  for (const wait of waits) wait.catch(() => undefined);
};

const servers = spawn(process.execPath, [command, 'dev', '--port', port], {
  cwd: directory,
  stdio: ['ignore', 'pipe', 'inherit'],
});
const linkOf = async () => {
  let output = '';
  for await (const text of servers.stdout) {
    output += text;
    const [link] = /http:\/\/127\.0\.0\.1:\d+\/#link=\S+/.exec(output) ?? [];
    if (link !== undefined) return link;
  }
  throw new Error(`the cluster did not start:\n${output}`);
};

let browser;
try {
  const link = await linkOf();
  const policy = join(directory, '.futurestore', 'policy.yaml');
  writeFileSync(
    policy,
    readFileSync(policy, 'utf8').replace('"nodes/${node}/**", "shared/**"', '"nodes/**"'),
  );
  runCommand('acl', 'apply', policy);
  const nodes = new Map();
  for (const node of Object.keys(work)) nodes.set(node, await playNode(node));
  await playWaits(nodes.get('lb1'), nodes.get('web1'));
  runCommand('resolve', 'shared/futurestore/cluster-name', 'Shop, production');
  writeFileSync(join(directory, 'release.yaml'), plan);
  const run = runCommand('plan', 'run', 'release.yaml', '--no-wait').trim().split(/\s+/).at(-1);
  const results = nodes.get('web3').await(`nodes/web3/orders/${run}/web.1/result`, { timeoutMs: 60_000 });
  console.log(textOf(await results));
  await sleep(4000);

  browser = await chromium.launch({ executablePath: browserFile });
  const page = await browser.newPage({ viewport: { width: 1100, height: 700 }, reducedMotion: 'reduce' });
  await page.goto(link);
  for (const [name, address] of [
    ['dashboard', '#/'],
    ['plan-run', `#/plans/release/${run}`],
    ['plan-net', `#/plans/release/${run}/net`],
  ]) {
    await page.goto(new URL(`/${address}`, link).href);
    await page.locator('main h1').waitFor();
    await sleep(1000);
    await page.screenshot({ path: join(pictures, `${name}.png`), fullPage: true });
  }
  writeFileSync(join(directory, 'check.yaml'), check);
  const id = runCommand('plan', 'run', 'check.yaml', '--no-wait').trim().split(/\s+/).at(-1);
  await page.goto(new URL(`/#/plans/check/${id}`, link).href);
  await page.locator('.printed').nth(1).waitFor();
  await sleep(1000);
  await page.screenshot({ path: join(pictures, 'output.png'), fullPage: true });
} finally {
  await browser?.close();
  for (const client of clients) void client.close().catch(() => undefined);
  const ended = new Promise((resolve) => servers.once('exit', resolve));
  servers.kill('SIGINT');
  await ended;
  rmSync(directory, { recursive: true, force: true });
}
process.exit();
