/** The token game in a browser: of a net from a file, where a person plays, and of a plan's run, where the nodes do. */
import { spawn, type ChildProcess } from 'node:child_process';
import { writeFileSync } from 'node:fs';
import { createInterface } from 'node:readline';
import { chromium, type Browser, type Page } from 'playwright-core';
import { afterAll, beforeAll, describe, expect, test } from 'vitest';
import { orderKey, planRunKey } from '../../src/protocol/keys/index.ts';
import { planOfWork } from '../../src/orchestration/plans/engine/index.ts';
import { writeOrderResult, writePlanRun } from '../../src/orchestration/plans/records/index.ts';
import { faultsOf } from '../support/accessibility.ts';
import { chromiumFile } from '../support/chromium.ts';
import { command, ProcessCluster, run } from '../support/process-cluster.ts';

const net = `<pnml><net id="disks">
  <place id="a"><initialMarking><text>1</text></initialMarking></place><place id="b"/>
  <transition id="there"/><arc source="a" target="there"/><arc source="there" target="b"/>
  <transition id="back"/><arc source="b" target="back"/><arc source="back" target="a"/>
</net></pnml>`;

describe.skipIf(chromiumFile === undefined)('the token game in a browser', () => {
  let cluster: ProcessCluster;
  let browser: Browser;
  let page: Page;
  const servers: ChildProcess[] = [];
  /** What the browser has complained about, such as a breach of the page's own policy. */
  const complaints: string[] = [];

  beforeAll(async () => {
    cluster = await ProcessCluster.create({ servers: 1 });
    cluster.startServer(1);
    expect(await run(['cert', 'web1', '--dir', cluster.path()])).toMatchObject({ code: 0 });
    browser = await chromium.launch({ executablePath: chromiumFile ?? '', args: ['--no-sandbox'] });
    await cluster.ready();
  });
  afterAll(async () => {
    await browser?.close();
    for (const server of servers) {
      const ended = new Promise((resolve) => server.once('exit', resolve));
      server.kill('SIGTERM');
      expect(await ended).toBe(0);
    }
    await cluster?.close();
    expect(complaints).toEqual([]);
  });

  /** Opens the page that a command serves. */
  const open = async (args: readonly string[], address = ''): Promise<void> => {
    const server = spawn(process.execPath, [command, ...args, '--no-open'], {
      stdio: ['ignore', 'pipe', 'inherit'],
    });
    servers.push(server);
    const link = await new Promise<string>((resolve) => createInterface(server.stdout).once('line', resolve));
    page = await browser.newPage();
    page.on('console', (message) => {
      if (message.type() === 'error' || message.type() === 'warning') complaints.push(message.text());
    });
    page.on('pageerror', ({ message }) => complaints.push(message));
    await page.goto(link + address);
  };

  /** Tokens by place, as the picture shows them. */
  const tokens = async (): Promise<readonly string[]> => {
    const marked = await page.locator('.place.marked > title').allTextContents();
    return marked.sort();
  };

  test('of a file is played with the mouse and with the keyboard', async () => {
    const file = cluster.path('disks.pnml');
    writeFileSync(file, net);
    await open(['net', 'simulate', file, '--browser']);
    await expect.poll(tokens).toEqual(['a: 1']);
    expect(await faultsOf(page)).toEqual([]);
    const board = page.getByRole('region', { name: 'The net' });
    await board.getByRole('button', { name: 'there' }).click();
    await expect.poll(tokens).toEqual(['b: 1']);
    await board.getByRole('button', { name: 'back' }).focus();
    await page.keyboard.press('Enter');
    await expect.poll(tokens).toEqual(['a: 1']);
    // The transition that has just fired keeps the focus, so navigation continues from there.
    expect(await page.evaluate('document.activeElement.getAttribute("aria-label")')).toBe('back');
    await page.getByRole('button', { name: 'Step back' }).click();
    await expect.poll(tokens).toEqual(['b: 1']);
    await page.getByRole('textbox').fill('{"trace":["there","there"]}');
    await page.getByRole('button', { name: 'Start replay' }).click();
    await page.getByRole('button', { name: 'Next step (2 left)' }).click();
    await page.getByRole('button', { name: 'Next step (1 left)' }).click();
    await expect.poll(() => page.locator('main').innerText()).toContain('there cannot fire now');
    expect(await faultsOf(page)).toEqual([]);
  });

  test('of a plan moves as the nodes work', async () => {
    const id = '20261220-0731-k3f9x2';
    const plan = planOfWork('release', { kind: 'agent', tags: [] }, ['web1', 'web2'], { concurrency: 1 });
    await open(['dashboard', '--profile', cluster.path('admin.yaml')], `/plans/release/${id}/net`);
    await expect.poll(() => page.locator('main').innerText()).toContain('Run not found');
    const admin = await cluster.connect({ profile: cluster.path('admin.yaml') });
    const value = Buffer.from(writePlanRun({ plan, noop: false, skip: [] }));
    await admin.resolve(planRunKey('release', id), value);
    await expect.poll(tokens).toEqual(['queued: 1', 'running: 1']);
    expect(await faultsOf(page)).toEqual([]);
    const web1 = await cluster.connect({ profile: cluster.path('agents', 'web1.yaml') });
    const result = Buffer.from(writeOrderResult({ outcome: 'changed', runs: [] }));
    await web1.resolve(`${orderKey('web1', id, 'release.1')}/result`, result);
    // The next node has begun.
    await expect.poll(tokens).toEqual(['done: 1', 'running: 1']);
    await expect.poll(() => page.locator('main').innerText()).toMatch(/web1\s+finished release/);
    await page.getByRole('link', { name: 'Show the timeline' }).click();
    await page.getByRole('link', { name: 'As a net' }).click();
    await expect.poll(tokens).toEqual(['done: 1', 'running: 1']);
  });
});
