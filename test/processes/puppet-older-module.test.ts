/** A node applies a catalog with an older module than the one that compiled it, as with a cached catalog after a rollback. */
import { execFileSync } from 'node:child_process';
import { mkdirSync, readFileSync } from 'node:fs';
import { describe, expect, test } from 'vitest';
import { parameterOf, type Resource } from '../support/catalog-client.ts';
import { CatalogNode, errorOf, hasConcat } from '../support/catalog-node.ts';

/** Its placeholders have the types word, ipv4 and ipv6. */
const withoutTokens = '39ff336c';

describe.skipIf(!hasConcat)('a node with an older module', () => {
  const node = new CatalogNode();

  /** Returns the module path. */
  const unpackOlderModule = (): string => {
    const modules = node.path('modules');
    mkdirSync(modules);
    const archive = node.path('module.tar');
    execFileSync('git', ['archive', '--prefix=futurestore/', '--output', archive, `${withoutTokens}:puppet`]);
    execFileSync('tar', ['-xf', archive, '-C', modules]);
    return modules;
  };

  test("replaces a word, and fails only the resources with a newer type or with another catalog's placeholder", async () => {
    const modules = unpackOlderModule();
    await node.publish({ name: 'db1' });

    const manifest = node.manifest(`
      define copy($value) { file { "$d/$title": content => $value } }
      ['word', 'host', 'token'].each |$type| {
        copy { $type: value => futurestore::placeholder('shared/name', { 'type' => $type }) }
      }`);
    const first = readFileSync(await node.agents.compile('a', manifest), 'utf8');
    const stored = parameterOf((JSON.parse(first) as { resources: Resource[] }).resources, 'word', 'value');
    const catalog = await node.agents.compile(
      'a',
      `${manifest} copy { 'queried': value => "${String(stored)}" }`,
    );

    const { output } = await node.apply('', '--catalog', catalog, '--modulepath', modules).ended;
    expect(node.files('word', 'host', 'token', 'queried'), output).toEqual({ word: 'db1' });
    for (const type of ['host', 'token'])
      expect(errorOf(output, type)).toContain('type host or token (needs a current module on the node)');
    expect(errorOf(output, 'queried')).toContain('use futurestore::placeholder');
  });

  // A Puppet server does this if the first lookup comes from another environment than the first placeholder.
  test("compiles placeholders after it has loaded the older module's lookups too", async () => {
    const library = 'futurestore/lib/puppet_x/futurestore';
    const loadBoth = `require '${node.agents.modules}/${library}/placeholders'
      require '${unpackOlderModule()}/${library}/lookups'`;
    await node.publish({ name: 'db1' });

    const manifest = `file { "$d/name": content => futurestore::placeholder('shared/name') }`;
    const { output } = await node.applyWith(loadBoth, manifest).ended;
    expect(node.read('name'), output).toBe('db1');
  });
});
