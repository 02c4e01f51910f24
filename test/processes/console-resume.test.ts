/** Resuming an old deployment through the console, in a real browser and over the API. */
import { chromium, type Browser, type Page } from 'playwright-core';
import { afterAll, beforeAll, describe, expect, test } from 'vitest';
import { listPlanRuns, startPublished } from '../../src/orchestration/operations/index.ts';
import { planResultKey } from '../../src/protocol/keys/index.ts';
import { Api } from '../console/support/api.ts';
import { Rig } from '../console/support/rig.ts';
import { faultsOf } from '../support/accessibility.ts';
import { chromiumFile } from '../support/chromium.ts';
import type { PlayedNode } from '../support/played-node.ts';

const deploy = `
lockstep: true
parameters: { version: { type: 'Integer[1, 99]' } }
steps:
  - { name: first, targets: web1, apply: { shop: { version: $version } } }
  - { name: second, targets: web2, apply: { shop: { version: $version } } }
  - { name: undo, targets: web1, apply: old_shop, when: first.failed }
  - { name: report, targets: web1, apply: report, when: second.changed }`;

describe.skipIf(chromiumFile === undefined)('a failed deployment', () => {
  let rig: Rig;
  let browser: Browser;
  let web2: PlayedNode;

  beforeAll(async () => {
    rig = await Rig.start({ tls: true, files: 'dist/dashboard' });
    await rig.node('web1');
    web2 = await rig.node('web2');
    await rig.publish('deploy', deploy);
    browser = await chromium.launch({ executablePath: chromiumFile ?? '', args: ['--no-sandbox'] });
  });
  afterAll(async () => {
    await browser.close();
    await rig.close();
  });

  const deployed = async (version: number, fails?: string): Promise<string> => {
    web2.fails = fails;
    const { run } = await startPublished(rig.adminContext(), { plan: 'deploy', parameters: { version } });
    await rig.admin.await(planResultKey('deploy', run));
    web2.fails = undefined;
    return run;
  };
  const press = (page: Page, name: string): Promise<void> =>
    page.getByRole('button', { name, exact: true }).click();
  const openDialog = async (run: string): Promise<Page> => {
    const page = await (await browser.newContext({ ignoreHTTPSErrors: true })).newPage();
    page.setDefaultTimeout(100_000);
    await page.goto(await rig.link('dora', ['developers', 'staff']));
    await press(page, 'Log in');
    await page.getByRole('link', { name: 'Plans', exact: true }).first().waitFor();
    await page.goto(`${rig.url}/#/plans/deploy/${run}`);
    await press(page, 'Resume…');
    return page;
  };
  const confirmAndFinish = async (page: Page, old: string): Promise<void> => {
    await press(page, 'Resume');
    await page.getByRole('dialog').waitFor({ state: 'detached' });
    await expect.poll(() => page.url()).not.toContain(old);
    await expect.poll(async () => (await listPlanRuns(rig.adminContext()))[0]?.outcome).toBe('ok');
  };

  test('shows only the remaining work with its conditions, before it is resumed', async () => {
    const old = await deployed(1, 'it broke');
    const page = await openDialog(old);
    const dialog = page.getByRole('dialog');
    expect(await dialog.locator('.work li').allInnerTexts()).toEqual([
      expect.stringMatching(/^second, web2: apply shop/),
      'report, web1 (if second is changed): apply report',
    ]);
    expect(await faultsOf(page)).toEqual([]);
    await confirmAndFinish(page, old);
  });

  test('that is resumed over the API stops for a newer run, also after several attempts', async () => {
    const api = await Api.of(rig.visitor());
    const dora = await rig.login('dora', ['developers', 'staff']);
    let run = await deployed(5, 'it broke');
    const newer = await deployed(6);
    for (let attempt = 0; attempt < 3; attempt += 1) {
      const { json } = await api.call(dora, `POST /runs/${run}/resume`, {});
      await rig.admin.await(planResultKey('deploy', json.run));
      expect((await api.call(dora, `GET /runs/${json.run}`)).json).toMatchObject({
        resumes: run,
        cause: expect.stringContaining(`the newer run ${newer} has already worked on web1, web2`),
      });
      ({ run } = json);
    }
  });
});
