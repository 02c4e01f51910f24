/** What only the page does with an incident: its main button, and the dialogs for notes. */
import { chromium } from 'playwright-core';
import { expect, onTestFinished, test } from 'vitest';
import { connectionKey } from '../../src/orchestration/waits/index.ts';
import { chromiumFile } from '../support/chromium.ts';
import { startDashboard } from '../support/dashboard.ts';
import { playNode } from '../support/played-node.ts';
import { ProcessCluster, run } from '../support/process-cluster.ts';

test.skipIf(chromiumFile === undefined)(
  'an offline node is claimed, and gets a note afterwards',
  async () => {
    const cluster = await ProcessCluster.create();
    onTestFinished(() => cluster.close());
    for (const id of cluster.ids) cluster.startServer(id);
    await run(['cert', 'web1', '--dir', cluster.path()]);
    await cluster.ready();
    const { client } = await playNode(cluster, 'web1');
    await client.declare(connectionKey('web1'));
    await client.close();
    const dashboard = await startDashboard(cluster.path('admin.yaml'));
    onTestFinished(async () => void (await dashboard.stop()));
    const browser = await chromium.launch({ executablePath: chromiumFile ?? '', args: ['--no-sandbox'] });
    onTestFinished(() => browser.close());
    const page = await browser.newPage();
    await page.goto(dashboard.link);

    expect(await page.getByRole('button', { name: 'Forget web1…' }).getAttribute('class')).toBeNull();

    const dialog = page.getByRole('dialog');
    const submit = async (text: string, answer: string): Promise<void> => {
      await dialog.getByRole('textbox').fill(text);
      await dialog.locator('button[type=submit]').click();
      await dialog.getByText(answer).waitFor();
    };
    await page.locator('article.incident summary').click();
    await page.getByRole('button', { name: 'I’m on it…' }).click();
    await submit('', 'Your note is visible');
    await dialog.getByRole('button', { name: 'Close' }).click();
    await page.getByRole('button', { name: 'Add a note…' }).click();
    await submit('x'.repeat(529), 'the limit is 500');
    await submit('a new disk comes at 9', 'Your note is visible');
    await expect
      .poll(() => page.locator('.notes').innerText())
      .toMatch(/admin is on it .*: a new disk comes at 9/);
  },
);
