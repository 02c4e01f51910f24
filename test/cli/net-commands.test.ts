import { mkdtempSync, rmSync, writeFileSync } from 'node:fs';
import { tmpdir } from 'node:os';
import { join } from 'node:path';
import { afterAll, beforeAll, describe, expect, test } from 'vitest';
import { runCommand } from './support/command.ts';

let directory: string;
beforeAll(() => {
  directory = mkdtempSync(join(tmpdir(), 'futurestore-nets-'));
});
afterAll(() => rmSync(directory, { recursive: true, force: true }));

const fileWith = (name: string, net: string): string => {
  const file = join(directory, name);
  writeFileSync(file, `<pnml><net id="${name}">${net}</net></pnml>`);
  return file;
};

const place = (id: string, tokens = 0): string =>
  `<place id="${id}"><name><text>${id} place</text></name><initialMarking><text>${tokens}</text></initialMarking></place>`;

const transition = (id: string, from: readonly string[], to: readonly string[]): string =>
  [
    `<transition id="${id}"/>`,
    ...from.map((source) => `<arc source="${source}" target="${id}"/>`),
    ...to.map((target) => `<arc source="${id}" target="${target}"/>`),
  ].join('');

const good = place('start', 1) + place('end') + transition('work', ['start'], ['end']);

/** Two who each hold what the other one needs. */
const stuck =
  place('a', 1) +
  place('b', 1) +
  place('one') +
  place('two') +
  transition('oneTakesA', ['a'], ['one']) +
  transition('twoTakesB', ['b'], ['two']) +
  transition('oneTakesB', ['one', 'b'], ['a', 'b']) +
  transition('twoTakesA', ['two', 'a'], ['a', 'b']);

describe('net check', () => {
  test('a file that does not exist is wrong usage', async () => {
    const { code, stderr } = await runCommand(['net', 'check', 'none.pnml']);
    expect([code, stderr]).toEqual([2, expect.stringMatching(/none\.pnml: it does not exist\n$/)]);
  });

  test('arcs that are too heavy together are wrong usage', async () => {
    const heavy =
      '<arc source="start" target="work"><inscription><text>1073741823</text></inscription></arc>';
    const { code, stderr } = await runCommand(['net', 'check', fileWith('heavy', good + heavy)]);
    expect([code, stderr]).toEqual([2, expect.stringMatching(/heavy: arc .* the limit is/)]);
  });

  test('ends with 0 for a sound workflow', async () => {
    const { code, stdout } = await runCommand(['net', 'check', fileWith('good', good)]);
    expect(stdout).toMatch(/sound +yes/);
    expect(stdout).toMatch(/states +2\n/);
    expect(code).toBe(0);
  });

  test('ends with 3 for a net that gets stuck, with the shortest way there', async () => {
    const file = fileWith('stuck', stuck);
    const { code, stdout, stderr } = await runCommand(['net', 'check', file]);
    expect(stdout).toMatch(
      /The net deadlocks after 2 steps \(shortest trace\):\n +1 {2}oneTakesA\n +2 {2}twoTakesB\n/,
    );
    expect({ code, stderr }).toEqual({ code: 3, stderr: '' });
    const { stdout: json } = await runCommand(['net', 'check', '--json', file]);
    expect(JSON.parse(json)).toMatchObject({
      states: 4,
      bounded: true,
      deadlock: true,
      trace: ['oneTakesA', 'twoTakesB'],
      sound: false,
      undecided: [],
    });
  });

  test('ends with 2 and the line of what is no place/transition net', async () => {
    const file = fileWith('timed', '\n<inhibitorArc/>');
    const { code, stderr } = await runCommand(['net', 'check', file]);
    expect(stderr).toContain(`${file}: line 2: this is an inhibitor arc`);
    expect(code).toBe(2);
  });
});

describe('net simulate', () => {
  test('replays the trace of a check, and says which step cannot be', async () => {
    const file = fileWith('replay', stuck);
    const { stdout } = await runCommand(['net', 'simulate', file, '--trace', '["oneTakesA","twoTakesB"]']);
    expect(stdout).toMatch(/2 {2}twoTakesB {2}-> {2}one place, two place\n$/);
    const wrong = await runCommand(['net', 'simulate', file, '--trace', 'oneTakesA,twoTakesA']);
    expect(wrong.stderr).toContain('step 2, "twoTakesA", cannot fire with b place, one place');
    expect(wrong.code).toBe(2);
  });

  test('takes the same steps for the same seed', async () => {
    const line = ['net', 'simulate', fileWith('chance', stuck), '--random', '20', '--seed', '5'];
    const { stdout } = await runCommand(line);
    expect(stdout.split('\n').length).toBeGreaterThan(3);
    expect((await runCommand(line)).stdout).toBe(stdout);
  });

  test.each([
    [['--random', '5'], 'cannot be used with --browser'],
    [['--trace', 'oneTakesA,unknown'], 'no transition "unknown"'],
  ])('does not open a browser with %j', async (options, reason) => {
    const file = fileWith('browser', stuck);
    const { code, stderr } = await runCommand(['net', 'simulate', file, '--browser', ...options]);
    expect([code, stderr]).toEqual([2, expect.stringContaining(reason)]);
  });
});

describe('net convert', () => {
  test('writes what other tools read', async () => {
    const file = fileWith('convert', good);
    expect((await runCommand(['net', 'convert', '--to', 'pnml', file])).stdout).toContain('grammar/ptnet');
    expect((await runCommand(['net', 'convert', '--to', 'svg', file])).stdout).toMatch(/^<svg /);
    expect((await runCommand(['net', 'convert', '--to', 'dot', file])).stdout).toMatch(/^digraph /);
    expect((await runCommand(['net', 'convert', '--to', 'png', file])).code).toBe(2);
  });
});
