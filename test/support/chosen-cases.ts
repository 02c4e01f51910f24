/**
 * For `npm run test:properties`: its seed and number of cases override those that a property names, which
 * `configureGlobal` cannot do. Each test also reports how many cases it has run.
 */
import process from 'node:process';
import type * as FastCheck from 'fast-check';
import { TestRunner, vi } from 'vitest';

declare module 'vitest' {
  interface TaskMeta {
    cases?: number;
  }
}

vi.mock('fast-check', async (importOriginal) => {
  const original = await importOriginal<typeof FastCheck>();
  const { SEED, CASES } = process.env;
  const chosen = { seed: Number(SEED), ...(CASES && { numRuns: Number(CASES) }) };
  const countCases: FastCheck.UniversalPlugin = () => ({
    onAllRunsComplete: ({ numRuns }) => {
      const meta = TestRunner.getCurrentTest()?.meta;
      if (meta !== undefined) meta.cases = (meta.cases ?? 0) + numRuns;
    },
  });
  return {
    ...original,
    // @fast-check/vitest wraps each ordinary test in a property with one case.
    assert: <Input>(property: FastCheck.Property<Input>, parameters?: FastCheck.Parameters<Input>) =>
      original.assert(
        property,
        parameters?.numRuns === 1
          ? parameters
          : { ...parameters, ...chosen, plugins: [countCases, ...(parameters?.plugins ?? [])] },
      ),
  };
});
