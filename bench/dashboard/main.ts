/**
 * npm run bench -- dashboard: the dashboard of a huge site in a real browser. Prints how soon each page is there, and how smoothly it is
 * drawn while a hundred nodes a second end a run. The store answers at once, so these are the figures of the dashboard alone.
 */
import { resolve } from 'node:path';
import process from 'node:process';
import { chromium, type BrowserContext, type Page } from 'playwright-core';
import { ClusterSource } from '../../src/dashboard/server/cluster-source.ts';
import { startServer } from '../../src/dashboard/server/server.ts';
import { HugeStore, runOfPlan } from '../../test/dashboard/support/huge-store.ts';
import { chromiumFile } from '../../test/support/chromium.ts';
import { percentile } from '../statistics.ts';
import { firstPaintMs, openWindow, watchDrawing } from './browser.ts';

const changesPerSecond = 100;
const measureMs = 3000;

/** Each page, and what must be on the screen before it counts as there. */
const pages = [
  { name: 'Wrong now', address: '#/', selector: '.incident' },
  { name: 'Waits', address: '#/waits', selector: '.entry' },
  { name: 'Nodes', address: '#/nodes', selector: '.long-list .row' },
  { name: 'A plan on all nodes', address: `#/plans/release/${runOfPlan}?step=release`, selector: '.lane' },
] as const;

/** `work`: the processor time of browser and dashboard until the first paint. On a busy machine it says more than the time itself. */
const columns = [
  'first paint',
  'work',
  'frames/s',
  'longest',
  'scrolling',
  'longest',
  'elements',
  'received',
];
const printRow = (name: string, values: readonly string[]): void =>
  console.log(name.padEnd(22) + values.map((value) => value.padStart(12)).join(''));

const ms = (value: number): string => `${value.toFixed(0)} ms`;

const processorMs = async (): Promise<number> => {
  const { processInfo } = await devTools.send('SystemInfo.getProcessInfo');
  const { user, system } = process.cpuUsage();
  return processInfo.reduce((sum, { cpuTime }) => sum + cpuTime * 1000, (user + system) / 1000);
};

const paint = async (page: Page, address: string): Promise<string[]> => {
  const beforeMs = await processorMs();
  const paintMs = await firstPaintMs(page, address);
  return [ms(paintMs), ms((await processorMs()) - beforeMs)];
};

const measure = async (context: BrowserContext, address: string, selector: string): Promise<string[]> => {
  const page = await openWindow(context, selector);
  const figures = await paint(page, address);
  let last;
  for (const scrolling of [false, true]) {
    last = await watchDrawing(page, measureMs, scrolling);
    const sumMs = last.framesMs.reduce((sum, frameMs) => sum + frameMs, 0);
    figures.push(((last.framesMs.length * 1000) / sumMs).toFixed(0), ms(percentile(last.framesMs, 1)));
  }
  await page.close();
  const { elements = 0, bytesReceived = 0 } = last ?? {};
  return [...figures, String(elements), `${(bytesReceived / measureMs).toFixed(1)} kB/s`];
};

const store = new HugeStore();
const browser = await chromium.launch({ executablePath: chromiumFile ?? '', args: ['--no-sandbox'] });
const devTools = await browser.newBrowserCDPSession();
const context = await browser.newContext({ viewport: { width: 1280, height: 800 } });
const first = await openWindow(context, pages[0].selector);
const source = new ClusterSource({ commandOptions: [], connect: (changed) => store.connect(changed) });
const files = resolve('dist', 'dashboard');
const server = await startServer({ source, port: 0, advice: '', restart: () => '', files });
let change = 0;
const changes = setInterval(() => store.endRun(change++), 1000 / changesPerSecond);
try {
  console.log(
    `${store.nodes} nodes, ${store.size} futures, ${store.waiting} stuck waits, ${changesPerSecond} changes/s`,
  );
  printRow('', columns);
  printRow('Right after the start', await paint(first, server.newLink()));
  await first.close();
  const begun = { ms: performance.now(), processor: process.cpuUsage() };
  for (const { name, address, selector } of pages)
    printRow(name, await measure(context, `http://127.0.0.1:${server.port}/${address}`, selector));
  const { user, system } = process.cpuUsage(begun.processor);
  const share = (user + system) / 1000 / (performance.now() - begun.ms);
  console.log(`The dashboard's server takes ${(share * 100).toFixed(0)} % of a processor.`);
} finally {
  clearInterval(changes);
  await browser.close();
  await server.close();
  await source.close();
}
process.exit(0);
