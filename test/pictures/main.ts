/**
 * npm run pictures [-- DIRECTORY]
 *
 * Makes the pictures in docs/pictures. DIRECTORY also gets the main pages at desktop and phone size, for review. Fails if axe finds a fault.
 */
import { join } from 'node:path';
import process from 'node:process';
import { setTimeout as sleep } from 'node:timers/promises';
import { chromium, type Page } from 'playwright-core';
import { deleteAll } from '../console/support/relay.ts';
import { faultsOf } from '../support/accessibility.ts';
import { chromiumFile } from '../support/chromium.ts';
import { Site } from './site.ts';

const [reviewDirectory] = process.argv.slice(2);
const desktop = { width: 1200, height: 860 };
const phone = { width: 375, height: 667 };

const faults: string[] = [];

const site = await Site.start();
const { rig } = site;
try {
  await site.populate();
  await site.reportReruns();
  const team = await Promise.all(['dora', 'malik', 'yuki'].map((name) => rig.login(name, ['developers'])));
  let runs = 0;
  const start = async (plan: string, parameters: object = {}): Promise<string> => {
    const request = {
      method: 'POST',
      headers: { 'content-type': 'application/json' },
      body: JSON.stringify({ parameters }),
    };
    const response = await team[runs++ % team.length]?.fetch(`/api/v1/plans/${plan}/runs`, request);
    if (response?.status !== 201) throw new Error(`${plan} did not start: ${await response?.text()}`);
    const { run } = (await response.json()) as { readonly run: string };
    if (plan !== 'deploy') await rig.admin.await(`plans/${plan}/runs/${run}/result`);
    return `${plan}/${run}`;
  };
  for (let patch = 0; patch < 20; patch += 1) await start('canary', { version: `2.3.${patch}` });
  site.workMs = 1500;
  await start('check-nginx');
  await start('canary', { version: '2.4.1' });
  site.isWeb3Broken = true;
  const failed = await start('canary', { version: '2.5.0' });
  const check = await start('check-nginx');
  const waiting = await start('deploy', { version: '2.4.1', colour: 'green' });
  await site.blockWorkers();

  const browser = await chromium.launch({ executablePath: chromiumFile ?? '', args: ['--no-sandbox'] });
  rig.atEnd(() => browser.close());
  const logIn = async (name: string, ...roles: readonly string[]): Promise<Page> => {
    const page = await browser.newPage({ ignoreHTTPSErrors: true, reducedMotion: 'reduce' });
    page.setDefaultTimeout(120_000);
    await page.goto(await rig.link(name, roles));
    await page.getByRole('button').click();
    await page.locator('main td').first().waitFor();
    return page;
  };
  /** `size`: of the manual's picture, if it has one. */
  const take = async (page: Page, name: string, address: string, size?: typeof desktop): Promise<void> => {
    const save = async (path: string, viewport: typeof desktop): Promise<void> => {
      await page.setViewportSize(viewport);
      await page.goto(`${rig.url}/#/${address}`);
      await sleep(1000);
      await page.locator('main h1').waitFor();
      await page.screenshot({ path });
      for (const fault of await faultsOf(page)) faults.push(`${path}: ${fault}`);
    };
    if (size !== undefined) await save(join('docs', 'pictures', `${name}.png`), size);
    if (reviewDirectory === undefined) return;
    await save(join(reviewDirectory, `${name}.png`), { ...desktop, height: 1300 });
    await save(join(reviewDirectory, `${name}-phone.png`), { ...phone, height: 1300 });
  };

  const dora = await logIn('dora', 'developers');
  await take(dora, 'requester', '');
  await take(dora, 'plan-run', `plans/${failed}`, { ...desktop, height: 1240 });
  await take(dora, 'plan-net', `plans/${failed}/net`, desktop);
  await take(dora, 'output', `plans/${check}`, { ...desktop, height: 1140 });
  await dora.getByLabel('Search the log').fill('act');
  await dora.getByRole('button', { name: 'Next match' }).click();
  await take(dora, 'log-search', `plans/${check}`);
  await dora.goto(`${rig.url}/#/start/deploy`);
  await dora.getByLabel('version').fill('v2');
  await dora.keyboard.press('Enter');
  await dora.getByRole('alert').waitFor();
  await take(dora, 'start', 'start/deploy');

  const rose = await logIn('rose', 'staff', 'developers', 'release-managers');
  await take(rose, 'home', '', { ...desktop, height: 900 });
  await take(rose, 'flow', 'flow', { ...desktop, height: 870 });
  await take(rose, 'dashboard', 'now', desktop);
  await take(rose, 'keys', 'keys?filter=db1');
  await rose.goto(`${rig.url}/#/reruns`);
  await rose.getByText('96 would rerun').waitFor();
  await site.catchUp();
  await rose.getByText('30 reruns would have').waitFor();
  const addresses = [
    'reruns',
    'nodes',
    'nodes/web3',
    'nodes/api50',
    'futures/shared/shop/backends',
    'plans',
    'history',
    'cluster',
  ];
  for (const address of addresses) await take(rose, address.replaceAll('/', '-'), address);
  await deleteAll(rig, `plans/${check.replace('/', '/runs/')}`);
  await take(rose, 'deleted-run', `history/${check}`);
  site.workMs = 3000;
  await rig.admin.resolve('reruns/settings', { json: { mode: 'on' } }, { supersede: true });
  await rose.goto(`${rig.url}/#/reruns`);
  await rose.getByText(/\d running/).waitFor();
  await take(rose, 'reruns-on', 'reruns');
  await take(rose, 'history-reruns', 'history');
  await take(rose, 'history-search', 'history?parameter=2.4');

  const remy = await logIn('remy', 'release-managers');
  await take(remy, 'waiting', `plans/${waiting}`);
  // Navigating would close the dialog.
  await remy.goto(`${rig.url}/#/`);
  await remy.getByRole('button', { name: 'Approve…' }).click();
  await take(remy, 'approval', '', phone);
  await remy.getByRole('button', { name: 'all steps' }).click();
  await take(remy, 'approval-details', '');
} finally {
  await rig.close();
}
if (faults.length > 0) console.error(faults.join('\n'));
process.exit(faults.length > 0 ? 1 : 0);
