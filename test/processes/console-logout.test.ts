/** Logging out in a real browser, with a real identity provider that still knows the person. */
import { chromium, type Page } from 'playwright-core';
import { expect, onTestFinished, test } from 'vitest';
import { hasLemonLdap, startLemonLdap } from '../console/support/lemonldap.ts';
import { Rig, rigRoles } from '../console/support/rig.ts';
import { faultsOf } from '../support/accessibility.ts';
import { chromiumFile } from '../support/chromium.ts';

test.skipIf(chromiumFile === undefined || !hasLemonLdap)(
  'after a logout, neither of two tabs logs in again until somebody asks',
  async () => {
    let issuer = '';
    const settings = async (rig: Rig): Promise<object> => {
      const oidc = (await startLemonLdap(rig)).settings('plain');
      ({ issuer } = oidc as { issuer: string });
      return { roles: rigRoles, oidc };
    };
    const rig = await Rig.start({ tls: true, files: 'dist/dashboard', watchEveryMs: 100, settings });
    onTestFinished(() => rig.close());
    const browser = await chromium.launch({ executablePath: chromiumFile ?? '', args: ['--no-sandbox'] });
    onTestFinished(() => browser.close());
    const context = await browser.newContext({ ignoreHTTPSErrors: true });
    context.setDefaultTimeout(100_000);
    const [first, second] = [await context.newPage(), await context.newPage()];
    const logOutButton = (page: Page) => page.getByRole('button', { name: 'Log out' });
    const status = async (): Promise<number> =>
      (await context.request.get(`${rig.url}/api/v1/plans`)).status();

    await first.goto(rig.url);
    await first.locator('[name=user]').fill('dwho');
    await first.locator('[name=password]').fill('dwho');
    await first.locator('[name=password]').press('Enter');
    await logOutButton(first).waitFor();
    await second.goto(`${rig.url}/#/plans`);
    await second.getByRole('link', { name: 'dwho', exact: true }).waitFor();

    const providerRequests: string[] = [];
    context.on('request', (request) => {
      if (request.url().startsWith(issuer)) providerRequests.push(request.url());
    });
    await logOutButton(first).click();
    for (const page of [first, second]) await page.getByText('at the identity provider remains').waitFor();
    await second.reload();
    expect(await faultsOf(second)).toEqual([]);
    expect([await status(), providerRequests]).toEqual([401, []]);

    // The provider asks nothing, and the tab returns to its page.
    await second.getByRole('link', { name: 'Log in with single sign-on' }).click();
    await logOutButton(second).waitFor();
    expect([await status(), second.url()]).toEqual([200, `${rig.url}/#/plans`]);

    providerRequests.length = 0;
    await first.getByRole('link', { name: 'Use another account' }).click();
    await expect.poll(() => providerRequests[0]).toContain('prompt=login');
  },
);
