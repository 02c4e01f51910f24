/** A future has the effect of its value, however and whenever a type reads the parameter. */
import { mkdirSync, statSync } from 'node:fs';
import { describe, expect, test } from 'vitest';
import { CatalogNode, errorOf, hasConcat } from '../support/catalog-node.ts';
import { command, eventually } from '../support/process-cluster.ts';

describe.skipIf(!hasConcat)('futures in any parameter', () => {
  const node = new CatalogNode();
  const rejection = { code: 'NO', message: 'there is none' };

  test('lists, the Resource API, names, prefetching providers and generated resources get late values', async () => {
    mkdirSync(node.path('tree'));
    node.write('tree/leaf', 'leaf');
    node.write('records', 'early 0\nlate 0\nlast 0\n');
    node.write('other', 'moved 0\nkept 0\n');
    await node.publish({ group: 'adm' });
    const running = node.apply(`
      listed { "$d/list": lines => await('word'); "$d/mixed": lines => ['a', await('word')] }
      typed { "$d/typed": word => await('word') }
      user { 'nobody': groups => [await('group')], noop => true }
      derived { 'key': name => await('word') }
      file { 'named': path => await('path'), content => 'named' }
      file { "$d/copy": source => await('tree'), recurse => true }
      file { "$d/undef": content => 'x', mode => await('none', { 'timeout' => 0, 'default' => undef }) }
      record { 'early': ensure => present, target => "$d/records", value => '1' }
      -> record { 'late': ensure => present, target => "$d/records", value => await('word') }
      -> record { 'moved': ensure => present, target => await('other'), value => '1' }
      -> record { 'last': ensure => present, target => "$d/records", value => '1' }
      concat { "$d/concat": mode => await('mode') } ~> exec { "printf x >> $d/restarts": refreshonly => true }
      concat::fragment { '1': target => "$d/concat", content => 'head '; '2': target => "$d/concat", content => await('last') }
      concat { "$d/sourced": }
      concat::fragment { '3': target => "$d/sourced", source => "$d/part" }
      file { "$d/part": content => await('last') }
      schedule { 'window': period => await('period') }
      file { "$d/unscheduled": content => 'x', schedule => 'window' }
      futurestore_wait { 'gate': keys => await('key') } -> file { "$d/gated": content => 'x' }
      file { "$d/else": content => 'x' }`);
    await node.waitsFor(running, 'word');
    expect(node.files('else', 'list', 'concat', 'sourced')).toEqual({ else: 'x' });
    await node.publish({ mode: '0604', key: 'shared/last', period: 'never', word: 'adm' });
    await node.publish({ other: node.path('other'), tree: node.path('tree'), path: node.path('named') });
    await eventually('the concat blocks nothing', async () => node.read('named') !== undefined);
    expect(node.files('concat', 'gated')).toEqual({});
    await node.publish({ last: 'tail' });
    const { code, output } = await running.ended;
    expect(code, output).toBe(2);
    expect(output).not.toContain('Error');
    expect(output).toContain('is named adm');
    expect(output).toMatch(/User\[nobody\]\/groups: .*adm/);
    const expected = {
      list: 'adm',
      mixed: 'a,adm',
      typed: 'ADM',
      named: 'named',
      'copy/leaf': 'leaf',
      undef: 'x',
      records: 'early 1\nlate adm\nlast 1\n',
      other: 'moved 1\nkept 0\n',
      concat: 'head tail',
      restarts: 'x',
      sourced: 'tail',
      gated: 'x',
    };
    expect(node.files('unscheduled', ...Object.keys(expected))).toEqual(expected);
    expect(statSync(node.path('concat')).mode & 0o777).toBe(0o604);
  });

  test('automatic relationships follow the value, and a node that awaits its own key applies nothing twice', async () => {
    await node.publish({ script: node.path('script'), first: 'first', second: 'second', broken: 'broken' });
    const { output } = await node.apply(`
      exec { 'run': command => await('script') }
      file { "$d/script": content => "printf x >> $d/ran", mode => '0755' }
      exec { 'first': command => 'true'; 'broken': command => 'false' }
      listed { "$d/related": lines => 'x', follows => await('first'), notifies => await('second') }
      exec { 'second': command => "printf x >> $d/notified", refreshonly => true }
      listed { "$d/skipped": lines => 'x', follows => await('broken'); "$d/overtaken": lines => 'x', notifies => await('first') }
      futurestore_value { 'nodes/a/out/peer': value => 'me', publish_first => true }
      file { "$d/peers": content => Deferred('futurestore::await', ['nodes/a/out/peer']) }
      class plain { concat { "$d/plain": } -> exec { "printf x >> $d/migrations": } }
      include plain
      concat::fragment { 'plain': target => "$d/plain", content => 'x' }`).ended;
    const expected = { ran: 'x', related: 'x refreshed', notified: 'x', peers: 'me', migrations: 'x' };
    expect(node.files('skipped', 'overtaken', ...Object.keys(expected)), output).toEqual(expected);
    expect(errorOf(output, 'overtaken')).toContain("add notify => Exec['first']");
  });

  // Promise: puppet-failures-contained
  test('a value that fails, or that a type needs too early, changes nothing that depends on it', async () => {
    await node.admin.reject('shared/rejected', rejection);
    await node.publish({ pattern: '*.tmp', yes: 'true' });
    for (const name of ['old', 'unmanaged']) node.write(name, 'old');
    const { code, output } = await node.apply(`
      concat { ["$d/new", "$d/old"]: } -> exec { "touch $d/started": } -> futurestore_value { 'nodes/a/out/ready': value => 'x' }
      concat::fragment { 'new': target => "$d/new", content => await('none', { 'timeout' => 0 }) }
      concat::fragment { 'old': target => "$d/old", content => await('rejected') }
      listed { "$d/list": lines => [await('none'), await('rejected')] }
      typed { "$d/typed": word => await('rejected') }
      $host = await('pattern')
      file { "$d/escaped": content => inline_template('<% require "shellwords" %><%= @host.to_s.shellescape %>') }
      file { "$d/upper": content => upcase("$host") }
      tidy { 'logs': path => $d, recurse => 1, matches => await('pattern') }
      tidy { "$d/unmanaged": type => await('rejected') }
      concat_file { "$d/noop": noop => await('yes') }
      user { 'nobody': purge_ssh_keys => await('pattern'), noop => true }
      futurestore_turn { 'web': at_most => await('pattern') }
      file { "$d/else": content => 'x' }`).ended;
    expect(code, output).toBe(6);
    expect(node.files('new', 'old', 'started', 'list', 'typed', 'else')).toEqual({ old: 'old', else: 'x' });
    expect(node.files('unmanaged', 'noop')).toEqual({ unmanaged: 'old' });
    expect(errorOf(output, '/new')).toContain('no value for shared/none');
    for (const name of ['/old', 'list', 'typed'])
      expect(errorOf(output, name), name).toContain('there is none');
    for (const name of ['logs', 'nobody', 'web', 'escaped', 'upper'])
      expect(errorOf(output, name), output).toContain('futurestore::lookup');
    expect(await node.admin.get('nodes/a/out/ready')).toMatchObject({ state: 'rejected' });
  });

  test('a concat waits exactly if its file is applied, whatever skips its fragments', async () => {
    const running = node.apply(
      `
      concat_file { "$d/tagged": ; "$d/noop": noop => true; "$d/blocked": require => File["$d/no/directory"] }
      file { "$d/no/directory": content => 'x' }
      concat_fragment { 'noop': target => "$d/noop", content => await('none'); 'blocked': target => "$d/blocked", content => await('none') }
      concat_fragment { 'file': target => "$d/tagged", content => await('tagged'), noop => true, before => Concat_file["$d/tagged"] }`,
      '--tags',
      'file',
    );
    await node.waitsFor(running, 'tagged');
    await node.publish({ tagged: 'real' });
    const { output } = await running.ended;
    expect(node.files('tagged', 'noop', 'blocked'), output).toEqual({ tagged: 'real' });
  });

  // Promise: puppet-one-generation
  test('a run sees one generation of a key, unless it publishes the key or asks for a later one', async () => {
    await node.publish({ tls: '1', deleted: '1', asked: '1', gated: '1', 'pool/a': '1' });
    for (const name of ['own', 'program']) await node.admin.resolve(`nodes/a/out/${name}`, '1');
    const running = node.apply(`
      $all = [await('tls'), await('deleted'), await('optional', { 'timeout' => 0, 'default' => '1' }),
        Deferred('length', [Deferred('futurestore::list', ['shared/pool/*'])]), Deferred('futurestore::get', ['shared/tls']),
        await('asked'), await('gated'), Deferred('futurestore::await', [['nodes/a/out/own', 'nodes/a/out/program']])]
      listed { "$d/before": lines => $all }
      -> notify { 'later': message => await('asked', { 'least_generation' => 2 }) }
      -> futurestore_wait { ['shared/renewed']: ; 'shared/gated': least_generation => 2 }
      -> futurestore_value { 'nodes/a/out/own': value => '2' }
      -> exec { '${process.execPath} ${command} resolve --supersede nodes/a/out/program 2': environment => 'FUTURESTORE_SOCKET=${node.agents.socket('a')}' }
      -> listed { "$d/after": lines => $all }`);
    await node.waitsFor(running, 'asked');
    await node.admin.delete('shared/deleted');
    await node.publish({ tls: '2', optional: '2', 'pool/b': '2', asked: '2', gated: '2', renewed: 'x' });
    const { output } = await running.ended;
    expect(node.files('before', 'after'), output).toEqual({
      before: '1,1,1,1,1,1,1,1,1',
      after: '1,1,1,1,1,2,2,2,2',
    });
  });

  // Promise: puppet-one-generation
  test('a value that expires during the run is not used again, unless its TTL was renewed', async () => {
    const running = node.apply(`
      concat_fragment { 'token': target => "$d/concat", content => await('token') }
      -> file { "$d/first": content => await('touched') }
      -> futurestore_wait { 'shared/expired': }
      -> [file { "$d/token": content => await('token'); "$d/touched": content => await('touched') }, concat_file { "$d/concat": }]`);
    await node.waitsFor(running, 'token');
    for (const name of ['touched', 'token']) await node.admin.resolve(`shared/${name}`, '1', { ttlMs: 8000 });
    await node.waitsFor(running, 'expired');
    await node.admin.touch('shared/touched', 600_000);
    await eventually('it expires', async () => (await node.admin.get('shared/token'))?.state !== 'resolved');
    await node.publish({ token: '2', expired: 'x' });
    const { output } = await running.ended;
    expect(node.files('token', 'touched', 'concat'), output).toEqual({ touched: '1' });
    for (const name of ['/token', '/concat']) expect(errorOf(output, name)).toContain('has expired');
  });

  // Promise: puppet-secrets
  test('a bare await delivers a secret through a typed parameter, and no log, report or diff shows it', async () => {
    const secret = 'tangerine';
    await node.admin.resolve('shared/secret', secret, { sensitive: true });
    for (const name of ['password', 'concat']) node.write(name, 'previous-password');
    const { output } = await node.apply(
      `
      define account(Variant[String, Sensitive[String]] $password) { file { $title: content => $password } }
      account { "$d/password": password => await('secret') }
      concat { "$d/concat": } concat::fragment { 'secret': target => "$d/concat", content => await('secret') }
      typed { "$d/typed": word => await('secret') }
      listed { "$d/list": lines => ['é', await('secret')] }
      class echo { exec { 'echo "é $P"; false': environment => [Deferred('sprintf', ['P=%s', await('secret')])] } } include echo
      class cwd { exec { 'true': cwd => Deferred('sprintf', ['/%s', await('secret')]) } } include cwd
      futurestore_value { 'nodes/a/out/copy': value => { 'password' => await('secret') } }
      futurestore_value { 'nodes/a/out/reason': ensure => rejected, reason => await('secret') }`,
      '--show_diff',
      '--debug',
    ).ended;
    const expected = { password: secret, concat: secret, typed: 'TANGERINE', list: `é,${secret}` };
    expect(node.files(...Object.keys(expected)), output).toEqual(expected);
    const lines = (output + node.agents.report('a')).split('\n');
    expect(lines.filter((line) => /tangerine|previous-password/i.test(line))).toEqual([]);
    expect(output).toContain('é [redacted]');
    expect(await node.admin.get('nodes/a/out/copy')).toMatchObject({ sensitive: true });
    expect(await node.admin.get('nodes/a/out/reason')).toBeUndefined();
  });

  // Promise: puppet-secrets
  test("another module's Deferred secret stays secret beside a future", async () => {
    await node.publish({ host: 'db1' });
    const files = ['template', 'unwrapped', 'placeholder', 'wrapped', 'concat'];
    for (const name of files) node.write(name, 'previous-password');
    // As Puppet does from 7.26 on.
    const dropsSensitive = `Puppet::Pops::Evaluator::DeferredValue.prepend(Module.new do
        def resolve
          super.then { |one| one.respond_to?(:unwrap) ? one.unwrap : one }
        end
      end)`;
    const { output } = await node.applyWith(
      dropsSensitive,
      `function url($host, $template = '<%= $password %>@<%= $host %>') {
         Deferred('inline_epp', [$template, { 'password' => Deferred('tested::secret'), 'host' => $host }])
       }
       file {
         "$d/template": content => url(await('host'));
         "$d/unwrapped": content => url(await('host'), '<%= $password.unwrap %>@<%= $host %>');
         "$d/placeholder": content => url(futurestore::placeholder('shared/host'));
         "$d/wrapped": content => Deferred('tested::sealed', [await('host')]);
       }
       concat { "$d/concat": } concat::fragment { 'url': target => "$d/concat", content => url(await('host')) }
       class echo { exec { 'echo $P; false': environment => [Deferred('sprintf', ['P=%s', url(await('host'))])] } } include echo
       futurestore_value { 'nodes/a/out/url': value => url(await('host')) }
       futurestore_value { 'nodes/a/out/password': value => Deferred('tested::secret') }`,
      '--show_diff',
      '--debug',
    ).ended;
    for (const name of files) expect(node.read(name), output).toBe('tr0ub4dor@db1');
    const lines = (output + node.agents.report('a')).split('\n');
    expect(lines.filter((line) => /tr0ub4dor|previous-password/.test(line))).toEqual([]);
    for (const name of ['url', 'password'])
      expect(await node.admin.get(`nodes/a/out/${name}`), name).toMatchObject({ sensitive: true });
  });

  // Promise: puppet-secrets
  test("a bug in a type, a function or the module prints no other resource's data, and no long message", async () => {
    await node.publish({ host: 'db1' });
    const bugs = `Puppet::Type.newtype(:buggy) do
        newparam(:name)
        newparam(:host)
        validate do
          next unless self[:host]

          case self[:name]
          when 'method' then catalog.missing
          when 'frozen' then catalog.resources.freeze << 1
          when 'inspect' then raise "bad: #{inspect}"
          when 'long' then raise "#{'long ' * 100_000}advice"
          when 'prose' then raise "no method 'scram' for shop"
          when 'fragment' then raise "refused #{self[:host]}"
          end
        end
      end
      Puppet::Type.newtype(:prying) do
        newparam(:name)
        newproperty(:what) do
          def retrieve
            should == 'run' ? PuppetX::Futurestore::Run.current.missing : resource.catalog.resource('Buggy[fragment]')[:host]
          end
        end
        def eval_generate
          catalog.resource('Buggy[fragment]')[:host] if name == 'reader'
          []
        end
      end
      Puppet::Transaction.prepend(Module.new do
        def apply(resource, *)
          resource.title == 'last' ? missing : super
        end
      end)`;
    const { output } = await node.applyWith(
      bugs,
      `file { "$d/password": content => Sensitive('tangerine') }
       buggy { ['method', 'frozen', 'inspect', 'long', 'prose', 'fragment']: host => await('host') }
       prying { 'run': what => 'run'; 'reader': }
       notify { 'last': }`,
    ).ended;
    expect(Math.max(...output.split('\n').map((line) => line.length))).toBeLessThan(5000);
    expect(output + node.agents.report('a')).not.toContain('tangerine');
    expect(errorOf(output, 'Buggy[method')).toMatch(/undefined method .missing/);
    expect(errorOf(output, 'Buggy[long')).toMatch(/long advice/);
    expect(errorOf(output, 'Buggy[prose')).toContain("no method 'scram' for shop");
    expect(errorOf(output, 'Buggy[frozen')).toContain('frozen Array');
    expect(errorOf(output, 'Prying[run')).toMatch(/undefined method .missing/);
    expect(errorOf(output, 'Buggy[fragment')).toContain('refused db1');
    expect(errorOf(output, 'Prying[reader')).toMatch(/needs Buggy\[fragment\], which has refused its value$/);
    expect(output).toMatch(/Failed to apply catalog: undefined .* .missing. \(NameError at .*preload.rb/);
  });
});
