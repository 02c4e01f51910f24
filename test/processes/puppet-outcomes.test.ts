/** How orders end on nodes with the settings that sites have: real runs of Puppet, with a server and without. */
import { existsSync, mkdirSync, readFileSync, rmSync, statSync, writeFileSync } from 'node:fs';
import { afterAll, beforeAll, describe, expect, test } from 'vitest';
import type { Client } from '../../src/client/index.ts';
import { orderKey, orderResultKey } from '../../src/protocol/keys/index.ts';
import { readOrderResult, writeOrder } from '../../src/orchestration/plans/records/index.ts';
import type { OrderResult, Work } from '../../src/orchestration/plans/model/index.ts';
import { ProcessCluster } from '../support/process-cluster.ts';
import { PuppetAgents, puppetVersion } from '../support/puppet-agents.ts';
import { PuppetServer } from '../support/puppet-server.ts';

if (!puppetVersion) {
  console.warn('SKIPPED: there is no puppet on this machine (Debian: puppet-agent)');
}

const policy = (directory: string): string => `
realms:
  agents: { tls: { issuer: ca/agents.pem, identity: cn } }
  puppet: { tls: { issuer: ${directory}/ca.pem, crl: ${directory}/crl.pem, identity: cn }, vars: { node: cn } }
policies:
  node:
    - { allow: ['*'], on: 'nodes/\${node}/**' }
  admin:
    - { allow: ['*'], on: '**' }
bindings:
  - { realm: puppet, policies: [node] }
  - { realm: agents, principal: admin, policies: [admin] }
`;

/** Its author lets one file be changed never, and the other one always. */
const mixed = `class site::mixed(String $dir) {
  file { "\${dir}/never": content => 'x', noop => true }
  file { "\${dir}/always": content => 'x', noop => false }
  exec { "/bin/sh -c 'echo x > \${dir}/written'": noop => false }
}`;

