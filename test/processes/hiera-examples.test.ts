/** A real Puppet server compiles every Hiera example in the manual, and so runs the module's functions in its JRuby. */
import {
  copyFileSync,
  existsSync,
  mkdirSync,
  mkdtempSync,
  readdirSync,
  readFileSync,
  rmSync,
  symlinkSync,
  writeFileSync,
} from 'node:fs';
import { basename, dirname, join, resolve } from 'node:path';
import { afterAll, beforeAll, describe, expect, test } from 'vitest';
import { parse, parseDocument } from 'yaml';
import type { Client } from '../../src/client/index.ts';
import { runCommand } from '../cli/support/command.ts';
import { CatalogClient, parameterOf, type Resource } from '../support/catalog-client.ts';
import { hieraExamples, hierarchyExamples, withoutPlaceholders } from '../support/hiera-examples.ts';
import { ProcessCluster } from '../support/process-cluster.ts';
import { PuppetAgents } from '../support/puppet-agents.ts';
import {
  missingForPuppetServer,
  sitePuppetServer,
  type SitePuppetServer,
} from '../support/site-puppet-server.ts';

const missing = missingForPuppetServer();
if (missing !== undefined)
  console.warn(`SKIPPED: no Hiera example is compiled, because this machine lacks ${missing}`);

const servers = ['fs1.example.com', 'fs2.example.com', 'fs3.example.com'] as const;
const web = 'web1.example.com';

const moduleFiles = ['puppet/lib', 'puppet/manifests'].flatMap((directory) =>
  readdirSync(directory, { recursive: true, encoding: 'utf8' })
    .filter((name) => /\.(rb|pp)$/.test(name))
    .map((name) => join(directory, name)),
);
const moduleSource = moduleFiles.map((file) => readFileSync(file, 'utf8')).join('\n');

/** A function that the module uses or documents as a Deferred runs on the agent. */
const serverFunctions = moduleFiles
  .flatMap((file) => /\/functions\/(.+)\.rb$/.exec(file)?.[1]?.replaceAll('/', '::') ?? [])
  .filter((name) => !moduleSource.includes(`Deferred('${name}'`));

const manifest = `
$called = called_functions()
futurestore::orders()
futurestore::observe()
if $facts['expression'] {
  notify { 'result': message => inline_epp("<%= futurestore::json(\${facts['expression']}) %>") }
} elsif $facts['awaited'] {
  $address = futurestore::placeholder($facts['awaited'], { 'type' => 'ipv4' })
  notify { 'backend': message => "é http://\${address}:8080" }
} elsif !$facts['is_classified'] {
  include futurestore
}`;

/** Hiera ignores a misspelled key. */
const isUsed = (key: string, resources: readonly Resource[]): boolean =>
  new RegExp(`^[^#\\n]*lookup.*'${key}'`, 'm').test(moduleSource) ||
  resources.some(
    ({ type, title, parameters = {} }) =>
      type === 'Class' && Object.keys(parameters).some((name) => `${title.toLowerCase()}::${name}` === key),
  );

test('the search finds blocks, inline examples and parts of the console entry', () => {
  const all = hieraExamples.map(({ yaml }) => yaml).join('\n');
  for (const part of ['futurestore::servers: [', 'futurestore::ensure: absent', 'db-password', '  ldap:'])
    expect(all).toContain(part);
  expect(hierarchyExamples).not.toEqual([]);
});

