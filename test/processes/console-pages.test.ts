/** The pages for plans, nodes, schedules, turns and the history, in a real browser, with people who have different roles. */
import { readFileSync } from 'node:fs';
import { chromium, type Browser, type Page } from 'playwright-core';
import { afterAll, beforeAll, describe, expect, test } from 'vitest';
import {
  addSchedule,
  listPlanRuns,
  listSchedules,
  listTurns,
  planTexts,
} from '../../src/orchestration/operations/index.ts';
import { connectionKey } from '../../src/orchestration/waits/index.ts';
import { turnGrantedKey } from '../../src/protocol/keys/index.ts';
import { Rig, rigRoles } from '../console/support/rig.ts';
import { faultsOf } from '../support/accessibility.ts';
import { chromiumFile } from '../support/chromium.ts';
import { openDashboard } from '../../src/console/index.ts';

const deploy = String.raw`
description: Releases the <b>shop</b>
parameters:
  version: { type: 'Pattern[/\A[0-9][0-9.]*\z/]', description: The release }
  colour: { type: "Enum['blue', 'green']", default: blue }
  flavours: { type: 'Array[String]', default: [] }
steps:
  - { name: gate, approve: { question: Release $version?, roles: [release-managers] } }
  - name: web
    require: gate
    targets: web1
    apply: { shop: { version: $version, colour: $colour, flavours: $flavours } }
`;
const plain = 'steps: [{ name: web, targets: web1, apply: payroll }]';
const markup = '=<img src=x onerror=alert(1)>';

