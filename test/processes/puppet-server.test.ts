import { execFileSync, spawnSync } from 'node:child_process';
import { createHash } from 'node:crypto';
import { existsSync, mkdirSync, readFileSync, rmSync, writeFileSync } from 'node:fs';
import { dirname, resolve as resolvePath } from 'node:path';
import { afterAll, beforeAll, describe, expect, test } from 'vitest';
import { jsonOf, textOf, type Client } from '../../src/client/index.ts';
import { previousRelease } from '../support/other-build.ts';
import { eventually, ProcessCluster, sleep } from '../support/process-cluster.ts';
import { PuppetAgents, puppetVersion } from '../support/puppet-agents.ts';
import { PuppetServer } from '../support/puppet-server.ts';

if (!puppetVersion) {
  console.warn(
    'SKIPPED: there is no puppet on this machine, so no agent runs against a Puppet server (Debian: puppet-agent)',
  );
}

const policy = (directory: string): string => `
realms:
  agents: { tls: { issuer: ca/agents.pem, identity: cn } }
  puppet: { tls: { issuer: ${directory}/ca.pem, crl: ${directory}/crl.pem, identity: cn }, vars: { node: cn } }
policies:
  agent:
    - allow: [get, await, list, subscribe]
      on: ['nodes/\${node}/**', 'nodes/*/out/**']
    - allow: [declare, resolve, reject, touch, delete]
      on: ['nodes/\${node}/out/**', 'nodes/\${node}/run', 'nodes/\${node}/runs/*']
  admin:
    - { allow: ['*'], on: '**' }
bindings:
  - { realm: puppet, policies: [agent] }
  - { realm: agents, principal: admin, policies: [admin] }
`;

const secret = 'tr0ub4dor';
const db = 'db.example.com';
const web = 'web.example.com';

