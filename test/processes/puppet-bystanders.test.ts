/** Pluginsync gives the module to every node. What does not use futures must not notice it. */
import { cpSync, mkdirSync, readdirSync, readFileSync, rmSync, symlinkSync } from 'node:fs';
import { join } from 'node:path';
import { describe, expect, test } from 'vitest';
import { CatalogNode, hasConcat } from '../support/catalog-node.ts';

/** As Puppet 7 on Windows. Only the module is told so, because Puppet itself would load Windows' libraries. */
const windows = `require 'socket'
  %i[UNIXServer UNIXSocket].each { |name| Object.send(:remove_const, name) }
  Gem.define_singleton_method(:win_platform?) { caller_locations(1, 1).first.path.match?(%r{/lib/(facter|puppet_x)/futurestore}) }`;

/** Loads a file of Puppet with some text replaced, as a later release might have it. */
const edited = (file: string, edits: Readonly<Record<string, string>>): string => `require 'puppet/${file}'
  path = $LOADED_FEATURES.find { |one| one.end_with?('/puppet/${file}.rb') }
  source = JSON.parse(<<~'JSON').reduce(File.read(path)) { |text, (old, new)| text.dup.gsub!(old, new) or raise "no #{old}" }
    ${JSON.stringify(edits)}
  JSON
  $VERBOSE, verbose = nil, $VERBOSE
  eval(source, TOPLEVEL_BINDING, path)
  $VERBOSE = verbose`;

const unknownPuppets = {
  'a later major version': { ruby: "Puppet.version = '99.0.0'", named: '99.0.0' },
  'an older version': {
    ruby: "Puppet.version = '7.16.0'",
    named: '7.16.0',
  },
  'a changed signature': {
    ruby: edited('transaction', {
      'prefetch(provider_class, resources)': 'prefetch(provider_class, resources, more)',
      '  prefetch(provider_class, resources, more)': '  prefetch(provider_class, resources, 1)',
    }),
    named: 'Puppet::Transaction#prefetch',
  },
  'a renamed variable': {
    ruby: edited('pops/evaluator/deferred_resolver', { '@preprocess_deferred': '@eager' }),
    named: '@preprocess_deferred',
  },
  'a renamed class': {
    ruby: `${edited('transaction', { 'AdditionalResourceGenerator.new': 'Generator.new' })}
      Generator = Puppet::Transaction.send(:remove_const, :AdditionalResourceGenerator)`,
    named: 'AdditionalResourceGenerator',
  },
};

/** It passes through each patched method. */
const catalog = `
  file { "$d/out": ensure => directory }
  file { "$d/out/secret": content => Deferred('tested::secret') }
  ~> exec { 'refreshed': command => Deferred('sprintf', ['echo once >> %s', "$d/out/count"]), refreshonly => true }
  file { "$d/out/early": content => Deferred('sprintf', ['%s', Deferred('find_file', ["$d/out/secret"])]) }
  file { "$d/out/sensitive": content => Sensitive('tangerine') }
  concat { "$d/out/concat": } concat::fragment { 'one': target => "$d/out/concat", content => 'one' }
  record { 'prefetched': ensure => present, target => "$d/out/records", value => 'x' }
  applying { "$d/out/inner": text => 'x' }
  exec { 'false': } ~> exec { 'skipped': command => 'true', refreshonly => true }
  notify { 'left out': noop => true }
  tidy { "$d/out": recurse => 1, matches => 'none' }
  notify { 'last': message => Deferred('inline_epp', ['done']) }`;

const printsPatches = `at_exit do
    patched = ObjectSpace.each_object(Class).select do |one|
      one.ancestors.take_while { |other| !other.equal?(one) }.any? { |other| other.name.to_s.include?('Futurestore') }
    end
    puts "patched classes: #{patched.size}"
  end`;

