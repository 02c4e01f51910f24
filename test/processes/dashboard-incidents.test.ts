/**
 * A bad night: each trouble is made on a real cluster, and a real browser must show it soon, call it by its cause, say the same as the
 * commands, and let it go when it is over.
 */
import { readFileSync, writeFileSync } from 'node:fs';
import { isDeepStrictEqual } from 'node:util';
import { chromium, type Browser, type Page } from 'playwright-core';
import { afterAll, beforeAll, describe, expect, test } from 'vitest';
import { waitingRecordContentType, writeWaitingRecord } from '../../src/protocol/waiting/index.ts';
import { faultsOf } from '../support/accessibility.ts';
import { chromiumFile } from '../support/chromium.ts';
import { startDashboard, type RunningDashboard } from '../support/dashboard.ts';
import { playNode, type PlayedNode } from '../support/played-node.ts';
import { ProcessCluster, run } from '../support/process-cluster.ts';

const names = ['db2', 'lb1', 'mon1', 'web1', 'web2', 'web3'] as const;
type Name = (typeof names)[number];

const plan = `
steps:
  - name: web
    apply: profile::shop
    targets: [web1, web2]
  - name: announce
    approve: Send the customers to the new version?
  - name: proxy
    apply: profile::haproxy
    targets: [lb1, mon1]
    concurrency: 1
`;

