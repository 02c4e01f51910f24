/** A night with the dashboard: two nodes wait for each other, somebody repairs it, and the line disappears. */
import { spawn } from 'node:child_process';
import { readFileSync, writeFileSync } from 'node:fs';
import { createRequire } from 'node:module';
import { chromium, type Browser, type BrowserContext, type Page } from 'playwright-core';
import { afterAll, beforeAll, describe, expect, onTestFinished, test } from 'vitest';
import { rerunPauseKey } from '../../src/protocol/keys/index.ts';
import type { Client } from '../../src/client/index.ts';
import { chromiumFile } from '../support/chromium.ts';
import { startDashboard, type RunningDashboard } from '../support/dashboard.ts';
import { command, ProcessCluster, run } from '../support/process-cluster.ts';

const axe = readFileSync(createRequire(import.meta.url).resolve('axe-core/axe.min.js'), 'utf8');

describe.skipIf(chromiumFile === undefined)('the dashboard', () => {
  let cluster: ProcessCluster;
  let browser: Browser;
  let dashboard: RunningDashboard;
  let link: string;
  let context: BrowserContext;
  let page: Page;
  let web1: Client;
  let db1: Client;
  /** What the browser has complained about, such as a breach of the page's own policy. */
  const complaints: string[] = [];

  beforeAll(async () => {
    cluster = await ProcessCluster.create({ servers: 1 });
    const policy = cluster.path('policy.yaml');
    const text = readFileSync(policy, 'utf8');
    writeFileSync(policy, text.replace('"nodes/${node}/**", "shared/**"', '"nodes/**"'));
    cluster.startServer(1);
    for (const node of ['web1', 'db1'])
      expect(await run(['cert', node, '--dir', cluster.path()])).toMatchObject({ code: 0 });
    browser = await chromium.launch({ executablePath: chromiumFile ?? '', args: ['--no-sandbox'] });
    await cluster.ready();
    [web1, db1] = (await Promise.all(
      ['web1', 'db1'].map((node) => cluster.connect({ profile: cluster.path('agents', `${node}.yaml`) })),
    )) as [Client, Client];
    dashboard = await startDashboard(cluster.path('admin.yaml'));
    link = dashboard.link;
    context = await browser.newContext();
    page = await context.newPage();
    page.on('console', (message) => {
      if (message.type() === 'error' || message.type() === 'warning') complaints.push(message.text());
    });
    page.on('pageerror', ({ message }) => complaints.push(message));
  });
  afterAll(async () => {
    await browser?.close();
    if (dashboard !== undefined) expect(await dashboard.stop()).toBe(0);
    await cluster?.close();
  });

  const title = (of = page): Promise<string> =>
    of
      .locator('h1')
      .first()
      .innerText({ timeout: 1000 })
      .catch(() => '');

  /** What an automatic check of accessibility finds fault with, on the page as it is now. */
  const faults = async (): Promise<readonly string[]> => {
    await page.evaluate(axe);
    const found = await page.evaluate<string>(
      'axe.run().then(({ violations }) => JSON.stringify(violations.map(({ id, nodes }) => `${id}: ${nodes[0].html}`)))',
    );
    return JSON.parse(found) as string[];
  };

  test('a link lets one browser in, and is taken from its address', async () => {
    await page.goto(link);
    await expect.poll(() => title()).toBe('Nothing needs attention');
    expect(page.url()).not.toContain('link=');
    expect(await faults()).toEqual([]);
    const tab = await context.newPage();
    await tab.goto(new URL('/', link).href);
    await expect.poll(() => title(tab)).toBe('Nothing needs attention');
    await tab.close();

    const other = await browser.newContext();
    const stranger = await other.newPage();
    await stranger.goto(link);
    await expect.poll(() => stranger.locator('body').innerText()).toContain('works only once');
    const later = await other.newPage();
    await later.goto(new URL('/#/cluster', link).href);
    await expect.poll(() => later.locator('body').innerText()).toContain('has no dashboard session');
    await other.close();
  });

  interface Node {
    readonly client: Client;
    readonly name: string;
    readonly own: string;
    readonly other: string;
  }

  /** Publishes its value after that of the other node. `outcome` is what it then says of its run, as the Puppet module does. */
  const runNode = async ({ client, name, own, other }: Node, run: string): Promise<void> => {
    const key = `nodes/${name}/runs/${run}`;
    await client.declare(key);
    try {
      await client.await(other, { blocking: { what: `File[/etc/${name}]`, owes: [own] } });
    } catch (error) {
      const cause = `File[/etc/${name}] failed: ${error instanceof Error ? error.message : ''}`;
      await client.resolve(key, { json: { outcome: 'stuck', cause } });
      return;
    }
    await client.resolve(own, 'there');
    await client.resolve(key, { json: { outcome: 'changed' } });
  };

  test('a deadlock appears, is explained, and disappears when it is repaired', async () => {
    await page.goto(new URL('/#/', link).href);
    const [own, other] = ['nodes/web1/out/url', 'nodes/db1/out/port'] as const;
    const nodes = [
      { client: web1, name: 'web1', own, other },
      { client: db1, name: 'db1', own: other, other: own },
    ];
    for (const { client, own } of nodes) await client.declare(own);
    // The cluster ends one of the two waits, and the other one continues.
    const runs = nodes.map(async (node) => {
      await runNode(node, 'r1');
      return node;
    });
    const stuck = await Promise.race(runs);
    const body = page.locator('main');
    await expect.poll(() => body.innerText()).toContain('these wait for each other');
    expect(await faults()).toEqual([]);

    await page.getByText('Details').first().click();
    await page.getByRole('link', { name: `Puppet runs on ${stuck.name}` }).click();
    await expect.poll(() => title()).toBe(stuck.name);
    await page.getByRole('button', { name: 'Revoke access' }).click();
    await expect
      .poll(() => page.getByRole('dialog').innerText())
      .toContain(`futurestore acl revoke agents:${stuck.name}`);
    expect(await faults()).toEqual([]);
    await page.getByRole('button', { name: 'Go back' }).click();

    await page.goBack();
    await stuck.client.resolve(stuck.own, 'published before the wait');
    await Promise.all(runs);
    await runNode({ ...stuck, own: `${stuck.own}/again` }, 'r2');
    await expect.poll(() => title()).toBe('Nothing needs attention');
  });

  test('a sensitive value does not reach the browser', async () => {
    const frames: string[] = [];
    const tab = await context.newPage();
    tab.on('websocket', (socket) =>
      socket.on('framereceived', ({ payload }) => frames.push(String(payload))),
    );
    await web1.resolve('nodes/web1/out/password', 'hunter2', { sensitive: true });
    await tab.goto(new URL('/#/futures/nodes/web1/out/password', link).href);
    await expect.poll(() => frames.join()).toContain('"kind":"sensitive"');
    expect(frames.join()).not.toContain('hunter2');
    await tab.close();
  });

  test.each([
    'waits',
    'plans',
    'nodes',
    'nodes/web1',
    'cluster',
    'incidents',
    'approvals',
    'start',
    'futures/nodes/web1/out/url',
    'waits/nodes/x',
  ])('nothing is wrong with the accessibility of #/%s', async (address) => {
    await page.goto(new URL(`/#/${address}`, link).href);
    await expect.poll(() => title()).not.toBe('');
    expect(await faults()).toEqual([]);
  });

  test('the Reruns page shows who lacks which change, and pauses reruns', async () => {
    const admin = await cluster.connect({ profile: cluster.path('admin.yaml') });
    const key = 'nodes/db1/out/address';
    await admin.resolve(key, 'old');
    await admin.resolve('reruns/settings', { json: { mode: 'on' } });
    onTestFinished(async () => void (await admin.delete('reruns/settings')));
    await admin.resolve('reruns/drafts/web1/c1', { json: { complete: true, inputs: [{ key, digest: 1 }] } });
    const json = { outcome: 'changed', catalog: { uuid: 'c1' }, inputs: [], used: [] };
    await web1.resolve('nodes/web1/runs/r3', { json });
    await admin.resolve(key, 'new', { supersede: true });
    const text = (): Promise<string> => page.locator('main').innerText();
    await page.goto(new URL('/#/reruns', link).href);
    await expect
      .poll(text)
      .toMatch(/web1[^]*does not accept agent orders[^]*published nodes\/db1\/out\/address/);
    expect(await faults()).toEqual([]);
    await page.getByRole('button', { name: 'Pause reruns' }).click();
    await page.getByRole('dialog').getByRole('button', { name: 'Pause reruns' }).click();
    await page.getByRole('button', { name: 'Close' }).click();
    await expect.poll(text).toContain('The whole site was paused');
    await page.goto(new URL('/#/nodes/web1', link).href);
    await expect.poll(text).toMatch(/Inputs of its catalog[^]*nodes\/db1\/out\/address/);
    expect(await faults()).toEqual([]);

    // Back closes a dialog.
    await page.getByRole('button', { name: 'Pause reruns' }).click();
    await page.getByRole('dialog').waitFor();
    await page.goBack();
    await expect.poll(() => page.getByRole('dialog').count()).toBe(0);

    await web1.resolve('nodes/web1/relay', { json: { version: '1', takes: [], variables: {}, start: '1' } });
    onTestFinished(async () => void (await admin.delete('nodes/web1/relay')));
    await admin.resolve(rerunPauseKey('web1'), 'paused');
    const resume = page.getByRole('row', { name: 'web1' }).getByRole('button', { name: 'Resume reruns' });
    await resume.waitFor();
    expect(await faults()).toEqual([]);
    await resume.click();
    await page.getByRole('dialog').getByRole('button', { name: 'Resume reruns' }).click();
    await page.getByRole('button', { name: 'Close' }).click();
    await expect.poll(() => resume.count()).toBe(0);
    expect(await admin.get(rerunPauseKey('web1'))).toBeUndefined();
  });

  test('a new link also works in the tab that asks for one', async () => {
    const own = await startDashboard(cluster.path('admin.yaml'));
    onTestFinished(async () => void (await own.stop()));
    const tab = await context.newPage();
    await tab.goto(new URL('/', own.link).href);
    await expect.poll(() => title(tab)).toBe('This page needs a new link');
    await tab.goto(`${own.link}/nodes/web1`);
    await expect.poll(() => title(tab)).toBe('web1');
    expect(tab.url()).not.toContain('link=');
    await tab.close();
  });

  test('the filter says by what the list is filtered, also after a search at the top', async () => {
    await page.goto(new URL('/#/nodes?filter=db', link).href);
    const filter = page.locator('.filter input');
    await expect.poll(() => filter.inputValue()).toBe('db');
    await page.getByLabel('Go to a node or a key').fill('web1');
    await page.keyboard.press('Enter');
    await expect.poll(() => filter.inputValue()).toBe('web1');
  });

  test('a viewer who sees only one node is shown what is hidden, and no number of servers', async () => {
    expect(await run(['cert', 'app1', '--dir', cluster.path()])).toMatchObject({ code: 0 });
    const policy = cluster.path('policy.yaml');
    writeFileSync(policy, readFileSync(policy, 'utf8').replace('"nodes/**"', '"nodes/${node}/**"'));
    const applied = await run(['acl', 'apply', policy, '--profile', cluster.path('admin.yaml')]);
    expect(applied).toMatchObject({ code: 0 });
    const own = await startDashboard(cluster.path('agents', 'app1.yaml'));
    onTestFinished(async () => void (await own.stop()));
    const tab = await context.newPage();
    await tab.goto(`${own.link}/cluster`);
    await expect.poll(() => tab.locator('main').innerText()).toContain('see the Puppet runs of all nodes');
    expect(await title(tab)).toBe('Servers');
    await tab.close();
  });

  test('a dashboard that the servers have shut out says so, and continues when they let it in again', async () => {
    const own = await startDashboard(cluster.path('agents', 'db1.yaml'));
    onTestFinished(async () => void (await own.stop()));
    const tab = await context.newPage();
    await tab.goto(`${own.link}/futures/nodes/db1/out/port`);
    await expect.poll(() => tab.locator('main').innerText()).toContain('Resolved');
    const revoked = await run(['acl', 'revoke', 'agents:db1', '--profile', cluster.path('admin.yaml')]);
    expect(revoked).toMatchObject({ code: 0 });
    await expect.poll(() => tab.locator('.line-notice').innerText()).toContain('retries every');
    expect(await tab.locator('main').innerText()).toContain('Resolved');
    const restored = await run(['acl', 'restore', 'agents:db1', '--profile', cluster.path('admin.yaml')]);
    expect(restored).toMatchObject({ code: 0 });
    await expect.poll(() => tab.locator('.line-notice').innerText()).toBe('');
    await expect.poll(() => tab.locator('main').innerText()).toContain('Resolved');
    await tab.close();
  });

  test('the link is printed, also if the file for the browser can’t be written', async () => {
    const args = [command, 'dashboard', '--profile', cluster.path('admin.yaml')];
    const env = { DISPLAY: ':0', XDG_RUNTIME_DIR: cluster.path('missing') };
    const child = spawn(process.execPath, args, { env });
    onTestFinished(() => void child.kill('SIGTERM'));
    let printed = '';
    for (const stream of [child.stdout, child.stderr]) stream.on('data', (part) => (printed += String(part)));
    await expect.poll(() => printed).not.toBe('');
    expect(printed).toMatch(/#link=|The link works once/);
  });

  test('the browser has had nothing to complain about', () => {
    expect(complaints).toEqual([]);
  });
});