describe.skipIf(chromiumFile === undefined)('the pages', () => {
  let rig: Rig;
  let browser: Browser;

  beforeAll(async () => {
    const roles = { ...rigRoles, operators: { view: true, schedules: true, turns: true } };
    rig = await Rig.start({ tls: true, files: 'dist/dashboard', settings: async () => ({ roles }) });
    const { client } = await rig.node('web1');
    await client.declare(connectionKey('web1'));
    await client.resolve(turnGrantedKey('web1', 'galera'), 'kept');
    await Promise.all([rig.publish('deploy', deploy), rig.publish('payroll', plain)]);
    const schedule = {
      name: 'nightly',
      plan: 'backup',
      begins: { kind: 'again', calendar: '0 3 29 2 *' },
      zone: 'UTC',
    } as const;
    await addSchedule(rig.adminContext(planTexts({ backup: plain })), schedule, Date.now());
    browser = await chromium.launch({ executablePath: chromiumFile ?? '', args: ['--no-sandbox'] });
  });
  afterAll(async () => {
    await browser.close();
    await rig.close();
  });

  const open = async (link: string, width = 1200): Promise<Page> => {
    const context = await browser.newContext({ ignoreHTTPSErrors: true, viewport: { width, height: 740 } });
    const page = await context.newPage();
    page.setDefaultTimeout(100_000);
    await page.goto(link);
    return page;
  };
  const press = (page: Page, name: string): Promise<void> =>
    page.getByRole('button', { name, exact: true }).click();
  const follow = (page: Page, name: string): Promise<void> =>
    page.getByRole('link', { name, exact: true }).first().click();
  const logIn = async (name: string, role: string, width?: number): Promise<Page> => {
    const page = await open(await rig.link(name, [role]), width);
    await press(page, 'Log in');
    await follow(page, 'Plans');
    return page;
  };
  const act = async (page: Page, label: string, result: string): Promise<void> => {
    await press(page, label);
    await expect.poll(() => page.getByRole('dialog').innerText()).toContain(result);
    await press(page, 'Close');
  };
  const schedules = () => listSchedules(rig.adminContext(), Date.now());
  /** Also checks the page's accessibility, and that it fits its window. */
  const shows = async (page: Page, ...texts: readonly string[]): Promise<string> => {
    for (const text of texts) await expect.poll(() => page.locator('body').innerText()).toContain(text);
    expect(await faultsOf(page)).toEqual([]);
    expect(
      await page.evaluate('document.documentElement.scrollWidth <= innerWidth && !document.images.length'),
    ).toBe(true);
    return page.locator('body').innerText();
  };

  test('one person requests a run, another approves it on a phone, and a third finds it in the history', async () => {
    const dora = await logIn('dora', 'developers');
    const rose = await logIn('rose', 'release-managers', 360);
    await follow(dora, 'Start a plan');
    expect(await shows(dora, 'Releases the <b>shop</b>')).not.toContain('payroll');
    await follow(dora, 'deploy');
    await dora.getByLabel('version').fill('1; reboot');
    await press(dora, 'Start');
    await expect
      .poll(() => dora.getByRole('alert').innerText())
      .toBe('Start with digits, and then use only digits and dots.');
    await dora.getByLabel('version').fill('2.4');
    await dora.getByLabel('colour').selectOption({ label: 'green' });
    await dora.getByLabel('flavours').fill(`plain\n${markup}`);
    await dora.getByLabel('version').press('Enter');
    await shows(dora, 'Preview: 1 node', markup, 'On web1');
    expect(await listPlanRuns(rig.adminContext())).toEqual([]);

    // The servers get the first request, but its response is lost.
    await dora.route(
      '**/runs',
      async (route) => {
        await route.fetch();
        await route.abort();
      },
      { times: 1 },
    );
    await press(dora, 'Start');
    await expect.poll(() => dora.getByRole('alert').innerText()).toContain('no response');
    await press(dora, 'Start');
    expect(await shows(dora, 'Release 2.4?', 'Cancel the run')).not.toContain('Approve…');
    expect(await listPlanRuns(rig.adminContext())).toHaveLength(1);

    await rose.goto(`${rig.url}/#/start`);
    await shows(rose, 'view only');
    await follow(rose, 'Runs');
    await follow(rose, 'deploy');
    await press(rose, 'Approve…');
    expect(await shows(rose, 'dora requests deploy', 'green', markup, 'shop on web1')).not.toContain(
      'Cancel the run',
    );
    await press(rose, 'Approve');
    await shows(dora, 'approved by rose');
    await expect.poll(() => listPlanRuns(rig.adminContext())).toMatchObject([{ outcome: 'ok' }]);

    const vera = await logIn('vera', 'staff');
    await follow(vera, 'Schedules');
    expect(await shows(vera, 'nightly')).not.toContain('…');
    await follow(vera, 'Nodes');
    expect(await shows(vera, 'connected', 'keeps galera', 'Last order: deploy', 'changed')).not.toContain(
      'no run',
    );
    const search = async (person: string): Promise<string> => {
      await vera.goto(`${rig.url}/#/history`);
      await vera.getByLabel('Person').fill(person);
      await Promise.all([vera.waitForResponse(/person=/), press(vera, 'Search')]);
      await vera.getByText('Loading…').waitFor({ state: 'detached' });
      return vera.locator('main').innerText();
    };
    expect(await search('vera')).toContain('No runs match');
    await expect.poll(() => search('rose')).toMatch(/deploy\s+version: 2\.4 · colour: green[^]*\sok\s+dora/);
    expect(await search('dora')).not.toContain('refused a request');
    await expect.poll(() => search('rose')).toContain('deploy');
    await shows(vera, 'Export all matches');
    const [download] = await Promise.all([vera.waitForEvent('download'), follow(vera, 'CSV')]);
    expect(readFileSync(await download.path(), 'utf8')).toContain('console:dora');
    await follow(vera, 'deploy');
    expect(await shows(vera, 'rose', 'approved gate', markup)).not.toMatch(/console:rose|answered gate/);
  });

  test('an operator pauses and resumes a schedule, and releases a turn', async () => {
    const olga = await logIn('olga', 'operators');
    await follow(olga, 'Schedules');
    expect(await shows(olga, 'Pause…')).not.toMatch(/Remove…|Run now…/);
    await press(olga, 'Pause…');
    await act(olga, 'Pause', 'was paused');
    expect(await schedules()).toMatchObject([{ isPaused: true }]);
    await press(olga, 'Resume…');
    await act(olga, 'Resume', 'was resumed');
    await shows(olga, 'active');
    await follow(olga, 'Turns');
    await shows(olga, 'keeps its turn');
    await press(olga, 'Release the turn on web1…');
    await olga.getByLabel('Reason').fill('it is repaired');
    await act(olga, 'Release the turn on web1', 'Released turn galera');
    expect(await listTurns(rig.adminContext())).toMatchObject([{ status: 'released' }]);
  });

  test('an administrator starts a dry run, and runs and removes a schedule, in the local dashboard', async () => {
    const dashboard = await openDashboard({
      profile: rig.path('admin.yaml'),
      port: 0,
      advice: '',
      files: 'dist/dashboard',
    });
    rig.atEnd(() => dashboard.close());
    const page = await open(`${dashboard.newLink()}/start/payroll`);
    await press(page, 'Dry run (noop)');
    await expect.poll(() => page.locator('.badge').allInnerTexts()).toContain('Dry run (noop)');
    await follow(page, 'Plans');
    expect(await shows(page, 'Schedules', 'admin')).not.toMatch(/History|Log out/);
    await page.goto(new URL('#/history', page.url()).href);
    await shows(page, 'Only a console keeps a history');
    await follow(page, 'Schedules');
    await press(page, 'Run now…');
    await shows(page, 'apply: payroll');
    await act(page, 'Run now', 'Started run');
    expect(await listPlanRuns(rig.adminContext(), 'backup')).toHaveLength(1);
    await press(page, 'Remove…');
    await act(page, 'Remove', 'was removed');
    expect(await schedules()).toEqual([]);
  });
});
