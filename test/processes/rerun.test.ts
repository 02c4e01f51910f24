/** One rerun with a real Puppet server and PuppetDB. CI runs it with Puppet 8 on every push; reruns-site.test.ts has the other cases. */
import { existsSync, readFileSync } from 'node:fs';
import { afterAll, beforeAll, describe, expect, test } from 'vitest';
import { LoopbackSite } from '../support/loopback-site.ts';
import { eventually } from '../support/process-cluster.ts';
import { puppetVersion } from '../support/puppet-agents.ts';
import { missingForPuppetDb } from '../support/real-puppet-db.ts';
import { missingForPuppetServer } from '../support/site-puppet-server.ts';

const missing = missingForPuppetServer() ?? missingForPuppetDb();
if (missing !== undefined) console.warn(`SKIPPED: no node is rerun, because this machine lacks ${missing}`);

const manifest = (file: string): string => `
node 'web1' { @@file { '${file}': content => $trusted['certname'], tag => 'shop' } }
node 'lb' { File <<| tag == 'shop' |>> }`;

describe.skipIf(missing !== undefined)(`with the server of Puppet ${puppetVersion} and PuppetDB`, () => {
  let site: LoopbackSite;
  const memberFile = (): string => site.cluster.path('member');
  const statusOf = async (name: string): Promise<string | undefined> => {
    const { stdout } = await site.command('reruns', '--json');
    const { nodes } = JSON.parse(stdout) as { nodes: { node: string; status: string }[] };
    return nodes.find(({ node }) => node === name)?.status;
  };

  beforeAll(async () => {
    site = await LoopbackSite.start({ policy: { compilers: ['puppet'], reruns_nodes: ['puppet'] } });
    site.deploy('shop', { 'manifests/site.pp': manifest(memberFile()) });
    await site.enableReruns(['shop']);
    await Promise.all([
      site.addNode('lb', { environment: 'shop' }),
      site.addNode('web1', { environment: 'shop', relay: false }),
    ]);
  }, 1_200_000);
  afterAll(() => site?.close());

  test('a node runs again by itself when a resource that it collects is exported', async () => {
    await site.runAgent('lb');
    expect(existsSync(memberFile())).toBe(false);
    await site.runAgent('web1');
    await eventually('lb has the exported file', async () => existsSync(memberFile()));
    // A node is current only if the digests from JRuby equal those from TypeScript.
    await eventually('lb is current', async () => (await statusOf('lb')) === 'current');
    expect(readFileSync(memberFile(), 'utf8')).toBe('web1');
  });
});
