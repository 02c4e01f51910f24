/** Forgetting a node that has published values, in a browser and with the command. */
import { readFileSync, writeFileSync } from 'node:fs';
import { chromium, type Browser, type Page } from 'playwright-core';
import { afterAll, beforeAll, describe, expect, onTestFinished, test } from 'vitest';
import type { Client } from '../../src/client/index.ts';
import { chromiumFile } from '../support/chromium.ts';
import { startDashboard } from '../support/dashboard.ts';
import { ProcessCluster, run, type CommandResult } from '../support/process-cluster.ts';

let cluster: ProcessCluster;
let admin: Client;

const as = (profile: string, ...args: string[]): Promise<CommandResult> =>
  run([...args, '--profile', cluster.path(`${profile}.yaml`)], { cwd: cluster.path() });

beforeAll(async () => {
  cluster = await ProcessCluster.create({ servers: 1 });
  const policy = cluster.path('policy.yaml');
  const clerk = `  clerk: [{ allow: [list, get, delete], on: "nodes/**" }, { deny: [list], on: "nodes/*/out/**" }]\n`;
  const text = readFileSync(policy, 'utf8').replace('\npolicies:\n', `$&${clerk}`);
  writeFileSync(policy, `${text}  - { realm: agents, principal: clerk, policies: [clerk] }\n`);
  cluster.startServer(1);
  await run(['cert', 'clerk', '--dir', cluster.path()]);
  await cluster.ready();
  admin = await cluster.connect();
});
afterAll(() => cluster.close());

const retire = async (node: string): Promise<void> => {
  await admin.resolve(`nodes/${node}/relay`, {
    json: { version: '0.6.0', takes: [], variables: {}, start: 'a' },
  });
  await admin.reject(`nodes/${node}/relay/connection`, { code: 'PRODUCER_GONE', message: 'gone' });
  await admin.resolve(`nodes/${node}/out/address`, '192.0.2.2');
  await admin.resolve(`nodes/${node}/out/password`, 'secret', { sensitive: true });
};
const keysOf = async (node: string): Promise<readonly string[]> =>
  (await admin.list(`nodes/${node}/**`)).futures.map(({ key }) => key.replace(`nodes/${node}/`, ''));
const values = ['out/address', 'out/password'];
const everything = [...values, 'relay', 'relay/connection'];

test('the command refuses until the user decides, also after the records are gone', async () => {
  await Promise.all(['db1', 'db10'].map(retire));
  const refusal = {
    code: 2,
    stderr: expect.stringMatching(
      /db1\/out\/address, nodes\/db1\/out\/password: add --delete-values or --keep-values/,
    ) as string,
  };
  expect(await as('admin', 'nodes', '--forget', 'db1')).toMatchObject(refusal);
  const blind = await as('agents/clerk', 'nodes', '--forget', 'db1');
  expect([blind.code, blind.stderr]).toEqual([5, expect.stringContaining('cannot tell which values')]);
  expect(await keysOf('db1')).toEqual(everything);
  expect(await as('admin', 'nodes', '--forget', 'db1', '--keep-values')).toMatchObject({ code: 0 });
  expect(await keysOf('db1')).toEqual(values);
  expect(await as('admin', 'nodes', '--forget', 'db1')).toMatchObject(refusal);
  expect(await as('admin', 'nodes', '--forget', 'db1', '--delete-values')).toMatchObject({
    code: 0,
    stderr: 'deleted nodes/db1/out/address\ndeleted nodes/db1/out/password\n',
  });
  expect([await keysOf('db1'), await keysOf('db10')]).toEqual([[], everything]);
});

describe.skipIf(chromiumFile === undefined)('the dashboard', () => {
  let browser: Browser;
  beforeAll(async () => {
    browser = await chromium.launch({ executablePath: chromiumFile ?? '', args: ['--no-sandbox'] });
  });
  afterAll(() => browser.close());

  const open = async (profile: string, path: string): Promise<Page> => {
    const dashboard = await startDashboard(cluster.path(`${profile}.yaml`));
    const page = await browser.newPage();
    onTestFinished(async () => {
      await page.close();
      await dashboard.stop();
    });
    await page.goto(`${dashboard.link}/${path}`);
    return page;
  };

  test.each([
    ['delete', 'web1', []],
    ['keep', 'web2', values],
  ])('names the values, and offers to %s them', async (choice, node, left) => {
    await retire(node);
    const page = await open('admin', `nodes/${node}`);
    const dialog = page.getByRole('dialog');
    const status = (): Promise<string> => dialog.getByRole('status').innerText();
    await page.getByRole('button', { name: `Forget ${node}` }).click();
    await dialog.getByRole('button', { name: `Forget ${node}` }).click();
    await expect.poll(status).toContain(`nodes/${node}/out/address, nodes/${node}/out/password`);
    expect(await keysOf(node)).toEqual(everything);
    await dialog.getByRole('button', { name: `${choice} and forget` }).click();
    await expect
      .poll(() => dialog.locator('code').innerText())
      .toContain(`--forget ${node} --${choice}-values`);
    await dialog.getByRole('button', { name: `${choice} and forget` }).click();
    await expect.poll(status).toContain(`of ${node} were deleted`);
    expect(await keysOf(node)).toEqual(left);
  });

  test('shows a viewer the state of a value that it may not read', async () => {
    await retire('web3');
    expect(await as('admin', 'user', 'add', 'bob', '--role', 'viewer')).toMatchObject({ code: 0 });
    const page = await open('bob', 'futures/nodes/web3/out/password');
    await expect.poll(() => page.locator('main').innerText()).toContain('The value is sensitive');
  });
});
