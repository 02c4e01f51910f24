/** Tasks that only the Puppet server has: a node runs them, and tells which ones there are. */
import { chmodSync, copyFileSync, mkdirSync, readFileSync, writeFileSync } from 'node:fs';
import { join } from 'node:path';
import { setTimeout as sleep } from 'node:timers/promises';
import { parseDocument } from 'yaml';
import { afterAll, beforeAll, describe, expect, test } from 'vitest';
import { freeBasePort, ProcessCluster, run, type CommandResult } from '../support/process-cluster.ts';
import { PuppetAgents } from '../support/puppet-agents.ts';
import { missingForPuppetServer, sitePuppetServer } from '../support/site-puppet-server.ts';

const missing = missingForPuppetServer();
if (missing !== undefined)
  console.warn(`SKIPPED: there is no ${missing} on this machine, so no Puppet server has tasks`);

const node = 'web1.tasks';

describe.skipIf(missing !== undefined)('with a real Puppet server', () => {
  let cluster: ProcessCluster;
  let agents: PuppetAgents;

  beforeAll(async () => {
    const [made, site] = await Promise.all([ProcessCluster.create({ servers: 1 }), sitePuppetServer()]);
    cluster = made;
    const module = join(site.environment('tasks'), 'modules', 'shop');
    for (const part of ['tasks', 'files', 'lib']) mkdirSync(join(module, part), { recursive: true });
    const parameters = { name: { type: 'Enum[all, one]' } };
    const metadata = {
      description: 'Greets',
      parameters,
      files: ['shop/files/words', 'shop/lib/a.rb'],
      input_method: 'environment',
    };
    writeFileSync(join(module, 'tasks', 'greet.json'), JSON.stringify(metadata));
    writeFileSync(
      join(module, 'tasks', 'greet.sh'),
      'cd "$PT__installdir/shop"; echo "$(cat files/words) $PT_name" $(stat -c %a files/words lib/a.rb tasks/greet.sh)',
    );
    writeFileSync(join(module, 'files', 'words'), 'hello');
    writeFileSync(join(module, 'lib', 'a.rb'), '');
    const modes = { 'files/words': 0o664, 'lib/a.rb': 0o444, 'tasks/greet.sh': 0o644 };
    for (const [name, mode] of Object.entries(modes)) chmodSync(join(module, name), mode);
    site.classify(node, 'tasks');
    copyFileSync(site.authorities, cluster.path('puppet-ca.pem'));
    const policy = parseDocument(readFileSync(cluster.path('policy.yaml'), 'utf8'));
    policy.setIn(['realms', 'puppet'], {
      tls: { issuer: 'puppet-ca.pem', identity: 'cn' },
      vars: { node: 'cn' },
    });
    policy.addIn(['bindings'], policy.createNode({ realm: 'puppet', policies: ['agent'] }));
    writeFileSync(cluster.path('policy.yaml'), policy.toString());
    cluster.startServer(1);
    await cluster.ready();
    agents = new PuppetAgents(cluster);
    // Nothing listens on the first address.
    const servers = `server_list = 127.0.0.1:${await freeBasePort()},localhost:${site.port}`;
    await agents.addServed(node, site.port, { take: ['task'] }, servers);
    const client = await cluster.connect();
    while ((await client.get(`nodes/${node}/relay`)) === undefined) await sleep(50);
    await client.close();
  });
  afterAll(async () => {
    await agents?.close();
    await cluster?.close();
  });

  /** Other tests use the same Puppet server, which answers one request at a time. That can take longer than a node waits. */
  const task = async (...line: readonly string[]): Promise<CommandResult> => {
    for (let tries = 1; ; tries += 1) {
      const args = ['task', ...line, '--profile', cluster.path('admin.yaml')];
      const result = await run(args, { cwd: cluster.path() });
      if (tries === 3 || !/no answer within 30 ?s/.test(result.stdout + result.stderr)) return result;
    }
  };

  test('a node runs its tasks, and no others', async () => {
    const { code, stdout, stderr } = await task('run', 'shop::greet', 'name=all', '--nodes', node);
    expect([code, stderr, stdout.split('\n')[0]]).toEqual([0, '', `${node}: hello all 664 444 744`]);
    const wrong = await task('run', 'shop::greed', 'name=all', '--nodes', node);
    expect([wrong.code, wrong.stderr]).toEqual([2, expect.stringContaining('did you mean shop::greet?')]);
    const parameter = await task('run', 'shop::greet', 'name=none', '--nodes', node);
    expect([parameter.code, parameter.stderr]).toEqual([
      2,
      expect.stringContaining('must be one of all, one'),
    ]);
  });

  test('a node tells which there are', async () => {
    const { stdout } = await task('show', '--node', node);
    expect(stdout).toMatch(/^shop::greet +Greets$/m);
  });
});
