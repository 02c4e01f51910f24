/** A made-up site on a real server and console: 500 nodes that only report how their work ended, their values, and a team's runs. */
import { setTimeout as sleep } from 'node:timers/promises';
import { issueAgentCertificate } from '../../src/cli/cluster/cluster-directory.ts';
import type { Client } from '../../src/client/index.ts';
import { autoRerunPlanName } from '../../src/orchestration/plans/model/index.ts';
import { rerunPauseKey } from '../../src/protocol/keys/index.ts';
import { Rig } from '../console/support/rig.ts';

const sizes = { web: 320, api: 96, worker: 60, cache: 12, mq: 3, db: 4, lb: 4, mon: 1 };
const namesOf = (role: keyof typeof sizes): readonly string[] =>
  Array.from({ length: sizes[role] }, (_, at) => `${role}${at + 1}`);
const valuesOf = (role: keyof typeof sizes, name: string): readonly string[] =>
  namesOf(role).map((node) => `nodes/${node}/out/${name}`);

/** The keys that each role's Puppet runs use. */
const uses: Readonly<Record<string, readonly string[]>> = {
  web: ['shared/shop/release', ...valuesOf('cache', 'address')],
  api: ['shared/shop/release', 'nodes/db1/out/port', 'nodes/db1/out/password', ...valuesOf('mq', 'broker')],
  worker: ['nodes/db1/out/port', ...valuesOf('mq', 'broker')],
  lb: [...valuesOf('web', 'url'), ...valuesOf('api', 'endpoint')],
  mon: valuesOf('lb', 'metrics'),
};

const backendsKey = 'shared/shop/backends';

const version = String.raw`version: { type: 'Pattern[/\A[0-9a-f.]+\z/]', description: 'A release or commit, such as 2.4.1' }`;
const plans = {
  deploy: `
description: Deploy the shop to production, 40 web servers at a time
parameters:
  ${version}
  colour: { type: "Enum['blue', 'green']", default: blue }
steps:
  - { name: gate, approve: { question: Deploy $version to production?, roles: [release-managers] } }
  - { name: web, targets: web*, concurrency: 40, apply: { profile::shop: { version: $version, colour: $colour } } }`,
  canary: `
description: Try a release on two databases and six web servers
parameters:
  ${version}
steps:
  - { name: database, apply: profile::postgresql, targets: [db1, db2] }
  - { name: web, targets: [web1, web2, web3, web4, web5, web6], concurrency: 2, apply: { profile::shop: { version: $version } } }
  - { name: smoke, apply: profile::shop::smoke_test, targets: mon1 }`,
  'check-nginx': `
description: Check that nginx is running on the canaries
steps: [{ name: nginx, command: systemctl is-active nginx, targets: [web1, web2, web3, web4, web5, web6] }]`,
};

export class Site {
  readonly rig: Rig;
  readonly #nodes = new Map<string, Client>();
  isWeb3Broken = false;
  workMs = 0;

  private constructor(rig: Rig) {
    this.rig = rig;
  }

  static async start(): Promise<Site> {
    const roles = {
      staff: { view: true, notes: true, reruns: true },
      developers: { start: Object.keys(plans) },
      'release-managers': { approve: ['deploy'] },
    };
    return new Site(await Rig.start({ tls: true, files: 'dist/dashboard', settings: { roles } }));
  }

