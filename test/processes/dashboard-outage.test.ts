/** Every page in a real browser, while the servers hang and while they have no majority. test/dashboard/outage.test.ts checks the times. */
import { writeFileSync } from 'node:fs';
import { chromium, type Browser, type Page } from 'playwright-core';
import { afterAll, beforeAll, describe, expect, onTestFinished, test } from 'vitest';
import { addressOf } from '../../src/dashboard/page/state/address.ts';
import { faultsOf } from '../support/accessibility.ts';
import { chromiumFile } from '../support/chromium.ts';
import { startDashboard, type RunningDashboard } from '../support/dashboard.ts';
import { playNode } from '../support/played-node.ts';
import { ProcessCluster, run } from '../support/process-cluster.ts';

const key = 'nodes/web1/out/address';
const phone = { width: 390, height: 740 };

describe.skipIf(chromiumFile === undefined)('the dashboard', () => {
  let cluster: ProcessCluster;
  let browser: Browser;
  let dashboard: RunningDashboard;
  let page: Page;
  let addresses: readonly string[];

  const open = async ({ link }: RunningDashboard): Promise<Page> => {
    const opened = await browser.newPage({ viewport: phone });
    await opened.goto(link);
    return opened;
  };
  const visit = (address: string, tab = page) => tab.goto(new URL(address, tab.url()).href);
  const notice = (tab = page): Promise<string> => tab.locator('.line-notice').innerText();
  const content = (tab = page): Promise<string> => tab.locator('main').innerText();
  const recovered = async (): Promise<void> => {
    await visit('#/now');
    await expect.poll(() => content()).toContain('Nothing needs attention');
    expect(await notice()).toBe('');
  };

  beforeAll(async () => {
    cluster = await ProcessCluster.start();
    const asAdmin = async (...args: string[]): Promise<string> => {
      const { code, stdout, stderr } = await run([...args, '--profile', cluster.path('admin.yaml')]);
      expect(code, stderr).toBe(0);
      return stdout;
    };
    await run(['cert', 'web1', '--dir', cluster.path()]);
    const { client } = await playNode(cluster, 'web1');
    await client.resolve(key, '192.0.2.1');
    await client.resolve('nodes/web1/runs/1', { json: { outcome: 'unchanged' } });
    const file = cluster.path('deploy.yaml');
    writeFileSync(file, 'steps: [{ name: web, targets: web1, apply: shop }]');
    await asAdmin('plan', 'publish', file);
    await asAdmin('schedule', 'add', 'nightly', file, '--every', '0 3 1 1 *', '--zone', 'UTC');
    const { run: id } = JSON.parse(await asAdmin('plan', 'run', file, '--json')) as { run: string };
    const sections =
      'now incidents approvals plans start schedules turns history nodes reruns keys flow waits cluster';
    addresses = [
      ...sections.split(' ').map((section) => `#/${section}`),
      addressOf({ kind: 'incident', cluster: 'any', id: '0123456789ab' }),
      addressOf({ kind: 'node', node: 'web1' }),
      addressOf({ kind: 'future', key }),
      addressOf({ kind: 'wait', key }),
      addressOf({ kind: 'start', plan: 'deploy' }),
      addressOf({ kind: 'plan-run', plan: 'deploy', run: id }),
      addressOf({ kind: 'plan-net', plan: 'deploy', run: id }),
    ];
    browser = await chromium.launch({ executablePath: chromiumFile ?? '', args: ['--no-sandbox'] });
    dashboard = await startDashboard(cluster.path('admin.yaml'));
    page = await open(dashboard);
    await page.getByText('Nothing needs attention').waitFor({ timeout: 0 });
  });
  afterAll(async () => {
    await browser?.close();
    await dashboard?.stop();
    await cluster?.close();
  });

  const expectAllOutOfDate = async (tab: Page, since: RegExp): Promise<void> => {
    await expect.poll(() => notice(tab)).toMatch(since);
    for (const address of addresses) {
      await visit(address, tab);
      await expect.poll(() => content(tab), { message: address }).not.toMatch(/^$|Loading…/);
      expect(await notice(tab), address).toMatch(since);
      expect(await notice(tab), address).toMatch(/No leader answers|connection to the cluster is lost/);
      expect(await content(tab), address).not.toMatch(
        /Nothing needs attention|healthy|\bconnected\b(?! to|.*last known)|not answered|Permission denied|no Puppet run/i,
      );
      expect(await tab.locator('.sign.good, .sign.busy').count(), address).toBe(0);
      expect(await tab.evaluate('document.documentElement.scrollWidth <= innerWidth'), address).toBe(true);
    }
    expect(await faultsOf(tab)).toEqual([]);
  };

  test('says on every page that it is out of date while all servers hang', async () => {
    for (const id of cluster.ids) cluster.pause(id, 'SIGSTOP');
    try {
      await expectAllOutOfDate(page, /out of date since \d\d:\d\d/);
    } finally {
      for (const id of cluster.ids) cluster.pause(id, 'SIGCONT');
    }
    await recovered();
  });

  test('does so without a majority, also if it is started then, and says that an action has done nothing', async () => {
    await visit('#/schedules');
    await page.getByRole('button', { name: /^Pause/ }).click();
    const stopped = cluster.ids.slice(1);
    for (const id of stopped) await cluster.kill(id);
    await page
      .getByRole('dialog')
      .getByRole('button', { name: /^Pause/ })
      .click();
    await expect
      .poll(() => page.getByRole('dialog').innerText())
      .toContain('Nothing was done, because no leader');
    await expectAllOutOfDate(page, /out of date since \d\d:\d\d/);

    const late = await startDashboard(cluster.path('admin.yaml'));
    onTestFinished(async () => void (await late.stop()));
    await expectAllOutOfDate(await open(late), /nothing on it has been confirmed/);

    await visit('#/start');
    for (const id of stopped) cluster.startServer(id);
    await expect.poll(() => content()).toContain('deploy');
    await recovered();
    await visit('#/schedules');
    await page.getByRole('button', { name: /^Pause/ }).waitFor();
  });

  test.each(['reduce', 'no-preference'] as const)(
    'says that a page will load later, and never faintly, with the motion setting %s',
    async (reducedMotion) => {
      await page.emulateMedia({ reducedMotion });
      for (const id of cluster.ids) cluster.pause(id, 'SIGSTOP');
      try {
        await expect.poll(() => notice()).toContain('out of date');
        await page.evaluate(`{
          const seen = (window.opacities = new Set());
          const look = () => {
            const message = document.querySelector('.asked');
            if (message) seen.add(getComputedStyle(message).opacity);
            if (!seen.has('1')) requestAnimationFrame(look);
          };
          look();
        }`);
        await visit('#/start');
        await expect.poll(() => content()).toContain('This will load when the servers answer again.');
        await expect.poll(() => page.evaluate('[...opacities].filter(Number)')).toEqual(['1']);
        // Without the delay, "Loading…" would flash on each page.
        const delay = "getComputedStyle(document.querySelector('.asked')).animationDuration";
        expect(await page.evaluate(delay)).toBe('0.4s');
        expect(await faultsOf(page)).toEqual([]);
      } finally {
        for (const id of cluster.ids) cluster.pause(id, 'SIGCONT');
      }
      await recovered();
    },
  );

  test('notices that its own process hangs', async () => {
    await recovered();
    dashboard.pause('SIGSTOP');
    await expect.poll(() => notice()).toContain('The dashboard process is not responding');
    expect(await content()).toContain('The current status is unknown');
    dashboard.pause('SIGCONT');
    await recovered();
  });

  test('opens again with the printed link, but only in the same browser', async () => {
    await page.goto('about:blank');
    await page.goto(dashboard.link);
    await recovered();
    const stranger = await open(dashboard);
    await expect.poll(() => content(stranger)).toContain('This link has already been used');
  });
});
