/** A node whose Hiera level keeps what orders set, when its Puppet server cannot compile. */
import { readFileSync, rmSync, writeFileSync } from 'node:fs';
import { resolve as resolvePath } from 'node:path';
import { afterAll, beforeAll, describe, expect, test } from 'vitest';
import { ProcessCluster } from '../support/process-cluster.ts';
import { PuppetAgents, puppetVersion } from '../support/puppet-agents.ts';
import { PuppetServer } from '../support/puppet-server.ts';

if (!puppetVersion) console.warn('SKIPPED: there is no puppet on this machine (Debian: puppet-agent)');

const node = 'web.example.com';

describe.skipIf(!puppetVersion)('a cached catalog', () => {
  let cluster: ProcessCluster;
  let server: PuppetServer;
  let agents: PuppetAgents;

  beforeAll(async () => {
    [cluster, server] = await Promise.all([
      ProcessCluster.start({ servers: 1 }),
      PuppetServer.start({ plugins: resolvePath('puppet', 'lib'), version: puppetVersion ?? '' }),
    ]);
    agents = new PuppetAgents(cluster);
    await Promise.all([agents.add('compiler'), agents.addWithoutRelay(node, server.port)]);
  });
  afterAll(async () => {
    await agents?.close();
    await server?.close();
    await cluster?.close();
  });

  test('is applied only if it was compiled after the last order', async () => {
    const file = agents.path(node, 'work', 'version');
    const installed = (): string => readFileSync(file, 'utf8');
    writeFileSync(
      agents.path('compiler', 'conf', 'hiera.yaml'),
      `version: 5
hierarchy:
  - { name: Releases, data_hash: futurestore::hiera, uri: shared/release, options: { keys: [version] } }`,
    );
    const manifest = `file { '${file}': content => lookup('version', String, first, '1') }`;
    const compiled = JSON.parse(readFileSync(await agents.compile('compiler', manifest), 'utf8')) as object;
    const first = JSON.stringify({ ...compiled, name: node });
    const second = first.replace('"content":"1"', '"content":"2"');
    const serve = async (catalog: string | undefined, options = {}): Promise<string> => {
      server.setCatalog(node, catalog);
      return (await agents.runServed(node, options).ended).output;
    };
    await serve(first);

    // As the relay starts it, with a cache of its own.
    await serve(second.replace('"tags":[', '"tags":["futurestore_order",'), {
      args: ['--tags=futurestore_order', `--client_datadir=${agents.path(node, 'work', 'order')}`],
      env: { FUTURESTORE_CLASS: 'run/order/1' },
    });
    expect(installed()).toBe('2');
    const refused = await serve(undefined);
    expect(installed(), refused).toBe('2');
    expect(refused).toContain('not using the cached catalog, because an order has changed this node');

    await serve(second);
    rmSync(file);
    expect(await serve(undefined)).toContain('Using cached catalog');
    expect(installed()).toBe('2');
  });
});
