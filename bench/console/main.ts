/**
 * npm run bench -- console: a console process with TLS, on a real server with a large site, while people watch and nodes finish runs. Prints
 * each figure beside its target, and exits with 1 if one is missed.
 */
import { setMaxListeners } from 'node:events';
import { readdirSync, readFileSync, statSync } from 'node:fs';
import { join } from 'node:path';
import process from 'node:process';
import { setTimeout as sleep } from 'node:timers/promises';
import { parseArgs } from 'node:util';
import { chromium } from 'playwright-core';
import { History } from '../../src/console/history/history.ts';
import { readConsoleSettings } from '../../src/cli/configuration/console/read.ts';
import { withConsole } from '../../src/console/index.ts';
import { compilePolicies } from '../../src/protocol/scopes/index.ts';
import type { Topic } from '../../src/dashboard/models/index.ts';
import { startConsoleProcess } from '../../test/console/support/console-process.ts';
import { makeHistory } from '../../test/console/support/made-history.ts';
import { Receiver } from '../../test/console/support/receiver.ts';
import { Rig } from '../../test/console/support/rig.ts';
import type { Visitor } from '../../test/console/support/visitor.ts';
import { chromiumFile } from '../../test/support/chromium.ts';
import { firstPaintMs, openWindow } from '../dashboard/browser.ts';
import { median, percentile } from '../statistics.ts';
import { addNodes, finishRuns, nodeAt, pastRuns, runOfPlan } from './site.ts';
import { Watcher } from './watcher.ts';

const defaults = { nodes: 5000, people: 30, changes: 10, seconds: 30, days: 365, runs: 100, targets: 200 };
const { values } = parseArgs({
  options: Object.fromEntries(Object.keys(defaults).map((name) => [name, { type: 'string' } as const])),
});
const size = (name: keyof typeof defaults): number => {
  const value = Number(values[name] ?? defaults[name]);
  const least = name === 'nodes' ? 2 : name === 'changes' ? 0 : 1;
  if (!Number.isInteger(value) || value < least)
    throw new Error(`--${name} must be a whole number from ${least}`);
  return value;
};

const window = { from: 0, count: 50 };

/** `marker` and `selector`: what the page's data and the screen must have before the page counts as shown. */
const pages: readonly { name: string; topic: Topic; marker: string; address: string; selector: string }[] = [
  {
    name: 'incidents',
    topic: { kind: 'now', window },
    marker: 'failed',
    address: '#/',
    selector: '.incident',
  },
  {
    name: 'nodes',
    topic: { kind: 'nodes', filter: '', window },
    marker: 'example.com',
    address: '#/nodes',
    selector: '.long-list .row',
  },
  {
    name: 'a plan on all nodes',
    topic: { kind: 'plan-run', plan: 'release', run: runOfPlan, step: 'release', window },
    marker: 'example.com',
    address: `#/plans/release/${runOfPlan}?step=release`,
    selector: '.lane',
  },
];

/** The last three match nothing, so they read the whole year. */
const searches: readonly (readonly [what: string, person: 'viewer' | 'outsider', query: object])[] = [
  ['the newest runs', 'viewer', {}],
  ['by node', 'viewer', { node: nodeAt(0) }],
  ['by plan and person', 'viewer', { plan: 'plan7', person: 'person7' }],
  ['by node and a status that no run has', 'viewer', { node: nodeAt(0), status: 'timed_out' }],
  ['all runs hidden from the reader', 'outsider', {}],
  ['the same by node', 'outsider', { node: nodeAt(0) }],
];

const report = (what: string, value: number, unit: string, target?: number): void => {
  const isMissed = target !== undefined && !(value < target);
  if (isMissed) process.exitCode = 1;
  const verdict =
    target === undefined ? '' : `   target: under ${target} ${unit}${isMissed ? '   MISSED' : ''}`;
  console.log(`${what.padEnd(60)}${value.toFixed(0).padStart(7)} ${unit.padEnd(2)}${verdict}`.trimEnd());
};

const peakMegabytes = (pid: number | undefined): number =>
  (Number(/VmHWM:\s*(\d+)/.exec(readFileSync(`/proc/${pid}/status`, 'utf8'))?.[1]) * 1024) / 1e6;

const timed = async (work: () => Promise<unknown>): Promise<number> => {
  const startMs = performance.now();
  await work();
  return performance.now() - startMs;
};

