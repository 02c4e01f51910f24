/** Commands and scripts on nodes, as somebody types them, with real relays. */
import { spawn } from 'node:child_process';
import { once } from 'node:events';
import { appendFileSync, existsSync, readFileSync, writeFileSync } from 'node:fs';
import process from 'node:process';
import { setTimeout as sleep } from 'node:timers/promises';
import { chromium } from 'playwright-core';
import { afterAll, beforeAll, expect, onTestFinished, test } from 'vitest';
import type { Client } from '../../src/client/index.ts';
import { faultsOf } from '../support/accessibility.ts';
import { chromiumFile } from '../support/chromium.ts';
import { startDashboard } from '../support/dashboard.ts';
import { command as program, ProcessCluster, run } from '../support/process-cluster.ts';
import { PuppetAgents } from '../support/puppet-agents.ts';

let cluster: ProcessCluster;
let agents: PuppetAgents;
let client: Client;

beforeAll(async () => {
  cluster = await ProcessCluster.create({ servers: 1 });
  cluster.startServer(1);
  await cluster.ready();
  agents = new PuppetAgents(cluster);
  client = await cluster.connect();
  for (const node of ['web1', 'web2']) {
    await agents.add(node);
    await agents.stopRelay(node);
    appendFileSync(cluster.path('agents', `${node}.yaml`), 'orders: { take: [command, script] }\n');
    agents.startRelay(node);
  }
  const taking = async (): Promise<number> => {
    const { futures } = await client.list('nodes/*/relay', { values: true });
    return futures.filter(({ value }) => Buffer.from(value ?? []).includes('"takes":["command"')).length;
  };
  // Their first relays took no orders, and said so.
  while ((await taking()) < 2) await sleep(50);
});

afterAll(async () => {
  await client?.close();
  await agents?.close();
  await cluster?.close();
});

const futurestore = (...line: readonly string[]) =>
  run([...line, '--profile', cluster.path('admin.yaml')], { cwd: cluster.path() });

/** How output is read from relays without streams. */
const outputRequests = async (): Promise<readonly string[]> =>
  (await client.list('nodes/*/orders/*/*/result')).futures.flatMap(({ key }) =>
    key.includes('~') ? key : [],
  );

test('what a command prints is shown while it runs, and nothing of it is written to the store', async () => {
  const go = cluster.path('go');
  const command = `echo begun; until [ -e ${go} ]; do sleep 0.1; done; echo done`;
  // Otherwise the nodes would do nothing else.
  onTestFinished(() => writeFileSync(go, ''));
  const line = [
    'command',
    'run',
    command,
    '--nodes',
    'web*',
    '--follow',
    '--profile',
    cluster.path('admin.yaml'),
  ];
  const child = spawn(process.execPath, [program, ...line]);
  const ended = once(child, 'close');
  let stdout = '';
  child.stdout.on('data', (chunk: Buffer) => (stdout += chunk.toString()));
  await expect.poll(() => stdout.match(/^web\d: begun$/gm)?.length).toBe(2);
  expect(await outputRequests()).toEqual([]);
  writeFileSync(go, '');
  expect(await ended).toEqual([0, null]);
  for (const node of ['web1', 'web2'])
    expect(stdout.split('\n').filter((line) => line.startsWith(node))).toEqual([
      `${node}: begun`,
      `${node}: done`,
    ]);
  const id = /\(run (\S+)\) succeeded/.exec(stdout)?.[1] ?? '';
  expect((await futurestore('output', id, 'web2')).stdout).toBe('begun\ndone\n');
});

test.skipIf(chromiumFile === undefined)(
  'a page shows what a command prints while it runs, and writes nothing to the store for that',
  async () => {
    const dashboard = await startDashboard(cluster.path('admin.yaml'));
    onTestFinished(() => void dashboard.stop());
    const browser = await chromium.launch({ executablePath: chromiumFile ?? '', args: ['--no-sandbox'] });
    onTestFinished(() => browser.close());
    const page = await browser.newPage();
    await page.goto(dashboard.link);
    const go = cluster.path('go-on');
    // Otherwise the nodes would do nothing else.
    onTestFinished(() => writeFileSync(go, ''));
    const command = `echo '<b>begun</b>'; until [ -e ${go} ]; do sleep 0.1; done; echo done`;
    const ended = futurestore('command', 'run', command, '--nodes', 'web*');
    await page.goto(new URL('/#/plans', dashboard.link).href);
    await page.locator('.long-list .row', { hasText: 'running' }).getByRole('link').click();
    const printed = () => page.locator('.printed').allInnerTexts();
    const shown = (text: string): Promise<void> =>
      expect
        .poll(async () => (await printed()).map((one) => one.replace(/\s+/g, ' ').trim()))
        .toEqual([text]);
    await expect
      .poll(printed)
      .toEqual([1, 2].map((n) => expect.stringMatching(`web${n}\\s+<b>begun</b>\\s*$`)));
    expect(await outputRequests()).toEqual([]);
    await page.goto(new URL('/#/nodes/web2', dashboard.link).href);
    await shown('<b>begun</b>');
    await page.goto(new URL('/#/', dashboard.link).href);
    writeFileSync(go, '');
    expect((await ended).code).toBe(0);
    await page.goBack();
    await shown('<b>begun</b> done');
    await page.goBack();
    await shown('changed on web1 and web2 <b>begun</b> done');
    await page.getByLabel('Search the log').fill('DONE');
    await expect
      .poll(() => page.locator('.log-line[data-number="2"] mark').allInnerTexts())
      .toEqual(['done']);
    await page.getByLabel('Node in step').fill('web2');
    await shown('changed on web2 <b>begun</b> done');
    expect(await faultsOf(page)).toEqual([]);
  },
);

