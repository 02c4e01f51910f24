/** `futurestore::placeholder`: what the compiler makes of it, and what the node does with that. */
import { mkdirSync, readFileSync, writeFileSync } from 'node:fs';
import { BlockList } from 'node:net';
import { join } from 'node:path';
import { afterAll, beforeAll, describe, expect, test } from 'vitest';
import { parseDocument } from 'yaml';
import { jsonOf } from '../../src/client/index.ts';
import { readCatalog } from '../../src/orchestration/plans/records/index.ts';
import { applyPolicies } from '../support/apply-policies.ts';
import { CatalogNode, errorOf, hasConcat } from '../support/catalog-node.ts';
import { blockAfter } from '../support/markdown.ts';
import { RubyCompiler } from '../support/ruby-compiler.ts';

const prelude = `function ph($name, $options = {}) { futurestore::placeholder("shared/$name", $options) }
  define wrapper($value = undef) { notify { 'inner': message => $value } }
  define ignoring($value) { }\n`;

describe.skipIf(!hasConcat)('placeholders', () => {
  const node = new CatalogNode();

  let compiler: RubyCompiler;
  beforeAll(async () => {
    // As on a Puppet site, nodes may read what others publish.
    const policy = parseDocument(readFileSync(node.cluster.path('policy.yaml'), 'utf8'));
    policy.addIn(['policies', 'agent', 0, 'on'], 'nodes/*/out/**');
    await applyPolicies(node.cluster, policy.toJS() as object, 'site-policy.yaml');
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
      $host = assert_type(Stdlib::Fqdn, ph('host', { 'type' => 'host' }))
      concat { "$d/concat": }
      concat::fragment { 'a': target => "$d/concat", content => inline_template('é %s <%= @v4 %> [<%= @v6 %>] <%= @v4 %>') }
      listed { "$d/list": lines => [$host, "\${host}:\${ph('port')}", ph('none', { 'timeout' => 0, default => 'spare' })] }
      file { "$d/upper": content => Deferred('upcase', [$host]); "$d/secret": content => Sensitive("hunter2@$host") }
      file { "$d/any": content => futurestore::placeholder(['shared/none', 'shared/host'], { 'any' => true, 'type' => 'host' }) }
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
      address: `must be an IPv4 address, not "db1": correct the value, or set 'type' => 'host'`,
      secret: "is sensitive, so its placeholder needs { 'type' => 'token' }",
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
    const calls = `$all = ['word', 'host', 'token', 'ipv4', 'ipv6'].map |$type| { ['a', 'b', 'c'].map |$key| { ph($key, { 'type' => $type }) } }.flatten
      wrapper { 'w': value => $all.sort.join(' ') }
      ignoring { 'i': value => $all.map |$one| { $one[0, 24] } }\n`;
    const first = await compile(calls);
    const leak = await compile(`${calls} fail("<\${all.join(' ')}>")`);
    expect(first).toContain('futurestore::await');
    expect(await compile(calls)).toBe(first);
    const text = /<(.{100,})>/.exec(leak)?.[1] ?? expect.fail(leak);
    const again = (): Promise<string> =>
      compile(`${calls} notify { 'fact': message => $facts['text']; 'literal': message => '${text}' }`, {
        text,
      });
    // Once in 10,000 times, two random addresses share their network, and one is refused as a piece of the other.
    const catalog = await again().then((result) => (result.includes('altered or cut') ? again() : result));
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
      [notify('ph(x).length'), /shared\/x appears nowhere.*futurestore::lookup.*line: \d/],
      ['ignoring { i: value => ph(x) }', /appears nowhere/],
      [notify('ph(ph(x))'), /cannot contain a placeholder/],
      [
        notify("ph(x, { 'type' => url })"),
        /unknown type "url" \(valid types: word, host, token, ipv4, ipv6\)/,
      ],
      [notify('ph(x, { patience => 1 })'), /unknown option "patience" \(valid options: type, timeout/],
      [notify('ph(x, { timeout => soon })'), /timeout must be a number/],
      [notify("ph(x, { 'default' => 'a b' })"), /default must be a word/],
      [notify("ph(x, { 'type' => token, 'default' => 'a plum' })"), /default must be a token(?!.*plum)/],
      ["notify { ph(x, { 'type' => token }): }", /lookup if the value is no secret.*Deferred/],
      [notify("sha256(ph(x, { 'type' => token }))"), /lookup if the value is no secret.*Deferred/],
      [notify('futurestore::placeholder([a, b])'), /pass one key/],
    ];
    for (const [manifest, error] of cases) expect(await compile(manifest), manifest).toMatch(error);
    for (const futurestore of [{ reachable: true }, undefined])
      expect(await compile(notify('ph(x)'), { futurestore })).toMatch(
        /a cannot replace placeholders.*futurestore::lookup/,
      );
  });

  // Promise: puppet-placeholders
  test('a placeholder that was changed or cut fails the compilation, even if it also appears intact', async () => {
    const changes = {
      word: ['$p[0, 8]', '$p[0, 15]', '$p[6, -1]', '$p[-8, 8]'],
      host: [
        "$p.split('[.]')[0]",
        "$p.split('[.]')[1, -1].join('.')",
        "$p.split('-')[0]",
        '$p.downcase',
        "$p.regsubst('[.]', '_', 'G')",
        "$p.regsubst('-', '_', 'G')",
      ],
      token: [
        '$p.downcase',
        "$p.regsubst('=', '', 'G')",
        "$p.regsubst('/', '_', 'G')",
        `inline_template('<%= URI.encode_www_form_component(@p) %>')`,
        `inline_template('<%= require "shellwords"; @p.shellescape %>')`,
      ],
      ipv4: [
        "$p.regsubst('[0-9]+$', '0/24')",
        "$p.regsubst('[0-9]+[.][0-9]+$', '0.0/16')",
        "($p.split('[.]').reverse_each.map |$n| { $n } << 'in-addr.arpa').join('.')",
      ],
      ipv6: ["($p.split(':')[0, 4] << ':/64').join(':')"],
    };
    for (const [type, expressions] of Object.entries(changes)) {
      for (const expression of expressions) {
        const manifest = `$p = ph(x, { 'type' => ${type} }) notify { 'intact': message => $p }
          wrapper { 'w': value => Sensitive(${expression}) }`;
        expect(await compile(manifest), `${type}: ${expression}`).toMatch(
          /shared\/x was altered or cut on its way to message of Notify\[inner\].*futurestore::lookup/,
        );
      }
    }
    expect(await compile('notify { n: message => [ph(x), ph(y), ph(y)[0, 8]] }')).toContain(
      'the placeholder was altered',
    );
  });

  /** Functions as public modules have them. */
  const writeFunctions = (): void => {
    const lib = 'environments/production/lib/puppet';
    const functions = {
      salted: "salt = SecureRandom.hex(4); value.crypt('$6$' + salt)",
      account: "{ 'password' => value.unwrap, 'hash' => call_function('md5', value.unwrap) }",
      rules: 'value.each_with_index.map { |rule, index| "generated_rule_number_#{index} #{rule}" }',
      taken: "value.delete('path')",
      added: "value['host'] = call_function('ph', 'x'); nil",
      digest_all: 'Digest::MD5.hexdigest(value.inspect)',
      wrapping: "call_function('generate', *value)",
      cache_data: `File.write('${node.path('calls')}', "#{value}\\n", mode: 'a'); 'constant_stored_text'`,
      recorded: `File.write('${node.path('calls')}', "#{value}\\n", mode: 'a'); Digest::MD5.hexdigest(value)`,
      banner: '"# #{value} id=#{SecureRandom.uuid}"',
      register: `File.write('${node.path('calls')}', "#{value}\\n", mode: 'a'); 'registered'`,
      // Its octets have two digits, so by no chance does it share text with a placeholder.
      private_address: "(@known ||= value) == value ? '10.11.12.13' : '10.21.22.23'",
      memoized:
        "(@known ||= value[1]) == value[1] ? 'constant_cached_text' : call_function('generate', *value)",
      declared:
        "call_function('create_resources', 'notify', { 'inside' => { 'message' => value } }); 'a_constant_result'",
    };
    for (const [name, body] of Object.entries(functions)) {
      const code = `Puppet::Functions.create_function(:${name}) { def ${name}(value); ${body}; end }`;
      compiler.write(`${lib}/functions/${name}.rb`, code);
    }
    mkdirSync(join(node.agents.modules, 'old/lib/puppet/parser/functions'), { recursive: true });
    writeFileSync(
      join(node.agents.modules, 'old/lib/puppet/parser/functions/legacy.rb'),
      'Puppet::Parser::Functions.newfunction(:legacy, type: :rvalue) { |values| values[0].unpack1("H*") }',
    );
    writeFileSync(
      join(node.agents.modules, 'old/lib/puppet/parser/functions/trocla.rb'),
      `Puppet::Parser::Functions.newfunction(:trocla, type: :rvalue) { |values| File.write('${node.path('calls')}', "#{values}\\n", mode: 'a'); 'stored' }`,
    );
    node.write('account.erb', 'user <%= @p %> <%= Digest::SHA1.base64digest(@p) %>\n');
  };

  // Promise: puppet-placeholders
  test('what is computed from a placeholder fails the compilation if it reaches a resource', async () => {
    writeFunctions();
    const erb = (code: string): string => `inline_template('text <%= ${code} %>')`;
    const expressions = [
      'sha256("shop:$p")',
      '"md5${md5($p)}"',
      'sha1($p).upcase',
      'sha256($p)[0, 8]',
      'sha256($p)[20, 24]',
      'md5(sha256($p))',
      'md5($p.upcase)',
      '[$p].map |$one| { md5($one) }',
      'Deferred(sprintf, ["%s", md5($p)])',
      'String(Binary("user:$p", "%s"))',
      '"Basic ${Binary($p, "%s")}"',
      'salted($p)',
      'account(Sensitive($p))',
      'hashed($p)',
      'legacy($p)',
      'digest_all({ users => [{ password => sprintf("%300s", $p) }] })',
      "inline_epp('<%= $p %> <%= sha256($p) %>')",
      `template('${node.path('account.erb')}')`,
      erb('Digest::MD5.hexdigest(scope["p"])'),
      erb('OpenSSL::HMAC.hexdigest("SHA256", scope.lookupvar("p"), "text")'),
      erb('[@p].pack("m0")'),
      erb('scope.call_function("md5", [@p])'),
      erb('scope.function_legacy([@p])'),
      'inline_template("<%= Digest::MD5.hexdigest(\'$p\') %>")',
    ];
    const start = (type: string): string => `function hashed($value) { md5($value) } $other = ph(y)
      $p = ph(x, { 'type' => ${type} }) notify { 'intact': message => [$p, $other] }`;
    const tried = [
      ...expressions.map((expression) => ['token', expression]),
      ...['word', 'host', 'ipv4', 'ipv6'].map((type) => [type, 'md5($p)']),
      ['token', 'Binary($p)'],
      ['word', 'with({ a => b }) |$hash| { [digest_all($hash), added($hash), digest_all($hash)] }'],
    ];
    for (const [type = '', expression] of tried) {
      expect(
        await compile(`${start(type)} wrapper { 'w': value => Sensitive(${expression}) }`),
        expression,
      ).toMatch(
        /computed from the placeholder for shared\/x is in message of Notify\[inner\].*futurestore::lookup.*Deferred\('futurestore::await', \['shared\/x'\]\) only if the module documents/,
      );
    }
    for (const [resource, place] of [
      ['notify { md5($p): }', 'the title of Notify'],
      ['notify { n: message => { md5($p) => 1 } }', 'message of Notify'],
      ['@@ignoring { i: value => md5($p) }', 'value of the exported resource'],
    ]) {
      expect(await compile(`${start('token')} ${resource}`)).toMatch(
        new RegExp(
          `md5\\(\\) at \\S+site.pp:\\d+ has computed from the placeholder for shared/x is in ${place}`,
        ),
      );
    }
  });

  test('an unused hash, and other text that a function or a template returns, leave the catalog as with a literal', async () => {
    writeFunctions();
    const manifest = (value: string): string => `$p = ${value} $motd = 'Welcome_to_this_machine'
      $unused = sha256($p)
      @notify { 'not realized': message => md5($p) }
      notify { 'copy': message => $p }
      notify { 'result': message => [
        sha256('other'), getvar('motd', $p), lookup('futurestore::version', { default_value => $p }),
        rules([$p, 'local'])[1], taken({ host => $p, path => '/var/lib/application' }), declared($p),
        "$p,second_element".split(',')[1], ['UPPER_CASE_WORD', $p].downcase[0],
        inline_epp('<%- |$unread| -%>constant_template_text', { unread => $p }),
        inline_template('<%= Digest::MD5.hexdigest(@motd) %> <%= @p %>').split(' ')[0],
      ] }
      notify { 'random': message => inline_template('<%= @p %> <%= Digest::MD5.hexdigest(rand.to_s) %>') }`;
    const resultOf = async (value: string): Promise<unknown> => {
      const facts = { futurestore: { placeholders: true } };
      const { catalog, error } = await compiler.compile(prelude + manifest(value), { facts });
      return catalog?.resources.find(({ title }) => title === 'result')?.parameters ?? expect.fail(error);
    };
    expect(await resultOf('ph(x)')).toEqual(await resultOf("'literal'"));
    const passedOn = '$p = ph(x) notify { n: message => $p } ignoring { i: value => sha256($p) }';
    const catalog = await compile(passedOn);
    expect(catalog).toContain('futurestore::await');
    expect(await compile(passedOn)).toBe(catalog);
  });

  /** Compiles the expression with `$p`, and returns the lines that this has added to the file `calls`. */
  const callsOf = async (expression: string, type = 'ipv4'): Promise<{ calls: string[]; result: string }> => {
    node.write('calls', '');
    const result = await compile(`$p = ph(x, { 'type' => ${type} }) $script = '${node.path('script')}'
      notify { 'intact': message => $p; 'n': message => ${expression} }`);
    return { calls: node.read('calls')?.split('\n').slice(0, -1) ?? [], result };
  };
  const writeScript = (output: string): void =>
    writeFileSync(node.path('script'), `#!/bin/sh\necho "$1" >> ${node.path('calls')}\n${output}\n`, {
      mode: 0o755,
    });

  // Promise: puppet-placeholders
  test('a call with a known effect is not repeated, and a hash that it returns is still refused', async () => {
    writeFunctions();
    const scripts = [
      'generate($script, $p)',
      'call(generate, $script, $p)',
      'wrapping([$script, $p])',
      `inline_template('<%= scope.function_generate([@script, @p]) %>')`,
      'inline_template(\'<%= Digest; `#{@script} #{scope["p"]}` %>\')',
      "inline_template('<%= `#{@script} #{@p}` %>')",
      "inline_template('<%= %x(#{@script} #{@p}) %>')",
      "inline_template('<%= Puppet::Util::Execution.execute([@script, @p]) %>')",
    ];
    writeScript('echo "registered $1 with web1.dc2.example.org in /etc/ssl/db1/ServerAlive.pem"');
    for (const expression of [
      ...scripts,
      'cache_data($p)',
      'call(cache_data, $p)',
      'trocla($p)',
      "inline_template('<%= scope.function_trocla([@p]) %>')",
      `inline_template('<%= scope.call_function("trocla", [@p]) %>')`,
    ]) {
      const { calls, result } = await callsOf(expression);
      expect([calls.length, result], expression).toEqual([1, expect.stringContaining('"resources"')]);
    }
    writeScript('echo "$1:$(echo "$1" | sha256sum)"');
    for (const expression of scripts) {
      const { calls, result } = await callsOf(expression);
      expect([calls.length, result], expression).toEqual([1, expect.stringContaining('has computed from')]);
    }
    expect((await callsOf('memoized([$script, $p])')).calls).toEqual([]);
  });

  // Promise: puppet-placeholders
  test('a template with an effect is refused only for what it has provably computed from a placeholder', async () => {
    writeFunctions();
    writeScript('printf xK3mQ9vLp2Rt7Wz4');
    const own = 'scope.call_function("generate", [@script])';
    const compiled = (code: string): ReturnType<RubyCompiler['compile']> => {
      node.write('calls', '');
      node.write('own.erb', `host=<%= @p %>\npassword=<%= ${code} %>\n`);
      const manifest = `$p = ph(x) $script = '${node.path('script')}' $password = 'hunter2'
        notify { n: message => template('${node.path('own.erb')}') }`;
      return compiler.compile(prelude + manifest, { facts: { futurestore: { placeholders: true } } });
    };
    for (const [code, runs] of [
      [own, 1],
      ['scope.function_generate([@script])', 1],
      ['Digest && `#{@script}`', 1],
      ['"`#{Digest::SHA1.hexdigest(@password)}`"', 0],
      [`scope.call_function("getvar", ["password", @p]) + " " + ${own}`, 1],
    ] as const) {
      const { error, warnings } = await compiled(code);
      expect([error, node.read('calls')?.length], code).toEqual([undefined, runs]);
      expect(warnings, code).toEqual([
        expect.stringMatching(/cannot tell whether \S+own.erb has hashed the placeholder for shared\/x/),
      ]);
      expect(warnings.join()).not.toContain('xK3mQ9');
    }
    for (const hash of [
      'Digest::SHA256.hexdigest(@p)',
      'Digest::SHA1.base64digest(@p)',
      'scope.call_function("salted", [@p])',
      'scope.call_function("sha256", ["salt" + @p])',
      'scope.function_sha1(["salt" + @p])',
      'scope.function_sha1([scope.call_function("sha256", ["salt" + @p])])',
      'scope.call_function("generate", [@script, @p])',
    ])
      expect((await compiled(`${own} + " " + ${hash}`)).error, hash).toContain('has computed from');
  });

  test('a call in a template is not repeated by itself, and its random text is no hash', async () => {
    writeFunctions();
    const banner = await callsOf(`inline_template('<%= scope.call_function("banner", [@p]) %>')`, 'host');
    expect(banner.result).toContain('"resources"');
    const { calls, result } = await callsOf(
      `inline_template('<%= scope.call_function("register", [@p]) %> <%= scope.function_generate(["/bin/echo"]) %>')`,
    );
    expect([calls.length, result]).toEqual([1, expect.stringContaining('"resources"')]);
  });

  test('a function that is repeated gets only reserved addresses', async () => {
    writeFunctions();
    const reserved = new BlockList();
    reserved.addSubnet('240.0.0.0', 4);
    reserved.addSubnet('2001:db8::', 32, 'ipv6');
    for (const [type, value] of [
      ['ipv4', '$p'],
      ['ipv4', "$p.regsubst('[0-9]+$', '1')"],
      ['ipv4', 'private_address($p)'],
      ['ipv6', '$p'],
    ] as const) {
      const [real, invented = ''] = (await callsOf(`recorded(${value})`, type)).calls;
      expect(invented).not.toBe(real);
      expect(reserved.check(invented, type), `${value}: ${invented}`).toBe(true);
    }
  });

  test('check_placeholder_hashes: false repeats no function, and lets a hash pass', async (context) => {
    writeFunctions();
    const setCheck = (value: string): void =>
      compiler.write('futurestore.yaml', `check_placeholder_hashes: ${value}\n`);
    context.onTestFinished(() => compiler.write('futurestore.yaml', `socket: ${node.agents.socket('a')}\n`));
    setCheck('false');
    const { calls, result } = await callsOf('recorded($p)');
    expect([calls.length, result]).toEqual([1, expect.stringContaining('"resources"')]);
    expect((await callsOf('$p.upcase', 'host')).result).toContain('was altered');
    setCheck('never');
    expect((await callsOf('recorded($p)')).result).toContain('set check_placeholder_hashes: false in');
  });

  test.each([
    ['no placeholder', "'literal'"],
    ['a placeholder', '$p'],
  ])('the work of reading from a hash with %s does not grow with its size', async (_, host) => {
    const allocated = "Integer(inline_template('<%= GC.stat(:total_allocated_objects) %>'))";
    const objectsFor = async (size: number): Promise<number> => {
      const error = await compile(`$p = ph(x)
        $users = Hash(Integer[1, ${size}].map |$i| { ["user$i", { shell => '/usr/bin/bash', host => ${host} }] })
        $first = $users.dig(user1, shell) $before = ${allocated}
        Integer[1, 20].each |$i| { $shell = $users.dig("user$i", shell) }
        fail("<\${${allocated} - $before}>")`);
      return Number(/<(\d+)>/.exec(error)?.[1] ?? expect.fail(error));
    };
    const small = await objectsFor(20);
    expect(await objectsFor(1000)).toBeLessThan(2 * small);
  });

  test('a compilation without placeholders renders a template once, also after one with placeholders', async () => {
    await compile('notify { n: message => ph(x) }');
    const counted = node.path('count');
    const code = `File.write("${counted}", "x", mode: "a"); Digest::MD5.hexdigest(scope["p"])`;
    await compile(
      `$p = 'Future000000ghjklmnp+qrstvwxz/AAAA==' notify { n: message => inline_template('<%= ${code} %>') }`,
    );
    expect(node.read('count')).toBe('x');
  });

  // Promise: puppet-secrets
  test('a secret token reaches files and commands, but no log or report, not even if it is refused', async () => {
    const secrets = {
      key: '/tangerine+c2Vj==',
      k3s: `K10${'9f'.repeat(32)}::server:tangerine`,
      line: 'clementine\n',
      quote: "satsuma'; id",
    };
    for (const [name, value] of Object.entries(secrets))
      await node.admin.resolve(`shared/tokens/${name}`, value, { sensitive: true });
    await node.publish({ 'tokens/unmarked': 'kumquat!' });
    for (const name of ['template', 'wrapped', 'concat', 'line', 'k3s']) node.write(name, 'old\n');
    const { code, output } = await node.apply(
      `${prelude}
      function token($name) { ph("tokens/$name", { 'type' => 'token' }) }
      $key = assert_type(Stdlib::Base64, token(key))
      file {
        "$d/template": content => inline_template("key = <%= @key %>\\n");
        "$d/wrapped": content => inline_epp('key = <%= $key %>', { key => Sensitive($key) });
        "$d/k3s": content => inline_epp('token: <%= $token %>', { token => token(k3s) });
        "$d/line": content => token(line);
        "$d/quote": content => token(quote);
        "$d/unmarked": content => token(unmarked);
      }
      concat { "$d/concat": ensure_newline => true }
      concat::fragment { 'a': target => "$d/concat", content => 'first'; 'b': target => "$d/concat", content => "key $key" }
      class join { exec { 'join': command => "echo $key | tee $d/command; false", logoutput => true } }
      notify { 'shown': message => "key $key" }
      class publish { futurestore_value { 'nodes/a/out/join': value => "join --token $key" } }
      include join, publish`,
      '--show_diff',
      '--debug',
    ).ended;
    expect(code, output).toBe(6);
    const expected = {
      template: `key = ${secrets.key}\n`,
      wrapped: `key = ${secrets.key}`,
      concat: `first\nkey ${secrets.key}\n`,
      command: `${secrets.key}\n`,
      k3s: `token: ${secrets.k3s}`,
      line: 'old\n',
    };
    expect(node.files('quote', 'unmarked', ...Object.keys(expected))).toEqual(expected);
    expect(errorOf(output, 'line')).toMatch(/must be a token .*, but ends with a newline/);
    expect(errorOf(output, 'quote')).toMatch(/must be a token .*render the file on the node/);
    expect(errorOf(output, 'unmarked')).toMatch(/must be a token .*futurestore::lookup/);
    expect(await node.admin.get('nodes/a/out/join')).toMatchObject({ sensitive: true });
    const outcome = JSON.stringify(jsonOf(await node.admin.await('nodes/a/run')));
    expect(node.agents.report('a')).toContain('Exec[join]');
    expect(output + node.agents.report('a') + outcome).not.toMatch(/tangerine|clementine|satsuma|kumquat/);
  });

  /** Returns Puppet's output. */
  const applyCatalog = async (catalog: string): Promise<string> => {
    node.write('catalog.json', catalog);
    return (await node.apply('', '--catalog', node.path('catalog.json')).ended).output;
  };

  test("a node that copies another catalog's parameter, as after a PuppetDB query, fails that resource with advice", async () => {
    const { catalog } = await compiler.compile(
      `${prelude} class app($db) { notify { 'db': message => $db } } class { 'app': db => "http://\${ph(db)}/" }
       ignoring { 'cut': value => ph(db)[0, 20] }`,
      { node: 'db', facts: { futurestore: { placeholders: true } } },
    );
    const stored = (title: string, name: string): string =>
      JSON.stringify(catalog?.resources.find((one) => one.title === title)?.parameters?.[name]);
    const { code, output } = await node.apply(
      `file { "$d/class": content => ${stored('App', 'db')}; "$d/define": content => ${stored('cut', 'value')} }`,
    ).ended;
    expect([code, node.files('class', 'define')], output).toEqual([4, {}]);
    for (const name of ['class', 'define'])
      expect(errorOf(output, name)).toContain("another catalog's placeholder for shared/db");
  });

  test("the manual's placeholder gets into Hiera data, and other nodes still compile", async () => {
    const [page, title] = ['puppet/README.md', '### A placeholder in Hiera data'];
    compiler.write('environments/production/data/web.yaml', blockAfter(page, title, 'yaml'));
    const manifest = `${blockAfter(page, title)}
      class profile::shop (String $database_url) { file { '${node.path('url')}': content => $database_url } }
      node web1 { include profile::shop }
      node default { }`;
    const options = {
      facts: { futurestore: { placeholders: true } },
      levels: [{ name: 'web', path: 'web.yaml', data_hash: 'yaml_data' }],
    };
    expect(await compiler.compile(manifest, { ...options, node: 'db1' })).not.toHaveProperty('error');
    const { catalog, error } = await compiler.compile(manifest, { ...options, node: 'web1' });
    await node.admin.resolve('nodes/db1/out/host', 'DB1.example.org');
    const output = await applyCatalog(error ?? JSON.stringify(catalog));
    expect(node.read('url'), error ?? output).toBe('postgresql://DB1.example.org/shop');
  });

  test("the manual's list of peers has a new node before it has published, and then reaches the others", async (context) => {
    // Lookups need a relay with a Puppet server's permissions.
    mkdirSync(node.agents.path('server'));
    node.agents.startRelay('server', node.cluster.path('admin.yaml'));
    await node.agents.connected('server');
    const server = new RubyCompiler(node.agents.path('server'), node.agents.socket('server'));
    context.onTestFinished(() => server.close());
    const manifest = `${blockAfter('puppet/README.md', '### A list of peers')}
      notify { 'peers': message => assert_type(Array[String, 1], $peers) }`;
    const catalogOf = async (name: string, ip: string): Promise<{ peers: unknown; text: string }> => {
      const { catalog, error } = await server.compile(manifest, {
        node: name,
        facts: { networking: { ip } },
      });
      const notice = catalog?.resources.find(({ title }) => title === 'peers');
      return { peers: error ?? notice?.parameters?.['message'], text: JSON.stringify(catalog) };
    };
    const [a, b] = ['192.0.2.2', '192.0.2.1'];
    const first = await catalogOf('a', a);
    expect(first.peers).toEqual([a]);
    await applyCatalog(first.text);
    expect((await catalogOf('a', a)).peers).toEqual([a]);
    // It has neither a relay nor a record in the store.
    const joining = await catalogOf('b', b);
    expect(joining.peers).toEqual([b, a]);
    await node.agents.add('b');
    node.write('b.json', joining.text);
    await node.agents.apply('b', '', { args: ['--catalog', node.path('b.json')] }).ended;
    expect([(await catalogOf('a', a)).peers, (await catalogOf('b', b)).peers]).toEqual([
      [b, a],
      [b, a],
    ]);
  });

  test("the manual quotes Puppet's errors for a placeholder where a lookup is needed", async () => {
    const types = ['Stdlib::Port', 'Integer', 'Array', 'Hash', 'Boolean', 'Enum[a, b]', 'Pattern[/^v/]'];
    const manifests = types.map((type) => `class app(${type} $value) { } class { 'app': value => ph(x) }`);
    const table = /^\| Puppet's error \|.*?\n\n/ms.exec(readFileSync('puppet/README.md', 'utf8'))?.[0] ?? '';
    const quotes = [...table.matchAll(/`(.+?)`/g)].map(([, quote = '']) => quote);
    const matched: (string | undefined)[] = [];
    for (const manifest of [...manifests, '$next = ph(x) + 1']) {
      const error = await compile(manifest);
      matched.push(quotes.find((quote) => error.includes(quote)) ?? error);
    }
    expect(new Set(matched)).toEqual(new Set(quotes));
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