const measureBrowser = async (rig: Rig, { cookies }: Visitor): Promise<void> => {
  const browser = await chromium.launch({ executablePath: chromiumFile ?? '', args: ['--no-sandbox'] });
  try {
    const context = await browser.newContext({
      viewport: { width: 1280, height: 800 },
      ignoreHTTPSErrors: true,
    });
    await context.addCookies([...cookies].map(([name, value]) => ({ name, value, url: rig.url })));
    for (const { name, address, selector } of pages) {
      const page = await openWindow(context, selector);
      report(`Chromium, first paint: ${name}`, await firstPaintMs(page, `${rig.url}/${address}`), 'ms', 1000);
      await page.close();
    }
  } finally {
    await browser.close();
  }
};

/** Each person opens another page every ten seconds. Returns how long each took. */
const browse = async (watchers: readonly Watcher[], signal: AbortSignal): Promise<number[]> => {
  const times: number[] = [];
  await Promise.all(
    watchers.map(async (watcher, index) => {
      await sleep((index * 10_000) / watchers.length);
      for (let turn = index + 1; !signal.aborted; turn += 1) {
        const { topic, marker } = pages[turn % pages.length] as (typeof pages)[number];
        times.push(await timed(() => watcher.show(topic, marker)));
        await sleep(10_000, undefined, { signal }).catch(() => undefined);
      }
    }),
  );
  return times;
};

const rig = await Rig.start({ tls: true, parts: [], files: 'dist/dashboard' });
const stop = new AbortController();
setMaxListeners(0, stop.signal);
try {
  await rig.stopConsole();
  console.log(
    `${size('nodes')} nodes, ${size('people')} people, ${size('changes')} finished Puppet runs per second; ` +
      `${size('days')} days of ${size('runs')} runs on ${size('targets')} nodes`,
  );
  const directory = rig.path('measured', 'history');
  await makeHistory(directory, pastRuns(size('days'), size('runs'), size('targets')));
  const bytes = readdirSync(directory).reduce((sum, file) => sum + statSync(join(directory, file)).size, 0);
  report('History on disk', bytes / 1e6, 'MB');
  const history = await History.open(directory, size('days') + 1);
  const policies = compilePolicies(
    withConsole({ realms: {}, policies: {}, bindings: [] }, readConsoleSettings(rig.settingsFile)),
  );
  for (const [what, person, query] of searches) {
    const lists = { roles: [person === 'viewer' ? 'staff' : 'developers'] };
    const scope = policies.scopeFor({ realm: 'console', name: person, lists });
    report(`History search: ${what}`, await timed(() => history.search(scope, query)), 'ms', 1000);
  }
  await history.close();
  await addNodes(rig.admin, size('nodes'));
  const receiver = await Receiver.start();
  rig.atEnd(() => receiver.close());
  const { child } = await startConsoleProcess(rig, 'measured', {
    history: { retain_days: size('days') + 1 },
    notifications: { chat: { type: 'slack', url: receiver.url } },
  });
  const changing = finishRuns(rig.admin, size('nodes'), size('changes'), stop.signal);
  const viewer = await rig.login('person0', ['staff']);
  const watchers: Watcher[] = [];
  const firstTimes: number[] = [];
  for (let index = 0; index < size('people'); index += 1) {
    const { cookie } = index === 0 ? viewer : await rig.login(`person${index}`, ['staff']);
    const { topic, marker } = pages[index % pages.length] as (typeof pages)[number];
    firstTimes.push(
      await timed(async () => {
        const watcher = await Watcher.open(rig.url, { cookie, ca: rig.ca });
        rig.atEnd(() => watcher.close());
        watchers.push(watcher);
        await watcher.show(topic, marker);
      }),
    );
  }
  report('Data of the first page after a login: median', median(firstTimes), 'ms', 1000);
  report('Data of the first page after a login: slowest', percentile(firstTimes, 1), 'ms', 1000);
  report('Peak resident memory of the console after the logins', peakMegabytes(child.pid), 'MB', 500);
  const browsing = browse(watchers, stop.signal);
  const watching = sleep(size('seconds') * 1000);
  await measureBrowser(rig, viewer);
  await watching;
  stop.abort();
  const times = await browsing;
  await changing;
  report(`Data of ${times.length} further pages: median`, median(times), 'ms', 1000);
  report(`Data of ${times.length} further pages: slowest`, percentile(times, 1), 'ms', 1000);
  report('Peak resident memory of the console', peakMegabytes(child.pid), 'MB', 500);
} finally {
  stop.abort();
  await rig.close();
}
process.exit();
