import { expect, test } from 'vitest';
import { failedTargets } from '../../src/dashboard/server/views/failed-targets.ts';
import { planView } from '../../src/orchestration/plans/engine/index.ts';
import { withdrawnResult } from '../../src/orchestration/plans/model/index.ts';
import { runWithOrders } from '../support/run-with-orders.ts';

test('a node that will retry shows the cause of its failure, not that of a withdrawn order', () => {
  const facts = runWithOrders([withdrawnResult, { outcome: 'failed', cause: 'disk full', runs: [] }]);
  const failures = planView(facts).steps.flatMap((step) => failedTargets(facts, step));
  expect(failures).toMatchObject([{ node: 'web1', cause: 'disk full' }]);
});
