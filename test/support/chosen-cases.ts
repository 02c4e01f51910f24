/** For `npm run test:properties`: its seed and number of cases override those that a property names, which `configureGlobal` cannot do. */
import process from 'node:process';
import type * as FastCheck from 'fast-check';
import { vi } from 'vitest';

vi.mock('fast-check', async (importOriginal) => {
  const original = await importOriginal<typeof FastCheck>();
  const { SEED, CASES } = process.env;
  const chosen = { seed: Number(SEED), ...(CASES && { numRuns: Number(CASES) }) };
  return {
    ...original,
    assert: <Input>(property: FastCheck.IRawProperty<Input>, parameters?: FastCheck.Parameters<Input>) =>
      original.assert(property, { ...parameters, ...chosen }),
  };
});
