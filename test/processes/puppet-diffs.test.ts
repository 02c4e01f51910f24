/** Only a value says whether it is a secret, so Puppet must not show what a node has in place of a missing one. */
import { describe, expect, test } from 'vitest';
import { textOf } from '../../src/client/index.ts';
import { CatalogNode, errorOf, hasConcat } from '../support/catalog-node.ts';

describe.skipIf(!hasConcat)('diffs of resources whose futures have no value', () => {
  const node = new CatalogNode();

  // Promise: puppet-secrets
  test('do not show the previous secret, in noop or with a default, for any function', async () => {
    const manifest = `
      $now = { 'timeout' => 0 }
      $spare = $now + { 'default' => 'spare' }
      file {
        "$d/await": content => await(none, $spare);
        "$d/unknown": content => Deferred('sprintf', ['key %s', await(none, $now)]);
        "$d/get": content => Deferred('futurestore::get', ['shared/none', { 'default' => 'spare' }]);
        "$d/list": content => Deferred('futurestore::list', ['shared/none/*', $spare]);
        "$d/word": content => futurestore::placeholder('shared/none', $spare);
        "$d/token": content => futurestore::placeholder('shared/none', $spare + { 'type' => token });
        "$d/source": source => await(none, $now + { 'default' => "$d/template" });
        "$d/public": content => await(public);
      }
      concat { "$d/concat": }
      concat::fragment { 'a': target => "$d/concat", content => await(none, $spare) }`;
    const withDefault = ['await', 'get', 'list', 'word', 'token', 'source', 'concat'];
    await node.publish({ public: 'new\n' });
    node.write('public', 'old\n');
    node.write('template', 'spare');
    for (const name of [...withDefault, 'unknown']) node.write(name, 'tangerine\n');
    for (const mode of ['--noop', '--no-noop']) {
      const { output } = await node.apply(manifest, mode, '--show_diff').ended;
      expect(output).toContain('+new');
      expect(output).toContain('await]: changes are redacted, because shared/none has no known value');
      expect(output + node.agents.report('a')).not.toContain('tangerine');
    }
    expect(withDefault.map((name) => node.read(name))).toEqual(withDefault.map(() => 'spare'));
  });

  test('a default is no secret: it is published and logged as it is', async () => {
    const [key, secret] = ['nodes/a/out/copy', 'nodes/a/out/secret'] as const;
    await node.apply(`futurestore_value { '${secret}': value => Sensitive('tangerine') }`).ended;
    const manifest = `
      $spare = await(none, { 'timeout' => 0, 'default' => 'spare' })
      futurestore_value { ['${key}', '${secret}']: value => $spare }
      notify { 'shown': message => $spare }
      file { "$d/mode": ensure => file, mode => $spare }`;
    expect((await node.apply(manifest, '--noop', '--show_diff').ended).output).not.toContain('tangerine');
    const { output } = await node.apply(manifest, '--show_diff').ended;
    expect(output).not.toContain('tangerine');
    expect(output).toContain('Notice: spare');
    expect(errorOf(output, 'mode')).toContain('"spare"');
    const published = await node.admin.await(key);
    expect([textOf(published), published.sensitive ?? false], output).toEqual(['spare', false]);
  });
});