/** What the documents say that a dashboard needs which only writes the history. */
const documentedPolicy = (): string =>
  /```yaml\npolicies:\n([^`]+)```/.exec(readFileSync('docs/guides/dashboard.md', 'utf8'))?.[1] ?? '';

/** As somebody reads it on the page. */
interface Shown {
  readonly what: string;
  /** The moment beside it. */
  readonly since: string;
  readonly text: string;
  readonly held: readonly string[];
  readonly buttons: readonly string[];
}

/** As `waits` tells it. */
interface MissingValue {
  readonly key: string;
  readonly cause: string;
  readonly advice: string;
  readonly vain: boolean;
  readonly vainSince?: string;
  readonly waiters: readonly { readonly principal: string }[];
}

/** As `status` tells it. */
interface Servers {
  readonly members: readonly { readonly name: string; readonly role: string }[];
}

/**
 * `status` can answer this often before the page says the same. That takes about 15 s, and longer on a busy machine. The dashboard may have
 * to find another server first, and to ask twice.
 */
const answersMax = 40;

describe.skipIf(chromiumFile === undefined)('the first page', () => {
  let cluster: ProcessCluster;
  let browser: Browser;
  let dashboard: RunningDashboard;
  let page: Page;
  const nodes = new Map<Name, PlayedNode>();
  const clientOf = (name: Name) => {
    const node = nodes.get(name);
    if (node === undefined) throw new Error(`${name} does not run`);
    return node.client;
  };

  beforeAll(async () => {
    cluster = await ProcessCluster.create();
    const policy = cluster.path('policy.yaml');
    const text = readFileSync(policy, 'utf8');
    writeFileSync(
      policy,
      text
        .replace('"nodes/${node}/**", "shared/**"', '"nodes/**"')
        .replace(/^policies:\n/m, `policies:\n${documentedPolicy()}`)
        .replace(
          /^bindings:\n/m,
          (line) => `${line}  - { realm: agents, principal: history, policies: [history] }\n`,
        ),
    );
    for (const id of cluster.ids) cluster.startServer(id);
    const certificates = [...names, 'history'].map((name) => run(['cert', name, '--dir', cluster.path()]));
    for (const made of await Promise.all(certificates)) expect(made).toMatchObject({ code: 0 });
    writeFileSync(cluster.path('release.yaml'), plan);
    browser = await chromium.launch({ executablePath: chromiumFile ?? '', args: ['--no-sandbox'] });
    await cluster.ready();
    for (const name of names) nodes.set(name, await playNode(cluster, name));
    dashboard = await startDashboard(cluster.path('admin.yaml'));
    page = await (await browser.newContext()).newPage();
    await page.goto(dashboard.link);
  });
  afterAll(async () => {
    await browser?.close();
    await dashboard?.stop();
    await cluster?.close();
  });

  const incidents = (of = page): Promise<readonly Shown[]> =>
    of.evaluate<readonly Shown[]>(`
      [...document.querySelectorAll('article.incident')].map((article) => {
        const texts = (selector) =>
          [...article.querySelectorAll(selector)].map((element) => element.innerText.trim());
        return {
          what: texts('h2 bdi').join(),
          since: article.querySelector('h2 time')?.dateTime ?? '',
          text: article.innerText,
          held: texts('.held a'),
          buttons: texts('.next button'),
        };
      })
    `);
  /** What has happened, of all incidents. */
  const whats = async (of = page): Promise<readonly string[]> =>
    (await incidents(of)).map(({ what }) => what);
  const incident = async (what: string): Promise<Shown> => {
    await expect.poll(() => whats()).toContain(what);
    const found = (await incidents()).find((one) => one.what === what);
    if (found === undefined) throw new Error(`${what} has gone again`);
    return found;
  };
  const isOver = async (what: string): Promise<void> => {
    await expect.poll(() => whats()).not.toContain(what);
  };

  /** What a command prints as JSON. */
  const told = async (...args: readonly string[]): Promise<unknown> => {
    const { stdout } = await run([...args, '--json', '--profile', cluster.path('admin.yaml')]);
    return JSON.parse(stdout);
  };
  const missingValue = async (key: string): Promise<MissingValue | undefined> => {
    const { missing } = (await told('waits')) as { readonly missing: readonly MissingValue[] };
    return missing.find((one) => one.key === key);
  };
  const waitersIn = (missing: MissingValue | undefined): readonly string[] =>
    (missing?.waiters ?? []).map(({ principal }) => principal.replace('agents:', '')).sort();
  /** The page and `waits` say the same about the stuck wait: since when, who waits, and what to do. */
  const incidentOfWait = async (what: string, key: string, cause: string): Promise<Shown> => {
    const shown = await incident(what);
    const missing = await missingValue(key);
    expect(missing).toMatchObject({ cause, vain: true });
    expect(shown.text).toContain(missing?.advice);
    expect(Math.abs(Date.parse(shown.since) - Date.parse(missing?.vainSince ?? ''))).toBeLessThan(1000);
    // Those who wait for each other are in the sentence itself.
    if (cause === 'circle') for (const name of waitersIn(missing)) expect(what).toContain(name);
    else expect(shown.held.toSorted()).toEqual(waitersIn(missing));
    return shown;
  };
  const waitIsOver = async (what: string, key: string): Promise<void> => {
    await isOver(what);
    expect((await missingValue(key))?.vain).not.toBe(true);
  };
  const serversInStatus = async (): Promise<readonly string[]> => {
    const { members } = (await told('status')) as Servers;
    if (!members.some(({ role }) => role === 'leader')) return ['The cluster has no leader'];
    return members.flatMap(({ name, role }) => (role === 'unreachable' ? [`${name} is down`] : []));
  };
  const serversOnPage = async (): Promise<readonly string[]> =>
    (await whats()).filter((what) => /^server-|has no leader$/.test(what));
  /** The page says of the servers what `status` says, and as soon. */
  const serversAre = async (...troubles: readonly string[]): Promise<void> => {
    await expect.poll(serversInStatus).toEqual(troubles);
    for (let answers = 0; !isDeepStrictEqual(await serversOnPage(), troubles); answers += 1) {
      expect(answers, `status says: ${troubles.join() || 'all is well'}`).toBeLessThan(answersMax);
      await serversInStatus();
    }
  };
  /** The history of incidents in the store. */
  const written = async (): Promise<string> => JSON.stringify(await told('list', 'incidents/*', '--values'));
  const startPlan = async (): Promise<string> => {
    const profile = ['--profile', cluster.path('admin.yaml')];
    const { stdout } = await run(['plan', 'run', cluster.path('release.yaml'), '--no-wait', ...profile]);
    return stdout.trim().split(/\s+/).at(-1) ?? '';
  };
  const press = async (label: string, text?: string, within = page.locator('body')): Promise<void> => {
    await within
      .getByRole('button', { name: `${label}…` })
      .first()
      .click();
    const dialog = page.getByRole('dialog');
    if (text !== undefined) await dialog.getByRole('textbox').fill(text);
    await dialog.locator('button[type=submit]').click();
    if (label === 'Resume') await dialog.waitFor({ state: 'detached' });
    else await dialog.getByRole('button', { name: 'Close' }).click();
  };
  const waitFor = (name: Name, key: string): Promise<unknown> =>
    clientOf(name)
      .await(key, { blocking: { what: `File[/etc/${name}]`, owes: [] } })
      .catch(() => undefined);

  test('is calm while all goes well', async () => {
    await expect.poll(() => page.locator('h1').innerText()).toBe('Nothing needs attention');
    expect(await faultsOf(page)).toEqual([]);
  });

  test('names the node that is away, and says so if it comes back and does not make the value', async () => {
    const key = 'nodes/db2/out/url';
    await clientOf('db2').declare(key);
    const waits = [waitFor('lb1', key), waitFor('mon1', key)];
    // It is announced, and its producer is there.
    await expect.poll(async () => waitersIn(await missingValue(key))).toEqual(['lb1', 'mon1']);
    expect(await missingValue(key)).toMatchObject({ vain: false });
    expect(await whats()).toEqual([]);
    await clientOf('db2').close();
    const { text } = await incidentOfWait('db2 is offline', key, 'gone');
    expect(text).toMatch(/db2 is offline \(since \d\d:\d\d\)/);
    expect(text).toMatch(/(lb1 and mon1|mon1 and lb1) are waiting for its url\./);
    // Not those who wait.
    expect(await whats()).toHaveLength(1);
    expect(await faultsOf(page)).toEqual([]);

    nodes.set('db2', await playNode(cluster, 'db2'));
    await clientOf('db2').declare(key);
    await clientOf('db2').resolve('nodes/db2/runs/r1', { json: { outcome: 'changed' } });
    const stopped = 'db2 stopped before it published its url';
    const { buttons } = await incidentOfWait(stopped, key, 'abandoned');
    expect(buttons).toEqual(['Run Puppet on db2…']);
    await isOver('db2 is offline');
    // The page of the value gives the same advice.
    await page.locator('article.incident summary').first().click();
    await page.locator('article.incident details li a').first().click();
    await expect.poll(() => page.locator('main').innerText()).toContain('Run db2 again.');
    await page.goto(new URL('/#/', dashboard.link).href);

    await clientOf('db2').resolve(key, 'http://db2');
    await Promise.all(waits);
    await waitIsOver(stopped, key);
  });

  test('distinguishes a misspelt key, an expired value and a deadlock', async () => {
    const [misspelt, expired] = ['nodes/db2/out/prot', 'nodes/db2/out/token'] as const;
    const [own, other] = ['nodes/web2/out/id', 'nodes/web3/out/id'] as const;
    await clientOf('db2').resolve('nodes/db2/out/port', '5432');
    await clientOf('db2').resolve(expired, 'secret', { ttlMs: 1 });
    const end = new AbortController();
    const waits = [
      clientOf('web1')
        .await(misspelt, { signal: end.signal, blocking: { what: 'File[/etc/x]', owes: [] } })
        .catch(() => undefined),
      waitFor('lb1', expired),
    ];
    // These don't listen when the cluster wants to end one of the two waits, so the deadlock lasts.
    const deadlocked = [
      { name: 'web2', owes: own, awaits: other },
      { name: 'web3', owes: other, awaits: own },
    ] as const;
    for (const { name, owes, awaits } of deadlocked) {
      await clientOf(name).declare(owes);
      const record = { waits: [{ kind: 'sets', sets: [[awaits]] }], owes: [{ key: owes }] } as const;
      await clientOf(name).resolve(`nodes/${name}/waiting/deaf`, writeWaitingRecord(record), {
        contentType: waitingRecordContentType,
      });
    }
    const unknown = `${misspelt} has not been declared`;
    const { text } = await incidentOfWait(unknown, misspelt, 'unannounced');
    expect(text).toContain('nodes/db2/out/port');
    expect(text).toContain('web1 is waiting for it.');
    await incidentOfWait('db2 let its token expire', expired, 'expired');
    await incidentOfWait('web2 and web3 are deadlocked', own, 'circle');
    expect(await whats()).toHaveLength(3);

    end.abort();
    await clientOf('db2').resolve(expired, 'new');
    await Promise.all(waits);
    // As the page advises: one of the values is published before the wait.
    await clientOf('web2').resolve(own, '2');
    await waitIsOver(unknown, misspelt);
    await waitIsOver('db2 let its token expire', expired);
    await waitIsOver('web2 and web3 are deadlocked', own);
    await clientOf('web3').resolve(other, '3');
    for (const { name } of deadlocked) await clientOf(name).delete(`nodes/${name}/waiting/deaf`);
  });

  test('has one line for many nodes that fail for one cause', async () => {
    const failing = ['web1', 'web2', 'web3'] as const;
    for (const [place, name] of failing.entries()) {
      const cause = `Package[nginx] on ${name} failed at 02:4${place}:17: no space left`;
      await clientOf(name).resolve(`nodes/${name}/runs/r1`, { json: { outcome: 'failed', cause } });
    }
    const { text, buttons } = await incident('web1–web3 failed');
    expect(text).toContain('no space left');
    expect(buttons).toEqual(['Run Puppet on web1–web3…']);
    for (const name of failing)
      await clientOf(name).resolve(`nodes/${name}/runs/r2`, { json: { outcome: 'changed' } });
    await isOver('web1–web3 failed');
  });

  test('leads through a release: a failure, a resume, a question, and who has answered it', async () => {
    const web2 = nodes.get('web2');
    if (web2 !== undefined) web2.fails = 'Service[nginx] failed: exit code 1';
    const failed = await startPlan();
    const { text, buttons } = await incident('release failed');
    expect(text).toContain('Service[nginx] failed: exit code 1');
    expect(buttons).toEqual(['Resume…']);
    expect(await told('plan', 'status', failed)).toMatchObject({ outcome: 'failed' });
    if (web2 !== undefined) web2.fails = undefined;
    await press('Resume');
    await page.goto(new URL('/#/', dashboard.link).href);
    const asks = 'Send the customers to the new version?';
    await page.locator('.approval-cards').getByText(asks).waitFor();
    expect(await told('plan', 'status')).toMatchObject({ steps: [{}, { asks }, {}] });
    await isOver('release failed');
    expect(await whats()).toEqual([]);
    await press('Approve');
    await expect.poll(() => told('plan', 'status')).toMatchObject({ outcome: 'ok' });
    expect(await whats()).toEqual([]);
    await page.goto(new URL('/#/plans', dashboard.link).href);
    await page.locator('.long-list a').first().click();
    await expect.poll(() => page.locator('main').innerText()).toContain('approved by admin');
    expect(await faultsOf(page)).toEqual([]);
    await page.goto(new URL('/#/', dashboard.link).href);
  });

  test('says of the servers what status says, for as long as it is true', async () => {
    const leader = await cluster.someLeader();
    const [first = 0, second = 0] = cluster.ids.filter((id) => id !== leader);
    await cluster.kill(first);
    const down = `server-${first} is down`;
    await serversAre(down);
    expect((await incident(down)).text).toContain('If one more fails, writes become unavailable.');
    await page.goto(new URL('/#/cluster', dashboard.link).href);
    await expect.poll(() => page.locator('main').innerText()).toContain('unreachable');
    const dead = page.getByRole('listitem').filter({ hasText: `server-${first}` });
    expect(await dead.first().getByRole('button').count()).toBe(0);
    await page.goto(new URL('/#/', dashboard.link).href);

    // What has followed from it is no incident of its own.
    await cluster.kill(second);
    await serversAre('The cluster has no leader');
    cluster.startServer(second);
    await serversAre(down);

    await clientOf('lb1').resolve('nodes/lb1/runs/dark1', { json: { outcome: 'failed', cause: 'no power' } });
    await incident('lb1 failed');
    await Promise.all([leader, second].map((id) => cluster.kill(id)));
    await expect.poll(() => page.locator('h1').innerText()).toBe('The current status is unknown');
    expect(await page.locator('main').innerText()).toContain('lb1 failed');
    for (const id of cluster.ids) cluster.startServer(id);
    await cluster.ready();
    await clientOf('lb1').resolve('nodes/lb1/runs/dark2', { json: { outcome: 'changed' } });
    await expect.poll(() => page.locator('h1').innerText()).toBe('Nothing needs attention');
    await serversAre();
  });

  test('shows colleagues who is on it, and later what it was and when it ended, also while a server is down', async () => {
    const leader = await cluster.someLeader();
    const lost = cluster.ids.find((id) => id !== leader) ?? 0;
    await cluster.kill(lost);
    const web3 = clientOf('web3');
    await web3.resolve('nodes/web3/runs/r3', { json: { outcome: 'failed', cause: 'the disk is full' } });
    await incident('web3 failed');
    // The server's incident may be listed first.
    const failure = page.locator('article.incident', { hasText: 'web3 failed' });
    await failure.locator('summary').click();
    await press('I’m on it', 'a new disk comes at 9', failure);
    await expect.poll(async () => (await incident('web3 failed')).text).toContain('admin is on it');
    const colleague = await startDashboard(cluster.path('admin.yaml'));
    const context = await browser.newContext();
    const other = await context.newPage();
    await other.goto(colleague.link);
    await expect.poll(() => other.locator('main').innerText()).toContain('a new disk comes at 9');
    // It must have lasted for a moment to be remembered.
    await expect.poll(written).toContain('web3 failed');
    await web3.resolve('nodes/web3/runs/r4', { json: { outcome: 'changed' } });
    await isOver('web3 failed');
    const past = other.locator('tr', { hasText: 'web3 failed' });
    await past.getByRole('link').click();
    await expect.poll(() => other.locator('main').innerText()).toContain('Ended');
    await expect.poll(() => other.locator('main').innerText()).toContain('admin: a new disk comes at 9');
    expect(await faultsOf(other)).toEqual([]);
    await context.close();
    expect(await colleague.stop()).toBe(0);
    cluster.startServer(lost);
    await isOver(`server-${lost} is down`);
  });

  test('reconnects by itself when the dashboard was started again', async () => {
    const { port } = new URL(dashboard.link);
    expect(await dashboard.stop()).toBe(0);
    await expect.poll(() => page.locator('.line-notice').innerText()).toContain(`--port ${port}`);
    dashboard = await startDashboard(cluster.path('admin.yaml'), port);
    await expect.poll(() => page.locator('h1').innerText()).toBe('This page needs a new link');
    const tab = await page.context().newPage();
    await tab.goto(dashboard.link);
    await expect.poll(() => page.locator('h1').innerText()).toBe('Nothing needs attention');
    await tab.close();
  });

  test('has the name of the cluster in its header and in links', async () => {
    await page.goto(new URL('/#/cluster', dashboard.link).href);
    await press('Name the cluster', 'Shop, production');
    await expect.poll(() => page.locator('.cluster-name').innerText()).toBe('Shop, production');
    await page.goto(new URL('/#/incidents', dashboard.link).href);
    const href = await page.locator('a.past').first().getAttribute('href');
    expect(href).toMatch(/^#\/incidents\/shop-production\.[0-9a-f]{8}\//);
    await page.goto(new URL('/#/incidents/other.00000000/a1', dashboard.link).href);
    await expect.poll(() => page.locator('h1').innerText()).toBe('This link is for another cluster');
  });

  test('are written down by a service that has the rights in the documents', async () => {
    expect(await dashboard.stop()).toBe(0);
    dashboard = await startDashboard(cluster.path('agents', 'history.yaml'));
    const cause = { outcome: 'failed', cause: 'the fan is broken' };
    await clientOf('mon1').resolve('nodes/mon1/runs/r1', { json: cause });
    await expect.poll(written).toContain('agents:history');
  });
});
