/** A site whose classes are only on its Puppet server: plans use them, and what the site has stays as it is. */
import { copyFileSync, existsSync, mkdirSync, readFileSync, rmSync, writeFileSync } from 'node:fs';
import { join } from 'node:path';
import { afterAll, beforeAll, describe, expect, onTestFinished, test } from 'vitest';
import { jsonOf, type Client } from '../../src/client/index.ts';
import { orderClaimed, startBridge } from '../support/plain-nodes.ts';
import { ProcessCluster, run } from '../support/process-cluster.ts';
import type { CommandResult } from '../support/process-cluster.ts';
import { PuppetAgents } from '../support/puppet-agents.ts';
import { missingForPuppetDb, RealPuppetDb } from '../support/real-puppet-db.ts';
import { missingForPuppetServer, sitePuppetServer } from '../support/site-puppet-server.ts';
import type { SitePuppetServer } from '../support/site-puppet-server.ts';

const missing = missingForPuppetServer() ?? missingForPuppetDb();
if (missing !== undefined)
  console.warn(
    `SKIPPED: there is no ${missing} on this machine, so no real Puppet server compiles (Debian: ${missing})`,
  );

const policy = `
realms:
  agents: { tls: { issuer: ca/agents.pem, identity: cn } }
  puppet: { tls: { issuer: puppet-ca.pem, crl: puppet-crl.pem, identity: cn }, vars: { node: cn } }
policies:
  agent:
    - allow: [get, await, list, subscribe]
      on: ['nodes/\${node}/**', 'nodes/*/out/**']
    - allow: [declare, resolve, reject, touch, delete]
      on: ['nodes/\${node}/out/**', 'nodes/\${node}/run', 'nodes/\${node}/runs/*', 'nodes/\${node}/waiting/**',
           'nodes/\${node}/classes', 'nodes/\${node}/relay', 'nodes/\${node}/orders/*/*/result']
  puppet-server:
    - { allow: [get], on: ['nodes/*/orders/**', 'nodes/*/out/**'] }
  admin:
    - { allow: ['*'], on: '**' }
bindings:
  - { realm: puppet, policies: [agent] }
  - { realm: puppet, principal: puppet, policies: [puppet-server] }
  - { realm: agents, principal: admin, policies: [admin] }
`;

const db = 'db1.site';
const webs = ['web1.site', 'web2.site', 'web3.site'] as const;
const [web] = webs;

/** What the site has: `directory` is where its classes write. */
const modules = (directory: string): Readonly<Record<string, string>> => ({
  'files/banner': 'welcome\n',
  'manifests/database.pp': `class shop::database { futurestore_value { 'nodes/${db}/out/port': value => '5432' } }`,
  // $role and the path of Exec come from site.pp, and $greeting from Hiera.
  'manifests/web.pp': `class shop::web (String $version, String $greeting) {
    $own = "${directory}/\${trusted['certname']}"
    exec { 'true': unless => 'true' }
    -> file { $own: content => Deferred('sprintf', ["%s \${role} \${greeting} %s", $version, Deferred('futurestore::await', ['nodes/${db}/out/port'])]) }
    -> file { "\${own}.banner": source => 'puppet:///modules/shop/banner' }
    -> futurestore_value { "nodes/\${trusted['certname']}/out/release": value => { 'shop::web::version' => $version, 'shop::web::greeting' => 'not taken' } }
  }`,
  'manifests/slow.pp': `class shop::slow { notify { 'x': message => Deferred('futurestore::await', ['nodes/${db}/out/late']) } }`,
  'manifests/base.pp': `class shop::base {
    @@notify { "exported by \${trusted['certname']}": }
    class { 'shop::web': }
  }`,
});

const hiera = (socket: string): string => `version: 5
hierarchy:
  - name: What releases have set
    data_hash: futurestore::hiera
    uri: nodes/%{trusted.certname}/out/release
    options: { keys: ['shop::web::version'], socket: '${socket}' }
  - { name: Common, data_hash: yaml_data, path: common.yaml }
`;