test('a script of this machine runs on the nodes, with equal outputs together', async () => {
  writeFileSync(cluster.path('greet.sh'), '#!/bin/bash\nprintf "%s\\n" "${@@Q}"\n');
  const { code, stdout } = await futurestore('script', 'run', 'greet.sh', 'a b', '$x', '--nodes', '*');
  expect([code, stdout.split('\n').slice(0, 3)]).toEqual([0, ['web1, web2:', "  'a b'", "  '$x'"]]);
});

test('a script from Windows runs, and one whose interpreter is missing says so', async () => {
  writeFileSync(cluster.path('windows.sh'), '\uFEFF#!/bin/sh\r\necho hello\r\n', 'utf16le');
  expect((await futurestore('script', 'run', 'windows.sh', '--nodes', 'web1')).stdout).toMatch(
    /^web1: hello$/m,
  );
  writeFileSync(cluster.path('typo.py'), '#!/usr/bin/pyhton\n');
  expect((await futurestore('script', 'run', 'typo.py', '--nodes', 'web1')).stdout).toContain(
    'the first line of typo.py specifies the interpreter /usr/bin/pyhton, which is not installed on this node',
  );
});

test('a command that is killed with its process is lost, and not run again', async () => {
  const begun = cluster.path('begun');
  const command = `echo $PPID >> ${begun}; sleep 60`;
  const ended = futurestore('command', 'run', command, '--nodes', 'web1');
  await expect.poll(() => existsSync(begun) && readFileSync(begun, 'utf8')).toMatch(/^\d+\n$/);
  process.kill(Number(readFileSync(begun, 'utf8')), 'SIGKILL');
  const { code, stdout } = await ended;
  expect([code, stdout]).toEqual([3, expect.stringMatching(/^web1 lost: the process .* died/)]);
  expect(readFileSync(begun, 'utf8').trim().split('\n')).toHaveLength(1);
});

test('output has all of an earlier step while a later one of the same node says nothing', async () => {
  const go = cluster.path('go-later');
  onTestFinished(() => writeFileSync(go, ''));
  const steps = [
    { name: 'long', command: 'seq 30000', targets: 'web1' },
    { name: 'quiet', command: `touch ${go}.begun; until [ -e ${go} ]; do sleep 0.1; done`, targets: 'web1' },
  ];
  writeFileSync(cluster.path('two.yaml'), JSON.stringify({ steps }));
  await futurestore('plan', 'run', 'two.yaml', '--no-wait');
  await expect.poll(() => existsSync(`${go}.begun`)).toBe(true);
  const { code, stdout } = await futurestore('output', 'two', '--timeout', '8s');
  expect([code, stdout.slice(-12)]).toEqual([4, '29999\n30000\n']);
  const following = futurestore('output', 'two', '--follow', '--json');
  const soFar = await futurestore('output', 'two');
  expect([soFar.code, soFar.stdout.slice(-6), soFar.stderr]).toEqual([
    0,
    '30000\n',
    expect.stringContaining('still running on web1'),
  ]);
  writeFileSync(go, '');
  expect(JSON.parse((await following).stdout)).toMatchObject({
    outputs: [
      {
        step: 'long',
        node: 'web1',
        text: expect.stringMatching(/^1\n[^]*30000\n$/) as string,
        isComplete: true,
      },
      { step: 'quiet', text: '', isComplete: true },
    ],
  });
});

// Last, because it stops a relay.
test('output prints what the other nodes keep if one is away, and does not succeed', async () => {
  const { stdout } = await futurestore('command', 'run', 'echo kept', '--nodes', 'web*');
  const id = /\(run (\S+)\) succeeded/.exec(stdout)?.[1] ?? '';
  await agents.stopRelay('web1');
  expect(await futurestore('output', id, '--timeout', '8s')).toEqual({
    code: 4,
    stdout: '==> web2, step command <==\nkept\n',
    stderr: expect.stringContaining('the output of web1 is missing: no response within 8s') as string,
  });
});
