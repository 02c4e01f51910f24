import { expect, test } from 'vitest';
import {
  readPlanRun,
  toStoredPlan,
  writePlanRun,
} from '../../../../src/orchestration/plans/records/index.ts';
import type { Condition } from '../../../../src/orchestration/plans/model/index.ts';
import { planOf, runOf, stepOf } from '../engine/support/plans.ts';

/** The steps whose names start with `c` have `catchErrors`. The stored forms use only what older versions know. */
test.each<[Condition, readonly unknown[]]>([
  [{ steps: ['c1'], is: 'failed' }, [{ steps: ['c1'], is: 'failed' }]],
  [{ steps: ['a', 'c1'], is: 'changed' }, [{ steps: ['a', 'c1'], is: 'changed' }]],
  [{ steps: ['a', 'c1'], is: 'ok', caught: ['c1'] }, [{ steps: ['a', 'c1'], is: 'ok' }]],
  [{ steps: ['c1', 'c2'], is: 'ok' }, [{ steps: ['c1', 'c2'], is: 'ok', withCaught: true }]],
  [
    { steps: ['c1'], is: 'failed', caught: ['c1'] },
    [
      { steps: ['c1'], is: 'failed' },
      { steps: ['c1', 'c1'], is: 'ok' },
    ],
  ],
  [
    { steps: ['c1', 'c2', 'c3'], is: 'failed', caught: ['c2'] },
    [
      { steps: ['c1', 'c3'], is: 'failed', withCaught: true },
      { steps: ['c1', 'c2', 'c3', 'c2'], is: 'ok' },
    ],
  ],
])('the condition %j is stored as %j, and read back', (condition, stored) => {
  const earlier = ['a', 'c1', 'c2', 'c3'].map((name) => stepOf(name, { catchErrors: name !== 'a' }));
  const run = runOf(planOf(...earlier, stepOf('asks', { when: [condition] })));
  expect(toStoredPlan(run.plan).steps.at(-1)?.when).toEqual(stored);
  expect(readPlanRun(writePlanRun(run))).toEqual({ ok: true, value: run });
});
