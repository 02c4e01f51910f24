import { expect, test } from 'vitest';
import { arrangedNet, planNet } from '../../../../src/orchestration/plans/analysis/index.ts';
import type { Plan } from '../../../../src/orchestration/plans/model/index.ts';
import { plan, step } from '../support/small-plans.ts';

const positionsOf = (of: Plan) => {
  const { places, transitions } = arrangedNet(of, planNet(of).net);
  return new Map([...places, ...transitions].map(({ id, position }) => [id, position]));
};

const steps = [
  step('primary', ['db1']),
  step('web', ['web1', 'web2', 'web3'], { require: ['primary'], concurrency: 2, maxFailures: 1 }),
  step('smoke', ['mon1'], { require: ['web'] }),
];

/** A step whose own part does not change. */
const untouched = (ids: Iterable<string>): readonly string[] =>
  [...ids].filter((id) => !id.startsWith('smoke/'));

test('a step that is added at the end moves no node of the net', () => {
  const before = positionsOf(plan(...steps));
  const after = positionsOf(plan(...steps, step('undo', ['web1', 'web2'], { require: ['web', 'smoke'] })));
  const kept = [...before.keys()].filter((id) => after.has(id));
  expect(kept.length).toBeGreaterThan(30);
  expect(kept.filter((id) => after.get(id) !== undefined)).toEqual(kept);
  for (const id of kept) expect([id, after.get(id)]).toEqual([id, before.get(id)]);
  const places = [...after.values()].map((at) => `${at?.x} ${at?.y}`);
  expect(new Set(places).size).toBe(places.length);
});

test('a step that is added before others moves only the rows below it, as a whole', () => {
  const [primary, ...rest] = steps;
  if (primary === undefined) return;
  const before = positionsOf(plan(...steps));
  const after = positionsOf(plan(primary, step('backup', ['db1'], { catchErrors: true }), ...rest));
  const moves = new Map(
    untouched(before.keys()).map((id) => {
      const [from, to] = [before.get(id), after.get(id)];
      return [id, from && to && [to.x - from.x, to.y - from.y]] as const;
    }),
  );
  const below = moves.get('web/web1/working');
  expect(below?.[0]).toBe(0);
  expect(below?.[1]).toBeGreaterThan(0);
  const isBelow = (id: string): boolean => id.startsWith('web/') || id.endsWith(' for web');
  for (const [id, move] of moves) expect([id, move]).toEqual([id, isBelow(id) ? below : [0, 0]]);
});
