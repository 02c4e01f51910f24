/** What an operator does on the dashboard, and with the commands that it shows: on a real cluster, with nodes that only say how work ended. */
import { execFile } from 'node:child_process';
import { mkdirSync, readFileSync, writeFileSync } from 'node:fs';
import { delimiter } from 'node:path';
import { chromium, type Browser, type Page } from 'playwright-core';
import { afterAll, beforeAll, describe, expect, onTestFinished, test } from 'vitest';
import { chromiumFile } from '../support/chromium.ts';
import { startDashboard, type RunningDashboard } from '../support/dashboard.ts';
import { playNode, type PlayedNode } from '../support/played-node.ts';
import { command, ProcessCluster, run, type CommandResult } from '../support/process-cluster.ts';

const nodes = ['web1', 'web2'] as const;
const plan = `
steps:
  - name: web
    apply: profile::shop
    targets: [web1, web2]
  - name: announce
    approve: Send the customers to the new version?
`;

/** Sees the nodes, and may run and answer plans. */
const ann = `
  releases:
    - allow: [get, list, subscribe]
      on: "**"
    - allow: [resolve, reject]
      on: ["plans/**", "nodes/*/orders/*/*"]
`;

describe.skipIf(chromiumFile === undefined)('the dashboard', () => {
  let cluster: ProcessCluster;
  let browser: Browser;
  let dashboard: RunningDashboard;
  let page: Page;
  const played = new Map<string, PlayedNode>();

  beforeAll(async () => {
    cluster = await ProcessCluster.create({ servers: 2 });
    const policy = cluster.path('policy.yaml');
    const text = readFileSync(policy, 'utf8')
      .replace(
        /^bindings:$/m,
        `${ann}\nbindings:\n  - { realm: agents, principal: ann, policies: [releases] }`,
      )
      .replace(/^\n+/gm, '\n');
    writeFileSync(policy, text);
    for (const id of cluster.ids) cluster.startServer(id);
    const certificates = [...nodes, 'ann'].map((name) => run(['cert', name, '--dir', cluster.path()]));
    for (const made of await Promise.all(certificates)) expect(made).toMatchObject({ code: 0 });
    writeFileSync(cluster.path('release.yaml'), plan);
    mkdirSync(cluster.path('bin'));
    writeFileSync(
      cluster.path('bin', 'futurestore'),
      `#!/bin/sh\nexec '${process.execPath}' '${command}' "$@"\n`,
      { mode: 0o755 },
    );
    browser = await chromium.launch({ executablePath: chromiumFile ?? '', args: ['--no-sandbox'] });
    await cluster.ready();
    for (const node of nodes) {
      const one = await playNode(cluster, node);
      played.set(node, one);
      await one.client.resolve(`nodes/${node}/runs/1`, { json: { outcome: 'unchanged' } });
    }
    dashboard = await startDashboard(cluster.path('admin.yaml'));
    page = await browser.newPage();
    await page.goto(dashboard.link);
  });
  afterAll(async () => {
    await browser?.close();
    await dashboard?.stop();
    await cluster?.close();
  });

  const go = async (address: string): Promise<void> => {
    await page.goto(new URL(`/${address}`, dashboard.link).href);
  };
  const shown = (): Promise<string> =>
    page
      .locator('main')
      .innerText({ timeout: 1000 })
      .catch(() => '');

  /** Into a shell, as it stands on the page. */
  const paste = (text: string): Promise<CommandResult> =>
    new Promise((resolve) => {
      const path = `${cluster.path('bin')}${delimiter}${process.env['PATH']}`;
      execFile('/bin/sh', ['-c', text], { env: { ...process.env, PATH: path } }, (error, stdout, stderr) =>
        resolve({ code: typeof error?.code === 'number' ? error.code : 0, stdout, stderr }),
      );
    });

  /** Presses the button, and returns the command that the question shows. */
  const ask = async (label: string): Promise<string> => {
    await page.getByRole('button', { name: `${label}…` }).click();
    if (label === 'Approve') await page.getByRole('button', { name: 'all steps' }).click();
    return page.getByRole('dialog').locator('code').innerText();
  };
  const leave = (): Promise<void> => page.getByRole('button', { name: 'Go back' }).click();
  const press = async (label: string): Promise<void> => {
    await ask(label);
    const dialog = page.getByRole('dialog');
    await dialog.getByRole('button', { name: label }).click();
    if (label === 'Resume') await dialog.waitFor({ state: 'detached' });
    else await dialog.getByRole('button', { name: 'Close' }).click();
  };
  const pasteInstead = async (label: string): Promise<CommandResult> => {
    const text = await ask(label);
    await leave();
    return paste(text);
  };

  const startPlan = async (): Promise<string> => {
    const profile = ['--profile', cluster.path('admin.yaml')];
    const { stdout } = await run(['plan', 'run', cluster.path('release.yaml'), '--no-wait', ...profile]);
    return stdout.trim().split(/\s+/).at(-1) ?? '';
  };

  test('a plan fails, is resumed when the node is repaired, and asks whether to continue', async () => {
    const web2 = played.get('web2');
    if (web2 !== undefined) web2.fails = 'no space left';
    await startPlan();
    await go('#/');
    await expect.poll(shown).toContain('no space left');
    await expect.poll(shown).toContain('release failed');
    if (web2 !== undefined) web2.fails = undefined;
    const resumed = pasteInstead('Resume');
    await expect.poll(shown).toContain('Send the customers to the new version?');
    await press('Approve');
    expect(await resumed).toMatchObject({ code: 0 });
    await expect.poll(shown).toContain('Nothing needs attention');
  });

  test('a run is cancelled, and resumes later', async () => {
    await go(`#/plans/release/${await startPlan()}`);
    await expect.poll(shown).toContain('Send the customers to the new version?');
    await press('Cancel the run');
    await expect.poll(shown).toContain('cancelled by admin');
    await press('Resume');
    await go('#/');
    await expect.poll(shown).toContain('Send the customers to the new version?');
    expect(await pasteInstead('Approve')).toMatchObject({ code: 0 });
    await expect.poll(shown).toContain('Nothing needs attention');
    await go(`#/plans/release/${await startPlan()}`);
    expect(await pasteInstead('Cancel the run')).toMatchObject({ code: 0 });
    await expect.poll(shown).toContain('cancelled by admin');
  });

  test('the page of a run has shares beside the names of steps, and cuts long messages after three lines', async () => {
    const web2 = played.get('web2');
    if (web2 !== undefined) web2.fails = 'no space left on the device, '.repeat(40);
    onTestFinished(() => {
      if (web2 !== undefined) web2.fails = undefined;
    });
    await go(`#/plans/release/${await startPlan()}`);
    const step = page.locator('.step').first();
    const leftOf = async (selector: string): Promise<number> =>
      (await step.locator(selector).first().boundingBox())?.x ?? Number.NaN;
    await step.locator('.shares').waitFor();
    expect(await leftOf('.shares')).toBe(await leftOf('h2'));
    expect(await leftOf('.track')).toBeGreaterThan(await leftOf('.shares'));
    /** How many lines each message has. */
    const lines = (): Promise<readonly number[]> =>
      page.evaluate<readonly number[]>(`
        [...document.querySelectorAll('.long-text p')].map((text) =>
          Math.round(text.clientHeight / parseFloat(getComputedStyle(text).lineHeight)))
      `);
    await page.locator('.cause').waitFor();
    expect((await lines())[0]).toBe(3);
    await page.getByRole('button', { name: 'Show all' }).first().click();
    expect((await lines())[0]).toBeGreaterThan(3);
  });

  test('a refusal says the reason that was typed, also when its command is copied', async () => {
    await go(`#/plans/release/${await startPlan()}`);
    await ask('Refuse');
    await page.getByRole('dialog').getByRole('textbox').fill("it's Friday");
    const refuse = await page.getByRole('dialog').locator('code').innerText();
    await leave();
    expect(await paste(refuse)).toMatchObject({ code: 0 });
    await expect.poll(shown).toContain('refused by admin');
    await expect.poll(shown).toContain("it's Friday");
  });

  test('a node does its last work again', async () => {
    await go('#/nodes/web1');
    await press('Repeat last order');
    expect(await pasteInstead('Repeat last order')).toMatchObject({ code: 0 });
    await go('#/plans');
    await expect.poll(async () => (await shown()).match(/rerun/g)?.length).toBe(2);
  });

  test('a server is drained, and takes agents again', async () => {
    await go('#/cluster');
    const second = page.getByRole('listitem').filter({ hasText: 'server-2' });
    await second.getByRole('button', { name: 'Drain…' }).click();
    const drain = await page.getByRole('dialog').locator('code').innerText();
    await leave();
    expect(await paste(drain)).toMatchObject({ code: 0 });
    await expect.poll(shown).toContain('draining');
    await press('Stop draining');
    await expect.poll(shown).not.toContain('draining');
  });

  test('who may not read the policies is offered what its own rules allow', async () => {
    const own = await startDashboard(cluster.path('agents', 'ann.yaml'));
    const admins = page;
    const context = await browser.newContext();
    page = await context.newPage();
    await page.goto(own.link);
    const on = async (address: string): Promise<readonly string[]> => {
      await page.goto(new URL(`/${address}`, own.link).href);
      await page.locator('main h1').waitFor();
      return page.locator('main .actions button').allInnerTexts();
    };
    const id = await startPlan();
    await expect.poll(() => on(`#/plans/release/${id}`)).toEqual(['Approve…', 'Refuse…', 'Cancel the run…']);
    await expect.poll(() => on('#/nodes/web2')).toEqual(['Repeat last order…']);
    expect(await on('#/cluster')).toEqual([]);
    await on(`#/plans/release/${id}`);
    await press('Cancel the run');
    await expect.poll(shown).toContain('cancelled by ann');
    await context.close();
    page = admins;
    expect(await own.stop()).toBe(0);
  });

  test('the access of a node is revoked, and given back', async () => {
    await go('#/nodes/web1');
    expect(await pasteInstead('Revoke access')).toMatchObject({ code: 0 });
    await expect.poll(shown).toContain('revoked');
    await press('Restore access');
    await expect.poll(shown).not.toContain('revoked');
  });
});
