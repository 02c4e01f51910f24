/** Compares this console with the sources of the first one, which come from git. */
import { execFileSync, spawnSync } from 'node:child_process';
import { mkdtempSync, realpathSync, rmSync, symlinkSync, writeFileSync } from 'node:fs';
import { tmpdir } from 'node:os';
import { join } from 'node:path';
import { text } from 'node:stream/consumers';
import { afterAll, beforeAll, describe, expect, onTestFinished, test } from 'vitest';
import { History } from '../../src/console/history/history.ts';
import { isObject } from '../../src/lib/values/index.ts';
import { firstWithConsole } from '../support/other-build.ts';
import { Api } from '../console/support/api.ts';
import { Rig } from '../console/support/rig.ts';

const hasCommit = spawnSync('git', ['cat-file', '-e', `${firstWithConsole}^{commit}`]).status === 0;
if (!hasCommit)
  console.warn(`SKIPPED: git has no ${firstWithConsole} here, so the first console is not compared`);

/** Writes a history, and returns its exports and the OpenAPI document. */
const program = `
import { text } from 'node:stream/consumers';
import { startApi } from './src/console/api/part.ts';
import { History } from './src/console/history/history.ts';
import { makeHistory } from './test/console/support/made-history.ts';
const printed = {};
const directory = import.meta.dirname + '/history';
const response = { writeHead: () => response, end: (json) => (printed.api = String(json)) };
await (await startApi({ kind: 'local' })).routes[0].handle({ response });
await makeHistory(directory, [
  { plan: 'shop', run: 'r1', atMs: 1000, by: 'sso:Ann', nodes: ['web1', 'web2'], cause: 'exit 1', approver: 'sso:bob' },
]);
const history = await History.open(directory, 400);
for (const format of ['json', 'csv', 'csv-nodes'])
  printed[format] = await text(history.export({ allows: () => true }, {}, format).chunks);
await history.close();
export default printed;`;

/** What a client of the older document could notice. Prose may change; routes, response fields, optional inputs and their choices may be added. */
const changes = (before: unknown, now: unknown, path = ''): readonly string[] => {
  if (Array.isArray(before) && Array.isArray(now)) {
    if (path.endsWith(' parameters')) {
      const named = (list: readonly { name: string; required: boolean }[]) => ({
        properties: Object.fromEntries(list.map((one) => [one.name, one])),
        required: list.filter(({ required }) => required).map(({ name }) => name),
      });
      return changes(named(before), named(now), path);
    }
    if (/ (requestBody|parameters) .* (oneOf|anyOf|enum)$/.test(path))
      return before.every((choice) => now.some((one) => changes(choice, one, `${path} choice`).length === 0))
        ? []
        : [path];
    if (/ responses .* required$/.test(path)) return before.every((name) => now.includes(name)) ? [] : [path];
    return before.length === now.length
      ? before.flatMap((item, index) => changes(item, now[index], `${path} ${index}`))
      : [path];
  }
  if (!isObject(before) || !isObject(now)) return before === now ? [] : [path];
  const mayGrow = / (properties|paths|\/\S*)$/.test(path);
  return Object.keys(mayGrow ? before : { ...before, ...now })
    .filter((name) => mayGrow || (name !== 'description' && name !== 'summary'))
    .flatMap((name) => changes(before[name], now[name], `${path} ${name}`));
};

describe.skipIf(!hasCommit)('the first console', () => {
  let directory: string;
  let first: Readonly<Record<'api' | 'json' | 'csv' | 'csv-nodes', string>>;

  beforeAll(async () => {
    directory = mkdtempSync(join(tmpdir(), 'futurestore-first-console-'));
    const archive = join(directory, 'archive.tar');
    execFileSync('git', [
      'archive',
      '--output',
      archive,
      firstWithConsole,
      'package.json',
      'tsconfig.json',
      'scripts',
      'src',
      'test/console/support',
    ]);
    execFileSync('tar', ['-xf', archive, '-C', directory]);
    for (const shared of ['node_modules', 'src/protocol/generated'])
      symlinkSync(realpathSync(shared), join(directory, shared));
    // Vitest loads it, because Node.js 20 cannot run TypeScript.
    const file = join(directory, 'program.ts');
    writeFileSync(file, program);
    first = ((await import(file)) as { default: typeof first }).default;
  });
  afterAll(() => rmSync(directory, { recursive: true }));

  test('has an API that this one only adds to', async () => {
    const rig = await Rig.start();
    onTestFinished(() => rig.close());
    const { document } = await Api.of(rig.visitor());
    // These filters also accept a `*` now.
    const widened = /^ paths \/history(\/export)? get parameters properties (node|plan) schema pattern$/;
    expect(changes(JSON.parse(first.api), document).filter((path) => !widened.test(path))).toEqual([]);
    expect(changes(document, JSON.parse(first.api))).toContain(
      ' paths /history get parameters properties group',
    );
  });

  test('has written a history that this one searches and exports, with one more CSV column', async () => {
    const history = await History.open(join(directory, 'history'), 400);
    onTestFinished(() => history.close());
    const admin = { allows: (): boolean => true };
    const json = await text(history.export(admin, { person: 'ann' }, 'json').chunks);
    expect(JSON.parse(json)).toEqual(JSON.parse(first.json));
    for (const format of ['csv', 'csv-nodes'] as const) {
      const csv = await text(history.export(admin, {}, format).chunks);
      expect(csv.replaceAll(/,(parameters)?\r\n/g, '\r\n')).toBe(first[format]);
    }
    const entry = await history.run(admin, 'shop', 'r1');
    expect(entry && (await history.outputNote(entry))).toContain('an older version of the console');
  });
});
