/** A requester, an approver on a phone and an administrator, each from the login on, in a real browser. */
import { readFileSync } from 'node:fs';
import { chromium, type Browser, type Page } from 'playwright-core';
import { afterAll, beforeAll, describe, expect, test } from 'vitest';
import { listPlanRuns, startPublished } from '../../src/orchestration/operations/index.ts';
import { Rig } from '../console/support/rig.ts';
import { faultsOf } from '../support/accessibility.ts';
import { chromiumFile } from '../support/chromium.ts';
import type { PlayedNode } from '../support/played-node.ts';

const deploy = String.raw`
parameters:
  version: { type: 'Pattern[/\A[0-9a-f.]+\z/]' }
steps:
  - { name: web, targets: web1, apply: { shop: { version: $version } } }
  - { name: smoke, targets: web1, apply: smoke }
`;
const names = Array.from({ length: 20 }, (_, at) => `a_long_parameter_${at}`);
const fleet = Array.from({ length: 300 }, (_, at) => `app${2 * at}.production.example.com`);
const rollout = `
parameters: { ${names.map((name) => `${name}: { type: String }`).join(', ')} }
steps:
  - { name: gate, approve: { question: ${'Roll this out to all of production? '.repeat(5)}, roles: [approvers] } }
  - { name: app, targets: app*, concurrency: 1, apply: shop }
`;
const phone = { width: 360, height: 600 };

