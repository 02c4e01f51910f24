/** Two tabs of one real browser, across a restart of the console, a second login and a logout. */
import { chromium, type Page } from 'playwright-core';
import { onTestFinished, test } from 'vitest';
import { Rig } from '../console/support/rig.ts';
import { chromiumFile } from '../support/chromium.ts';

test.skipIf(chromiumFile === undefined)('all tabs follow the last login, and end with it', async () => {
  // Without a timer that rechecks sessions.
  const rig = await Rig.start({ tls: true, files: 'dist/dashboard', watchEveryMs: 3_600_000 });
  onTestFinished(() => rig.close());
  const browser = await chromium.launch({ executablePath: chromiumFile ?? '', args: ['--no-sandbox'] });
  onTestFinished(() => browser.close());
  const context = await browser.newContext({ ignoreHTTPSErrors: true });
  context.setDefaultTimeout(100_000);
  const [first, second] = [await context.newPage(), await context.newPage()];
  const logIn = async (page: Page, name: string): Promise<void> => {
    await page.goto(await rig.link(name, ['staff']));
    await page.getByRole('button', { name: 'Log in' }).click();
  };
  const bothShow = async (text: string): Promise<void> => {
    for (const page of [first, second]) await page.getByText(text).first().waitFor();
  };

  await logIn(first, 'dora');
  await first.getByText('dora').waitFor();
  await second.goto(rig.url);
  await bothShow('Nothing needs attention');
  await rig.stopConsole();
  await bothShow('The console is not responding');
  await bothShow('The current status is unknown');
  await rig.restart();
  await bothShow('Nothing needs attention');

  await logIn(second, 'erik');
  await bothShow('erik');

  // As if another tab's login had overtaken this one's, and so had not seen its cookie.
  await context.clearCookies();
  await logIn(second, 'fred');
  await bothShow('fred');

  await second.getByRole('button', { name: 'Log out' }).click();
  await bothShow('Your session has ended');
});
