/** Secrets that Puppet publishes for some nodes only. */
import { existsSync, readFileSync, writeFileSync } from 'node:fs';
import { afterAll, beforeAll, describe, expect, test } from 'vitest';
import { sealedContentType } from '../../src/protocol/index.ts';
import type { Client } from '../../src/client/index.ts';
import { ProcessCluster, eventually, run } from '../support/process-cluster.ts';
import { PuppetAgents, puppetVersion } from '../support/puppet-agents.ts';

const policy = `
realms:
  agents: { tls: { issuer: ca/agents.pem, identity: cn }, vars: { node: cn } }
policies:
  agent:
    - allow: [get, await, list, subscribe]
      on: ['nodes/\${node}/**', 'nodes/*/out/**', 'nodes/*/relay/certificate']
    - allow: [declare, resolve, reject, touch, delete]
      on: ['nodes/\${node}/out/**', 'nodes/\${node}/run', 'nodes/\${node}/waiting/**', 'nodes/\${node}/relay/certificate']
  admin:
    - allow: ['*']
      on: '**'
    - allow: [cluster.status]
bindings:
  - { realm: agents, policies: [agent] }
  - { realm: agents, principal: admin, policies: [admin] }
`;

describe.skipIf(!puppetVersion)('sealed values of the Puppet module', () => {
  let cluster: ProcessCluster;
  let agents: PuppetAgents;
  let admin: Client;

  beforeAll(async () => {
    cluster = await ProcessCluster.create({ servers: 1 });
    writeFileSync(cluster.path('policy.yaml'), policy);
    cluster.startServer(1);
    await cluster.ready();
    agents = new PuppetAgents(cluster);
    await Promise.all(['db1', 'web1', 'web2'].map((name) => agents.add(name)));
    admin = await cluster.connect();
    await eventually('all relays have told their certificates', async () => {
      const { futures } = await admin.list('nodes/*/relay/certificate');
      return futures.length === 3;
    });
  });
  afterAll(async () => {
    await agents?.close();
    await cluster?.close();
  });

  const work = (name: string): string => agents.path(name, 'work', 'password');
  const reading = (name: string, key: string, timeout = '2m'): string =>
    `file { '${work(name)}': ensure => file,
       content => Sensitive(Deferred('futurestore::await', ['${key}', { 'timeout' => '${timeout}' }])) }`;
  const apply = (name: string, manifest: string, ...args: string[]) =>
    agents.apply(name, manifest, { args }).ended;

  // Promise: puppet-secrets
  test('are plain for the nodes that sealed_for names, in the same run, and for nobody else', async () => {
    const key = 'nodes/db1/out/password';
    const secret = 'tr0ub4dor and 3';
    const producer = (readers: string): string =>
      `futurestore_value { '${key}': value => Sensitive('${secret}'), sealed_for => ${readers} }`;
    const web1 = apply('web1', reading('web1', key));
    const published = await apply('db1', producer("'web1'"), '--debug');
    expect(published.code, published.output).toBe(2);
    const read = await web1;
    expect(read.code, read.output).toBe(2);
    expect(readFileSync(work('web1'), 'utf8')).toBe(secret);
    for (const { output } of [published, read]) expect(output).not.toContain(secret);
    const stored = await admin.get(key, { asStored: true });
    expect(stored).toMatchObject({ contentType: sealedContentType, sensitive: true, generation: 1 });
    // The producer can't read it, and knows all the same that it is there.
    expect(await apply('db1', producer("['web1']"))).toMatchObject({ code: 0 });

    const early = await apply('web2', reading('web2', key, '1s'));
    expect(early.code, early.output).toBe(4);
    expect(early.output).toContain(`${key} is sealed for web1, and not for web2`);
    expect(existsSync(work('web2'))).toBe(false);
    const web2 = apply('web2', reading('web2', key));
    expect(await apply('db1', producer("['web1', 'web2']"), '--noop')).toMatchObject({ code: 0 });
    expect(await apply('db1', producer("['web1', 'web2']"))).toMatchObject({ code: 2 });
    const late = await web2;
    expect(late.code, late.output).toBe(2);
    expect(readFileSync(work('web2'), 'utf8')).toBe(secret);

    const forgotten = await apply('db1', `futurestore_value { '${key}': value => Sensitive('new secret') }`);
    expect([forgotten.code, forgotten.output]).toEqual([
      4,
      expect.stringContaining('and the new value is not'),
    ]);
    expect(await admin.get(key, { asStored: true })).toMatchObject({ contentType: sealedContentType });
  });

  test('of a command are sealed for later readers without running it again', async () => {
    const key = 'nodes/db1/out/token';
    const runs = agents.path('db1', 'work', 'runs');
    const producer = (readers: string): string =>
      `futurestore_value { '${key}': command => '/bin/echo x >> ${runs}; /bin/date +%N', sealed_for => ${readers} }`;
    const token = async (name: string): Promise<string> => {
      const { code, output } = await apply(name, reading(name, key));
      expect(code, output).toBe(2);
      return readFileSync(work(name), 'utf8');
    };
    expect(await apply('db1', producer("'web1'"))).toMatchObject({ code: 2 });
    const first = await token('web1');
    expect(first).toMatch(/^\d+$/);
    expect(await apply('db1', producer("'web1'"))).toMatchObject({ code: 0 });
    expect(await apply('db1', producer("['web1', 'web2']"))).toMatchObject({ code: 2 });
    expect(await token('web2')).toBe(first);
    expect(readFileSync(runs, 'utf8')).toBe('x\n');
  });

  test('keep their expiry when the output of a command is sealed for another reader', async () => {
    const key = 'nodes/db1/out/expiring';
    const producer = (readers: string): string =>
      `futurestore_value { '${key}': command => '/bin/date +%N', ttl => '1h', sealed_for => ${readers} }`;
    expect(await apply('db1', producer("'web1'"))).toMatchObject({ code: 2 });
    await admin.touch(key, 600_000);
    expect(await apply('db1', producer("['web1', 'web2']"))).toMatchObject({ code: 2 });
    const { generation, changedAtMs = 0, expiresAtMs = Infinity } = (await admin.get(key)) ?? {};
    expect([generation, expiresAtMs - changedAtMs < 1_800_000]).toEqual([2, true]);
  });

  test('wait for a reader that has no relay yet, while other work continues', async () => {
    const key = 'nodes/db1/out/early';
    const manifest = `futurestore_value { '${key}': command => '/bin/echo first', sealed_for => ['web1', 'web3'] }
      notify { 'unrelated': }`;
    const preview = await apply('db1', manifest, '--noop');
    expect(preview.code, preview.output).toBe(0);
    const producer = agents.apply('db1', manifest);
    await eventually('the publisher waits', async () => {
      const { stdout } = await run(['waits', '--profile', cluster.path('admin.yaml')]);
      return /nodes\/web3\/relay\/certificate has not been declared.*\n +db1 has waited/.test(stdout);
    });
    await eventually('the other resource is applied', async () => producer.output().includes('unrelated'));
    expect(await admin.get(key)).toMatchObject({ state: 'pending' });
    await agents.add('web3');
    const [published, read] = await Promise.all([producer.ended, apply('web3', reading('web3', key))]);
    expect([published.code, read.code], published.output + read.output).toEqual([2, 2]);
    expect(readFileSync(work('web3'), 'utf8')).toBe('first');
  });

  test('are rejected if their readers do not come in time, or at once if a certificate is invalid', async () => {
    await agents.add('hasty', 'timeout: 1s\n');
    await admin.resolve('nodes/forged/relay/certificate', readFileSync(cluster.path('agents', 'web1.pem')));
    const { code, output } = await apply(
      'hasty',
      `futurestore_value {
         default: value => 'x', publish_first => true;
         'nodes/hasty/out/name': sealed_for => 'web9';
         'nodes/hasty/out/term': sealed_for => ['web1', 'role=web'];
         'nodes/hasty/out/forged': sealed_for => 'forged';
       }`,
    );
    expect(code, output).toBe(4);
    expect(output).toMatch(
      /waited 1 ?s for the readers of \S+name .*the certificate of web9 is not in the store/,
    );
    expect(output).toMatch(
      /waited 1 ?s for the readers of \S+term .*no certificate in the store matches role=web/,
    );
    expect(output).toContain('failed: nothing was sealed: the certificate of forged is for web1');
    expect(await admin.get('nodes/hasty/out/name')).toMatchObject({ rejection: { code: 'PRODUCER_FAILED' } });
  });

  test('that are unchanged do not wait for their readers during an outage', async () => {
    const manifest = "futurestore_value { 'nodes/db1/out/steady': value => 'x', sealed_for => 'web1' }";
    expect(await apply('db1', manifest)).toMatchObject({ code: 2 });
    await cluster.kill(1);
    await agents.connected('db1', false);
    expect(await apply('db1', manifest)).toMatchObject({ code: 0 });
  });
});