describe.skipIf(missing !== undefined)('a site with a Puppet server', () => {
  let cluster: ProcessCluster;
  let site: SitePuppetServer;
  let puppetDb: RealPuppetDb;
  let agents: PuppetAgents;
  let admin: Client;

  beforeAll(async () => {
    [cluster, site] = await Promise.all([ProcessCluster.create({ servers: 1 }), sitePuppetServer()]);
    const startingPuppetDb = RealPuppetDb.start(site);
    copyFileSync(site.authorities, cluster.path('puppet-ca.pem'));
    copyFileSync(site.revocations, cluster.path('puppet-crl.pem'));
    writeFileSync(cluster.path('policy.yaml'), policy);
    cluster.startServer(1);
    await cluster.ready();
    agents = new PuppetAgents(cluster);
    await agents.addPuppetServer(site);
    const environment = site.environment('shop');
    const write = (name: string, text: string): void => {
      mkdirSync(join(environment, name, '..'), { recursive: true });
      writeFileSync(join(environment, name), text);
    };
    for (const [name, text] of Object.entries(modules(cluster.path()))) write(`modules/shop/${name}`, text);
    write('manifests/00-futurestore.pp', `futurestore::orders('${agents.socket('puppet')}')\n`);
    write(
      'manifests/site.pp',
      `$role = 'web'\nExec { path => '/bin' }\nnode default { contain shop::base }\nnode '${db}' { }\n`,
    );
    write('hiera.yaml', hiera(agents.socket('puppet')));
    write('data/common.yaml', "shop::web::version: '1'\nshop::web::greeting: hello\n");
    const orders = { take: ['apply', 'agent'], classes: 'server' };
    await Promise.all(
      [db, ...webs].map((name) => agents.addServed(name, site.port, orders, 'environment = shop')),
    );
    admin = await cluster.connect();
    puppetDb = await startingPuppetDb;
    // Two services in Java start here, on a machine that may be busy.
  }, 600_000);
  afterAll(async () => {
    await agents?.close();
    await puppetDb?.close();
    await cluster?.close();
  });

  const plan = (text: string): string => {
    const file = cluster.path('plan.yaml');
    writeFileSync(file, text);
    return file;
  };
  const command = (...args: readonly string[]): Promise<CommandResult> =>
    run([...args, '--profile', cluster.path('admin.yaml')]);
  const written = (node: string): string => readFileSync(cluster.path(node), 'utf8');
  /** Of the catalog that PuppetDB has. */
  const exported = async (): Promise<unknown> =>
    (await puppetDb.query(`resources[title] { certname = "${web}" and exported = true }`)).map(
      ({ title }) => title,
    );

  test('plan check finds classes and parameters that are wrong, with what was probably meant', async () => {
    const file = plan(`steps:
  - { name: database, apply: shop::databse, targets: ${db} }
  - { name: web, apply: shop::web, parameters: { version: 2 }, targets: ${web} }
`);
    const { code, stderr } = await command('plan', 'check', file);
    expect(stderr).toContain(
      `there is no class shop::databse in the environment shop: did you mean shop::database? (${db})`,
    );
    expect(stderr).toContain("parameter 'version' expects a String value, got Integer");
    expect(code).toBe(2);
    expect(existsSync(cluster.path(web))).toBe(false);
  });

  test('a plan applies classes that only the server has, and ordinary runs keep what it has set', async () => {
    const file = plan(`steps:
  - { name: database, apply: shop::database, targets: ${db} }
  - { name: web, apply: shop::web, parameters: { version: '2.10' }, targets: '${webs.join(', ')}', require: [] }
  - { name: ordinary, agent: true, targets: ${web} }
`);
    const checked = await command('plan', 'check', file);
    expect(checked.stdout, checked.stderr).toContain('Checked: the step order and all 5 catalogs.');
    expect(checked.stdout).toMatch(
      new RegExp(`nodes/${db}/out/port +${db} in step database +${web} in step web`),
    );
    const ran = await command('plan', 'run', file);
    expect(ran.code, ran.stdout).toBe(0);
    for (const node of webs) expect(written(node)).toBe('2.10 web hello 5432');
    expect(readFileSync(cluster.path(`${web}.banner`), 'utf8')).toBe('welcome\n');

    // Hiera's own file says 1, and the ordinary run had nothing to put back.
    expect(ran.stdout).toContain(`ordinary: ${web} unchanged\n`);
    await expect.poll(exported).toEqual([`exported by ${web}`]);
  });

  test('nodes are chosen by the classes of their own catalogs, and not by what somebody has ordered', async () => {
    const chosen = async (words: string): Promise<readonly string[]> => {
      const { stdout, stderr } = await command('nodes', words, '--json');
      if (stderr !== '') return [stderr];
      return (JSON.parse(stdout) as { nodes: { node: string }[] }).nodes.map(({ node }) => node);
    };
    // The orders above have applied shop::web on all of them.
    expect(await chosen('class=shop::web and facts.os.name=Debian')).toEqual([web]);
    expect(await chosen('class=shop::database')).toEqual([
      expect.stringContaining(
        'no node has the class shop::database: known names are default, shop::base, shop::web',
      ),
    ]);
  });

  test('an ordinary run waits for an order, and PuppetDB keeps its catalog', async () => {
    const ordered = command('run', web, '--class', 'shop::slow');
    await expect.poll(async () => (await admin.list(`nodes/${web}/waiting/*`)).futures.length).toBe(1);
    const ordinary = agents.runServed(web, { args: ['--waitforlock', '1'] });
    await expect.poll(ordinary.output).toContain('Will try again');
    await admin.resolve(`nodes/${db}/out/late`, 'now');
    expect(await ordered).toMatchObject({
      code: 0,
      stdout: expect.stringContaining(`${web} changed`) as string,
    });
    const catalogs = `catalogs[catalog_uuid] { certname = "${web}" }`;
    const [before] = await puppetDb.query(catalogs);
    expect(await exported()).toEqual([`exported by ${web}`]);
    const { code, output } = await ordinary.ended;
    expect(code, output).toBe(0);
    // This shows that PuppetDB would have taken the order's catalog by now.
    await expect.poll(() => puppetDb.query(catalogs)).not.toEqual([before]);
  });

  test('a class can come from another environment', async () => {
    const other = site.environment('shop_next');
    mkdirSync(join(other, 'modules/next/manifests'), { recursive: true });
    writeFileSync(
      join(other, 'modules/next/manifests/init.pp'),
      `class next { file { '${cluster.path('next')}': content => $server_facts['environment'] } }`,
    );
    writeFileSync(join(other, 'manifests/site.pp'), `futurestore::orders('${agents.socket('puppet')}')\n`);
    const { code, stdout } = await command('run', db, '--class', 'next', '--environment', 'shop_next');
    expect(code, stdout).toBe(0);
    expect(written('next')).toBe('shop_next');
  });

  test('a node gets no class that was ordered for another one, or for nobody', async () => {
    const { futures } = await admin.list(`nodes/${db}/orders/*/*`);
    const order = futures[0]?.key.split('/').slice(3).join('/') ?? '';
    const asked = async (name: string): Promise<string> => {
      const args = ['--tags', 'futurestore_order', '--no-usecacheonfailure'];
      return (await agents.runServed(name, { args, env: { FUTURESTORE_CLASS: `${order}/1` } }).ended).output;
    };
    expect(await asked(web)).toContain(`cannot compile order ${order} for ${web}: the order does not exist`);
    expect(await asked(db)).toContain(
      `cannot compile order ${order} for ${db}: the order is not in progress`,
    );
  });

  test('a node without a relay finishes a step with its first regular run after the step started', async () => {
    const node = 'plain.site';
    const [applied, released] = [cluster.path('plain-applied'), cluster.path('plain-released')];
    const [regular = '', feature = ''] = ['plain', 'plain_feature'].map((name) => site.environment(name));
    // This node needs none of the module's plugins, which take long to download.
    for (const directory of [regular, feature]) rmSync(join(directory, 'modules/futurestore'));
    const manifest = (text: string): void => writeFileSync(join(regular, 'manifests/site.pp'), text);
    const release = (content: string): string => `file { '${cluster.path(node)}': content => '${content}' }
      notify { 'time': tag => 'ntp' }
      notify { 'rare': schedule => 'never' }`;
    const puppet = async (...args: readonly string[]): Promise<number | null> =>
      (await agents.runServed(node, { args }).ended).code;
    await agents.addWithoutRelay(node, site.port, 'environment = plain');
    manifest(release('first'));
    expect(await puppet()).toBe(2);
    await expect.poll(() => puppetDb.query(`reports[hash] { certname = "${node}" }`)).toHaveLength(1);
    const bridge = startBridge(cluster.path('admin.yaml'), puppetDb, node);
    onTestFinished(() => void bridge.kill());
    await admin.await(`nodes/${node}/relay`);

    // A fact file makes this run hold back its finished report, and date it an hour ahead.
    const lateFacts = cluster.path('late-facts');
    mkdirSync(lateFacts);
    writeFileSync(
      join(lateFacts, 'late.rb'),
      `$late ||= Puppet::Configurer.prepend(Module.new do
        def send_report(report)
          File.write('${applied}', '')
          3000.times { sleep 0.1 unless File.exist?('${released}') }
          sleep report.metrics['time']['total']
          report.instance_variable_set(:@time, report.time + 3600)
          super
        end
      end)`,
    );
    const late = puppet('--factpath', lateFacts);
    await expect.poll(() => existsSync(applied)).toBe(true);
    manifest(release('second'));
    const step = command('run', node);
    await orderClaimed(admin, node);
    writeFileSync(released, '');
    expect([
      await late,
      await puppet('--tags', 'ntp'),
      await puppet('--environment', 'plain_feature'),
    ]).toEqual([2, 2, 0]);
    expect(written(node)).toBe('first');
    expect((await admin.list(`nodes/${node}/orders/*/*/result`)).futures).toMatchObject([
      { state: 'pending' },
    ]);
    await puppet();
    const { code, stdout } = await step;
    expect([code, written(node)]).toEqual([0, 'second']);
    expect(stdout).toContain(`${node}: Puppet skipped 1 of 10 resources`);
  });

  test("a node cannot make the server's Hiera expand what it publishes", async () => {
    const key = `nodes/${web}/out/release`;
    const version = "%{lookup('shop::web::greeting')}";
    await admin.resolve(key, { json: { 'shop::web::version': version } }, { supersede: true });
    const { code, output } = await agents.runServed(web).ended;
    expect(code, output).toBe(2);
    expect(jsonOf(await admin.await(key))).toMatchObject({ 'shop::web::version': version });
  });

  test('without servers, Hiera does not take what a release has set from the cache, which may be older', async () => {
    await cluster.kill(1);
    await agents.connected('puppet', false);
    const { code, output } = await agents.runServed(web, { args: ['--no-usecacheonfailure'] }).ended;
    expect(output).toContain(`Hiera cannot read nodes/${web}/out/release: the servers are not responding`);
    expect(code).toBe(1);
  });
});
