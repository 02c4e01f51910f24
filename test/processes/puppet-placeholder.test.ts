/** `futurestore::placeholder`: what the compiler makes of it, and what the node does with that. */
import { afterAll, beforeAll, describe, expect, test } from 'vitest';
import { jsonOf } from '../../src/client/index.ts';
import { readCatalog } from '../../src/orchestration/plans/index.ts';
import { CatalogNode, errorOf, hasConcat } from '../support/catalog-node.ts';
import { RubyCompiler } from '../support/ruby-compiler.ts';

const prelude = `function ph($name, $options = {}) { futurestore::placeholder("shared/$name", $options) }
  define wrapper($value = undef) { notify { 'inner': message => $value } }
  define ignoring($value) { }\n`;

describe.skipIf(!hasConcat)('placeholders', () => {
  const node = new CatalogNode();

  let compiler: RubyCompiler;
  beforeAll(() => {
    compiler = new RubyCompiler(node.agents.path('a'), node.agents.socket('a'));
    compiler.write('environments/production/environment.conf', `modulepath = ${node.agents.modules}\n`);
  });
  afterAll(() => compiler?.close());

  /** Returns the catalog's text, or the error. */
  const compile = async (manifest: string, more: object = {}): Promise<string> => {
    const facts = { clientversion: '7.23.0', futurestore: { placeholders: true }, ...more };
    const { catalog, error } = await compiler.compile(prelude + manifest, { node: 'a', facts });
    return error ?? JSON.stringify({ ...catalog, version: undefined, catalog_uuid: undefined });
  };

  test('a resource waits last, and gets the values in strings, lists, templates and other Deferreds', async () => {
    await node.admin.resolve('shared/port', { json: 8080 });
    await node.publish({ v6: '2001:db8::7', host: 'db1.example.org' });
    const manifest = node.manifest(`${prelude}
      $v4 = assert_type(Stdlib::IP::Address::V4::Nosubnet, ph('v4', { 'type' => 'ipv4' }))
      $v6 = assert_type(Stdlib::IP::Address::V6::Nosubnet, ph('v6', { 'type' => 'ipv6' }))
      $host = assert_type(Stdlib::Fqdn, ph('host'))
      concat { "$d/concat": }
      concat::fragment { 'a': target => "$d/concat", content => inline_template('é %s <%= @v4 %> [<%= @v6 %>] <%= @v4 %>') }
      listed { "$d/list": lines => [$host, "\${host}:\${ph('port')}", ph('none', { 'timeout' => 0, default => 'spare' })] }
      file { "$d/upper": content => Deferred('upcase', [$host]); "$d/secret": content => Sensitive("hunter2@$host") }
      file { "$d/any": content => futurestore::placeholder(['shared/none', 'shared/host'], { 'any' => true }) }
      exec { 'command': command => "printf $v4 >> $d/command", creates => "$d/command" }
      file { "$d/else": content => 'x' }`);
    const noop = await node.agents.apply('a', manifest, { args: ['--noop'] }).ended;
    expect([noop.code, node.read('concat')], noop.output).toEqual([0, undefined]);
    node.write('secret', 'old');
    const running = node.agents.apply('a', manifest, {
      args: ['--verbose', '--show_diff'],
      env: { FUTURESTORE_RUN: 'r1' },
    });
    await node.waitsFor(running, 'v4');
    expect(node.files('else', 'concat', 'command')).toEqual({ else: 'x' });
    await node.publish({ v4: '192.0.2.7' });
    const { code, output } = await running.ended;
    expect(code, output).toBe(2);
    const expected = {
      concat: 'é %s 192.0.2.7 [2001:db8::7] 192.0.2.7',
      list: 'db1.example.org,db1.example.org:8080,spare',
      upper: 'DB1.EXAMPLE.ORG',
      secret: 'hunter2@db1.example.org',
      any: 'db1.example.org',
      command: '192.0.2.7',
    };
    expect(node.files(...Object.keys(expected))).toEqual(expected);
    expect(output).not.toContain('hunter2');
    const { used } = jsonOf(await node.admin.await('nodes/a/runs/r1')) as { used: unknown[] };
    expect(used).toContainEqual({ key: 'shared/v4', generation: 1 });
  });

  // Promise: puppet-placeholders
  test('a value of another type, a secret, a timeout and a deadlock each fail only their resource', async () => {
    await node.publish({ line: 'db1\nroot = true', name: 'db1' });
    await node.admin.resolve('shared/secret', 'tangerine', { sensitive: true });
    const { code, output } = await node.apply(`${prelude}
      file {
        "$d/line": content => ph('line', { 'default' => 'spare' });
        "$d/address": content => ph('name', { 'type' => 'ipv4' });
        "$d/secret": content => ph('secret');
        "$d/wrapped": content => Sensitive(ph('secret'));
        "$d/late": content => ph('none', { 'timeout' => 0 });
        "$d/else": content => ph('name');
      }
      concat { "$d/cycle": } -> futurestore_value { 'nodes/a/out/cycle': value => 'x' }
      concat::fragment { 'a': target => "$d/cycle", content => futurestore::placeholder('nodes/a/out/cycle') }`)
      .ended;
    expect(code, output).toBe(6);
    const errors = {
      line: 'must be a word',
      address: 'must be an IPv4 address, not "db1"',
      secret: 'is sensitive',
      wrapped: 'is sensitive',
      late: 'no value for shared/none',
      cycle: 'publishes only after',
    };
    for (const [name, error] of Object.entries(errors)) expect(errorOf(output, name), name).toContain(error);
    expect(node.files('else', ...Object.keys(errors))).toEqual({ else: 'db1' });
    expect(output).not.toContain('tangerine');
  });

  // Promise: puppet-placeholders
  test('the catalog is always the same, and text that equals an earlier placeholder stays text', async () => {
    const calls = `$all = ['word', 'ipv4', 'ipv6'].map |$type| { ['a', 'b', 'c'].map |$key| { ph($key, { 'type' => $type }) } }.flatten
      wrapper { 'w': value => $all.sort.join(' ') }\n`;
    const first = await compile(calls);
    const leak = await compile(`${calls} fail("<\${all.join(' ')}>")`);
    expect(first).toContain('futurestore::await');
    expect(await compile(calls)).toBe(first);
    const text = /<(.{100,})>/.exec(leak)?.[1] ?? expect.fail(leak);
    const catalog = await compile(
      `${calls} notify { 'fact': message => $facts['text']; 'literal': message => '${text}' }`,
      { text },
    );
    expect(catalog.split(`"message":"${text}"`), catalog).toHaveLength(3);
  });

  test('plan check sees the wait, and that a concat file holds back what follows it', async () => {
    const catalog = await compile(`
      concat { '/app.conf': } -> futurestore_value { 'nodes/a/out/ready': value => 'x' }
      concat { '/other.conf': } -> futurestore_value { 'nodes/a/out/other': value => 'x' }
      concat::fragment { 'db': target => '/app.conf', content => "\${ph('db')} \${ph('spare', { 'default' => 'x' })}" }
      @notify { 'not realized': message => ph('virtual') }`);
    expect(readCatalog(catalog), catalog).toMatchObject({
      values: {
        waits: [{ sets: [['shared/db']], what: 'Concat_fragment[db]' }],
        owes: [
          { key: 'nodes/a/out/ready', after: [0] },
          { key: 'nodes/a/out/other', after: [] },
        ],
        unknown: [],
      },
    });
  });

  test('a use that no node could replace, or a wrong call, fails the compilation with advice', async () => {
    const notify = (value: string): string => `notify { 'n': message => ${value} }`;
    const cases: [string, RegExp][] = [
      ['notify { "on ${ph(x)}": }', /shared\/x is in the title of Notify.*futurestore::lookup/],
      ['wrapper { ph(x): }', /title of Wrapper.*futurestore::lookup/],
      [`@@${notify('ph(x)')}`, /exported resource Notify\[n\].*futurestore::lookup/],
      ['@@wrapper { w: value => [ph(x)] }', /exported resource Wrapper\[w\].*futurestore::lookup/],
      ['notify { n: tag => ph(x) }', /metaparameter tag.*futurestore::lookup/],
      [notify('{ ph(x) => 1 }'), /hash key.*futurestore::lookup/],
      [notify("[ph(x), Binary(ph(x), '%s')]"), /Binary.*futurestore::lookup/],
      [notify('[ph(x), ph(x).upcase]'), /was altered.*futurestore::lookup/],
      [notify("ph(x, { 'type' => ipv4 }).regsubst('[.]', '-', 'G')"), /was altered.*futurestore::lookup/],
      [notify('sha256(ph(x))'), /shared\/x appears nowhere.*futurestore::lookup.*line: \d/],
      ['ignoring { i: value => ph(x) }', /appears nowhere/],
      [notify('ph(ph(x))'), /cannot contain a placeholder/],
      [notify("ph(x, { 'type' => url })"), /type must be word, ipv4 or ipv6, not "url"/],
      [notify('ph(x, { patience => 1 })'), /unknown option "patience" \(valid options: type, timeout/],
      [notify('ph(x, { timeout => soon })'), /timeout must be a number/],
      [notify("ph(x, { 'default' => 'a b' })"), /default must be a word/],
      [notify('futurestore::placeholder([a, b])'), /pass one key/],
    ];
    for (const [manifest, error] of cases) expect(await compile(manifest), manifest).toMatch(error);
    for (const futurestore of [{ reachable: true }, undefined])
      expect(await compile(notify('ph(x)'), { futurestore })).toMatch(
        /a cannot replace placeholders.*futurestore::lookup/,
      );
  });

  test('an ordered class gets the placeholders of site.pp, and need not use all of them', async () => {
    const sections = [{ kind: 'class', name: 'shop', parameters: {} }];
    await node.admin.batch((batch) => {
      batch.declare('nodes/a/orders/r1/shop/result');
      batch.resolve('nodes/a/orders/r1/shop', { json: { work: { kind: 'apply', sections } } });
    });
    const manifest = `futurestore::orders() $db = ph('db') notify { 'omitted': message => ph('other') }
      class shop { notify { 'ordered': message => $db } }`;
    const catalog = await compile(manifest, { futurestore_order: 'r1/shop/1' });
    expect(readCatalog(catalog), catalog).toMatchObject({ values: { waits: [{ sets: [['shared/db']] }] } });
  });
});
