import { spawnSync } from 'node:child_process';
import { mkdtempSync, rmSync, writeFileSync } from 'node:fs';
import { expect, onTestFinished, test } from 'vitest';

const properties = (...args: string[]) =>
  spawnSync(process.execPath, ['scripts/test-properties.mjs', ...args], { encoding: 'utf8' });

test("test:properties overrides a property's seed and cases, counts them, and prints how to repeat a failure", () => {
  const directory = mkdtempSync('build/properties-');
  onTestFinished(() => rmSync(directory, { recursive: true }));
  writeFileSync(
    `${directory}/late.test.ts`,
    `import { test } from '@fast-check/vitest';
    import * as fc from 'fast-check';
    const own = { seed: 1, numRuns: 2, endOnFailure: true };
    let [plain, wrapped] = [0, 0];
    test('plain', () => fc.assert(fc.property(fc.nat(), () => ++plain < 30), own));
    test('an example', () => {});
    test.prop([fc.nat()], own)('holds', () => true);
    test.prop([fc.nat()], own)('wrapped', () => ++wrapped < 40);`,
  );
  const { status, stdout, stderr } = properties('--seed', '7', '--cases', '50', directory);
  for (const count of [30, 40]) expect(stdout + stderr).toContain(`failed after ${count} tests\n{ seed: 7,`);
  expect(stdout).toContain(`npm run test:properties -- --seed 7 --cases 50 ${directory}/late.test.ts\n`);
  expect(stdout).toMatch(/^Others +3 properties +120 cases +seed 7 +FAILED$/m);
  expect(status).toBe(1);
});

test.each(['--cases=0', 'test/missing'])('test:properties refuses %s, which would test nothing', (word) => {
  expect(properties(word)).toMatchObject({ status: 1, stdout: '' });
});
