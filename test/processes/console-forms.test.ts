/** What a user enters into the console's forms, and has seen there, is what runs. In a real browser. */
import { chromium, type Browser, type Page } from 'playwright-core';
import { afterAll, beforeAll, describe, expect, test } from 'vitest';
import { connect, loadProfile } from '../../src/client/index.ts';
import {
  listPlanRuns,
  startPublished,
  listTurns,
  withdrawPlan,
} from '../../src/orchestration/operations/index.ts';
import { turnAtWorkKey, turnGrantedKey } from '../../src/protocol/keys/index.ts';
import { Rig, rigRoles } from '../console/support/rig.ts';
import { faultsOf } from '../support/accessibility.ts';
import { chromiumFile } from '../support/chromium.ts';
import { TlsBalancer } from '../support/tls-balancer.ts';

const planFor = (targets: string, colours = "'blue', 'green'"): string => `
parameters:
  key: { type: String, default: none }
  users: { type: 'Array[String]', default: [root] }
  colour: { type: "Enum[${colours}]", default: blue }
steps:
  - { name: web, targets: '${targets}', apply: { shop: { key: $key, users: $users, colour: $colour } } }`;
const pem = '-----BEGIN KEY-----\nc2VjcmV0\n-----END KEY-----\n';

describe.skipIf(chromiumFile === undefined)('the forms', () => {
  let rig: Rig;
  let browser: Browser;
  let page: Page;

  const press = (name: string): Promise<void> => page.getByRole('button', { name, exact: true }).click();
  const shows = (text: string): Promise<void> =>
    expect.poll(() => page.locator('body').innerText()).toContain(text);
  const logIn = async (): Promise<void> => {
    await page.goto(await rig.link('dora', ['operators']));
    await press('Log in');
    await page.getByRole('link', { name: 'Plans', exact: true }).first().waitFor();
  };
  const openForm = async (plan: string, text: string): Promise<void> => {
    await rig.publish(plan, text);
    await page.goto(`${rig.url}/#/start/${plan}`);
    await shows(`Start ${plan}`);
  };
  const runsOf = (plan: string) => listPlanRuns(rig.adminContext(), plan);
  /** The parameters that the node is told to apply. */
  const arrivedAt = async (node: string, plan: string): Promise<unknown> => {
    await expect.poll(() => runsOf(plan)).toMatchObject([{ outcome: 'ok' }]);
    const run = (await runsOf(plan))[0]?.run ?? '';
    const order = await rig.admin.get(`nodes/${node}/orders/${run}/web.1`);
    return JSON.parse(new TextDecoder().decode(order?.value)).work.sections[0].parameters;
  };

  beforeAll(async () => {
    const start = ['paste', 'replaced', 'raced', 'grown', 'retried', 'left', 'drained', 'behind'];
    const roles = { ...rigRoles, operators: { view: true, turns: true, start } };
    rig = await Rig.start({ tls: true, files: 'dist/dashboard', settings: async () => ({ roles }) });
    await rig.node('web1');
    await rig.node('web2');
    browser = await chromium.launch({ executablePath: chromiumFile ?? '', args: ['--no-sandbox'] });
    const permissions = ['clipboard-read', 'clipboard-write'];
    page = await (await browser.newContext({ ignoreHTTPSErrors: true, permissions })).newPage();
    page.setDefaultTimeout(100_000);
    await logIn();
  });
  afterAll(async () => {
    await browser.close();
    await rig.close();
  });

  test('send pasted line breaks and a JSON list as they are, and show them again after Back', async () => {
    await openForm('paste', planFor('web1'));
    await page.locator('#field-key').focus();
    await page.evaluate(`navigator.clipboard.writeText(${JSON.stringify(pem)})`);
    await page.keyboard.press('ControlOrMeta+V');
    await shows('3 lines, and ends with a line break');
    await page.getByLabel('users').fill("['alice', 'bob']");
    await press('Start');
    await shows('Enter one item per line, or a JSON list');
    expect(await faultsOf(page)).toEqual([]);
    await page.getByLabel('users').fill('["alice","bob"]');
    await press('Start');
    expect(await arrivedAt('web1', 'paste')).toEqual({ key: pem, users: ['alice', 'bob'], colour: 'blue' });
    await page.waitForURL(/#\/plans\/paste\//);
    await page.goBack();
    await shows('The values are those of run');
    expect(await page.locator('#field-key').inputValue()).toBe(pem);
  });

  test('ask again if the plan was replaced after the preview, even under the same version number', async () => {
    await openForm('replaced', planFor('web1'));
    await page.getByLabel('colour').selectOption({ label: 'green' });
    await press('Preview');
    await shows('Preview: 1 node');
    await withdrawPlan(rig.adminContext(), 'replaced');
    await rig.publish('replaced', planFor('web*', "'green', 'blue'"));
    await press('Start');
    await shows('has been published again');
    expect(await runsOf('replaced')).toEqual([]);
    await press('Start');
    expect(await arrivedAt('web2', 'replaced')).toMatchObject({ colour: 'green' });
    await page.waitForURL(/#\/plans\//);
  });

  test('start nothing if the plan is replaced while the request is on its way', async () => {
    await openForm('raced', planFor('web1'));
    await page.route(
      '**/runs',
      async (route) => {
        await rig.publish('raced', planFor('web*'));
        await route.continue();
      },
      { times: 1 },
    );
    await press('Start');
    await shows('now shows version 2');
    expect(await runsOf('raced')).toEqual([]);
  });

  test('find the run whose response was lost, although the plan has been replaced since', async () => {
    await openForm('retried', planFor('web1'));
    await page.route(
      '**/runs',
      async (route) => {
        await route.fetch();
        await route.abort();
      },
      { times: 1 },
    );
    await press('Start');
    await shows('no response');
    await rig.publish('retried', planFor('web*'));
    await press('Start');
    await page.waitForURL(/#\/plans\/retried\//);
    expect(await runsOf('retried')).toHaveLength(1);
  });

  test('ask again if the plan has more targets than in the preview', async () => {
    await openForm('grown', planFor('web*'));
    await press('Preview');
    await shows('Preview: 2 nodes');
    await rig.node('web3');
    await press('Start');
    await shows('The targets have changed');
    await shows('Preview: 3 nodes');
    expect(await runsOf('grown')).toEqual([]);
  });

  test('start a run that waits for another plan, and links to it', async () => {
    const record = { version: '1', takes: ['apply'], variables: {}, start: '1' };
    await rig.admin.resolve('nodes/silent1/relay', { json: record });
    const text = 'lockstep: true\nsteps: [{ name: db, targets: silent1, apply: shop, concurrency: 1 }]';
    await rig.publish('ahead', text);
    const first = await startPublished(rig.adminContext(), { plan: 'ahead' });
    await openForm('behind', text);
    await press('Start');
    await page.waitForURL(/#\/plans\/behind\//);
    await shows('Waits for');
    await page.getByRole('link', { name: first.run, exact: true }).click();
    await page.waitForURL(/#\/plans\/ahead\//);
  });

  test('keep entries after Back, and name those that a new login has discarded, without storing them', async () => {
    await openForm('left', planFor('web1'));
    await page.locator('#field-key').fill('hunter2');
    await page.getByRole('link', { name: 'Nodes', exact: true }).first().click();
    await page.locator('#field-key').waitFor({ state: 'detached' });
    await page.goBack();
    await shows('still has your earlier entries: key');
    expect(await page.locator('#field-key').inputValue()).toBe('hunter2');
    const stored =
      'JSON.stringify([localStorage, sessionStorage, history.state, location.href, document.cookie])';
    expect(await page.evaluate(stored)).not.toContain('hunter2');

    await page.evaluate("void fetch('/auth/logout', { method: 'POST', referrerPolicy: 'same-origin' })");
    await page.waitForURL(/\/login/);
    await logIn();
    await page.goto(`${rig.url}/#/start/left`);
    await shows('Enter them again: key');
  });

  test('show an offline holder of a turn as the command does, and keep the reason for its release', async () => {
    await rig.node('db1');
    const profile = loadProfile(rig.path('agents', 'db1.yaml'));
    const network = await TlsBalancer.start();
    network.ports = profile.endpoints.map((endpoint) => Number(new URL(endpoint).port));
    const link = connect({
      ...profile,
      endpoints: [network.endpoint],
      sessionGraceMs: 600_000,
    });
    rig.atEnd(() => link.close());
    await link.resolve(turnGrantedKey('db1', 'galera'), 'granted');
    await link.declare(turnAtWorkKey('db1', 'galera'));
    await page.goto(`${rig.url}/#/turns`);
    await shows('has its turn');
    network.close();
    await expect
      .poll(() => listTurns(rig.adminContext()))
      .toMatchObject([{ status: 'keeps its turn', detail: 'it is offline' }]);
    await shows('keeps its turn');
    await shows('it is offline');

    await press('Release the turn on db1…');
    await page.getByLabel('Reason').fill('it is gone:\nthe disk failed');
    await page.goBack();
    await page.getByRole('dialog').waitFor({ state: 'detached' });
    await page.goForward();
    await press('Release the turn on db1…');
    expect(await page.getByLabel('Reason').inputValue()).toBe('it is gone:\nthe disk failed');
    await press('Release the turn on db1');
    await shows('Released turn galera');
  });
});
