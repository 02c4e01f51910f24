/** Secrets that Puppet publishes for some nodes only. */
import { existsSync, readFileSync, writeFileSync } from 'node:fs';
import { afterAll, beforeAll, describe, expect, test } from 'vitest';
import { sealedContentType } from '../../src/protocol/index.ts';
import type { Client } from '../../src/client/index.ts';
import { ProcessCluster, eventually } from '../support/process-cluster.ts';
import { PuppetAgents, puppetVersion } from '../support/puppet-agents.ts';

const policy = `
realms:
  agents: { tls: { issuer: ca/agents.pem, identity: cn }, vars: { node: cn } }
policies:
  agent:
    - allow: [get, await, list, subscribe]
      on: ['nodes/\${node}/**', 'nodes/*/out/**', 'nodes/*/relay/certificate']
    - allow: [declare, resolve, reject, touch, delete]
      on: ['nodes/\${node}/out/**', 'nodes/\${node}/run', 'nodes/\${node}/relay/certificate']
  admin:
    - allow: ['*']
      on: '**'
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

  test('for a node without a certificate are not published, and the message says why', async () => {
    const { code, output } = await apply(
      'db1',
      "futurestore_value { 'nodes/db1/out/none': value => 'x', sealed_for => 'web9' }",
    );
    expect(code).toBe(4);
    expect(output).toContain('the certificate of web9 is not in the store');
  });
});
