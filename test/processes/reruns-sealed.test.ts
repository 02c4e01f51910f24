/** A value that is sealed for a role reaches later and rebuilt readers, without anybody running its producer. With a real Puppet server. */
import { mkdirSync, readFileSync, rmSync, writeFileSync } from 'node:fs';
import { afterAll, beforeAll, describe, expect, test } from 'vitest';
import { LoopbackSite } from '../support/loopback-site.ts';
import { eventually } from '../support/process-cluster.ts';
import { missingForPuppetDb } from '../support/real-puppet-db.ts';
import { missingForPuppetServer } from '../support/site-puppet-server.ts';

const missing = missingForPuppetServer() ?? missingForPuppetDb();
if (missing !== undefined)
  console.warn(`SKIPPED: no reruns for sealed values are tested, because this machine lacks ${missing}`);

const manifest = (directory: string): string => `
  node 'db1' {
    futurestore_value {
      'nodes/db1/out/password': command => 'openssl rand -hex 16', sealed_for => 'role=web';
    }
  }
  node 'db2' {
    futurestore_value { 'nodes/db2/out/password': value => 'for one', sealed_for => 'web1' }
  }
  node /^web/ {
    file { "${directory}/\${trusted['certname']}.password": content => Deferred('futurestore::await', ['nodes/db1/out/password']) }
    if $trusted['certname'] == 'web1' {
      file { '${directory}/db2.password': content => Deferred('futurestore::await', ['nodes/db2/out/password']) }
    }
  }`;

describe.skipIf(missing !== undefined)('sealed values with reruns', () => {
  let site: LoopbackSite;

  const passwordFile = (name: string): string => site.cluster.path(`${name}.password`);
  const password = (name: string): string => readFileSync(passwordFile(name), 'utf8');
  const addReader = async (name: string): Promise<void> => {
    mkdirSync(site.agents.path(name, 'conf'), { recursive: true });
    writeFileSync(
      site.agents.path(name, 'conf', 'csr_attributes.yaml'),
      'extension_requests: { pp_role: web }\n',
    );
    await site.addNode(name, { environment: 'shop' });
  };

  beforeAll(async () => {
    site = await LoopbackSite.start({ policy: { compilers: ['puppet'], reruns_nodes: ['puppet'] } });
    site.deploy('shop', { 'manifests/site.pp': manifest(site.cluster.path()) });
    // If a producer waited for its reader's Puppet run, that run would time out first.
    await site.enableReruns(['shop'], { node_interval_ms: 1_000, producer_wait_ms: 3_600_000 });
    for (const name of ['db1', 'db2']) await site.addNode(name, { environment: 'shop' });
  }, 1_200_000);
  afterAll(() => site?.close());

  test('the producers wait for their first reader', async () => {
    const producers = Promise.all([site.runAgent('db1'), site.runAgent('db2')]);
    await eventually('both wait', async () => {
      const { stdout } = await site.command('waits');
      return stdout.includes('db1 has waited') && stdout.includes('db2 has waited');
    });
    await addReader('web1');
    await Promise.all([producers, site.runAgent('web1')]);
    expect([password('web1'), password('db2')]).toEqual([expect.stringMatching(/^\w{32}$/), 'for one']);
  });

  test('a later reader gets the same value in its first run', async () => {
    await addReader('web2');
    await site.runAgent('web2');
    expect(password('web2')).toBe(password('web1'));
  });

  test('so does a reader that is rebuilt with a new key', async () => {
    await eventually('no rerun is due', async () => {
      const { nodes } = JSON.parse((await site.command('reruns', '--json')).stdout) as {
        nodes: { status: string }[];
      };
      return nodes.every(({ status }) => status === 'current');
    });
    await site.agents.stopRelay('web1', 'SIGTERM');
    const signed = site.puppetServers[0].path('ca', 'signed', 'web1.pem');
    for (const path of [site.agents.path('web1'), signed, passwordFile('web1'), passwordFile('db2')])
      rmSync(path, { recursive: true });
    await addReader('web1');
    await site.runAgent('web1');
    expect([password('web1'), password('db2')]).toEqual([password('web2'), 'for one']);
  });
});
