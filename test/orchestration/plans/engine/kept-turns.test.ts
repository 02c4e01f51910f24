/** No node can overtake a failed node that keeps the turn, so the step that repairs it must not put it behind the others. */
import { expect, test } from 'vitest';
import { RunWithTurns } from '../check/support/played-run.ts';
import { plan, step } from '../support/small-plans.ts';

/** `d` has failed, and has the repair's order. `c` waits for the turn in two steps. */
const repairing = (
  atMost: number,
  beginWithinMs: number,
  limits: { readonly upgrade?: number; readonly report?: number } = {},
): RunWithTurns => {
  const { upgrade = atMost, report = atMost } = limits;
  const turn = { name: 'db', atMost };
  const repair = {
    turn,
    after: ['upgrade'],
    waitForAll: true,
    concurrency: 1,
    maxFailures: 1,
    beginWithinMs,
  };
  const steps = [
    step('upgrade', ['d'], { turn: { ...turn, atMost: upgrade }, catchErrors: true }),
    step('repair', ['d', 'c'], repair),
    ...(report === 1
      ? [step('report', ['c'], { turn: { ...turn, atMost: report }, after: ['upgrade'] })]
      : []),
  ];
  const model = new RunWithTurns({ plan: plan(...steps), noop: false, skip: [] });
  model.advance();
  model.end('d/upgrade.1', 'failed');
  model.advance();
  expect(model.open).toEqual(['d/repair.1']);
  return model;
};

test('a node that keeps the only permit keeps its order if it starts late', () => {
  const model = repairing(1, 600_000);
  model.nowMs += 300_000;
  model.advance();
  expect(model.open).toEqual(['d/repair.1']);
});

test.each(['upgrade', 'report'])('so it does if only the step %s allows a single permit', (strict) => {
  const model = repairing(2, 600_000, { [strict]: 1 });
  model.nowMs += 300_000;
  model.advance();
  expect(model.open).toEqual(['d/repair.1']);
});

test('it goes first again if an election has withdrawn its order', () => {
  const model = repairing(1, 30_000);
  model.nowMs += 31_000;
  model.heardSinceMs = model.nowMs;
  model.advance();
  expect(model.open).toEqual(['d/repair.2']);
});

test('it moves behind the others while a permit is free', () => {
  const model = repairing(2, 600_000);
  model.nowMs += 61_000;
  model.advance();
  expect(model.open).toEqual(['c/repair.1']);
});
