/** A compilation fails if it compares an await or a placeholder, or computes with an await's text. */
import { readFileSync } from 'node:fs';
import { afterAll, beforeAll, describe, expect, onTestFinished, test } from 'vitest';
import { CatalogNode, errorOf, hasConcat } from '../support/catalog-node.ts';
import { nodeFacts, RubyCompiler } from '../support/ruby-compiler.ts';

const variables = `
  function ph($type) { futurestore::placeholder("shared/$type", { 'type' => $type }) }
  [$word, $host, $token, $ipv4, $ipv6] = [word, host, token, ipv4, ipv6].map |$type| { ph($type) }
  notify { 'intact': message => [$word, $host, $token, $ipv4, $ipv6] }
  $await = Deferred('futurestore::await', ['shared/await'])`;
const awaiting = "$await = Deferred('futurestore::await', ['shared/await'])";
const facts = { futurestore: { ...nodeFacts.futurestore, placeholders: true } };

describe.skipIf(!hasConcat)('the checks of a compilation', () => {
  const node = new CatalogNode();

  const newCompiler = (): RubyCompiler => {
    const made = new RubyCompiler(node.agents.path('a'), node.agents.socket('a'));
    const functions = {
      // As stdlib's, which looks at its argument's text.
      pick: 'values.find { |one| !one.to_s.empty? }',
      member: '([values[1]].flatten - values[0]).empty?',
      account: "{ 'password' => values[0].to_s, 'hash' => Digest::MD5.hexdigest(values[0].to_s) }",
      inspected: 'Digest::MD5.hexdigest(values.inspect)',
      yaml: 'values.to_yaml',
      counted: `File.write('${node.agents.path('a', 'calls')}', 'x', mode: 'a'); values[0]`,
    };
    for (const [name, body] of Object.entries(functions)) {
      made.write(
        `environments/production/lib/puppet/functions/${name}.rb`,
        `Puppet::Functions.create_function(:${name}) { def ${name}(*values); ${body}; end }`,
      );
    }
    return made;
  };
  const freshCompiler = (): RubyCompiler => {
    const made = newCompiler();
    onTestFinished(() => made.close());
    return made;
  };
  const calls = (): number => readFileSync(node.agents.path('a', 'calls'), { flag: 'a+' }).length;

  let compiler: RubyCompiler;
  beforeAll(async () => {
    compiler = newCompiler();
    expect((await compiler.compile('include futurestore')).error).toBeUndefined();
  });
  afterAll(() => compiler?.close());

  /** Returns the expression's value in the catalog, or the error. */
  const evaluate = async (expression: string, start = variables): Promise<unknown> => {
    const manifest = `${start}\nnotify { 'result': message => [${expression}] }`;
    const { catalog, error } = await compiler.compile(manifest, { facts });
    return (
      error ?? [catalog?.resources.find(({ title }) => title === 'result')?.parameters?.['message']].flat()[0]
    );
  };

  // Promise: puppet-placeholders
  test('a comparison that depends on the value fails, in each form', async () => {
    const forAny = [
      "$x == 'web1'",
      "'WEB1' != $x",
      "$x == 'absent'",
      "[$x] == ['web1']",
      "{ a => 'web1' } == { a => $x }",
      "Sensitive($x) == Sensitive('web1')",
      "$x in ['web1', 'web2']",
      "'web1' in ['a', $x]",
      "['web1'] in [[$x]]",
      '$x in { web1 => 1 }',
      "$x in 'web1 web2'",
      "'web' in $x",
      '/^web/ in [$x]',
      '/^web/ in $x',
      "case $x { 'web1': { 1 } default: { 2 } }",
      "case 'web1' { $x: { 1 } default: { 2 } }",
      '$x ? { /^web/ => 1, default => 2 }',
      '$x =~ Optional[Enum[web1, web2]]',
      '$x ? { Variant[Integer, Enum[web1]] => 1, default => 2 }',
      '{ web1 => 1 }[$x]',
      "['web1', 'web2'] - $x",
      "[$x] - ['web1']",
      "member(['web1'], $x)",
      "versioncmp($x, '2')",
      "$x < 'web1'",
      '$x == $token',
      `"http://\${x}/" == 'http://web1/'`,
      '"${x}:80" !~ /^web/',
      `"\${x}:80" =~ '\\d:80$'`,
      "Deferred('upcase', [$x]) == 'WEB1'",
      "inline_epp('<%= $x == web1 %>', { x => $x })",
    ];
    const cases = [
      ...['word', 'host', 'await'].flatMap((name) => forAny.map((form) => [name, form])),
      ['await', '$x == true'],
      ['await', '$x == 5432'],
      ['token', "$x == 'c2VjcmV0+/=='"],
      ['ipv4', "$x == '192.0.2.7'"],
      ['ipv4', '$x =~ /^10\\./'],
      ['ipv4', '$x =~ /^a?10/'],
      ['ipv4', '$x =~ /^localhost|^127/'],
      ['ipv6', "$x == '::1'"],
      ['host', "$x.split('[.]')[0] == 'web1'"],
      ['host', "md5($x) == 'other'"],
      ['host', '"http://${x}" =~ /^http:..(\\d*)/'],
      ['host', '"http://${x}" =~ /^http:..(?!web)/'],
      ['host', '"first\\n${x}" =~ /^web/'],
    ];
    for (const [name, form = ''] of cases) {
      expect(await evaluate(`with($${name}) |$x| { ${form} }`), `${name}: ${form}`).toMatch(
        new RegExp(`shared/(${name}|token) is compared.*futurestore::lookup.*line: \\d`),
      );
    }
  });

  test('a comparison that is the same for all values has its result', async () => {
    const results = {
      "[$word, $token, $await].any |$x| { $x in ['', undef, 'UNSET', 'nil'] or $x == '' or $x == 'UNSET' }": false,
      '$word == $word and $await == $await and $host in [$word, $host]': true,
      "'a' in [$word, 'a']": true,
      "$word == 'web1.example.org' or $ipv4 == 'localhost' or $ipv6 == '192.0.2.7' or $host == '*'": false,
      '$word == 5 or $host == false or $token == []': false,
      '$ipv4 =~ /:/ or $host =~ /^\\// or ":" in $host': false,
      '$ipv4 =~ Enum[localhost]': false,
      '$host =~ Variant[Enum[localhost], String] and $await =~ Deferred': true,
      '$await ? { Deferred => 1, default => 2 }': 1,
      'if $await { 1 }': 1,
      '"http://${host}/" == "https://web1/" or "http://${host}" == "ftp://${word}"': false,
      '"http://${host}" =~ /^https/': false,
      '$host =~ /\\s/ or $host =~ /["\']/ or $word =~ /^\\s*$/': false,
      'if "http://${host}/" =~ /^(\\w+):/ { $1 }': 'http',
      '"${host}\\n" =~ /\\n\\z/ and "://" in "http://${host}"': true,
      '{ $host => 1 }[$host]': 1,
      "([$host, '', undef] - ['', undef]).size": 1,
      "if 'web1' =~ /(\\d)/ and 'web1' !~ 'db' { 'matched' }": 'matched',
    };
    for (const [expression, result] of Object.entries(results))
      expect(await evaluate(expression), expression).toBe(result);
  });

  test('a collector passes over resources with futures', async () => {
    const start = `${variables} notify { 'a': message => $await; 'b': message => $word; 'c': message => 'web1' }
      Notify <| message == 'web1' or message != 'web2' |> { withpath => true }`;
    expect(await evaluate('1', start)).toBe(1);
  });

  test('a match evaluates its operands once, and reports its own errors at their place', async () => {
    const before = calls();
    expect(await evaluate("counted('web1') =~ counted(/^web/)")).toBe(true);
    expect(calls() - before).toBe(2);
    expect(await evaluate('5 =~ /a/', awaiting)).toMatch(
      /Left match operand must result in a String.*line: 2/,
    );
  });

  test('each function gets its own advice, and no error quotes the other operand', async () => {
    for (const [name, advice] of Object.entries({
      await: /use futurestore::lookup if/,
      get: /use futurestore::lookup if/,
      list: /use futurestore::lookup_all/,
      claim: /^(?!.*lookup).*winner is chosen during the Puppet run/,
    })) {
      const call = `Deferred('futurestore::${name}', ['shared/x'])`;
      for (const expression of [`${call} == 'hunter2'`, `md5("hunter2\${${call}}")`]) {
        const error = await evaluate(expression, '');
        expect(error, expression).toMatch(advice);
        expect(error).toContain(`futurestore::${name} of shared/x`);
        expect(error).not.toContain('hunter2');
      }
    }
  });

  // Promise: puppet-placeholders
  test("a function that computes with an await's text fails", async () => {
    for (const expression of [
      'sha256("shop:${await}")',
      'md5(String($await))',
      "sha1(sprintf('%s', $await))",
      "md5([$await, 'salt'].join)",
      'md5(yaml($await))',
      'md5("${[Deferred(upcase, [$await])]}")',
      'md5(Sensitive("${await}").unwrap)',
      'fqdn_rand(100, $await)',
      '"${await}".length',
      `"\${await}".split(',')[0]`,
      'Binary("${await}", "%s")',
      'account($await)',
      'inspected({ password => $await })',
      '[$await].map |$one| { md5("${one}") }',
      `inline_epp('<%= md5("\${await}") %>')`,
      "inline_template('<%= Digest::MD5.hexdigest(@await.to_s) %>')",
    ]) {
      expect(await evaluate(expression, awaiting), expression).toMatch(
        /\(\) computes with the text of the futurestore::await.*futurestore::lookup.*line: \d/,
      );
    }
  });

  test('a function may pass an await on, or drop its text', async () => {
    const start = `${awaiting} function logged($value) { debug("got \${value}") 'logged' }`;
    const results = {
      "pick($await, 'spare') == $await": true,
      'pick(first, "${await}")': 'first',
      'logged($await)': 'logged',
      'with($await) |$one| { $unused = "${one}" md5(other)[0, 4] }': '795f',
      [`inline_epp('<% $unused = "\${await}" %>text')`]: 'text',
      '["${await}", other].size': 2,
      "inline_template('<%= 1 + 1 %>')": '2',
    };
    for (const [expression, result] of Object.entries(results))
      expect(await evaluate(expression, start), expression).toBe(result);
  });

  test('a fresh compiler checks the code before and after `include futurestore`', async () => {
    const wrong = `${awaiting} $primary = $await == 'web1'`;
    for (const manifest of [`include futurestore ${wrong}`, `${wrong} include futurestore`])
      expect((await freshCompiler().compile(manifest)).error, manifest).toContain('is compared');
  });

  test('a fresh compiler checks an ordered class', async () => {
    const sections = [{ kind: 'class', name: 'shop', parameters: {} }];
    await node.admin.batch((batch) => {
      batch.declare('nodes/a/orders/r1/shop/result');
      batch.resolve('nodes/a/orders/r1/shop', { json: { work: { kind: 'apply', sections } } });
    });
    const { error } = await freshCompiler().compile(
      `futurestore::orders() class shop { ${awaiting} $primary = $await == 'web1' }`,
      { node: 'a', facts: { futurestore_order: 'r1/shop/1' } },
    );
    expect(error).toContain('is compared');
  });

  test('only the first catalog is compiled twice, and only if a Deferred precedes the class', async () => {
    const counts = async (manifest: string): Promise<number[]> => {
      const fresh = freshCompiler();
      const count = async (): Promise<number> => {
        const before = calls();
        const { error } = await fresh.compile(`${manifest} notify { n: message => [counted(1), $await] }`);
        expect(error).toBeUndefined();
        return calls() - before;
      };
      return [await count(), await count()];
    };
    expect(await counts(`${awaiting} include futurestore`)).toEqual([2, 1]);
    expect(await counts(`include futurestore ${awaiting}`)).toEqual([1, 1]);
  });

  test('a catalog without futures is not checked, also after one with futures', async () => {
    await evaluate('1');
    const text = `"Deferred({'name' => 'futurestore::await', 'arguments' => ['shared/x']})"`;
    expect(await evaluate(`${text} == 'a' or md5(${text}) == 'a' or Deferred(upcase, [a]) == 'A'`, '')).toBe(
      false,
    );
  });

  test('an unknown Puppet gets no check but a warning', async () => {
    const changed = `Puppet::Pops::Evaluator::AccessOperator.class_eval { def access_Hash(hash, scope, keys, more = nil) = hash[keys[0]] }`;
    const manifest = `file { "$d/role": content => String(await('x') == 'web1') }`;
    const { output } = await node.applyWith(changed, manifest).ended;
    expect(output).toMatch(/Warning: Futurestore does not support compiling .*AccessOperator#access_Hash/);
    expect(node.read('role'), output).toBe('false');
  });

  test('puppet apply checks a manifest without the class, and the node may compare and hash', async () => {
    await node.publish({ primary: 'web1' });
    const refused = await node.apply(`file { "$d/role": content => String(await('primary') == 'web1') }`)
      .ended;
    expect([refused.code, refused.output]).toEqual([
      1,
      expect.stringContaining('shared/primary is compared'),
    ]);
    const { output } = await node.apply(`file { "$d/role":
      content => Deferred('inline_epp', ['<%= $value == web1 %> <%= md5($value).size %>', { value => await('primary') }]) }`)
      .ended;
    expect(node.read('role'), output).toBe('true 32');
  });

  // Promise: puppet-placeholders
  test('a word has no dot and no capital, because a manifest could not change them', async () => {
    await node.publish({ dot: 'db1.example.org', capital: 'DB1', plain: 'db-1' });
    const { output } = await node.apply(`[dot, capital, plain].each |$name| {
      file { "$d/$name": content => futurestore::placeholder("shared/$name").downcase.split('[.]')[0] } }`)
      .ended;
    expect(node.files('dot', 'capital', 'plain'), output).toEqual({ plain: 'db-1' });
    for (const name of ['dot', 'capital'])
      expect(errorOf(output, name)).toMatch(/must be a word.*set 'type' => 'host'/);
    expect(await evaluate("futurestore::placeholder('shared/x', { 'default' => 'a.b' })", '')).toMatch(
      /default must be a word.*set 'type' => 'host'/,
    );
  });
});
