/** On a phone, in a real browser: the start form and the dialogs say what will happen, and what has not. */
import { chromium, type Browser, type Locator, type Page } from 'playwright-core';
import { afterAll, beforeAll, describe, expect, test } from 'vitest';
import { listPlanRuns } from '../../src/orchestration/operations/index.ts';
import { Rig } from '../console/support/rig.ts';
import { faultsOf } from '../support/accessibility.ts';
import { chromiumFile } from '../support/chromium.ts';

const planFor = (targets: string): string => `
publish: { fixed: { stage: production }, nodes: ['*'] }
parameters:
  nodes: { type: String }
  stage: { type: String }
  migrate: { type: Boolean, default: true }
  note: { type: String, default: '' }
  users: { type: 'Array[String]', default: [root] }
  channel: { type: String, default: releases }
steps:
  - { name: gate, approve: { question: Deploy?, roles: [operators], requester: true } }
  - name: web
    targets: ${targets}
    apply: shop`;
const phone = { width: 390, height: 700 };

describe.skipIf(chromiumFile === undefined)('on a phone', () => {
  let rig: Rig;
  let browser: Browser;
  let page: Page;

  const press = (name: string): Promise<void> => page.getByRole('button', { name, exact: true }).click();
  const shows = (text: string): Promise<void> =>
    expect.poll(() => page.locator('body').innerText()).toContain(text);
  const isOnScreen = async (element: Locator): Promise<boolean> => {
    const box = await element.boundingBox();
    return box !== null && box.y >= 0 && box.y + box.height <= phone.height;
  };

  beforeAll(async () => {
    const plans = ['deploy', 'stale'];
    const roles = { operators: { start: plans, approve: plans } };
    rig = await Rig.start({ tls: true, files: 'dist/dashboard', settings: { roles } });
    await rig.node('web1');
    browser = await chromium.launch({ executablePath: chromiumFile ?? '', args: ['--no-sandbox'] });
    page = await (await browser.newContext({ ignoreHTTPSErrors: true, viewport: phone })).newPage();
    page.setDefaultTimeout(30_000);
    await page.goto(await rig.link('dora', ['operators']));
    await press('Log in');
    await page.waitForURL((url) => !url.pathname.startsWith('/login'));
  });
  afterAll(async () => {
    await browser.close();
    await rig.close();
  });

  test('a refusal that concerns no field is in sight, and says that nothing was started', async () => {
    await rig.node('db1');
    await rig.publish('stale', planFor('db1'));
    await rig.admin.delete('nodes/db1/relay');
    await page.goto(`${rig.url}/#/start/stale`);
    await page.locator('#field-nodes').fill('web1');
    await press('Start');
    await shows('Nothing was started.');
    await expect.poll(() => isOnScreen(page.getByRole('alert'))).toBe(true);
  });

  test('a mistyped node is shown at its field, which is in sight', async () => {
    await rig.publish('deploy', planFor('$nodes'));
    await page.goto(`${rig.url}/#/start/deploy`);
    await shows('Start deploy');
    await page.locator('#field-nodes').fill('wbe1');
    await press('Start');
    const error = page.locator('#rule-nodes');
    await expect.poll(() => error.innerText()).toContain('wbe1 does not fit');
    await expect.poll(() => isOnScreen(error)).toBe(true);
    expect(await faultsOf(page)).toEqual([]);
  });

  test('Start starts a run at the first press while another is unfinished, and the form keeps only what was typed', async () => {
    await page.locator('#field-nodes').fill('web1');
    await press('Start');
    await page.waitForURL(/#\/plans\/deploy\//);
    await page.goBack();
    await shows('The values are those of run');
    expect(await page.locator('body').innerText()).not.toContain('Not copied');
    expect(await page.locator('#field-channel').inputValue()).toBe('');
    await press('Start');
    await page.waitForURL(/#\/plans\/deploy\//);
    expect(await listPlanRuns(rig.adminContext(), 'deploy')).toHaveLength(2);
  });

  test('a resume is called one, and the earlier run links to it', async () => {
    const earlier = page.url();
    await press('Cancel the run…');
    await press('Cancel the run');
    await press('Close');
    await press('Resume…');
    await press('Resume');
    await shows('dora requests to resume deploy');
    await press('Approve…');
    expect(await page.getByRole('dialog').innerText()).toMatch(/stage\s+production\s+migrate\s+true/);
    await page.goto(earlier);
    await shows('Resumed as');
    await shows('This run cannot be resumed');
    expect(await faultsOf(page)).toEqual([]);
  });
});
