import { mkdtempSync, rmSync, writeFileSync } from 'node:fs';
import { tmpdir } from 'node:os';
import { join } from 'node:path';
import { expect, onTestFinished, test } from 'vitest';
import { runTrial, type Seeds } from './trial-process.ts';

/** Imitates trial.ts. Runs the code `does` at seed 7, and `onLoad` before the first seed. */
const trialThat = (does: string, onLoad = ''): Promise<Seeds> => {
  const directory = mkdtempSync(join(tmpdir(), 'futurestore-trial-'));
  onTestFinished(() => rmSync(directory, { recursive: true, force: true }));
  const script = join(directory, 'trial.mjs');
  writeFileSync(
    script,
    `import { writeSync } from 'node:fs';
     const tell = (line) => writeSync(1, JSON.stringify(line) + '\\n');
     const all = process.argv[2].split(',').map(Number);
     ${onLoad}
     let seeds = 0;
     let failure;
     while (seeds < all.length && failure === undefined) {
       const seed = all[seeds];
       tell({ begins: seed });
       seeds += 1;
       if (seed === 7) { ${does} }
     }
     tell({ seeds, failure });`,
  );
  return runTrial({ script, directory, seeds: [30, 2, 7, 9], seedMsMax: 1500 });
};

test('a mutation that hangs is killed after the processor time for one seed, and reported with the seed', async () => {
  const { seeds, failure } = await trialThat('for (;;);');
  expect(seeds).toBe(3);
  expect(failure).toMatchObject({ seed: 7, check: 'hangs' });
});

test.each([
  ["throw new Error('it broke')", 'it broke'],
  ['process.exit(3)', 'ended with 3'],
  ["process.kill(process.pid, 'SIGKILL')", 'ended with SIGKILL'],
])('a mutation that ends the process (%s) is reported with the seed', async (does, problem) => {
  const { seeds, failure } = await trialThat(does);
  expect(seeds).toBe(3);
  expect(failure).toMatchObject({ seed: 7, check: 'crash of the simulation' });
  expect(failure?.problem).toContain(problem);
});

test('a mutation whose code does not even load is an error, and does not count as found', async () => {
  await expect(trialThat('', 'missingName;')).rejects.toThrow(/did not start.*missingName/s);
});

test('a mutation is reported with the check that found it, or has run through all seeds', async () => {
  const found = await trialThat("failure = { seed, check: 'some check', problem: 'p' };");
  expect(found).toEqual({ seeds: 3, failure: { seed: 7, check: 'some check', problem: 'p' } });
  expect(await trialThat('')).toEqual({ seeds: 4 });
});