describe.skipIf(chromiumFile === undefined)('the console', () => {
  let rig: Rig;
  let browser: Browser;
  let web1: PlayedNode;

  beforeAll(async () => {
    const roles = {
      staff: { view: true },
      developers: { start: ['deploy'] },
      approvers: { approve: ['rollout'] },
    };
    rig = await Rig.start({ tls: true, files: 'dist/dashboard', settings: { roles } });
    web1 = await rig.node('web1');
    const json = { version: '1', takes: ['apply'], variables: {}, start: '1' };
    await Promise.all(fleet.map((node) => rig.admin.resolve(`nodes/${node}/relay`, { json })));
    await Promise.all([rig.publish('deploy', deploy), rig.publish('rollout', rollout)]);
    browser = await chromium.launch({ executablePath: chromiumFile ?? '', args: ['--no-sandbox'] });
  });
  afterAll(async () => {
    await browser?.close();
    await rig.close();
  });

  const press = (page: Page, name: string): Promise<void> =>
    page.getByRole('button', { name, exact: true }).first().click();
  const follow = (page: Page, name: string): Promise<void> =>
    page.getByRole('link', { name, exact: true }).first().click();
  const logIn = async (
    name: string,
    role: string,
    viewport = { width: 1200, height: 740 },
  ): Promise<Page> => {
    const page = await browser.newPage({ ignoreHTTPSErrors: true, viewport });
    page.setDefaultTimeout(100_000);
    await page.goto(await rig.link(name, [role]));
    await press(page, 'Log in');
    return page;
  };
  /** Also checks the page's accessibility, and that it is no wider than its window. */
  const shows = async (page: Page, ...texts: readonly string[]): Promise<string> => {
    for (const text of texts) await expect.poll(() => page.locator('body').innerText()).toContain(text);
    expect(await faultsOf(page)).toEqual([]);
    expect(await page.evaluate('document.documentElement.scrollWidth <= innerWidth')).toBe(true);
    return page.locator('body').innerText();
  };
  const tabsOf = (page: Page): Promise<readonly string[]> =>
    page.getByRole('navigation', { name: 'Pages' }).getByRole('link').allTextContents();

  test('a requester starts a plan with two clicks, reads its failure once, resumes it and runs it again', async () => {
    web1.fails = 'disk full';
    const dora = await logIn('dora', 'developers');
    expect(await shows(dora, 'Futurestore', 'dora', 'Start', 'No recent runs')).not.toContain('unavailable');
    expect(await tabsOf(dora)).toEqual(['Home', 'Plans']);
    await follow(dora, 'Start deploy');
    await dora.locator('textarea:focus').waitFor();
    await dora.keyboard.type('2.4.1');
    await press(dora, 'Start');
    const failed = await shows(dora, 'Run again');
    expect(failed.match(/disk full|2\.4\.1/g)).toEqual(['disk full', '2.4.1']);

    const [log] = await Promise.all([dora.waitForEvent('download'), press(dora, 'Download log')]);
    expect(readFileSync(await log.path(), 'utf8')).toContain('web1: failed: disk full');

    web1.fails = undefined;
    await press(dora, 'Resume…');
    await press(dora, 'Resume');
    await dora.getByText('Resumes', { exact: true }).waitFor();
    await follow(dora, 'Run again');
    const version = dora.getByLabel('version');
    await expect.poll(() => version.inputValue()).toBe('2.4.1');
    for (const [typed, error] of [
      ['', 'Enter a value.'],
      ['v2', 'Use only digits, a–f and dots.'],
    ] as const) {
      await version.fill(typed);
      await press(dora, 'Start');
      await expect
        .poll(() => dora.locator('.field:has([aria-invalid=true]:focus) [role=alert]').innerText())
        .toBe(error);
    }
    expect(await shows(dora)).not.toMatch(/yaml|\\A/);
    expect(await listPlanRuns(rig.adminContext(), 'deploy')).toHaveLength(2);

    await press(dora, 'Log out');
    await dora.getByRole('heading', { name: 'Log in' }).waitFor();
    expect((await dora.request.get(`${rig.url}/api/v1/runs`)).status()).toBe(401);
  });

  test('an approver decides on a phone without scrolling, about 20 parameters and 300 nodes', async () => {
    const parameters = Object.fromEntries(names.map((name) => [name, `${'long '.repeat(30)}end of ${name}`]));
    const older = await startPublished(rig.adminContext(), { plan: 'rollout', parameters });
    await startPublished(rig.adminContext(), { plan: 'rollout', parameters });
    const rose = await logIn('rose', 'approvers', phone);
    const expectInView = async (name: string): Promise<void> => {
      const box = await rose.getByRole('button', { name, exact: true }).first().boundingBox();
      expect(
        (box?.y ?? Infinity) + (box?.height ?? 0) + (await rose.evaluate<number>('scrollY')),
      ).toBeLessThan(phone.height);
    };
    await expect.poll(() => tabsOf(rose)).toEqual(['Home', 'Approvals 2', 'Plans']);
    await rose.goto(`${rig.url}/#/approvals`);
    await shows(rose, 'rollout');
    // A notification links to the run's page.
    for (const [address, text] of [
      ['', 'Recent runs'],
      [`plans/rollout/${older.run}`, 'Parameters'],
    ] as const) {
      await rose.goto(`${rig.url}/#/${address}`);
      expect(await shows(rose, text, 'Refuse…', 'waiting for approval')).not.toContain('running');
      await expectInView('Approve…');
      await expectInView('Refuse…');
    }
    await press(rose, 'Approve…');
    await shows(rose, 'Show 16 more parameters, full texts, all steps');
    const dialog = rose.getByRole('dialog');
    expect(await dialog.innerText()).toMatch(/admin requests rollout.*300 nodes/s);
    await expectInView('Approve');
    expect(
      await rose.evaluate(
        `[...document.querySelectorAll('dialog, .dialog-body')].map((part) => part.scrollHeight - part.clientHeight)`,
      ),
    ).toEqual([0, 0]);

    await dialog.getByRole('button', { name: 'all steps' }).click();
    await shows(rose, 'If it fails');
    const details = await dialog.innerText();
    for (const text of [...Object.values(parameters), ...fleet, 'admin started run'])
      expect(details).toContain(text);
    await expectInView('Approve');
    await press(rose, 'Approve');
    await dialog.getByText('Step gate was approved').waitFor();
  });

  test('an administrator browses keys, and sees how values flow', async () => {
    const { client } = await rig.node('db1');
    const key = 'nodes/db1/out/password';
    await client.resolve(key, 'hunter2', { sensitive: true });
    await web1.client.resolve('nodes/web1/runs/1', {
      json: { outcome: 'changed', used: [{ key, generation: 1 }] },
    });
    const vera = await logIn('vera', 'staff');
    await vera.emulateMedia({ colorScheme: 'dark' });
    await shows(vera, 'Nothing needs attention');
    await follow(vera, 'Keys');
    expect(await shows(vera, 'Used by web1')).toMatch(/password\s+sensitive\s+resolved\s+db1/);
    expect(await vera.getByRole('columnheader').allInnerTexts()).toEqual([
      'Key',
      'State',
      'Value',
      'Producer',
      'Consumers',
      'Age',
    ]);
    await follow(vera, 'All keys');
    await follow(vera, 'Next page');
    await vera.getByRole('link', { name: 'First page' }).waitFor();
    await follow(vera, 'Flow');
    expect(await shows(vera, 'Producers')).toMatch(/delivered\s+db1\s+→ web1/);
    await vera.getByRole('link', { name: 'password' }).click();
    expect(await shows(vera, 'The value is sensitive')).not.toContain('hunter2');
  });
});
