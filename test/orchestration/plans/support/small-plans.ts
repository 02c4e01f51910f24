/** Small plans by chance, with everything that decides how a run proceeds. */
import * as fc from 'fast-check';
import type { Condition, Plan, Step } from '../../../../src/orchestration/plans/model/index.ts';

/** A step that only says what the test is about. */
export const step = (name: string, targets: readonly string[], rest: Partial<Step> = {}): Step => ({
  name,
  line: 1,
  work: targets.length === 0 ? { kind: 'approve', text: 'Go on?' } : { kind: 'agent', tags: [] },
  targets,
  require: [],
  after: [],
  when: [],
  tries: 1,
  trySleepMs: 0,
  timeoutMs: 60_000,
  beginWithinMs: 60_000,
  noop: false,
  catchErrors: false,
  ...rest,
});

export const plan = (...steps: readonly Step[]): Plan => ({ name: 'small', steps, timeoutMs: 3_600_000 });

const nodes = ['a', 'b', 'c', 'd'];
const words = ['ok', 'changed', 'unchanged', 'failed', 'skipped'] as const;

const stepAfter = (earlier: readonly string[], name: string, most: number): fc.Arbitrary<Step> => {
  const some = fc.subarray([...earlier], { maxLength: Math.min(2, earlier.length) });
  const condition = (): fc.Arbitrary<Condition> =>
    fc
      .record({
        steps: fc.subarray([...earlier], { minLength: 1, maxLength: Math.min(2, earlier.length) }),
        is: fc.constantFrom(...words),
        caught: fc.nat(2),
      })
      .map(({ steps, is, caught }) => ({ steps, is, caught: steps.slice(0, caught) }));
  return fc
    .record({
      targets: fc.subarray(nodes.slice(0, most)),
      require: some,
      after: some,
      when:
        earlier.length === 0
          ? fc.constant([])
          : fc.oneof(fc.constant([]), fc.array(condition(), { maxLength: 2 })),
      concurrency: fc.option(fc.integer({ min: 1, max: 3 }), { nil: undefined }),
      maxFailures: fc.option(fc.integer({ min: 0, max: 2 }), { nil: undefined }),
      catchErrors: fc.boolean(),
      pace: fc.nat(3),
    })
    .map(({ targets, concurrency, maxFailures, pace, ...rest }) =>
      step(name, targets, {
        ...rest,
        ...(pace <= 1 && targets.length > 0 && { waitForAll: true }),
        ...(pace === 1 && targets.length > 0 && { leavesOutFailed: true }),
        ...(concurrency !== undefined && { concurrency }),
        ...(maxFailures !== undefined && { maxFailures }),
      }),
    );
};

/** `ordersMax`: of a run, so that all runs can be looked at. */
export const smallPlans = (
  stepsMax: number,
  { nodesMax = 3, ordersMax = Infinity }: { readonly nodesMax?: number; readonly ordersMax?: number } = {},
): fc.Arbitrary<Plan> =>
  fc
    .integer({ min: 1, max: stepsMax })
    .chain((count) => {
      const names = Array.from({ length: count }, (_, index) => `s${index + 1}`);
      return fc
        .tuple(...names.map((name, index) => stepAfter(names.slice(0, index), name, nodesMax)))
        .map((steps) => plan(...steps));
    })
    .filter(({ steps }) => steps.reduce((sum, { targets }) => sum + targets.length, 0) <= ordersMax);
