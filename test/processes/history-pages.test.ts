/** The history's pages in a real browser. */
import { readFileSync, rmSync } from 'node:fs';
import { chromium } from 'playwright-core';
import { expect, onTestFinished, test } from 'vitest';
import { Api } from '../console/support/api.ts';
import { makeHistory } from '../console/support/made-history.ts';
import { deleteAll, runRelay } from '../console/support/relay.ts';
import { Rig } from '../console/support/rig.ts';
import { faultsOf } from '../support/accessibility.ts';
import { chromiumFile } from '../support/chromium.ts';

const deploy = `
parameters:
  release: { type: String }
steps:
  - { name: gate, approve: { question: Go?, roles: [release-managers] } }
  - name: web
    require: gate
    targets: web1
    command: "echo '<img src=x>'; seq 3000; echo disk full; exit 3"
`;
const dayMs = 24 * 3600 * 1000;

test.skipIf(chromiumFile === undefined)(
  'a failed run shows its output after the run and its node are gone',
  async () => {
    const rig = await Rig.start({ tls: true, files: 'dist/dashboard' });
    onTestFinished(() => rig.close());
    const browser = await chromium.launch({ executablePath: chromiumFile ?? '', args: ['--no-sandbox'] });
    rig.atEnd(() => browser.close());
    const page = await browser.newPage({ ignoreHTTPSErrors: true, timezoneId: 'UTC' });
    page.setDefaultTimeout(100_000);
    const follow = (name: string): Promise<void> =>
      page.getByRole('link', { name, exact: true }).first().click();
    const shows = (text: string) => expect.poll(() => page.locator('main').innerText()).toContain(text);
    const download = async (role: 'link' | 'button', name: string): Promise<string> => {
      const control = page.getByRole(role, { name, exact: true });
      const [file] = await Promise.all([page.waitForEvent('download'), control.click()]);
      return readFileSync(await file.path(), 'utf8');
    };
    const expectAccessible = async (): Promise<void> => {
      for (const width of [360, 1200]) {
        await page.setViewportSize({ width, height: 800 });
        expect(await faultsOf(page)).toEqual([]);
        expect(await page.evaluate('document.documentElement.scrollWidth')).toBeLessThanOrEqual(width);
      }
    };

    const stopRelay = await runRelay(rig, 'web1');
    await rig.publish('deploy', deploy);
    const [dora, rose] = [
      await rig.login('dora', ['developers']),
      await rig.login('rose', ['release-managers']),
    ];
    const api = await Api.of(dora);
    const get = async (path: string) => (await api.call(dora, `GET ${path}`)).json;
    const { run } = (await api.call(dora, 'POST /plans/deploy/runs', { parameters: { release: 'v7;=1+1' } }))
      .json;
    await expect.poll(() => get(`/history/runs/deploy/${run}`)).toMatchObject({ awaitsApproval: true });
    const { id, startedAtMs } = await get(`/history/runs/deploy/${run}`);
    await page.goto(await rig.link('vera', ['staff']));
    await page.getByRole('button', { name: 'Log in' }).click();
    await page.waitForURL(`${rig.url}/`);
    await page.goto(`${rig.url}/#/history`);
    await shows('waiting for approval');

    const [{ question }] = (await get(`/runs/${run}/questions`)).items;
    await api.call(rose, `POST /runs/${run}/approve`, { step: 'gate', question });
    await expect
      .poll(async () => (await get(`/history/entries/${id}/output/web1`)).outputs[0]?.text)
      .toMatch(/^<img/);
    await stopRelay();
    rmSync(rig.path('web1'), { recursive: true });
    await deleteAll(rig, 'plans/*/runs/**', 'nodes/**');
    await rig.stopConsole();
    const operation = { plan: 'bolt', by: 'agents:ann', nodes: ['db1'], bolt: 'one' };
    await makeHistory(
      rig.path('console-data', 'history'),
      [1, 2, 3].map((days) => ({ ...operation, run: `b${days}`, atMs: startedAtMs - days * dayMs })),
    );
    await rig.restart();

    await page.reload();
    await shows('bolt: 3 operations on db1');
    await expectAccessible();
    const rows = () => page.locator('tbody tr').count();
    const search = () => page.getByRole('button', { name: 'Search' }).click();
    await follow('bolt: 3 operations on db1');
    await shows('one Bolt process');
    await expect.poll(rows).toBe(3);
    for (const label of ['First day', 'Last day'])
      await page.getByLabel(label).fill(new Date(startedAtMs - 2 * dayMs).toISOString().slice(0, 10));
    await search();
    await expect.poll(rows).toBe(1);
    await follow('History');
    await expect.poll(rows).toBe(3);
    await page.getByLabel('Status').selectOption('failed');
    await search();
    await expect.poll(rows).toBe(1);
    expect(await download('link', 'CSV')).toContain(`,"{""release"":""v7;'=1+1""}"\r\n`);

    await follow('deploy');
    await shows('<img src=x>\n1\n2\n');
    for (const once of [': disk full', 'v7;=1+1'])
      expect((await page.locator('main').innerText()).split(once)).toHaveLength(2);
    expect(await download('button', 'Download log')).toContain('web1 | disk full\n');
    await expectAccessible();
  },
);
