/** Published values through a site's changes, with a real Puppet server, the module's default policies, and reruns. */
import { existsSync, mkdirSync, readFileSync, rmSync, writeFileSync } from 'node:fs';
import { afterAll, beforeAll, describe, expect, test } from 'vitest';
import type { Client } from '../../src/client/index.ts';
import { LoopbackSite } from '../support/loopback-site.ts';
import { eventually } from '../support/process-cluster.ts';
import { missingForPuppetDb } from '../support/real-puppet-db.ts';
import { missingForPuppetServer } from '../support/site-puppet-server.ts';

const missing = missingForPuppetServer() ?? missingForPuppetDb();
if (missing !== undefined)
  console.warn(`SKIPPED: no site with published values is tested, because this machine lacks ${missing}`);

const key = 'nodes/db1/out/password';

const manifest = (directory: string): string => `
$work = "${directory}/agent-\${trusted['certname']}/work"
node 'db1' {
  exec { "/usr/bin/openssl rand -hex -out \${work}/password 16": creates => "\${work}/password" }
  -> futurestore_value { '${key}': command => "/bin/cat \${work}/password", sealed_for => ['role=web'] }
  file { "\${work}/other work": content => 'done' }
}
node /^web/ {
  futurestore_value { "nodes/\${trusted['certname']}/out/shop": value => $trusted['certname'] }
  file { "\${work}/password": content => Deferred('futurestore::await', ['${key}']) }
}
node 'lb' {
  $all = Deferred('futurestore::list', ['nodes/*/out/shop', { 'timeout' => '20s', 'default' => {} }])
  file { "\${work}/members": content => Deferred('inline_epp', ['<%= $all.values.sort.join(" ") %>', { 'all' => $all }]) }
}`;

describe.skipIf(missing !== undefined)('a site with a database, web servers and a balancer', () => {
  let site: LoopbackSite;
  let admin: Client;

  const read = (node: string, name: string): string => {
    const file = site.agents.path(node, 'work', name);
    return existsSync(file) ? readFileSync(file, 'utf8') : '';
  };
  const password = (node: string): string => read(node, 'password').trim();
  const addWeb = async (node: string): Promise<void> => {
    mkdirSync(site.agents.path(node, 'conf'), { recursive: true });
    writeFileSync(
      site.agents.path(node, 'conf', 'csr_attributes.yaml'),
      'extension_requests: { pp_role: web }',
    );
    await site.addNode(node);
  };
  const start = (node: string): ReturnType<LoopbackSite['agents']['runServed']> =>
    site.agents.runServed(node, { args: ['--waitforlock', '1', '--show_diff'] });
  const soon = (what: string, holds: () => boolean): Promise<void> =>
    eventually(what, async () => holds(), 600_000);

  beforeAll(async () => {
    site = await LoopbackSite.start();
    site.deploy('production', { 'manifests/site.pp': manifest(site.cluster.path()) });
    await site.enableReruns(['production'], { node_interval_ms: 1_000 });
    await Promise.all(['db1', 'lb'].map((node) => site.addNode(node)));
    admin = await site.cluster.connect();
  }, 1_200_000);
  afterAll(() => site?.close());

  test('the producer does its other work, and waits for its first reader', async () => {
    const producer = start('db1');
    await soon('db1 waits', () => producer.output().includes('nothing else is left to do'));
    expect(read('db1', 'other work')).toBe('done');
    await addWeb('web1');
    const [{ code, output }] = await Promise.all([producer.ended, site.runAgent('web1')]);
    expect(code, output).toBe(2);
    expect(password('web1')).toMatch(/^[0-9a-f]{32}$/);
    expect(password('web1')).toBe(password('db1'));
  }, 900_000);

  test('a later reader gets the password in its first run, although nobody runs the producer', async () => {
    await addWeb('web2');
    const output = await site.runAgent('web2');
    expect(password('web2')).toBe(password('db1'));
    expect(output).not.toContain(password('db1'));
    await site.runAgent('lb');
    expect(read('lb', 'members')).toBe('web1 web2');
  }, 900_000);

  test("a rebuilt producer fails until the dead machine's password is deleted, and then all readers follow", async () => {
    const first = password('db1');
    await site.agents.stopRelay('db1');
    await site.puppetServers[0].ca('clean', '--certname', 'db1');
    rmSync(site.agents.path('db1'), { recursive: true });
    await site.addNode('db1');
    const stored = await admin.get(key);

    const { code, output } = await start('db1').ended;
    expect(output).toContain(`futurestore delete ${key}`);
    expect(code).toBe(6);
    expect(password('db1')).not.toBe(first);
    for (const secret of [first, password('db1')]) expect(output).not.toContain(secret);
    expect(await admin.get(key)).toEqual(stored);

    expect(await site.command('delete', key)).toMatchObject({ code: 0 });
    await site.runAgent('db1');
    await soon('the readers have the new password', () =>
      ['web1', 'web2'].every((node) => password(node) === password('db1')),
    );
  }, 900_000);

  test('a retired member is forgotten only with a decision about its values, and leaves the balancer', async () => {
    await site.agents.stopRelay('web2', 'SIGTERM');
    const refused = await site.command('nodes', '--forget', 'web2');
    expect(refused.stderr).toContain('nodes/web2/out/shop');
    expect(refused.code).not.toBe(0);
    expect(await site.command('nodes', '--forget', 'web2', '--delete-values')).toMatchObject({ code: 0 });
    await soon('lb has lost web2', () => read('lb', 'members') === 'web1');
  }, 900_000);

  test('servers that stop during a run fail the resource, which does not take its default', async () => {
    // The balancer then waits for a first member, and would write an empty file after its timeout.
    await admin.resolve('reruns/settings', { json: { mode: 'report' } }, { supersede: true });
    await admin.delete('nodes/web1/out/shop');
    const balancer = start('lb');
    await soon('lb waits', () => balancer.output().includes('nothing else is left to do'));
    await site.cluster.kill(1);
    const { code, output } = await balancer.ended;
    expect(output).toMatch(/^Error: .*members.*servers/m);
    expect([code, read('lb', 'members')]).toEqual([4, 'web1']);
  }, 900_000);
});
