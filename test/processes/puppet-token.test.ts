/** A secret token goes from one node into another node's template, with a real Puppet server between them. */
import { spawnSync } from 'node:child_process';
import { chmodSync, copyFileSync, mkdirSync, readFileSync, symlinkSync, writeFileSync } from 'node:fs';
import { dirname, join, resolve } from 'node:path';
import { afterAll, beforeAll, describe, expect, test } from 'vitest';
import { jsonOf, textOf, type Client } from '../../src/client/index.ts';
import { CatalogClient } from '../support/catalog-client.ts';
import { blockAfter } from '../support/markdown.ts';
import { ProcessCluster } from '../support/process-cluster.ts';
import { publicModules } from '../support/public-modules.ts';
import { PuppetAgents } from '../support/puppet-agents.ts';
import {
  missingForPuppetServer,
  sitePuppetServer,
  type SitePuppetServer,
} from '../support/site-puppet-server.ts';

const modules = publicModules('Debian', ['concat', 'stdlib']);
const missing = missingForPuppetServer() ?? modules.missing;
if (missing !== undefined) console.warn(`SKIPPED: a token in a Puppet server's template needs ${missing}`);

const policy = `
realms:
  agents: { tls: { issuer: ca/agents.pem, identity: cn } }
  puppet: { tls: { issuer: puppet-ca.pem, identity: cn }, vars: { node: cn } }
policies:
  agent:
    - { allow: [get, await, list, subscribe], on: ['nodes/\${node}/**', 'nodes/*/out/**'] }
    - { allow: [declare, resolve, reject, touch, delete], on: 'nodes/\${node}/**' }
  admin:
    - { allow: ['*'], on: '**' }
bindings:
  - { realm: puppet, policies: [agent] }
  - { realm: agents, principal: admin, policies: [admin] }
`;

const [first, second] = ['cp1.joining', 'worker1.joining'];
const tokenKey = `nodes/${first}/out/join/token`;

/** Like a public module, it knows nothing of futures. */
const profile = {
  'manifests/member.pp': `class profile::member (String[1] $token) {
    file { "\${work}/join.conf": content => epp('profile/join.epp') }
    concat { "\${work}/agent.conf": }
    concat::fragment {
      'head': target => "\${work}/agent.conf", order => 1, content => "[agent]\\n";
      'token': target => "\${work}/agent.conf", order => 2, content => template('profile/agent.erb');
    }
  }`,
  'templates/join.epp': 'token: <%= $profile::member::token %>\n',
  'templates/agent.erb': 'key = "<%= @token %>"\n',
};

