/** A `default` stands for a value that the store lacks, and never for one that the node could not ask for. */
import { readFileSync, writeFileSync } from 'node:fs';
import { afterEach, describe, expect, test } from 'vitest';
import type { Client } from '../../src/client/index.ts';
import { errorOf } from '../support/catalog-node.ts';
import { eventually, ProcessCluster } from '../support/process-cluster.ts';
import { PuppetAgents, puppetVersion, type Application } from '../support/puppet-agents.ts';

if (!puppetVersion) console.warn('SKIPPED: there is no puppet on this machine (Debian: puppet-agent)');

const policy = `
realms:
  agents: { tls: { issuer: ca/agents.pem, identity: cn }, vars: { node: cn } }
policies:
  agent:
    - { allow: ['*'], on: ['nodes/\${node}/**', 'shared/**'] }
    - { allow: [await], on: 'unreadable/**' }
  admin:
    - { allow: ['*'], on: '**' }
bindings:
  - { realm: agents, policies: [agent] }
  - { realm: agents, principal: admin, policies: [admin] }
`;

/** By the name of the file that gets the result. The relay has never seen these keys. */
const calls = (timeout: number): Readonly<Record<string, string>> => {
  const options = `{ 'timeout' => ${timeout}, 'default' => 'spare' }`;
  return {
    await: `Deferred('futurestore::await', ['shared/a', ${options}])`,
    awaitOnly: `Deferred('futurestore::await', ['unreadable/a', ${options}])`,
    list: `Deferred('futurestore::list', ['shared/members/*', ${options}])`,
    placeholder: `futurestore::placeholder('shared/b', ${options})`,
  };
};
const get = `Deferred('futurestore::get', ['shared/c', { 'default' => 'spare' }])`;
const awaitCached = `Deferred('futurestore::await', ['shared/cached', { 'timeout' => 0, 'default' => 'spare' }])`;

describe.skipIf(!puppetVersion)('a Puppet run with defaults', () => {
  let cluster: ProcessCluster;
  let agents: PuppetAgents;
  let admin: Client;

  const start = async (servers: number): Promise<void> => {
    cluster = await ProcessCluster.create({ servers });
    writeFileSync(cluster.path('policy.yaml'), policy);
    for (const id of cluster.ids) cluster.startServer(id);
    await cluster.ready();
    agents = new PuppetAgents(cluster);
    await agents.add('a', 'relay_patience: 7s\n');
    admin = await cluster.connect();
  };
  afterEach(async () => {
    await agents?.close();
    await cluster?.close();
  });

  const path = (name: string): string => agents.path('a', 'work', name);
  const read = (name: string): string => readFileSync(path(name), 'utf8');
  const apply = (contents: Readonly<Record<string, string>>, more = '', ...args: string[]): Application => {
    const files = Object.entries(contents).map(([name, content]) => {
      writeFileSync(path(name), 'kept');
      return `file { '${path(name)}': content => ${content} }`;
    });
    return agents.apply('a', [...files, more].join('\n'), { args: ['--verbose', ...args] });
  };
  const logs = (run: Application, text: string): Promise<void> =>
    eventually(`the run logs "${text}"`, () => Promise.resolve(run.output().includes(text)));
  const expectKept = (output: string, contents: object, cause: RegExp): void => {
    for (const name of Object.keys(contents)) {
      expect(read(name), output).toBe('kept');
      expect(errorOf(output, `/${name}`), output).toMatch(cause);
    }
  };
  const noServers = /the servers are not responding/;

  test('uses them if the servers have no value, and uses a value that is there whatever the timeout', async () => {
    await start(1);
    await admin.resolve('shared/cached', 'real');
    const contents = { ...calls(0), get };
    const { code, output } = await apply({ ...contents, there: awaitCached }).ended;
    expect(code, output).toBe(2);
    for (const name of Object.keys(contents)) expect(read(name)).toBe('spare');
    expect(read('there')).toBe('real');
  });

  // Promise: puppet-failures-contained
  test.each<[string, number, () => unknown]>([
    ['are down', 1, () => cluster.kill(1)],
    ['hang', 1, () => cluster.pause(1, 'SIGSTOP')],
    ['have no leader', 3, () => Promise.all([cluster.kill(1), cluster.kill(2)])],
  ])('keeps what the node has if the servers %s, and uses cached values', async (_, servers, begin) => {
    await start(servers);
    await admin.resolve('shared/cached', 'real');
    await apply({ cached: awaitCached }).ended;
    // The outage starts just before the waits, so that the relay has not noticed it.
    const gate = `exec { 'gate': command => '/bin/sh -c "touch ${path('ready')}; until [ -e ${path('go')} ]; do sleep 0.05; done"' } -> File <| |>`;
    const contents = calls(0);
    const run = apply({ ...contents, cached: awaitCached }, gate);
    await expect.poll(() => read('ready')).toBe('');
    await begin();
    writeFileSync(path('go'), '');
    const { output } = await run.ended;
    expectKept(output, contents, noServers);
    expect(read('cached')).toBe('real');
    expectKept((await apply({ get }).ended).output, { get }, noServers);
  });

  test('logs an outage that starts during its wait, and continues afterwards', async () => {
    await start(1);
    const run = apply(calls(600));
    await logs(run, 'nothing else is left to do');
    await cluster.kill(1);
    await logs(run, 'Warning: Futurestore: the servers are unreachable');
    cluster.startServer(1);
    await logs(run, 'the servers are reachable again');
    for (const key of ['shared/a', 'unreadable/a', 'shared/b']) await admin.resolve(key, 'real');
    await expect
      .poll(() => ['await', 'awaitOnly', 'placeholder'].map(read))
      .toEqual(['real', 'real', 'real']);
  });

  test('does not claim in noop that they would be used during an outage', async () => {
    await start(1);
    const notify = `notify { 'x': message => ${calls(0)['await']} }`;
    expect((await apply({}, notify, '--noop').ended).output).toContain("should be 'spare'");
    await cluster.kill(1);
    expect((await apply({}, notify, '--noop').ended).output).toContain('(not known in noop: shared/a)');
  });

  test('keeps what the node has if its relay is down', async () => {
    await start(1);
    await agents.stopRelay('a');
    const contents = { ...calls(0), get };
    const { output } = await apply(contents).ended;
    expectKept(output, contents, /cannot reach the Futurestore relay/);
  });

  test('keeps what the node has if the value is sealed for others', async () => {
    await start(1);
    await agents.add('b');
    const sealed = await agents.apply(
      'b',
      "futurestore_value { 'shared/a': value => 'secret', sealed_for => ['b'] }",
    ).ended;
    expect(sealed.code, sealed.output).toBe(2);
    const contents = { await: calls(0)['await'] ?? '' };
    expectKept((await apply(contents).ended).output, contents, /cannot open the value of shared\/a/);
  });
});