describe.skipIf(missing !== undefined)('a real Puppet server', () => {
  let cluster: ProcessCluster;
  let site: SitePuppetServer;
  let agents: PuppetAgents;
  let admin: Client;
  let client: CatalogClient;
  let environment: string;
  let dataFiles = 0;

  const write = (name: string, text: string): void => {
    mkdirSync(dirname(resolve(environment, name)), { recursive: true });
    writeFileSync(resolve(environment, name), text);
  };
  const compile = (node: string, yaml: string, facts: object = {}): Promise<readonly Resource[]> => {
    dataFiles += 1;
    write(`data/${dataFiles}.yaml`, withoutPlaceholders(yaml, readFileSync(site.authorities, 'utf8')));
    return client.compile(node, 'manual', { facts: { ...facts, data: dataFiles } });
  };
  const evaluate = async (expression: string): Promise<unknown> =>
    JSON.parse(String(parameterOf(await compile(web, '{}', { expression }), 'result', 'message')));

  /** Writes the catalog's configuration into a directory, and validates it as the agent would. */
  const validate = async (node: string, resources: readonly Resource[]): Promise<void> => {
    const directory = mkdtempSync(cluster.path('etc-'));
    const moved = (text: string): string => text.replaceAll('/etc/futurestore', directory);
    const own = await client.credentials(node);
    /** The content of a file that the example expects the reader to provide. */
    const provided = (path: string): string => {
      if (Object.values(own).includes(path)) return readFileSync(path, 'utf8');
      if (path.includes('crl')) return readFileSync(site.revocations, 'utf8');
      if (!/\.(pem|key|crt)$/.test(path)) return 'https://secret.example.com/0123456789abcdef';
      return readFileSync(basename(path).includes('key') ? own.key : own.certificate, 'utf8');
    };
    const files = resources.filter(
      ({ type, title }) => type === 'File' && title.startsWith('/etc/futurestore/'),
    );
    for (const path of JSON.stringify(files.map(({ parameters }) => parameters?.['content'])).match(
      /\/etc\/futurestore\/[\w.-]+/g,
    ) ?? [])
      write(moved(path), provided(path));
    for (const { title, parameters: { content, source } = {} } of files) {
      if (typeof content === 'string') write(moved(title), moved(content));
      else if ((content ?? source) !== undefined)
        write(moved(title), provided(typeof source === 'string' ? source : title));
    }
    for (const { title, parameters: { validate_cmd: command } = {} } of files) {
      if (typeof command !== 'string') continue;
      const args = command.replace('%', moved(title)).split(' ').slice(1);
      const { code, stderr } = await runCommand(args, { nowMs: Date.now() });
      expect(code, stderr).toBe(0);
    }
  };

  beforeAll(async () => {
    [cluster, site] = await Promise.all([ProcessCluster.create({ servers: 1 }), sitePuppetServer()]);
    copyFileSync(site.authorities, cluster.path('puppet-ca.pem'));
    const policy = parseDocument(readFileSync(cluster.path('policy.yaml'), 'utf8'));
    policy.setIn(['realms', 'puppet'], { tls: { issuer: 'puppet-ca.pem', identity: 'cn' } });
    policy.addIn(
      ['bindings'],
      policy.createNode({ realm: 'puppet', principal: site.certname, policies: ['admin'] }),
    );
    // A lookup has the permissions of the node that it compiles for.
    policy.setIn(['policies', 'reader'], [{ allow: ['get', 'list', 'await', 'subscribe'], on: '**' }]);
    policy.addIn(['bindings'], policy.createNode({ realm: 'puppet', policies: ['reader'] }));
    writeFileSync(cluster.path('policy.yaml'), policy.toString());
    cluster.startServer(1);
    await cluster.ready();
    admin = await cluster.connect();
    agents = new PuppetAgents(cluster);
    await agents.addPuppetServer(site);
    // The other files that share this Puppet server name their sockets in their manifests.
    writeFileSync(site.path('conf', 'futurestore.yaml'), `socket: ${agents.socket(site.certname)}\n`);
    client = new CatalogClient(site, cluster.path());

    environment = site.environment('manual');
    const module = join(environment, 'modules', 'futurestore');
    rmSync(module);
    // As in a release, the module has a build's version, a signing key and packages.
    const metadata = JSON.parse(readFileSync('puppet/metadata.json', 'utf8')) as object;
    write(`${module}/metadata.json`, JSON.stringify({ ...metadata, version: '1.10.1' }));
    write(`${module}/files/repository.asc`, '-----BEGIN PGP PUBLIC KEY BLOCK-----\n');
    for (const version of ['1.9.1', '1.10.1']) write(`${module}/files/futurestore_${version}_arm64.deb`, '');
    for (const name of readdirSync('puppet'))
      if (!existsSync(join(module, name))) symlinkSync(join(site.module, name), join(module, name));
    write('environment.conf', 'environment_timeout = unlimited\n');
    write('manifests/site.pp', manifest);
    write(
      'lib/puppet/functions/called_functions.rb',
      readFileSync('test/support/ruby/called_functions.rb', 'utf8'),
    );
    const levels = hierarchyExamples.flatMap(
      ({ yaml }) => (parse(yaml) as { hierarchy: object[] }).hierarchy,
    );
    const files = { name: 'Files', paths: ['%{facts.data}.yaml', 'common.yaml'] };
    write('hiera.yaml', JSON.stringify({ version: 5, hierarchy: [...levels, files] }));
    write('data/common.yaml', JSON.stringify({ 'futurestore::servers': servers }));
  }, 600_000);
  afterAll(async () => {
    await agents?.close();
    await cluster?.close();
  });

  test.each(hieraExamples.map(({ place, yaml }) => [place, yaml]))(
    'makes valid settings of the example at %s',
    async (_, yaml) => {
      const data = parse(yaml) as Record<string, { nodes?: string[]; node?: string } | undefined>;
      const reruns = data['futurestore::reruns'];
      const nodes = [
        servers[0],
        ...(data['futurestore::console']?.nodes ?? []),
        ...(reruns ? [reruns.node ?? site.certname] : []),
      ];
      const all: Resource[] = [];
      for (const node of nodes) {
        const resources = await compile(node, yaml);
        await validate(node, resources);
        all.push(...resources);
      }
      expect(Object.keys(data).filter((key) => key.startsWith('futurestore::') && !isUsed(key, all))).toEqual(
        [],
      );
    },
  );

  test("reads the manual's Hiera level, and looks up values", async () => {
    const [key, release] = [`nodes/${web}/out/release`, { 'profile::shop::version': '2.4 é' }];
    await admin.resolve(key, { json: release });
    const calls = `[lookup('profile::shop::version'), futurestore::lookup('${key}'), futurestore::lookup_all('nodes/*/out/*')]`;
    expect(await evaluate(calls)).toEqual(['2.4 é', release, { [key]: release }]);
  });

  // Promise: puppet-values-stay-text
  test("expands the site's own data twice, and a future's text never", async () => {
    const [key, text] = [`nodes/${web}/out/release`, "é %{lookup('password')}"];
    await admin.resolve(key, { json: { 'profile::shop::version': text } }, { supersede: true });
    const yaml = JSON.stringify({
      password: 'only-for-databases',
      url: "v/%{lookup('profile::shop::version')}",
      link: "<%{lookup('url')}>",
      host: "%{literal('%')}{literal('%')}{HTTP_HOST}",
      redirect: "https://%{lookup('host')}/",
    });
    const resources = await compile(web, yaml, { expression: '[lookup(link), lookup(redirect)]' });
    await admin.delete(key);
    expect(JSON.parse(String(parameterOf(resources, 'result', 'message')))).toEqual([
      `<v/${text}>`,
      'https://%{HTTP_HOST}/',
    ]);
  });

  test('turns a placeholder in a string into an await on the node', async () => {
    const key = 'nodes/app1/out/address';
    const facts = { futurestore: { placeholders: true }, awaited: key };
    const awaited = { __ptype: 'Deferred', name: 'futurestore::await', arguments: [key, expect.anything()] };
    expect(parameterOf(await compile(web, '{}', facts), 'backend', 'message')).toEqual({
      __ptype: 'Deferred',
      name: 'join',
      arguments: [['é http://', awaited, ':8080'], ''],
    });
  });

  test('chooses the newest package for a new node, and skips an unsupported one', async () => {
    const futurestore = { puppet: await client.credentials(web) };
    const packagesOn = async (family: string): Promise<unknown> =>
      (await compile(web, '{}', { futurestore, os: { family, architecture: 'aarch64' } })).filter(
        ({ type }) => type === 'Package',
      );
    expect(await packagesOn('Debian')).toMatchObject([{ parameters: { ensure: '1.10.1' } }]);
    expect(await packagesOn('Suse')).toEqual([]);
  });

  test("takes the module's parameters from a node classifier, which evaluates classes in its own order", async () => {
    const [node, proxy] = ['console.example.com', 'http://proxy.example.com:3128'];
    const entry = hieraExamples.find(({ yaml }) => yaml.includes(`nodes: [${node}]`))?.yaml;
    const yaml = `${entry}\nfuturestore::reruns: { mode: on, node: ${node}, secret: ENC[], puppetdb_url: 'https://puppetdb.example.com' }`;
    site.classify(node, 'manual', { classes: { 'futurestore::relay': { proxy }, futurestore: null } });
    const resources = await compile(node, yaml, { is_classified: true });
    await validate(node, resources);
    const endpoints = servers.map((server) => `wss://${server}:7421`);
    const settings = (file: string): unknown =>
      parse(String(parameterOf(resources, `/etc/futurestore/${file}`, 'content')));
    expect(settings('console.yaml')).toMatchObject({ servers: { endpoints } });
    expect(settings('reruns/profile.yaml')).toMatchObject({ endpoints, proxy });
  });

  test('has by now run every function that is not Deferred', async () => {
    const called = (await evaluate('$called')) as readonly string[];
    expect(serverFunctions).toContain('futurestore::console_policies');
    expect(
      serverFunctions.filter((name) => !called.includes(name)),
      'call these in a test above',
    ).toEqual([]);
  });
});
