/** The page of a huge site in a browser. Counts what is drawn, because times say little on a busy machine. */
import { resolve } from 'node:path';
import { chromium, type Browser, type Page } from 'playwright-core';
import { afterAll, beforeAll, describe, expect, test } from 'vitest';
import { ClusterSource } from '../../src/dashboard/server/cluster-source.ts';
import { startServer, type DashboardServer } from '../../src/dashboard/server/server.ts';
import { HugeStore } from '../dashboard/support/huge-store.ts';
import { chromiumFile } from '../support/chromium.ts';

const rowsMax = 100;

describe.skipIf(chromiumFile === undefined)('a list of 10,000 nodes', () => {
  const store = new HugeStore();
  let source: ClusterSource;
  let server: DashboardServer;
  let browser: Browser;
  let page: Page;

  beforeAll(async () => {
    source = new ClusterSource({ commandOptions: [], connect: (changed) => store.connect(changed) });
    server = await startServer({
      source,
      port: 0,
      advice: '',
      restart: () => '',
      files: resolve('dist', 'dashboard'),
    });
    browser = await chromium.launch({ executablePath: chromiumFile ?? '', args: ['--no-sandbox'] });
    page = await browser.newPage();
    await page.goto(`${server.newLink()}/nodes`);
  });
  afterAll(async () => {
    await browser?.close();
    await server?.close();
    await source?.close();
  });

  const placeOf = async (row: 'first' | 'last'): Promise<number> =>
    Number(await page.locator('.long-list > .row')[row]().getAttribute('aria-rowindex')) - 1;

  test('needs few files', async () => {
    expect(await page.evaluate(`performance.getEntriesByType('resource').length`)).toBeLessThan(12);
  });

  test('is drawn as far as it is seen, wherever that is', async () => {
    await expect.poll(() => page.locator('h1').innerText()).toBe('10,000 nodes');
    expect(await page.locator('.row').count()).toBeLessThan(rowsMax);
    await page.evaluate('scrollTo(0, document.body.scrollHeight / 2)');
    await expect.poll(() => placeOf('first')).toBeGreaterThan(4000);
    expect(await placeOf('last')).toBeLessThan(6000);
    expect(await page.locator('.row').count()).toBeLessThan(rowsMax);
  });

  test('is not drawn again when other nodes have changed', async () => {
    await page.evaluate('scrollTo(0, 0)');
    await expect.poll(() => placeOf('first')).toBe(1);
    await page.evaluate(`
      globalThis.drawn = 0;
      new MutationObserver((changes) => (drawn += changes.length)).observe(
        document.querySelector('.long-list'),
        { subtree: true, childList: true, attributes: true },
      );
    `);
    const counts = page.locator('.counts');
    const before = await counts.innerText();
    for (let change = 0; change < 1000; change += 1) store.endRun(change);
    await expect.poll(() => counts.innerText()).not.toBe(before);
    expect(await page.evaluate('drawn')).toBeLessThan(rowsMax);
  });
});
