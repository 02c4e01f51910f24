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

  test("replaces a word, and fails only the resources with a newer type or with another catalog's placeholder", async () => {
    const modules = node.path('modules');
    mkdirSync(modules);
    const archive = node.path('module.tar');
    execFileSync('git', ['archive', '--prefix=futurestore/', '--output', archive, `${withoutTokens}:puppet`]);
    execFileSync('tar', ['-xf', archive, '-C', modules]);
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
});