describe.skipIf(!hasConcat)('a node that gets the module', () => {
  const node = new CatalogNode();

  /** All that a user can observe of a Puppet run, without times. */
  const observe = async (ruby: string, manifest: string, ...args: string[]) => {
    rmSync(node.path('out'), { recursive: true, force: true });
    mkdirSync(node.path('out'));
    const options = ['--show_diff', '--confdir', node.path('out'), ...args];
    const { code, output } = await node.applyWith(`${ruby}\n${printsPatches}`, manifest, ...options).ended;
    const lines = output.replaceAll(/[\d.]+ seconds/g, 'some time').split('\n');
    const files = readdirSync(node.path('out'), { withFileTypes: true }).filter((entry) => entry.isFile());
    const isOurs = (line: string): boolean => /^(Warning: Futurestore|patched classes)/.test(line);
    return {
      ours: lines.filter(isOurs),
      run: {
        code,
        // Standard output and error come over two pipes.
        log: lines.filter((line) => !isOurs(line) && line.startsWith('Notice')),
        errors: lines.filter((line) => !isOurs(line) && !line.startsWith('Notice')),
        files: Object.fromEntries(files.map(({ name }) => [name, read(node.path(`out/${name}`))])),
        state: readdirSync(node.agents.path('a', 'var', 'state')),
      },
    };
  };
  const read = (file: string): string => readFileSync(file, 'utf8').replaceAll(/^# HEADER.*\n/gm, '');

  const compare = async (ruby: string, manifest = catalog) => {
    const others = node.path('modules');
    mkdirSync(others);
    for (const name of ['concat', 'stdlib', 'tested'])
      symlinkSync(join(node.agents.modules, name), join(others, name));
    const without = await observe(ruby, manifest, '--modulepath', others);
    const { run, ours } = await observe(ruby, manifest);
    expect(without.ours).toEqual(['patched classes: 0']);
    expect(run).toEqual(without.run);
    return { run, ours };
  };

  // Promise: puppet-without-futures
  test('applies a catalog without futures as without the module', async () => {
    const { run, ours } = await compare('');
    expect(run.files, JSON.stringify(run)).toMatchObject({
      secret: 'tr0ub4dor',
      count: 'once\n',
      concat: 'one',
    });
    expect(ours).toEqual([expect.stringMatching(/^patched classes: [1-9]/)]);
  });

  // Promise: puppet-without-futures
  test("finds no more functions with puppet apply among the agent's plugins", async ({ onTestFinished }) => {
    const functions = node.agents.path('a', 'var', 'lib', 'puppet', 'functions');
    onTestFinished(() => rmSync(functions, { recursive: true }));
    mkdirSync(functions, { recursive: true });
    node.write(
      'cached.rb',
      "Puppet::Functions.create_function(:cached) { define_method(:cached) { 'found' } }",
    );
    cpSync(node.path('cached.rb'), join(functions, 'cached.rb'));
    const { run } = await compare('', "notify { 'x': message => Deferred('cached') }");
    expect(run.errors.join('\n')).toContain("Unknown function 'cached'");
  });

  // Promise: puppet-without-futures
  test('gets no patch and no warning on Windows', async () => {
    const { run, ours } = await compare(windows);
    expect(run.files).toMatchObject({ secret: 'tr0ub4dor' });
    expect(ours).toEqual(['patched classes: 0']);
  });

  test('is told on Windows that futures need a relay', async () => {
    const { ours, run } = await observe(windows, `futurestore_value { 'nodes/a/out/x': value => 'x' }`);
    expect(run.errors.join('\n')).toContain('no Futurestore relay can run on this system');
    expect(ours).toEqual(['patched classes: 0']);
  });

  // Promise: puppet-without-futures
  test.each(Object.entries(unknownPuppets))(
    'gets no patch but a warning in Puppet with %s',
    async (_, { ruby, named }) => {
      const { run, ours } = await compare(ruby);
      expect(run.files, JSON.stringify(run)).toMatchObject({ secret: 'tr0ub4dor' });
      expect(ours.toSorted()).toEqual([expect.stringContaining(named), 'patched classes: 0']);
    },
  );

  test('can still use futurestore_wait in an unknown Puppet', async () => {
    await node.publish({ ready: 'yes' });
    const manifest = `futurestore_wait { 'shared/ready': } -> file { "$d/after": content => await('ready') }`;
    const { output } = await node.applyWith("Puppet.version = '99.0.0'", manifest).ended;
    expect(node.read('after'), output).toBe('yes');
  });

  test("keeps its patches beside another module's wrapper", async () => {
    const wrapper = `require 'puppet/transaction'
      Puppet::Transaction.prepend(Module.new { define_method(:prefetch) { |*arguments| super(*arguments) } })
      Puppet::Transaction.class_eval do
        alias_method :original, :eval_resource
        define_method(:eval_resource) { |resource, *rest| original(resource, *rest) }
      end`;
    const { ours } = await observe(wrapper, '');
    expect(ours).toEqual([expect.stringMatching(/^patched classes: [1-9]/)]);
  });

  describe('and applies a catalog that is no Puppet run', () => {
    const pendingRuns = async (): Promise<readonly string[]> => {
      const { futures } = await node.admin.list('nodes/a/runs/*');
      return futures.filter(({ state }) => state === 'pending').map(({ key }) => key);
    };

    // Promise: puppet-guarded-restarts
    test('in a provider, still takes its turn and waits last', async () => {
      const run = node.apply(`
        applying { "$d/flag": text => 'on' }
        file { "$d/late": content => await('after-inner') }
        file { "$d/db.conf": content => 'new' } ~> exec { 'restart': command => 'true', refreshonly => true }
        futurestore_turn { 'db': guards => Exec['restart'] }`);
      await node.waitsFor(run, 'after-inner');
      expect(await pendingRuns()).toHaveLength(1);
      await node.publish({ 'after-inner': 'x' });
      expect((await run.ended).output).toMatch(/acquired the turn[^]*Exec\[restart\]: Triggered/);
      expect(await pendingRuns()).toEqual([]);
    });

    test('with puppet resource, publishes values but no run record', async () => {
      const { output } = await node.agents.resource(
        'a',
        'futurestore_value',
        'nodes/a/out/by-hand',
        'value=x',
      ).ended;
      expect(await node.admin.get('nodes/a/out/by-hand'), output).toMatchObject({ state: 'resolved' });
      expect(await pendingRuns()).toEqual([]);
    });

    // Promise: puppet-guarded-restarts
    test('in a program, refuses a guarded restart', async () => {
      const direct = `require 'puppet/application/apply'
        Puppet::Application::Apply.prepend(Module.new { define_method(:apply_catalog) { |catalog| catalog.apply && 0 } })`;
      const { output } = await node.applyWith(
        direct,
        `notify { 'changed': } ~> exec { 'restart': command => "touch $d/restarted", refreshonly => true }
         exec { 'script': command => "touch $d/restarted" }
         futurestore_turn { 'db': guards => Exec['restart', 'script'] }`,
      ).ended;
      expect(output).toContain('turns work only in the catalog of puppet agent or puppet apply');
      expect(node.read('restarted')).toBeUndefined();
    });
  });
});
