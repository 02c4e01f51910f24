import * as fc from 'fast-check';
import { describe, expect, test } from 'vitest';
import { planNet } from '../../../../src/orchestration/plans/analysis/index.ts';
import type { Plan, Step } from '../../../../src/orchestration/plans/model/index.ts';
import { endsOfEngine, endsOfNet } from './ends.ts';
import { withLoop } from '../support/small-loops.ts';
import { plan, smallPlans, step } from '../support/small-plans.ts';

/**
 * With a limit, the engine takes the first target that is ready. Where each target is ready at another time, the net lets any of them
 * begin.
 */
const isExact = ({ steps }: Plan): boolean =>
  steps.every(
    ({ targets, concurrency = targets.length, maxFailures = targets.length }, index) =>
      (concurrency >= targets.length && maxFailures >= targets.length) ||
      !steps
        .slice(0, index)
        .some((earlier) => earlier.targets.filter((node) => targets.includes(node)).length > 0),
  );

describe('the net of a plan', () => {
  test('is sound, and comes to the same ends as the engine', async () => {
    let exact = 0;
    await fc.assert(
      fc.property(smallPlans(3), (small) => {
        const built = planNet(small);
        const ids = [...built.net.places, ...built.net.transitions, ...built.net.arcs].map(({ id }) => id);
        expect(new Set(ids).size).toBe(ids.length);
        const net = endsOfNet(small, built);
        const engine = endsOfEngine(small);
        expect([...engine].filter((end) => !net.has(end))).toEqual([]);
        if (!isExact(small)) return;
        exact += 1;
        expect([...net].filter((end) => !engine.has(end))).toEqual([]);
      }),
      { numRuns: 25, seed: 20_261_220 },
    );
    expect(exact).toBeGreaterThan(12);
  });

  test('is sound with a loop and cleanups, and comes to the same ends', async () => {
    await fc.assert(
      fc.property(
        withLoop(smallPlans(3, { nodesMax: 2 }), fc.constant(plan(step('one', ['a'])))),
        (small) => {
          const net = endsOfNet(small, planNet(small));
          const engine = endsOfEngine(small);
          expect([...engine].filter((end) => !net.has(end))).toEqual([]);
          const outer = { ...small, steps: small.steps.filter(({ iteration }) => iteration === undefined) };
          if (isExact(outer)) expect([...net].filter((end) => !engine.has(end))).toEqual([]);
        },
      ),
      { numRuns: 100, seed: 20_270_102 },
    );
  });

  test.each([['a'], ['a', 'b'], ['b', 'c']])(
    'leaves out a node whose failure was tolerated, as the engine does: %s %s',
    (...targets) => {
      for (const maxFailures of [1, 2])
        for (const limit of [{}, { maxFailures: 2 }]) {
          const sparing = plan(
            step('backup', ['a', 'b'], { maxFailures }),
            step('upgrade', targets, {
              require: ['backup'],
              waitForAll: true,
              leavesOutFailed: true,
              ...limit,
            }),
            step('smoke', ['d'], { require: ['upgrade'] }),
          );
          expect(endsOfNet(sparing, planNet(sparing))).toEqual(endsOfEngine(sparing));
        }
    },
  );

  test('comes to the same ends as the engine if several steps leave out failed nodes', async () => {
    const link = fc.record({
      targets: fc.constantFrom(['a', 'b'], ['a', 'b'], ['a'], ['b', 'c']),
      limit: fc.constantFrom({}, { maxFailures: 1 }, { maxFailures: 2 }),
      when: fc.constantFrom<Step['when']>([], [], [{ steps: ['s0'], is: 'changed' }]),
      isRequired: fc.boolean(),
    });
    await fc.assert(
      fc.property(fc.array(link, { minLength: 2, maxLength: 3 }), (links) => {
        const chain = plan(
          step('s0', ['a', 'b'], { maxFailures: 1 }),
          ...links.map(({ targets, limit, when }, index) =>
            step(`s${index + 1}`, targets, {
              require: Array.from({ length: index + 1 }, (_, at) => `s${at}`).filter(
                (_, at) => at === index || links[at]?.isRequired !== false,
              ),
              waitForAll: true,
              leavesOutFailed: true,
              when,
              ...limit,
            }),
          ),
        );
        expect(endsOfNet(chain, planNet(chain))).toEqual(endsOfEngine(chain));
      }),
      { numRuns: 40 },
    );
  });

  const leavesOut = { waitForAll: true, leavesOutFailed: true } as const;
  const ifChanged: Step['when'] = [{ steps: ['s0'], is: 'changed' }];
  test.each<[string, Partial<Step>, Partial<Step>]>([
    ['tolerates the loss of all nodes', { ...leavesOut, maxFailures: 2 }, { ...leavesOut, maxFailures: 2 }],
    ['runs on failed nodes too', { waitForAll: true }, leavesOut],
    ['has a condition', { ...leavesOut, when: ifChanged }, leavesOut],
    [
      'runs on failed nodes, before one with a condition',
      { waitForAll: true },
      { ...leavesOut, when: ifChanged },
    ],
  ])('keeps a need behind a step that %s', (_how, second, third) => {
    const chain = plan(
      step('s0', ['a', 'b'], { maxFailures: 1 }),
      step('s1', ['a', 'b'], { require: ['s0'], ...second }),
      step('s2', ['a', 'b'], { require: ['s0', 's1'], ...third }),
      step('s3', ['a', 'd'], { require: ['s2'] }),
    );
    expect(endsOfNet(chain, planNet(chain))).toEqual(endsOfEngine(chain));
  });

  test.each<[string, Step['when']]>([
    ['', []],
    [', under one condition', ifChanged],
  ])('grows linearly with the steps that leave out failed nodes%s', (_how, when) => {
    const sizeWith = (count: number): number => {
      const names = Array.from({ length: count }, (_, index) => `s${index}`);
      const steps = names.map((name, index) =>
        step(name, ['a', 'b', 'c'], {
          maxFailures: 1,
          require: names.slice(0, index),
          ...(index > 0 && { waitForAll: true, leavesOutFailed: true, when }),
        }),
      );
      const { net } = planNet(plan(...steps, step('last', ['a'], { require: names })));
      return net.places.length + net.transitions.length;
    };
    expect(sizeWith(8) - sizeWith(7)).toBe(sizeWith(5) - sizeWith(4));
  });

  test('comes to the same ends as the engine with each limit that a step can have', () => {
    for (const concurrency of [1, 2, 3])
      for (const maxFailures of [0, 1, 2]) {
        const limited = plan(
          step('web', ['a', 'b', 'c'], { concurrency, maxFailures }),
          step('smoke', ['d'], { require: ['web'] }),
        );
        expect(endsOfNet(limited, planNet(limited))).toEqual(endsOfEngine(limited));
      }
  });
});