describe.skipIf(!puppetVersion)(`puppet agent ${puppetVersion}, with a server's catalogs`, () => {
  let cluster: ProcessCluster;
  let server: PuppetServer;
  let agents: PuppetAgents;
  let admin: Client;

  beforeAll(async () => {
    const version = puppetVersion ?? '';
    [cluster, server] = await Promise.all([
      ProcessCluster.create({ servers: 1 }),
      PuppetServer.start({ plugins: resolvePath('puppet', 'lib'), version }),
    ]);
    writeFileSync(cluster.path('ca.pem'), server.authorities);
    writeFileSync(cluster.path('crl.pem'), server.revocations);
    writeFileSync(cluster.path('policy.yaml'), policy(cluster.path()));
    cluster.startServer(1);
    await cluster.ready();
    agents = new PuppetAgents(cluster);
    admin = await cluster.connect();
    await Promise.all([db, web].map((name) => agents.addServed(name, server.port)));
  });
  afterAll(async () => {
    await agents?.close();
    await server?.close();
    await cluster?.close();
  });

  const work = (file: string): string => agents.path(web, 'work', file);

  test("plugins are synchronised, the certificate of Puppet's CA is the identity, values flow in the run, and outcome and report are published", async () => {
    const [producing, waiting] = await Promise.all([
      agents.compile(
        db,
        `futurestore_value { 'nodes/${db}/out/settings': value => { 'port' => 5432 } }
         -> futurestore_value { 'nodes/${db}/out/password': command => '/bin/echo -n ${secret}', sensitive => true }
         -> file { '${agents.path(db, 'work', 'done')}': ensure => file }`,
      ),
      agents.compile(
        web,
        `file { '${work('port')}': ensure => file,
           content => Deferred('inline_epp', ['<%= $s[port] %>', { 's' => Deferred('futurestore::await', ['nodes/${db}/out/settings']) }]) }
         -> notify { 'after the port': }
         file { '${work('password')}': ensure => file, content => Sensitive(Deferred('futurestore::await', ['nodes/${db}/out/password'])) }
         notify { 'stored': message => Deferred('futurestore::await', ['nodes/${db}/out/password']) }
         file { '${work('denied')}': ensure => file, content => Deferred('futurestore::await', ['nodes/${db}/run']) }
         file { '${work('else')}': ensure => file, content => 'independent' }`,
      ),
    ]);
    server.setCatalog(db, readFileSync(producing, 'utf8'));
    server.setCatalog(web, readFileSync(waiting, 'utf8'));

    const atWeb = agents.runServed(web);
    const waits = (): Promise<boolean> =>
      Promise.resolve(atWeb.output().includes('nothing else is left to do'));
    const over = atWeb.ended.then(({ output }) => {
      throw new Error(`it did not wait: ${output}`);
    });
    await Promise.race([eventually('it waits', waits), over]);
    expect(readFileSync(work('else'), 'utf8')).toBe('independent');
    for (const file of ['port', 'password']) expect(existsSync(work(file)), file).toBe(false);
    await sleep(200);
    const [first, second] = await Promise.all([agents.runServed(db).ended, atWeb.ended]);
    expect(first.code, first.output).toBe(2);
    expect(second.code, second.output).toBe(6);
    expect(readFileSync(work('port'), 'utf8')).toBe('5432');
    expect(readFileSync(work('password'), 'utf8')).toBe(secret);
    const stored = readFileSync(agents.path(web, 'var', 'state', 'transactionstore.yaml'), 'utf8');
    expect(stored).toContain('after the port');
    expect(stored).not.toContain(secret);
    expect(second.output).toContain(`puppet:${web} may not await nodes/${db}/run: no policy allows it`);

    expect(await admin.get(`nodes/${db}/out/settings`)).toMatchObject({ producer: `puppet:${db}` });
    const outcome = await admin.get(`nodes/${web}/run`);
    expect(outcome && jsonOf(outcome)).toMatchObject({
      status: 'failed',
      completed: true,
      counts: { failed: 1, skipped: 0 },
      failed: [{ resource: `File[${work('denied')}]` }],
      started_at: expect.stringMatching(/^\d{4}-.*Z$/),
      ended_at: expect.stringMatching(/^\d{4}-.*Z$/),
    });
    expect(JSON.parse(server.reports.get(web) ?? '{}')).toMatchObject({
      host: web,
      status: 'failed',
      transaction_completed: true,
    });
    expect(existsSync(agents.path(web, 'var', 'lib', 'puppet_x', 'futurestore', 'hooks.rb'))).toBe(true);
    expect(server.requests).toContain(`POST /puppet/v3/catalog/${web}`);

    const value = await admin.get(`nodes/${db}/out/password`);
    expect(value && textOf(value)).toBe(secret);
    expect(second.output + [...server.reports.values()].join()).not.toContain(secret);
    const kept = execFileSync('sh', ['-c', `grep -rlaF ${secret} "$0" || true`, agents.path(web, 'var')]);
    expect(kept.toString()).toBe('');
  });

  test('when a catalog does not compile, the agent applies the one before it, and the outcome says so', async () => {
    const catalogOf = async (): Promise<unknown> => {
      const published = await admin.get(`nodes/${db}/run`);
      return published && jsonOf(published);
    };
    expect(await catalogOf()).toMatchObject({
      status: 'changed',
      catalog: {
        cached: 'not_used',
        environment: 'production',
        uuid: expect.stringMatching(/^[0-9a-f-]{36}$/),
      },
    });
    server.setCatalog(db, undefined);
    const { output } = await agents.runServed(db).ended;
    expect(await catalogOf(), output).toMatchObject({
      status: 'unchanged',
      catalog: { cached: 'on_failure' },
      outcome: 'failed',
      cause: 'the catalog failed to compile, so the cached catalog was applied',
    });
    server.isDown = true;
    const down = await agents.runServed(db).ended;
    server.isDown = false;
    expect(await catalogOf(), down.output).toMatchObject({
      catalog: { cached: 'on_failure' },
      cause: 'the Puppet server returned no catalog, so the cached catalog was applied',
    });
  });

  test('a full agent run records what its Deferreds have read or missed', async () => {
    const out = 'nodes/other/out';
    for (const key of ['awaited', 'got', 'half', 'placed', 'web/1'])
      await admin.resolve(`${out}/${key}`, 'x');
    await admin.resolve(`${out}/got`, 'y', { supersede: true });
    await admin.reject(`${out}/rejected`, { code: 'NO', message: 'never' });
    const calls = [
      ['await', `'${out}/awaited'`],
      ['get', `'${out}/got'`],
      ['get', `'${out}/absent', { 'default' => 1 }`],
      ['get', `'nodes/other/denied', { 'default' => 1 }`],
      ['await', `'${out}/rejected'`],
      ['await', `['${out}/half', '${out}/late'], { timeout => 0.1, 'default' => 1 }`],
      ['list', `'${out}/web/*'`],
      ['list', `'${out}/web/**', { at_least => 2, timeout => 0.1 }`],
    ].map(
      ([name, args], index) =>
        `notify { '${index}': message => Deferred('futurestore::${name}', [${args}]) }`,
    );
    calls.push(`notify { 'placeholder': message => futurestore::placeholder('${out}/placed') }`);
    const reload = "notify { 'new': } ~> exec { 'reload': command => '/bin/true', refreshonly => true }";
    const manifest = `${reload}\n${calls.join('\n')}\nfuturestore_wait { '${out}/gate': timeout => 0.1 }`;
    server.setCatalog(web, readFileSync(await agents.compile(web, manifest), 'utf8'));
    const recordOf = async (id: string, ...args: string[]): Promise<{ readonly inputs?: object[] }> => {
      await agents.runServed(web, { args, env: { FUTURESTORE_RUN: id } }).ended;
      return jsonOf(await admin.await(`nodes/${web}/runs/${id}`)) as object;
    };
    const full = await recordOf('full');
    const generations = { awaited: 1, got: 2, absent: 0, rejected: 0, half: 1, late: 0, gate: 0, placed: 1 };
    const digest = createHash('sha256').update(`${out}/web/1 1`).digest().readUIntBE(0, 6);
    expect(new Set(full.inputs)).toEqual(
      new Set([
        ...Object.entries(generations).map(([key, generation]) => ({
          key: `${out}/${key}`,
          digest: generation,
        })),
        ...['*', '**'].map((end) => ({ pattern: `${out}/web/${end}`, digest })),
      ]),
    );
    expect(full).toHaveProperty('restarted', ['Exec[reload]']);
    expect(full).not.toHaveProperty('one_off_environment');
    expect(await recordOf('tagged', '--tags', 'none')).not.toHaveProperty('inputs');
    server.setCatalog(web, undefined);
    const args = ['--environment', 'trial', '--strict_environment_mode', '--no-usecacheonfailure'];
    expect(await recordOf('trial', ...args)).toMatchObject({ inputs: [], one_off_environment: true });
  });

  test("an ordered class names the node classifier's environment if that is another one", async () => {
    server.setCatalog(db, JSON.stringify({ name: db, environment: 'classified' }));
    const args = ['--strict_environment_mode', '--no-usecacheonfailure'];
    const { code, output } = await agents.runServed(db, { args, env: { FUTURESTORE_CLASS: 'r1/step/1' } })
      .ended;
    expect(output).toContain("its environment 'classified' does not match");
    expect(code).toBe(1);
  });

  // Promise: puppet-secrets
  test.for([
    { commit: '1e79e394', first: 'older', isRefused: true },
    { commit: previousRelease, first: 'older', isRefused: false },
    { commit: previousRelease, first: 'current', isRefused: false },
  ])(
    'a node that moves between this module and $commit, from the $first one, is served or told why not',
    async ({ commit, first, isRefused }, { skip, onTestFinished }) => {
      const older = cluster.path(`module-${commit}`);
      mkdirSync(older, { recursive: true });
      const archive = spawnSync('git', ['archive', commit, 'puppet/lib'], { maxBuffer: 2 ** 24 });
      skip(archive.status !== 0, `git has no ${commit} here`);
      execFileSync('tar', ['-xC', older], { input: archive.stdout });
      server.environments.set(first === 'older' ? 'production' : 'canary', `${older}/puppet/lib`);
      onTestFinished(() => server.environments.clear());

      const key = `nodes/${db}/out/host`;
      await admin.resolve(key, 'db1', { supersede: true });
      const awaited = `file { '${work('moved')}': content => Deferred('futurestore::await', ['${key}']) }`;
      const gated = `futurestore_wait { '${key}': } -> file { '${work('moved')}': content => 'db1' }`;
      for (const resources of isRefused ? [awaited, gated] : [`${awaited} futurestore_wait { '${key}': }`]) {
        rmSync(work('moved'), { force: true });
        const manifest = `${resources} file { '${work('password')}': content => Sensitive('${secret}') }`;
        const catalog = JSON.parse(readFileSync(await agents.compile(web, manifest), 'utf8')) as object;
        server.setCatalog(web, JSON.stringify({ ...catalog, environment: 'canary' }));
        const { output } = await agents.runServed(web, { args: ['--no-use_last_environment'] }).ended;
        expect(output.length).toBeLessThan(100_000);
        expect(output).toContain("restarting agent run with environment 'canary'");
        expect(output + agents.report(web)).not.toContain(secret);
        expect(existsSync(work('moved')), output).toBe(!isRefused);
        expect(output.match(/^Error.*/m)?.[0] ?? 'none').toMatch(
          isRefused ? /two versions of the module futurestore.*run Puppet again/ : /^none$/,
        );
      }
      if (isRefused) await agents.runServed(web).ended;
      expect(readFileSync(work('moved'), 'utf8')).toBe('db1');
      rmSync(agents.path(web, 'public', 'last_run_summary.yaml'));
    },
  );

  test('the class of an order leaves the restarts alone that are due in the ordinary catalog', async () => {
    const file = agents.path(db, 'var', 'state', 'futurestore_restarts.json');
    const due = { 'Service[mysql]': { from: 'File[/etc/my.cnf]', since: new Date().toISOString() } };
    const left = (): unknown => JSON.parse(readFileSync(file, 'utf8'));
    const manifest = `futurestore_value { 'nodes/${db}/out/ordered': value => 'x' }`;
    const catalog = JSON.parse(readFileSync(await agents.compile(db, manifest), 'utf8')) as object;
    server.setCatalog(db, JSON.stringify({ ...catalog, tags: ['futurestore_order'] }));
    mkdirSync(dirname(file), { recursive: true });
    writeFileSync(file, JSON.stringify(due));

    const served = await agents.runServed(db, { env: { FUTURESTORE_CLASS: 'r1/step/1' } }).ended;
    expect([served.code, left()], served.output).toEqual([2, due]);
    const applied = await agents.apply(db, manifest, { env: { FUTURESTORE_RUN: 'r2' } }).ended;
    expect([applied.code, left()], applied.output).toEqual([0, due]);
    await agents.runServed(db).ended;
    expect(left()).toEqual({});
  });
});