describe.skipIf(!puppetVersion)(`orders at sites with Puppet ${puppetVersion}`, () => {
  let cluster: ProcessCluster;
  let server: PuppetServer;
  let agents: PuppetAgents;
  let admin: Client;
  let orders = 0;

  beforeAll(async () => {
    cluster = await ProcessCluster.create({ servers: 1 });
    const plugins = cluster.path('plugins');
    mkdirSync(plugins);
    server = await PuppetServer.start({ plugins, version: puppetVersion ?? '' });
    writeFileSync(cluster.path('ca.pem'), server.authorities);
    writeFileSync(cluster.path('crl.pem'), server.revocations);
    writeFileSync(cluster.path('policy.yaml'), policy(cluster.path()));
    cluster.startServer(1);
    await cluster.ready();
    agents = new PuppetAgents(cluster);
    const manifests = cluster.path('modules', 'site', 'manifests');
    mkdirSync(manifests, { recursive: true });
    writeFileSync(`${manifests}/mixed.pp`, mixed);
    await agents.addServed('web1', server.port, { take: ['apply', 'agent'], modulepath: agents.modules });
    admin = await cluster.connect();
  });
  afterAll(async () => {
    await agents?.close();
    await server?.close();
    await cluster?.close();
  });

  const configure = (...lines: readonly string[]): void =>
    agents.configure('web1', server.port, lines.join('\n'));
  const work = (name: string): string => agents.path('web1', 'work', name);

  const ended = async (ordered: Work, noop = false, purpose = 'a test'): Promise<OrderResult> => {
    orders += 1;
    const key = orderKey('web1', 'r1', `step.${orders}`);
    const beginByMs = (await admin.clock()) + 600_000;
    const order = { work: ordered, noop, beginByMs, timeoutMs: 600_000, purpose };
    await admin.resolve(key, writeOrder(order));
    const read = readOrderResult((await admin.await(orderResultKey(key))).value ?? new Uint8Array());
    if (!read.ok) throw new Error(read.problem);
    return read.value;
  };
  const agentRun = (flags: Partial<Extract<Work, { kind: 'agent' }>> = {}): Work => ({
    kind: 'agent',
    tags: [],
    ...flags,
  });
  const mixedIn = (directory: string): Work => {
    mkdirSync(work(directory));
    const parameters = { dir: work(directory) };
    return { kind: 'apply', sections: [{ kind: 'class', name: 'site::mixed', parameters }] };
  };

  /** As the server compiles it, with one resource. */
  const catalogOf = (type: string, title: string, parameters: object = {}): string => {
    const resource = { tags: [type.toLowerCase(), 'class'], exported: false, kind: 'compilable_type' };
    return JSON.stringify({
      name: 'web1',
      version: 1,
      environment: 'production',
      catalog_format: 2,
      tags: ['settings'],
      classes: ['settings'],
      resources: [
        { ...resource, type: 'Stage', title: 'main' },
        { ...resource, type: 'Class', title: 'Main', kind: 'unknown', parameters: { name: 'main' } },
        { ...resource, type, title, parameters },
      ],
      edges: [
        { source: 'Stage[main]', target: 'Class[Main]' },
        { source: 'Class[Main]', target: `${type}[${title}]` },
      ],
    });
  };
  /** The agent's copy of the last catalog. */
  const keep = (catalog: string): void => {
    mkdirSync(agents.path('web1', 'var', 'client_data', 'catalog'), { recursive: true });
    writeFileSync(agents.path('web1', 'var', 'client_data', 'catalog', 'web1.json'), catalog);
  };
  const fileOf = (content: string): string => catalogOf('File', work('served'), { content });

  /** What monitoring reads. */
  const lastRun = (): readonly string[] =>
    [
      ['var', 'state', 'last_run_report.yaml'],
      ['public', 'last_run_summary.yaml'],
    ].map((path) => readFileSync(agents.path('web1', ...path), 'utf8'));

  test.each(['use_cached_catalog', 'noop'])('an automatic rerun is skipped with %s', async (setting) => {
    configure(`${setting} = true`);
    expect(await ended(agentRun(), false, 'auto-rerun, step auto-rerun')).toMatchObject({
      outcome: 'skipped',
      cause: `${setting} is set in puppet.conf`,
    });
  });

  test('the agent does what the server says now, whatever it does by its own schedule', async () => {
    // Alone, it would repeat the old catalog, and be ended after a second.
    configure('use_cached_catalog = true', 'runtimeout = 1');
    keep(fileOf('old'));
    server.setCatalog('web1', fileOf('new'));
    expect(await ended(agentRun())).toMatchObject({ outcome: 'changed' });
    expect(readFileSync(work('served'), 'utf8')).toBe('new');
    const [report = '', summary = ''] = lastRun();
    expect(report).toContain('\nstatus: changed\n');
    expect(summary).toContain('run_mode: agent');

    const reported = server.reports.get('web1');
    expect(reported).toContain('"status":"changed"');
    expect(await ended(agentRun({ tags: ['shop', 'blog'] }))).toMatchObject({
      outcome: 'unchanged',
      cause: 'nothing on this node has the tag shop or blog',
    });
    expect(server.reports.get('web1')).toBe(reported);
    expect(await ended(agentRun({ environment: 'test' }))).toMatchObject({
      outcome: 'failed',
      cause: expect.stringContaining("its environment 'production' does not match") as string,
    });
    expect(lastRun()).toEqual([report, summary]);
  });

  test('an administrator has disabled Puppet, with these words', async () => {
    const file = agents.path('web1', 'var', 'state', 'agent_disabled.lock');
    writeFileSync(file, JSON.stringify({ disabled_message: "Ann's disk\nis full" }));
    const skipped = { outcome: 'skipped', cause: "Puppet is disabled on this node: Ann's disk is full" };
    expect(await ended(agentRun())).toMatchObject(skipped);
    expect(await ended(mixedIn('disabled'))).toMatchObject(skipped);
    expect(existsSync(work('disabled/always'))).toBe(false);
    rmSync(file);
  });

  test('nothing counts as done that was left out because of noop', async () => {
    configure('report = false', '[agent]', 'noop = true');
    const reported = server.reports.get('web1');
    server.setCatalog('web1', fileOf('newer'));
    const onNode = 'Puppet is set to noop on this node, so these changes were not applied';
    expect(await ended(agentRun())).toMatchObject({
      outcome: 'failed',
      cause: expect.stringContaining(`${onNode}: File[${work('served')}]/content: `) as string,
    });
    expect(readFileSync(work('served'), 'utf8')).toBe('new');
    expect(await ended(mixedIn('node'))).toMatchObject({
      outcome: 'failed',
      cause: expect.stringContaining(`${onNode}: File[${work('node/never')}]/ensure: `) as string,
    });
    // Without reports, an outcome is the same, and nothing is sent.
    expect(server.reports.get('web1')).toBe(reported);
    configure('');
    expect(await ended(mixedIn('resource'))).toMatchObject({
      outcome: 'failed',
      cause: expect.stringContaining(
        `a resource is set to noop, so these changes were not applied: File[${work('resource/never')}]/ensure: `,
      ) as string,
    });
    expect(existsSync(work('resource/always'))).toBe(true);
    // The relay keeps its own files to itself, but not those of others.
    expect(statSync(work('resource/written')).mode & 0o777).toBe(0o644);
  });

  test('an order that only asks what would change says what was changed nevertheless', async () => {
    const routes = agents.path('web1', 'conf', 'routes.yaml');
    writeFileSync(routes, 'apply: { facts: { cache: yaml } }');
    configure('reports = store', `reportdir = ${work('reports')}`, `clientyamldir = ${work('yaml')}`);
    const { outcome, cause } = await ended(mixedIn('asked'), true);
    rmSync(routes);
    // The site's routes still apply, but no report processor gets the report of a single class.
    expect(existsSync(work('yaml/facts/web1.yaml'))).toBe(true);
    expect(existsSync(work('reports/web1'))).toBe(false);
    expect(outcome).toBe('changed');
    expect(cause).toContain(
      `changed in spite of noop: File[${work('asked/always')}]/ensure: defined content`,
    );
    expect(cause).toContain(`; would change: File[${work('asked/never')}]/ensure: `);
  });

  test('a failed run says why, without a report, and what an old catalog has done is no success', async () => {
    configure('report = false', `logdest = ${work('puppet.log')}`);
    const before = lastRun();
    keep(catalogOf('Exec', '/bin/false'));
    server.setCatalog('web1', undefined);
    expect(await ended(agentRun())).toMatchObject({
      outcome: 'failed',
      cause: expect.stringMatching(
        /^the Puppet agent got no new catalog, and applied its cached one: .*Evaluation Error; Exec\[\/bin\/false\]\/returns: .*returned 1/,
      ) as string,
    });
    expect(readFileSync(work('puppet.log'), 'utf8')).toContain('returned 1');
    expect(lastRun()[0]).toBe(before[0]);
  });
});
