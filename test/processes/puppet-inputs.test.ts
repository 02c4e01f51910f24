/** What compilations read and record for reruns, with Puppet's real compiler, a relay and a server. */
import { generateKeyPairSync } from 'node:crypto';
import { once } from 'node:events';
import { cpSync, existsSync, utimesSync, writeFileSync } from 'node:fs';
import { createServer, type RequestListener } from 'node:http';
import { join } from 'node:path';
import { text as bodyOf } from 'node:stream/consumers';
import { afterAll, afterEach, beforeAll, describe, expect, onTestFinished, test } from 'vitest';
import { parse } from 'yaml';
import { jsonOf, type Client } from '../../src/client/index.ts';
import { compilePolicies, type PolicyDocument } from '../../src/protocol/scopes/index.ts';
import { Site, type RunningRelay } from '../relay/support/site.ts';
import { puppetVersion } from '../support/puppet-agents.ts';
import { nodeFacts, RubyCompiler, type Compiled, type CompileOptions } from '../support/ruby-compiler.ts';

const canRun = puppetVersion !== undefined && existsSync('/usr/lib/ruby/vendor_ruby/puppet/util/puppetdb.rb');
if (!canRun)
  console.warn('SKIPPED: no compilations are observed (Debian: puppet-agent, puppet-terminus-puppetdb)');

interface Draft {
  readonly key: string;
  readonly complete: boolean;
  readonly inputs: readonly { readonly digest: number; readonly label?: string }[];
}

const secret = '0123456789abcdef0123456789abcdef';
const reruns = (more: object = {}): CompileOptions => ({
  hiera: { 'futurestore::reruns': { mode: true, secret, ...more } },
});
const on = reruns();
const exportsOf = (...nodes: readonly string[]): readonly [number, string] => [
  200,
  JSON.stringify(
    nodes.map((certname) => ({
      certname,
      type: 'Notify',
      title: certname,
      parameters: { message: 'hunter2' },
    })),
  ),
];
const puppetDb = { collection: [exportsOf('web1')], query: [[200, '[{"certname":"web1"}]']] } as const;
const query = `notify { 'result': message => puppetdb_query('nodes { certname ~ "hunter2" }') }`;
const consumer = `include futurestore\n${query}\nNotify <<| tag == 'web' |>>\n`;

const parametersOf = ({ catalog, error }: Compiled, title: string): Record<string, unknown> | undefined => {
  if (catalog === undefined) throw new Error(error);
  return catalog.resources.find((one) => one.title === title)?.parameters;
};

/** The relay connects as web1, which plays the Puppet server. */
const policies = (issuer: string, compiler = 'all'): PolicyDocument => ({
  realms: {
    agents: {
      tls: { issuer, identity: 'cn' },
      vars: { node: 'cn', role: 'extension:pp_role', team: 'oid:1.3.6.1.4.1.34380.1.2.1' },
    },
  },
  policies: {
    node: [
      { allow: ['get', 'list'], on: ['shared/**', 'nodes/${node}/**', 'roles/${role}/*', 'teams/${team}/*'] },
      { allow: ['list'], on: 'listed/*' },
    ],
    lister: [{ allow: ['list'], on: '**' }, { allow: ['acl.get'] }],
    all: [{ allow: ['*'], on: '**' }, { allow: ['acl.get', 'acl.change'] }],
  },
  bindings: [
    { realm: 'agents', policies: ['node'] },
    { realm: 'agents', principal: 'web1', policies: [compiler] },
    { realm: 'agents', principal: 'admin', policies: ['all'] },
  ],
});

