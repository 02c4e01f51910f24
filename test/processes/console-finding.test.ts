/** People find keys, waits and runs on a console's pages, in a real browser at the size of a phone. */
import { setTimeout as sleep } from 'node:timers/promises';
import { chromium, type Page } from 'playwright-core';
import { afterAll, beforeAll, describe, expect, test } from 'vitest';
import { takeTurn } from '../../src/client/index.ts';
import { HistoryDatabase } from '../../src/console/history/database.ts';
import { newRun } from '../../src/console/history/records.ts';
import { planResultKey } from '../../src/protocol/keys/index.ts';
import { Api } from '../console/support/api.ts';
import { runRelay } from '../console/support/relay.ts';
import { Rig } from '../console/support/rig.ts';
import { faultsOf } from '../support/accessibility.ts';
import { chromiumFile } from '../support/chromium.ts';

const width = 390;
const longAgoMs = Date.UTC(new Date().getUTCFullYear() - 1, 5, 15);

describe.skipIf(chromiumFile === undefined)('on a phone', () => {
  let rig: Rig;
  let page: Page;

  const archiveOldRun = async (): Promise<void> => {
    await rig.stopConsole();
    const database = await HistoryDatabase.open(rig.path('console-data', 'history'));
    const groups = [
      { status: 'done_earlier', nodes: ['web1'] },
      { status: 'timed_out', nodes: ['web2'] },
    ];
    const summary = { ...newRun('old', 'r1', longAgoMs, 'console:dora'), status: 'timed_out' } as const;
    const steps = [{ name: 'install', work: 'agent', status: 'timed_out', groups }];
    await database.write({ entries: [{ summary, details: { steps } }] });
    await database.close();
    await rig.restart({ history: { retain_days: 1000 } });
  };

  beforeAll(async () => {
    rig = await Rig.start({ tls: true, files: 'dist/dashboard' });
    await archiveOldRun();
    const browser = await chromium.launch({ executablePath: chromiumFile ?? '', args: ['--no-sandbox'] });
    rig.atEnd(() => browser.close());
    page = await browser.newPage({
      ignoreHTTPSErrors: true,
      timezoneId: 'UTC',
      viewport: { width, height: 800 },
    });
    await page.goto(await rig.link('vera', ['staff']));
    await page.getByRole('button', { name: 'Log in' }).click();
    await page.waitForURL(`${rig.url}/`);
  });
  afterAll(() => rig.close());

  const text = (): Promise<string> => page.locator('main').innerText();
  const shows = (wanted: string): Promise<void> => expect.poll(text).toContain(wanted);
  const expectUsable = async (): Promise<void> => {
    expect(await faultsOf(page)).toEqual([]);
    expect(await page.evaluate('document.documentElement.scrollWidth')).toBeLessThanOrEqual(width);
  };

  test('a key is found by a part of its name', async () => {
    await rig.admin.resolve('nodes/db1/out/address', '10.0.0.7');
    await page.goto(`${rig.url}/#/keys?filter=*address*`);
    await shows('10.0.0.7');
    await expectUsable();
    await page.getByLabel('Part of a key').fill('missing');
    await shows('No keys found');
  });

  test('a wait for a turn opens', async () => {
    const takeTurnOn = async (node: string): Promise<unknown> => {
      const { client } = await rig.node(node);
      return takeTurn(
        { node, turn: 'restart', atMost: 1, what: 'a restart' },
        {
          get: (key) => client.get(key),
          write: async (operation) => (await client.batch([operation])).results[0] ?? expect.unreachable(),
          settled: (key, leastGeneration) => client.await(key, { leastGeneration }),
          pause: (ms) => sleep(ms, undefined, { ref: false }),
        },
      );
    };
    await takeTurnOn('lb1');
    void takeTurnOn('lb2').catch(() => undefined);
    await page.goto(`${rig.url}/#/waits`);
    await page.getByRole('link', { name: 'Turn restart' }).click();
    await shows('Queued for turn restart: lb1 has the turn');
    await shows('1 wait for this turn');
    await expectUsable();
  });

  test('an old run has its year, and statuses and names as on other pages', async () => {
    await page.goto(`${rig.url}/#/history?plan=old`);
    await shows(`15 Jun ${new Date(longAgoMs).getUTCFullYear()} 00:00`);
    expect(await text()).toMatch(/(?<!:)dora/);
    await page.getByRole('link', { name: 'old', exact: true }).click();
    await shows('done earlier');
    expect(await text()).not.toMatch(/done_earlier|timed_out/);
    await expectUsable();
  });

  test('a search of the output scrolls to its match within a long line', async () => {
    await runRelay(rig, 'db2');
    await rig.publish(
      'deploy',
      JSON.stringify({ steps: [{ name: 'dump', targets: 'db2', command: "seq -s ' ' 20000" }] }),
    );
    const dora = await rig.login('dora', ['developers']);
    const { run } = (await (await Api.of(dora)).call(dora, 'POST /plans/deploy/runs', {})).json;
    await rig.admin.await(planResultKey('deploy', run));
    await expect
      .poll(async () => await (await dora.fetch(`/api/v1/history/runs/deploy/${run}`)).json())
      .toMatchObject({ status: 'ok' });
    await page.goto(`${rig.url}/#/plans/deploy/${run}`);
    await page.getByPlaceholder('Search the log').fill(' 9876 ');
    const topOf = async (selector: string): Promise<number> =>
      (await page.locator(selector).boundingBox())?.y ?? NaN;
    await expect
      .poll(async () => Math.abs((await topOf('.log mark')) - (await topOf('.log'))))
      .toBeLessThan(100);
  });

  test('the same search finds new runs, and one in the queue is waiting', async () => {
    (await rig.node('web1')).fails = 'never';
    const steps = ['stop', 'start'].map((name) => ({ name, targets: 'web1', agent: {} }));
    await rig.publish('deploy', JSON.stringify({ steps }));
    await page.goto(`${rig.url}/#/history?plan=deploy&status=running`);
    await shows('No runs match');
    const dora = await rig.login('dora', ['developers']);
    const api = await Api.of(dora);
    const start = async (): Promise<string> => (await api.call(dora, 'POST /plans/deploy/runs', {})).json.run;
    const [first, second] = [await start(), await start()];
    await expect
      .poll(async () => (await api.call(dora, `GET /history/runs/deploy/${second}`)).json)
      .toMatchObject({ status: 'running', waitsForRun: first, startedBy: 'console:dora' });
    await page.getByRole('button', { name: 'Search' }).click();
    await expect.poll(() => page.locator('tbody .status').allInnerTexts()).toEqual(['waiting', 'running']);
    await expectUsable();
  });
});