  async populate(): Promise<void> {
    const { admin } = this.rig;
    await admin.resolve('shared/futurestore/cluster-name', 'Shop, production');
    for (const role of Object.keys(sizes) as (keyof typeof sizes)[])
      for (const node of namesOf(role)) await this.#addNode(node, role);
    for (const key of new Set(Object.values(uses).flat()))
      await (this.#nodes.get(key.split('/')[1] ?? '') ?? admin).resolve(key, 'example', {
        sensitive: key.endsWith('password'),
      });
    for (const [name, text] of Object.entries(plans)) await this.rig.publish(name, text);
  }

  /** Turns on report mode, and changes a value that the catalogs of the api nodes have read. */
  async reportReruns(): Promise<void> {
    const { admin } = this.rig;
    await admin.resolve(backendsKey, 'db1');
    await admin.resolve('reruns/settings', { json: { mode: 'report' } });
    await Promise.all([...this.#nodes.keys()].map((node) => this.#runPuppet(node, 1)));
    await admin.resolve(backendsKey, 'db1 db2', { supersede: true });
  }

  /** Some api nodes have their regular Puppet run, and one is paused. */
  async catchUp(): Promise<void> {
    const nodes = namesOf('api').slice(0, 30);
    await Promise.all(nodes.map((node) => this.#runPuppet(node, 2)));
    await this.rig.admin.resolve(rerunPauseKey('api96'), 'paused');
  }

  async #runPuppet(node: string, generation: number): Promise<string> {
    const [uuid, run] = [`c${generation}`, String(generation + 1)];
    const role = node.replace(/\d+/, '');
    const inputs = role === 'api' ? [{ key: backendsKey, digest: generation }] : [];
    const used = (uses[role] ?? []).map((key) => ({ key, generation: 1 }));
    await this.rig.admin.resolve(`reruns/drafts/${node}/${uuid}`, { json: { complete: true, inputs } });
    const json = { outcome: 'unchanged', catalog: { uuid }, inputs: [], used };
    await this.#nodes.get(node)?.resolve(`nodes/${node}/runs/${run}`, { json });
    return run;
  }

  /** Two workers wait for a value that nobody has declared, and db4 goes offline. */
  async blockWorkers(): Promise<void> {
    const key = 'shared/shop/schema';
    for (const node of ['worker1', 'worker2'])
      this.#nodes
        .get(node)
        ?.await(key, { blocking: { what: 'Exec[migrate]', owes: [] } })
        .catch(() => undefined);
    await this.#nodes.get('db4')?.close();
  }

  async #addNode(name: string, role: string): Promise<void> {
    const { rig } = this;
    await issueAgentCertificate({ directory: rig.directory, name, reissue: false, nowMs: Date.now() });
    const client = await rig.connect({ profile: rig.path('agents', `${name}.yaml`) });
    this.#nodes.set(name, client);
    const facts = { 'os.family': 'Debian', 'os.name': 'Debian', 'os.release.major': '12' };
    const record = {
      version: '1.0.0',
      takes: ['apply', 'command', 'agent'],
      knows: ['command', 'reruns'],
      variables: { role },
      facts,
      start: '1',
    };
    const used = (uses[role] ?? []).map((key) => ({ key, generation: 1 }));
    await Promise.all([
      client.resolve(`nodes/${name}/relay`, { json: record }),
      client.declare(`nodes/${name}/relay/connection`),
      client.resolve(`nodes/${name}/runs/1`, { json: { outcome: 'unchanged', used } }),
    ]);
    this.#followOrders(client, name).catch(() => undefined);
  }

  async #followOrders(client: Client, node: string): Promise<void> {
    for await (const event of client.subscribe(`nodes/${node}/orders/*/*`)) {
      if (event.kind !== 'future' || event.future.state !== 'resolved') continue;
      await client.declare(`${event.key}/result`);
      await sleep(this.workMs * (1 + Math.random()));
      const fails = this.isWeb3Broken && node === 'web3';
      const text = fails ? '\u001b[31mfailed\u001b[0m\n' : '\u001b[32mactive\u001b[0m\n';
      const isCommand = event.key.includes('/nginx.');
      const cause = isCommand ? 'exited with code 3' : 'Service[nginx] could not start: port 443 is in use';
      const json = {
        ...(fails ? { outcome: 'failed', cause } : { outcome: 'changed' }),
        ...(isCommand && { output: { text, bytes: text.length }, exitCode: fails ? 3 : 0 }),
        runs: event.key.includes(autoRerunPlanName) ? [await this.#runPuppet(node, 2)] : [],
      };
      await client.resolve(`${event.key}/result`, { json });
    }
  }
}
