/** This module beside an earlier one in one process, and beside an old relay. */
import { describe, expect, onTestFinished, test, type TestContext } from 'vitest';
import { CatalogNode, hasConcat } from '../support/catalog-node.ts';
import { buildOf, lastOfSeries03, previousRelease, type OtherBuild } from '../support/other-build.ts';

describe.skipIf(!hasConcat)('beside an earlier release', () => {
  const node = new CatalogNode();
  const library = 'lib/puppet_x/futurestore';
  const tooOld =
    'a module futurestore from before 0.5 beside this one: upgrade the module in every environment';
  const restart = `exec { 'restart': command => "touch $d/restarted" } futurestore_turn { 'old': guards => Exec['restart'] }`;

  const built = async (revision: string, skip: TestContext['skip']): Promise<OtherBuild> => {
    const build = await buildOf(revision);
    if (typeof build === 'string') return skip(build);
    onTestFinished(() => build.close());
    return build;
  };

  // A Puppet server does this if the first lookup comes from another environment than the first placeholder.
  test.for([
    { revision: previousRelease, isRefused: false },
    { revision: lastOfSeries03, isRefused: true },
  ])(
    'placeholders are compiled or refused after the lookups of $revision',
    async ({ revision, isRefused }, { skip }) => {
      const { module } = await built(revision, skip);
      const loadBoth = `require '${node.agents.modules}/futurestore/${library}/placeholders'
      require '${module}/${library}/lookups'`;
      await node.publish({ name: 'db1' });

      const manifest = `file { "$d/name": content => futurestore::placeholder('shared/name') }`;
      const { output } = await node.applyWith(loadBoth, manifest).ended;
      expect([node.read('name'), output.includes(tooOld)], output).toEqual([
        isRefused ? undefined : 'db1',
        isRefused,
      ]);
    },
  );

  // An agent does this if it moves to another environment after it has collected its facts.
  test('a turn of the module of 0.3 is refused', async ({ skip }) => {
    const { module } = await built(lastOfSeries03, skip);
    const loadBoth = `require '${node.agents.modules}/futurestore/${library}/hooks'
      require '${module}/lib/puppet/type/futurestore_turn'`;
    const { output } = await node.applyWith(loadBoth, restart).ended;
    expect([node.read('restarted'), output]).toEqual([undefined, expect.stringContaining(tooOld)]);
  });

  // Promise: mixed-versions
  test('a relay of 0.3 is asked for no turn, and only the guarded resources fail', async ({ skip }) => {
    const { command } = await built(lastOfSeries03, skip);
    await node.agents.add('b', '', '', command);
    const manifest = node.manifest(`${restart} file { "$d/other": content => 'x' }`);
    const { output } = await node.agents.apply('b', manifest).ended;
    expect(output).toContain('the relay on b is too old for turns: upgrade it');
    expect(node.files('restarted', 'other')).toEqual({ other: 'x' });
    expect((await node.admin.list('nodes/b/turns/**')).futures).toEqual([]);
  });
});