describe.skipIf(missing !== undefined)('nodes of a Puppet server', () => {
  let cluster: ProcessCluster;
  let site: SitePuppetServer;
  let agents: PuppetAgents;
  let admin: Client;
  let environment: string;

  const write = (name: string, text: string): void => {
    mkdirSync(dirname(resolve(environment, name)), { recursive: true });
    writeFileSync(resolve(environment, name), text);
  };
  const writeSite = (manifest: string): void =>
    write('manifests/site.pp', `$work = "${agents.path("${trusted['certname']}", 'work')}"\n${manifest}`);
  const read = (node: string, name: string): string => readFileSync(agents.path(node, 'work', name), 'utf8');

  beforeAll(async () => {
    [cluster, site] = await Promise.all([ProcessCluster.create({ servers: 1 }), sitePuppetServer()]);
    copyFileSync(site.authorities, cluster.path('puppet-ca.pem'));
    writeFileSync(cluster.path('policy.yaml'), policy);
    cluster.startServer(1);
    await cluster.ready();
    admin = await cluster.connect();
    agents = new PuppetAgents(cluster);
    environment = site.environment('joining');
    symlinkSync(modules.found.get('concat') ?? '', join(environment, 'modules/concat'));
    // Without its plugins, which take long to download.
    mkdirSync(join(environment, 'modules/stdlib'));
    symlinkSync(join(modules.found.get('stdlib') ?? '', 'types'), join(environment, 'modules/stdlib/types'));
    for (const [name, text] of Object.entries(profile)) write(`modules/profile/${name}`, text);
    const settings = 'environment = joining\nshow_diff = true';
    await Promise.all([first, second].map((name) => agents.addServed(name, site.port, undefined, settings)));
  }, 600_000);
  afterAll(async () => {
    await agents?.close();
    await cluster?.close();
  });

  // Promise: puppet-secrets
  test("one publishes a secret token, another writes it through a module's templates, and no log, report or catalog has it", async () => {
    writeSite(`
      node '${first}' {
        futurestore_value { '${tokenKey}': command => 'head -c 32 /dev/urandom | base64', sensitive => true }
      }
      node '${second}' { ${blockAfter('puppet/README.md', 'If the module puts the secret').replace('cp1', first)} }`);
    for (const name of ['join.conf', 'agent.conf']) write(agents.path(second, 'work', name), 'old\n');
    const joining = agents.runServed(second, { args: ['--debug'] });
    const endsEarly = joining.ended.then(({ output }) => expect.fail(`it did not wait: ${output}`));
    await Promise.race([
      expect.poll(joining.output, { timeout: 250_000 }).toContain(`waiting for ${tokenKey}`),
      endsEarly,
    ]);
    const runs = await Promise.all([agents.runServed(first, { args: ['--debug'] }).ended, joining.ended]);
    for (const { code, output } of runs) expect(code, output).toBe(2);

    const token = textOf(await admin.await(tokenKey));
    expect(token).toHaveLength(44);
    expect(read(second, 'join.conf')).toBe(`token: ${token}\n`);
    expect(read(second, 'agent.conf')).toBe(`[agent]\nkey = "${token}"\n`);

    const outcome = JSON.stringify(jsonOf(await admin.await(`nodes/${second}/run`)));
    expect(runs.map(({ output }) => output).join() + outcome).not.toContain(token);
    const catalog = agents.path(second, 'var', 'client_data', 'catalog', `${second}.json`);
    expect(readFileSync(catalog, 'utf8')).toContain(tokenKey);
    expect(readFileSync(catalog, 'utf8')).not.toMatch(/future\d{6}/i);
    expect(agents.report(second)).toContain('agent.conf');
    const directories = [site.directory, agents.path(first), agents.path(second)];
    const found = spawnSync('grep', ['-rlaF', '--', token, ...directories], { encoding: 'utf8' });
    expect(found.stdout.trim().split('\n').sort()).toEqual(
      ['agent.conf', 'join.conf'].map((name) => agents.path(second, 'work', name)),
    );
  });

  // Promise: puppet-placeholders
  test('the server refuses a catalog with a hash of a token, but not one that leaves the hash unused', async () => {
    const client = new CatalogClient(site, cluster.path());
    const compile = (hash: string, content: string): Promise<unknown> => {
      writeSite(`$token = futurestore::placeholder('${tokenKey}', { 'type' => 'token' }) $hash = ${hash}
        file { '/copy': content => inline_template('é <%= @token %> <%= Digest::MD5.hexdigest("other") %>') }
        file { '/account': content => ${content} }`);
      return client.compile('hashing.joining', 'joining', { facts: { futurestore: { placeholders: true } } });
    };
    for (const hash of [
      'sha256("é$token")',
      'md5(sha1($token))[0, 8]',
      'String(Binary($token, "%s"))',
      `inline_template('é <%= OpenSSL::HMAC.hexdigest("SHA256", scope["token"], "text") %>')`,
      `inline_template('<%= Digest::SHA1.base64digest(@token) %>')`,
      'md5({ users => [{ password => sprintf("%300s", $token) }] }.dig(users, 0, password))',
    ]) {
      await expect(compile(hash, '"é $hash"'), hash).rejects.toThrow(
        `computed from the placeholder for ${tokenKey} is in content of File[/account]`,
      );
      expect(JSON.stringify(await compile(hash, 'sha256(other)'))).toContain('futurestore::await');
    }

    const calls = join(environment, 'calls');
    writeFileSync(calls, '');
    chmodSync(calls, 0o666);
    const script = `generate('/bin/sh', '-c', 'echo call >> ${calls}; echo "$0" | sha256sum', $token)`;
    await expect(compile(script, '$hash')).rejects.toThrow('generate() at');
    expect(readFileSync(calls, 'utf8')).toBe('call\n');
  });
});
