/** Opens a history that the first console has written. Its sources come from git. */
import { execFileSync, spawnSync } from 'node:child_process';
import { mkdtempSync, realpathSync, rmSync, symlinkSync, writeFileSync } from 'node:fs';
import { tmpdir } from 'node:os';
import { join } from 'node:path';
import { text } from 'node:stream/consumers';
import { afterAll, beforeAll, describe, expect, onTestFinished, test } from 'vitest';
import { History } from '../../src/console/history/history.ts';
import { firstWithConsole } from '../support/other-build.ts';

const hasCommit = spawnSync('git', ['cat-file', '-e', `${firstWithConsole}^{commit}`]).status === 0;
if (!hasCommit)
  console.warn(`SKIPPED: git has no ${firstWithConsole} here, so the first console's history is not opened`);

/** Writes a history, and returns its exports. */
const program = `
import { text } from 'node:stream/consumers';
import { History } from './src/console/history/history.ts';
import { makeHistory } from './test/console/support/made-history.ts';
const printed = {};
const directory = import.meta.dirname + '/history';
await makeHistory(directory, [
  { plan: 'shop', run: 'r1', atMs: 1000, by: 'sso:Ann', nodes: ['web1', 'web2'], cause: 'exit 1', approver: 'sso:bob' },
]);
const history = await History.open(directory, 400);
for (const format of ['json', 'csv', 'csv-nodes'])
  printed[format] = await text(history.export({ allows: () => true }, {}, format).chunks);
await history.close();
export default printed;`;

describe.skipIf(!hasCommit)('the first console', () => {
  let directory: string;
  let first: Readonly<Record<'json' | 'csv' | 'csv-nodes', string>>;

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
    const file = join(directory, 'program.ts');
    writeFileSync(file, program);
    first = ((await import(file)) as { default: typeof first }).default;
  });
  afterAll(() => rmSync(directory, { recursive: true }));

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
