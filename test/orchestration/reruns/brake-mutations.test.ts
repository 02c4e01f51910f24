/** Tests the properties: each brake is removed from a bundled copy of the code, and a property must then find the damage. */
import { mkdtempSync, readFileSync, rmSync, symlinkSync } from 'node:fs';
import { tmpdir } from 'node:os';
import { join, resolve } from 'node:path';
import { pathToFileURL } from 'node:url';
import * as fc from 'fast-check';
import { build } from 'rolldown';
import { expect, onTestFinished, test } from 'vitest';
import { shortOrLong } from '../../support/length.ts';
import { harmfulExport, massLoss, trial } from './support/brake-properties.ts';

const properties = { harmfulExport, massLoss, trial };

type Mutation = readonly [
  brake: string,
  property: keyof typeof properties,
  file: string,
  find: string,
  replace: string,
];

const mutations: readonly Mutation[] = [
  ['stages', 'harmfulExport', 'stages', ' ?? this.#stagedStatus(node, causes)', ''],
  [
    'the limit on running consumers',
    'harmfulExport',
    'stages',
    ' ?? this.#busyPeersStatus(node, causes)',
    '',
  ],
  ['the stop at half', 'harmfulExport', 'stages', 'this.#halfOf(group, broken)', 'Infinity'],
  ['failures_max', 'harmfulExport', 'stages', '{ failuresMax } = this.#site.settings', 'failuresMax = 100'],
  ['the wait for blame', 'harmfulExport', 'stages', 'unjudged === undefined', 'true'],
  ['the wait for a silent node', 'harmfulExport', 'stages', 'isMerelySlow ||', 'true ||'],
  ['vanished nodes', 'harmfulExport', 'victims', 'isOffline ? state?.vanished : undefined', ''],
  ['failed restarts', 'harmfulExport', 'breakage', 'isUnproven ? broken : undefined', 'undefined'],
  ['earlier reports', 'harmfulExport', 'next-state', 'node.earlierRuns ?? []', '[]'],
  ['evidence after resume', 'harmfulExport', 'next-state', 'resumedAtMs: nowMs,', '$& broken: undefined,'],
  ['the hold for a mass loss', 'massLoss', 'node-status', 'loss !== undefined', 'false'],
  ['the count of all nodes', 'massLoss', 'headcounts', 'return site.activeNodeCount', 'return undefined'],
  ['the applied catalog', 'massLoss', 'node-state', 'catalog === undefined', 'true'],
  ['the hold for a trial', 'trial', 'producers', 'trial !== undefined', 'false'],
  ['the wait for success', 'trial', 'producers', 'waitsForSuccess(site, cause) ?', 'false ?'],
  ['the wait for answers', 'trial', 'node-status', 'blind !== undefined', 'false'],
  ['pauses', 'trial', 'node-status', 'pausedBy !== undefined', 'false'],
];

const pathOf = (file: string): string => resolve(`src/orchestration/reruns/${file}.ts`);

const mutatedProperties = async (file: string, find: string, replace: string): Promise<typeof properties> => {
  const directory = mkdtempSync(join(tmpdir(), 'futurestore-brakes-'));
  onTestFinished(() => rmSync(directory, { recursive: true }));
  symlinkSync(resolve('node_modules'), join(directory, 'node_modules'));
  const bundle = join(directory, 'properties.mjs');
  const transform = (code: string, id: string): string =>
    (id === pathOf(file) ? code.replace(find, replace) : code).replaceAll(
      'import.meta.url',
      JSON.stringify(pathToFileURL(id)),
    );
  await build({
    input: resolve('test/orchestration/reruns/support/brake-properties.ts'),
    platform: 'node',
    external: /^[^./]/,
    plugins: [{ name: 'mutation', transform }],
    output: { file: bundle, codeSplitting: false },
  });
  return (await import(bundle)) as typeof properties;
};

test('each mutation changes one place of the present code', () => {
  for (const [brake, , file, find] of mutations)
    expect(readFileSync(pathOf(file), 'utf8').split(find).length - 1, brake).toBe(1);
});

test.each(shortOrLong(mutations.slice(0, 1), mutations))(
  'without %s, %s fails',
  async (_, name, ...change) => {
    const mutated: fc.Property<unknown> = (await mutatedProperties(...change))[name];
    let result: fc.RunDetails<unknown> | undefined;
    const plugins = [() => ({ onAllRunsComplete: (details: typeof result) => void (result = details) })];
    await fc.assert(mutated, { numRuns: 20_000, endOnFailure: true, noDefaultPlugins: true, plugins });
    expect(result?.errorInstance).toMatchObject({ code: 'ERR_ASSERTION' });
    const sound: fc.Property<unknown> = properties[name];
    await fc.assert(sound, { examples: [result?.counterexample], numRuns: 1 });
  },
);