describe.skipIf(!canRun)(`compilations with Puppet ${puppetVersion}`, () => {
  let site: Site;
  let relay: RunningRelay;
  let admin: Client;
  let compiler: RubyCompiler;

  const restartServer = async (compilerPolicy?: string): Promise<void> => {
    await site.away();
    await relay.connected(false);
    await site.back(policies(site.agentCa.cert, compilerPolicy));
    await relay.connected();
  };
  /** Removes them from the store. */
  const takeDrafts = async (): Promise<readonly Draft[]> => {
    const { futures } = await admin.list('reruns/drafts/**', { values: true });
    await Promise.all(futures.map(({ key }) => admin.delete(key)));
    return futures.map((future) => ({ ...(jsonOf(future) as Draft), key: future.key }));
  };
  const inputsOf = async (
    manifest: string,
    options: CompileOptions,
  ): Promise<Draft['inputs'] | undefined> => {
    await compiler.compile(manifest, { ...on, ...options });
    return (await takeDrafts())[0]?.inputs;
  };
  /** The expression's value, or the compilation's error. */
  const evaluate = async (expression: string, options = on): Promise<unknown> => {
    const compiled = await compiler.compile(
      `notify { 'result': message => ${expression} }\nfuturestore::start_reruns('puppet')`,
      options,
    );
    return compiled.error ?? parametersOf(compiled, 'result')?.['message'];
  };
  const replaceRelay = async (listener: RequestListener, patience = '0'): Promise<void> => {
    const socket = join(site.directory, 'other.sock');
    const server = createServer(listener).listen(socket);
    await once(server, 'listening');
    compiler.write('futurestore.yaml', `socket: ${socket}\nrelay_patience: ${patience}\n`);
    onTestFinished(async () => {
      server.close().closeAllConnections();
      // Waits for the draft, and discards its warning.
      await compiler.compile('');
    });
  };

  beforeAll(async () => {
    site = await Site.start();
    relay = await site.relay();
    await restartServer();
    admin = site.connect(await site.certificateOf('admin'));
    compiler = new RubyCompiler(site.directory, relay.socket);
  });
  afterEach(async () => {
    compiler.write('futurestore.yaml', `socket: ${relay.socket}\n`);
    await takeDrafts();
  });
  afterAll(async () => {
    compiler?.close();
    await site?.close();
  });

  describe('observing', () => {
    test('is off by default, changes no catalog, and stores no secret', async () => {
      const plain = await compiler.compile(consumer, { puppetDb });
      expect(parametersOf(plain, 'web1')).toEqual({ message: 'hunter2' });
      expect(await takeDrafts()).toEqual([]);
      const { catalog, warnings } = await compiler.compile(consumer, { ...on, puppetDb });
      expect({ ...catalog, catalog_uuid: '', version: 0 }).toEqual({
        ...plain.catalog,
        catalog_uuid: '',
        version: 0,
      });
      expect(warnings).toEqual([]);
      const drafts = await takeDrafts();
      expect(drafts).toMatchObject([
        {
          key: `reruns/drafts/lb/${catalog?.catalog_uuid}`,
          complete: true,
          follow_up: false,
          environment: 'production',
          inputs: [
            { label: 'puppetdb_query() at manifests/site.pp:2' },
            { label: "Notify <<| tag == 'web' |>>" },
          ],
        },
      ]);
      expect(JSON.stringify(drafts)).not.toMatch(new RegExp(`hunter2|${secret}`));
    });

    test('a query through wrapper functions is labelled with their caller', async () => {
      compiler.write(
        'modules/util/functions/ask.pp',
        'function util::ask($text) {\n  puppetdb_query($text)\n}',
      );
      const manifest = [
        'include futurestore',
        'function named($name) {',
        '  [1].map |$_| { util::ask("nodes { certname = \'${name}\' }") }',
        '}',
        "class pool { named('a') }",
        "util::ask('nodes {}')",
        'include pool',
      ];
      expect(await inputsOf(manifest.join('\n'), { puppetDb })).toMatchObject([
        { label: 'puppetdb_query() at manifests/site.pp:6' },
        { label: 'puppetdb_query() at manifests/site.pp:5' },
      ]);
    });

    test("a collection's digest depends only on PuppetDB's first answer", async () => {
      const digest = async (more: string, ...collection: (readonly [number, string])[]): Promise<unknown> =>
        (await inputsOf(`include futurestore\n${more}\nNotify <<| |>>`, { puppetDb: { collection } }))?.at(-1)
          ?.digest;
      const both = await digest('', exportsOf('web1', 'web2'));
      const overlapping = "Notify { withpath => true }\nNotify <<| title != 'x' |>> { message => 'other' }";
      expect(await digest(overlapping, exportsOf('web2', 'web1'))).toBe(both);
      expect(await digest('', exportsOf('web1'), exportsOf('web1', 'web2'))).not.toBe(both);
    });

    test('a first catalog that is compiled twice, to check an early await, leaves one draft', async () => {
      const fresh = new RubyCompiler(site.directory, relay.socket);
      onTestFinished(() => fresh.close());
      const manifest = `$early = Deferred('futurestore::await', ['shared/x'])\n${consumer}`;
      const { catalog } = await fresh.compile(manifest, { ...on, puppetDb });
      expect(await takeDrafts()).toMatchObject([
        { key: `reruns/drafts/lb/${catalog?.catalog_uuid}`, complete: true, inputs: [{}, {}] },
      ]);
    });

    test("a process's first compilation is recorded even if it fails, and reports queries that came too early", async () => {
      const fresh = new RubyCompiler(site.directory, relay.socket);
      onTestFinished(() => fresh.close());
      const manifest = `${query}\ninclude futurestore\nnotify { 'web1': }\nNotify <<| |>>`;
      expect((await fresh.compile(manifest, { ...on, puppetDb })).error).toContain(
        'A duplicate resource was found',
      );
      expect(await takeDrafts()).toMatchObject([
        { complete: false, missed_queries: true, inputs: [{ label: 'Notify <<| |>>' }] },
      ]);

      await fresh.compile(`${query}\nfail('too few')\ninclude futurestore`, { ...on, puppetDb });
      const [later] = await takeDrafts();
      expect(later).toMatchObject({
        complete: false,
        inputs: [{ label: expect.stringContaining('site.pp:1') }],
      });
      expect(later).not.toHaveProperty('missed_queries');
    });

    test.each([
      [
        "notify { 'web1': }\nNotify <<| |>>",
        'A duplicate resource was found while collecting exported resources, with the type and title Notify[web1]',
      ],
      [
        "notify { 'a': }\nnotify { 'a': message => 'hunter2' }",
        'Duplicate declaration: Notify[a] is already declared (manifests/site.pp:3)',
      ],
      [
        "define member(Enum['a'] $mode) {}\nmember { 'm': mode => 'hunter2' }",
        "Member[m]: parameter 'mode' has an invalid value (manifests/site.pp:3)",
      ],
      ["fail('the password is hunter2')", 'Error while evaluating a Function Call (manifests/site.pp:2)'],
    ])('the draft of %j has the error, without any value', async (code, error) => {
      await compiler.compile(`include futurestore\n${code}`, { ...on, puppetDb });
      expect(await takeDrafts()).toMatchObject([{ error: `the catalog failed to compile: ${error}` }]);
    });

    test('an outage of PuppetDB is an input, and an invalid query is not', async () => {
      expect(await inputsOf(consumer, { puppetDb: { query: [[0, '']] } })).toMatchObject([{ digest: -1 }]);
      expect(
        await inputsOf(consumer, { puppetDb: { collection: [exportsOf('web1'), [0, '']] } }),
      ).toMatchObject([{ digest: 0 }, { digest: -1 }]);
      expect(await inputsOf(consumer, { puppetDb: { query: [[400, 'PQL parse error']] } })).toEqual([]);
    });

    test.each<[string, CompileOptions]>([
      ['an ordered class', { facts: { futurestore_order: 'run/step/1' } }],
      ["another node's request", { requester: 'catalog-diff' }],
      ['an excluded node', reruns({ exclude: true })],
      ['an environment without reruns', { hiera: {} }],
    ])('%s leaves no draft', async (_, options) => {
      expect((await compiler.compile(consumer, { ...on, ...options })).error).toBeUndefined();
      expect(await takeDrafts()).toEqual([]);
    });

    test("a draft says if the node's mode is report", async () => {
      await compiler.compile(consumer, reruns({ mode: 'report' }));
      expect(await takeDrafts()).toMatchObject([{ report_only: true }]);
    });

    test("a noop run's draft says so, and has no inputs", async () => {
      await compiler.compile(consumer, { ...on, facts: { clientnoop: true } });
      expect(await takeDrafts()).toMatchObject([{ noop: true, inputs: [] }]);
    });

    test('a compilation does not wait for a relay that hangs', async () => {
      await replaceRelay(() => undefined);
      expect(await compiler.compile(consumer, { ...on, leaveDraft: true })).toMatchObject({
        catalog: { name: 'lb' },
        unsaved: 1,
      });
    });

    test('a missing secret or broken settings cause only a warning', async () => {
      const warned = (text: string): object => ({
        catalog: { name: 'lb' },
        warnings: [expect.stringContaining(text)],
      });
      expect(await compiler.compile(consumer, reruns({ secret: 'short' }))).toMatchObject(
        warned('reruns need a secret'),
      );
      compiler.write('futurestore.yaml', 'sockets: x');
      expect(await compiler.compile(consumer, on)).toMatchObject(warned('unknown setting "sockets"'));
      expect(await takeDrafts()).toEqual([]);
    });

    test('a Hiera level is an input, with or without a value', async () => {
      await admin.resolve('shared/level', { json: { version: 2 } });
      const levels = ['shared/level', 'shared/none'].map((uri) => ({
        name: uri,
        uri,
        data_hash: 'futurestore::hiera',
        options: { keys: ['version'] },
      }));
      expect(await inputsOf('include futurestore', { levels })).toEqual([
        { key: 'shared/level', digest: 1 },
        { key: 'shared/none', digest: 0 },
      ]);
    });
  });

  // Promise: puppet-values-stay-text
  describe("Hiera's interpolation", () => {
    const hiera = {
      password: 'only-for-databases',
      url: "v/%{lookup('version')}",
      link: "<%{lookup('url')}>",
      same: "%{alias('version')}",
      variable: '[%{primary}]',
      own: '%{trusted.certname}',
      nested: "%{lookup('own')}!",
    };
    const level = { name: 'a', uri: 'shared/hostile', data_hash: 'futurestore::hiera' };
    const levels = [{ ...level, options: { keys: ['version', 'data'] } }];

    test.each([
      "%{lookup('password')}",
      "%{alias('password')}",
      "%{literal('%')}{lookup('password')}",
      "%%{}{hiera('password')}",
      '%h %{Referer}i',
    ])('leaves %s in a level as it is, however it is reached', async (text) => {
      const data = { [text]: [text] };
      await admin.resolve('shared/hostile', { json: { version: text, data } }, { supersede: true });
      const keys = "['link', 'version', 'data', 'url', 'same', 'nested']";
      const result = await evaluate(`${keys}.map |$key| { lookup($key) }`, { hiera, levels });
      expect(result).toEqual([`<v/${text}>`, text, data, `v/${text}`, text, 'lb!']);
    });

    test.each([
      "futurestore::lookup('shared/hostile')",
      "futurestore::lookup_all('shared/hostile').values[0]",
    ])('leaves the result of %s in a variable as it is, also after a change', async (call) => {
      await admin.resolve('shared/hostile', "%{LOOKUP('password')}", { supersede: true });
      const manifest = `$primary = ${call}.downcase notify { 'result': message => lookup('variable') }`;
      expect(parametersOf(await compiler.compile(manifest, { hiera }), 'result')).toMatchObject({
        message: "[%{lookup('password')}]",
      });
    });

    const own = {
      ...hiera,
      host: "%{literal('%')}{literal('%')}{HTTP_HOST}",
      redirect: "https://%{lookup('host')}/",
      rule: "for %{lookup('list')}",
      list: ["%{literal('%')}{trusted.certname}"],
      copy: '%{saved}',
    };

    test.each(['%h %{Referer}i', '%{HTTP_HOST}', '%{'])(
      'expands unrelated data as without a future that is %s',
      async (text) => {
        await admin.resolve('shared/hostile', { json: { version: text } }, { supersede: true });
        const unrelated = `$saved = lookup('host')
          notify { 'result': message => ['host', 'redirect', 'rule', 'copy', 'nested'].map |$key| { lookup($key) } }`;
        const resultOf = async (first: string, options = {}): Promise<unknown> =>
          parametersOf(await compiler.compile(first + unrelated, { hiera: own, ...options }), 'result');
        const without = await resultOf('');
        expect(JSON.stringify(without)).toContain('https://%{HTTP_HOST}/');
        expect(await resultOf("$read = futurestore::lookup('shared/hostile') ")).toEqual(without);
        expect(await resultOf("$read = lookup('version') ", { levels })).toEqual(without);
      },
    );

    test("fails, and names the future, where it cannot tell the future's text from other text", async () => {
      await admin.resolve('shared/first', '%h %{Referer}i', { supersede: true });
      await admin.resolve('shared/hostile', "%{lookup('passXword')}", { supersede: true });
      const read =
        "$first = futurestore::lookup('shared/first') $read = futurestore::lookup('shared/hostile')";
      const data = {
        ...hiera,
        both: "%{literal('%')}{trusted.certname} %{read}",
        outer: "%{lookup('both')}",
      };
      for (const [primary, key] of [
        ["$read.regsubst('X', '')", 'variable'],
        ["'%{trusted.certname}'", 'variable'],
        ["''", 'outer'],
      ]) {
        const manifest = `${read} $primary = ${primary} notify { 'result': message => lookup('${key}') }`;
        expect((await compiler.compile(manifest, { hiera: data })).error, primary).toMatch(
          new RegExp(`key ${key} .* may come from shared/first or shared/hostile.*publish a value without`),
        );
      }
    });

    test("reveals nothing through a backend's cache, a list, an alias or an unclosed value", async () => {
      compiler.write(
        'modules/site/functions/cached.pp',
        `function site::cached($key, $options, $context) {
          if $key == 'cached' { $context.interpolate("<%{lookup('version')}>") } else { $context.not_found }
        }`,
      );
      const options = {
        levels: [...levels, { name: 'cached', lookup_key: 'site::cached' }],
        hiera: {
          ...hiera,
          listed: "%{lookup('data')}",
          aliased: "%{literal('%')}{alias('version')}",
          through: "<%{lookup('aliased')}>",
          closed: "{ %{lookup('version')}}",
          ...Object.fromEntries(
            ['cached', 'listed', 'through', 'closed'].map((key) => [`${key}_again`, `%{lookup('${key}')}`]),
          ),
        },
      };
      for (const text of [`"%{lookup('password')}`, "%{lookup('password')"]) {
        await admin.resolve('shared/hostile', { json: { version: text, data: [text] } }, { supersede: true });
        for (const key of ['cached', 'listed', 'through', 'closed']) {
          const result = String(await evaluate(`[lookup(${key}), lookup(${key}_again)][1]`, options));
          expect(result, key).not.toContain(hiera.password);
          expect(result, key).toMatch(
            key === 'through'
              ? /%\{lookup\('password'\)|may come from shared\/hostile/
              : /%\{lookup\('password'\)/,
          );
        }
      }
    });

    test("refuses a value that a module's level first reads inside an interpolation", async () => {
      const data = { 'shop::version': "%{lookup('password')}" };
      await admin.resolve('shared/hostile', { json: data }, { supersede: true });
      const hierarchy = [{ ...level, options: { keys: ['shop::version'] } }];
      compiler.write('modules/shop/hiera.yaml', JSON.stringify({ version: 5, hierarchy }));
      const result = await evaluate("lookup('motd')", {
        hiera: { ...hiera, motd: "%{lookup('shop::version')}" },
      });
      expect(result).toContain('shared/hostile contains %{, which Hiera could expand');
    });

    test('is unchanged in the next compilation', async () => {
      const manifest = `$primary = '%{trusted.certname}' notify { 'result': message => lookup('variable') }`;
      expect(parametersOf(await compiler.compile(manifest, { hiera }), 'result')).toMatchObject({
        message: '[lb]',
      });
    });
  });

  describe('lookups', () => {
    test('return plain data or the default, and are inputs', async () => {
      await admin.resolve('shared/db/a', { json: { port: 5432 } });
      await admin.resolve('shared/db/b', 'grün');
      await admin.resolve('shared/bytes', new Uint8Array([255, 0]));
      await admin.declare('shared/db/c');
      expect(
        await evaluate(`[futurestore::lookup('shared/db/a')['port'] + 1, futurestore::lookup('shared/db/c', { 'default' => undef }),
          futurestore::lookup_all('shared/db/*'), futurestore::lookup_all('shared/no/*'), String(futurestore::lookup('shared/bytes'))]`),
      ).toEqual([5433, null, { 'shared/db/a': { port: 5432 }, 'shared/db/b': 'grün' }, {}, '/wA=']);
      expect((await takeDrafts())[0]?.inputs).toMatchObject([
        { key: 'shared/db/a', digest: 1 },
        { key: 'shared/db/c', digest: 0 },
        { pattern: 'shared/db/*' },
        { pattern: 'shared/no/*', digest: 0 },
        { key: 'shared/bytes' },
      ]);
    });

    test('a missing value fails the compilation, and is an input', async () => {
      expect(await evaluate("futurestore::lookup('shared/late')")).toContain(
        'shared/late has no value: publish it first',
      );
      expect(await takeDrafts()).toMatchObject([
        { complete: false, inputs: [{ key: 'shared/late', digest: 0 }] },
      ]);
    });

    test('return more values than fit on a page', async () => {
      await Promise.all(
        Array.from({ length: 1_001 }, (_, index) => admin.resolve(`shared/many/${index}`, 'x')),
      );
      expect(await evaluate("futurestore::lookup_all('shared/many/*').length")).toBe(1_001);
    });

    test("have the permissions of the node's certificate, not the compiler's", async () => {
      for (const key of ['nodes/db1/x', 'roles/web/x', 'teams/ops/x', 'listed/x'])
        await admin.resolve(key, 'value');
      const get = (key: string, options: CompileOptions = {}): Promise<unknown> =>
        evaluate(`futurestore::lookup('${key}', { default => 1 })`, options);
      expect(await get('nodes/db1/x', { node: 'db1' })).toBe('value');
      expect(await get('nodes/db1/x', { facts: { clientcert: 'db1' } })).toContain(
        'agents:lb may not get nodes/db1/x',
      );
      expect(await get('roles/web/x', { extensions: { pp_role: 'web' } })).toBe('value');
      expect(await get('roles/web/x', { extensions: { pp_role: 'db' } })).toContain('may not get');
      compiler.write(
        'custom_trusted_oid_mapping.yaml',
        "oid_mapping: { '1.3.6.1.4.1.34380.1.2.1': { shortname: team, longname: Team } }",
      );
      expect(await get('teams/ops/x', { extensions: { team: 'ops' } })).toBe('value');
      expect(await evaluate("futurestore::lookup_all('nodes/*/x')")).toContain(
        'agents:lb may not list nodes/*/x',
      );
      expect(await evaluate("futurestore::lookup_all('listed/*')")).toContain(
        'agents:lb may not get listed/*',
      );
      expect(await get('shared/*')).toContain('get.key "shared/*"');
    });

    test('fail if the compiler lacks a permission', async () => {
      await admin.resolve('nodes/lb/x', 'value');
      onTestFinished(() => restartServer());
      await restartServer('lister');
      expect(await evaluate("futurestore::lookup_all('nodes/lb/*')")).toContain(
        'also needs permission to get it',
      );
      await restartServer('node');
      expect(await evaluate("futurestore::lookup_all('shared/no/*')")).toContain(
        'add this Puppet server to futurestore::compilers',
      );
      // As with `puppet apply`, where the relay is the node's own.
      expect(await evaluate("futurestore::lookup_all('shared/no/*')", { node: 'web1' })).toEqual({});
    });

    test('refuse sensitive values', async () => {
      await admin.resolve('shared/secrets/db', 'hunter2', { sensitive: true });
      for (const call of ["lookup('shared/secrets/db')", "lookup_all('shared/secrets/*')"])
        expect(await evaluate(`futurestore::${call}`)).toMatch(
          /shared\/secrets\/db is sensitive.*placeholder\('shared\/secrets\/db', \{ 'type' => 'token' \}\)/,
        );
    });

    test("a Hiera level can be the node's own secret, but not another node's", async () => {
      const passwordOf = async (node: string): Promise<unknown> => {
        const uri = `nodes/${node}/out/secrets`;
        await admin.resolve(uri, { json: { password: 'hunter2' } }, { sensitive: true });
        const levels = [{ name: 'a', uri, data_hash: 'futurestore::hiera', options: { keys: ['password'] } }];
        return evaluate("lookup('password')", { levels });
      };
      expect(await passwordOf('lb')).toBe('hunter2');
      expect(await passwordOf('db1')).toMatch(
        /secrets is a sensitive value of another node.*sealed_for or a rule/,
      );
    });

    test('an older relay is an error, not a missing value', async () => {
      await replaceRelay((_, response) =>
        response.writeHead(404).end('{"error":{"code":"NOT_FOUND","message":"unknown route"}}'),
      );
      expect(await evaluate("futurestore::lookup('shared/x', { default => 1 })")).toContain(
        'the relay on puppet is too old for lookups',
      );
    });

    test('an outage is an error, and is recorded when the servers are back', async () => {
      await site.away();
      const result = await evaluate("futurestore::lookup_all('shared/no/*')");
      await restartServer();
      expect(result).toContain('cannot look up shared/no/*: the servers are not responding');
      await expect
        .poll(takeDrafts)
        .toMatchObject([{ complete: false, inputs: [{ pattern: 'shared/no/*', digest: -1 }] }]);
    });

    test('in an outage, a read waits only for what is left of its 10 s', async () => {
      const waits: number[] = [];
      let outageMs = 0;
      await replaceRelay((request, response) => {
        if (request.url === '/v1/status') {
          response.end(JSON.stringify({ connected: outageMs === 0, since: new Date(Date.now() - outageMs) }));
          return;
        }
        void bodyOf(request).then((body) => {
          waits.push(Number(/timeout_ms\W+(\d+)/.exec(`${request.url} ${body}`)?.[1]));
          response.writeHead(504).end('{"error":{"code":"TIMED_OUT","message":"timed out"}}');
        });
      });
      const levels = [
        { name: 'a', uri: 'shared/a', data_hash: 'futurestore::hiera', options: { keys: ['a'] } },
      ];
      for (const [knownMs, waitMsMax] of [
        [0, 10_000],
        [4_000, 6_000],
        [60_000, 0],
      ] as const)
        for (const [call, options] of [
          ["futurestore::lookup('shared/x')", {}],
          ["lookup('a')", { levels }],
        ] as const) {
          outageMs = knownMs;
          expect(await evaluate(call, options)).toContain('the servers are not responding');
          const longest = Math.max(0, ...waits.splice(0));
          expect(longest).toBeLessThanOrEqual(waitMsMax);
          expect(longest).toBeGreaterThanOrEqual(waitMsMax / 10);
        }
    });

    test('only the first lookup waits for a relay that has stopped, until one has answered again', async () => {
      let attempts = 0;
      let isStopped = true;
      await replaceRelay((request, response) => {
        attempts += 1;
        if (isStopped) request.socket.destroy();
        else response.end('{"futures":[]}');
      }, '2s');
      const attemptsOfLookup = async (): Promise<number> => {
        attempts = 0;
        await evaluate("futurestore::lookup_all('shared/*')", {});
        return attempts;
      };
      expect(await attemptsOfLookup()).toBeGreaterThan(1);
      expect(await attemptsOfLookup()).toBe(1);
      isStopped = false;
      expect(await evaluate("futurestore::lookup_all('shared/*')", {})).toEqual({});
      isStopped = true;
      expect(await attemptsOfLookup()).toBeGreaterThan(1);
    });

    test('a revoked node gets nothing', async () => {
      await admin.applyPolicies(Buffer.from(JSON.stringify(policies(site.agentCa.cert))));
      await admin.revoke({ kind: 'principal', realm: 'agents', name: 'gone' });
      expect(await evaluate("futurestore::lookup_all('shared/no/*')", { node: 'gone' })).toContain(
        'agents:gone is revoked',
      );
    });
  });

  test('an ordered class takes parameters from the order, then the node classifier, then Hiera', async () => {
    const sections = [{ kind: 'class', name: 'shop::web', parameters: { a: 'order' } }];
    await admin.resolve('nodes/lb/orders/r1/web', { json: { work: { kind: 'apply', sections } } });
    await admin.declare('nodes/lb/orders/r1/web/result');
    const manifest = `futurestore::orders()
      class base ($d = 'default') { }
      class plain { }
      class shop::web ($a, $b, $c) { include base, plain notify { 'result': message => [$a, $b, $c, $base::d] } }`;
    const compiled = await compiler.compile(manifest, {
      facts: { futurestore_order: 'r1/web/1' },
      classes: {
        'shop::web': { a: 'classifier', b: false, stage: 'omitted' },
        base: { d: 'classifier' },
        plain: '',
        omitted: null,
      },
      hiera: { 'shop::web::b': 'hiera', 'shop::web::c': 'hiera' },
    });
    expect(parametersOf(compiled, 'result')?.['message']).toEqual(['order', false, 'hiera', 'classifier']);
  });

  test("the module's manifests are parsed once, and again when they change", async () => {
    const module = join(site.directory, 'changing-module');
    cpSync('puppet', module, { recursive: true });
    const fresh = new RubyCompiler(site.directory, relay.socket, module);
    onTestFinished(() => fresh.close());
    const file = join(module, 'manifests', 'probe.pp');
    // With the same time and size.
    const deploy = (message: string): void => {
      writeFileSync(file, `class futurestore::probe { notify { 'result': message => '${message}' } }`);
      utimesSync(file, 1, 1);
    };
    const compile = async (): Promise<readonly unknown[]> => {
      const compiled = await fresh.compile('include futurestore\ninclude futurestore::probe');
      return [parametersOf(compiled, 'result')?.['message'], compiled.parsed.includes('probe.pp')];
    };
    deploy('one');
    expect([await compile(), await compile()]).toEqual([
      ['one', true],
      ['one', false],
    ]);
    deploy('two');
    expect(await compile()).toEqual(['two', true]);
  });

  describe('Hiera', () => {
    const catalogOf = (node: string, options: CompileOptions): Promise<Compiled> =>
      compiler.compile('include futurestore', { ...options, node });

    test('sets up the settings and the PuppetDB service on the Puppet server, and removes the service again', async () => {
      const compiled = await catalogOf(
        'puppet',
        reruns({ merge_delay: '5s', concurrency: 3, puppetdb_options: ['--recheck', '1m'] }),
      );
      expect(parametersOf(compiled, 'reruns/settings')?.['value']).toEqual({
        mode: 'on',
        node: 'puppet',
        merge_delay_ms: 5_000,
        concurrency: 3,
      });
      expect(
        parametersOf(compiled, '/etc/systemd/system/futurestore-puppetdb.service.d/reruns.conf')?.['content'],
      ).toMatch(
        /^ExecStart=\/usr.* --nodes none.invalid --url https:\/\/localhost:8081 --url https:\/\/localhost:8082 --recheck 1m$/m,
      );
      const facts = { futurestore: { ...nodeFacts.futurestore, puppetdb_service: true } };
      const removal = 'futurestore: remove the files of the PuppetDB service';
      expect(parametersOf(await catalogOf('puppet', { facts }), removal)?.['command']).toMatch(
        /delete .* \/etc\/futurestore\/reruns$/,
      );
    });

    test.each([
      [
        ['haproxy::balancermember', '::NAGIOS_host', 'Nagios_host'],
        ['Haproxy::Balancermember', 'Nagios_host'],
      ],
      [[], undefined],
    ])('publishes wait_for_success %j as catalogs spell the types', async (given, published) => {
      const compiled = await catalogOf('puppet', reruns({ wait_for_success: given }));
      expect(parametersOf(compiled, 'reruns/settings')?.['value']).toEqual({
        mode: 'on',
        node: 'puppet',
        wait_for_success: published,
      });
    });

    test.each([
      [{ exclude: 'false' }, 1, undefined],
      [{ exclude: 'true' }, 0, undefined],
      [{ exclude: 'yes please' }, 0, 'exclude must be true or false, not "yes please"'],
      [{ excluded: true }, 0, 'unknown setting "excluded"'],
      [{ mode: 'never' }, 0, 'got the mode "never"'],
    ])("%j in a node's own data leaves %d drafts", async (settings, count, problem) => {
      await takeDrafts();
      const { warnings } = await catalogOf('lb', reruns(settings));
      expect(await takeDrafts()).toHaveLength(count);
      expect(warnings.filter((text) => text.includes('lb is excluded from reruns'))).toEqual(
        problem === undefined ? [] : [expect.stringContaining(problem)],
      );
    });

    test('warns about the keys that the console overrides', async () => {
      const { privateKey } = generateKeyPairSync('ec', { namedCurve: 'P-256' });
      const key = privateKey.export({ type: 'pkcs8', format: 'pem' });
      const tls = { cert: '/tls/cert.pem', key: '/tls/key.pem', chain: '/tls/chain.pem' };
      const { warnings } = await catalogOf('fs1', {
        hiera: {
          'futurestore::console': { nodes: ['fs1'], key, roles: {}, tls },
          'futurestore::policies': { console: [] },
        },
      });
      expect(warnings.filter((text) => text.includes('is ignored'))).toEqual([
        expect.stringContaining('console in futurestore::policies'),
        expect.stringContaining('chain under tls'),
      ]);
    });

    test('gives compilers and the service their policies', async () => {
      const compiled = await catalogOf('fs1', {
        hiera: { ...reruns({ node: 'PDB' }).hiera, 'futurestore::compilers': ['puppet', 'c2'] },
      });
      expect(JSON.stringify(compiled)).not.toContain(secret);
      const made = compilePolicies(
        parse(String(parametersOf(compiled, '/etc/futurestore/policy.yaml')?.['content'])) as PolicyDocument,
      );
      const writers = (key: string): readonly string[] =>
        ['puppet', 'c2', 'pdb', 'lb'].filter((name) =>
          made.scopeFor({ realm: 'puppet', name }).allows('resolve', key),
        );
      expect(writers('reruns/drafts/lb/1')).toEqual(['puppet', 'c2', 'pdb']);
      expect(writers('reruns/settings')).toEqual(['puppet', 'pdb']);
    });

    test.each([
      [{ mode: 'enabled' }, 'got the mode "enabled"'],
      [{ concurency: 3 }, 'unknown setting "concurency"'],
      [{ concurrency: 0 }, 'concurrency must be a positive integer, not 0'],
      [{ node: ['a', 'b'] }, 'node must be one certname'],
      [{ wait_for_success: 'File' }, 'wait_for_success must be a list of resource types'],
      [{ wait_for_success: ['File[/etc/motd]'] }, 'wait_for_success must be a list of resource types'],
      [{ secret: null }, 'openssl rand -hex 32'],
      [{ puppetdb_options: '--recheck 1m' }, 'puppetdb_options must be a list'],
    ])("%j fails only the Puppet server's catalog", async (settings, problem) => {
      expect((await catalogOf('puppet', reruns(settings))).error).toContain(problem);
      expect((await catalogOf('lb', reruns(settings))).error).toBeUndefined();
    });
  });
});
