/** Small plans for tests. */
import * as fc from 'fast-check';
import type { Plan, PlanRun, Step, Work } from '../../../../../src/orchestration/plans/model/index.ts';

export const minuteMs = 60_000;

export const work = (name: string): Work => ({
  kind: 'apply',
  sections: [{ kind: 'class', name, parameters: {} }],
});

export const stepOf = (name: string, more: Partial<Step> = {}): Step => ({
  name,
  line: 1,
  work: work(name),
  targets: ['web1', 'web2', 'web3'],
  require: [],
  after: [],
  when: [],
  tries: 1,
  trySleepMs: 0,
  timeoutMs: 10 * minuteMs,
  beginWithinMs: 5 * minuteMs,
  noop: false,
  catchErrors: false,
  ...more,
});

export const approvalOf = (name: string, more: Partial<Step> = {}): Step =>
  stepOf(name, { work: { kind: 'approve', text: `Is ${name} right?` }, targets: [], ...more });

export const planOf = (...steps: readonly Step[]): Plan => ({
  name: 'release',
  steps,
  timeoutMs: 24 * 60 * minuteMs,
});

export const runOf = (plan: Plan, more: Partial<PlanRun> = {}): PlanRun => ({
  plan,
  noop: false,
  skip: [],
  ...more,
});

const nodes = ['a', 'b', 'c', 'd'];

const maybe = <Name extends string, T>(
  name: Name,
  values: fc.Arbitrary<T>,
): fc.Arbitrary<{ [name in Name]?: T }> =>
  fc.option(values).map((value) => (value === null ? {} : { [name]: value }) as { [name in Name]?: T });

const stepAt = (index: number): fc.Arbitrary<Step> => {
  const earlier = fc.subarray(Array.from({ length: index }, (_, at) => `s${at}`));
  const condition = fc.record({
    steps: earlier.filter((steps) => steps.length > 0),
    is: fc.constantFrom('ok', 'changed', 'unchanged', 'failed', 'skipped'),
  });
  const bounds = fc
    .tuple(
      maybe('concurrency', fc.integer({ min: 1, max: 3 })),
      maybe('maxFailures', fc.integer({ min: 0, max: 2 })),
      maybe(
        'check',
        fc.record({
          work: fc.constant(work('healthy')),
          tries: fc.integer({ min: 1, max: 2 }),
          trySleepMs: fc.constantFrom(0, 5000),
        }),
      ),
      maybe('reboot', fc.constant({ kind: 'reboot', backWithinMs: minuteMs } as const)),
    )
    .map(([one, two, three, four]) => ({ ...one, ...two, ...three, ...four }));
  return fc
    .record({
      targets: fc.subarray(nodes, { minLength: 1 }),
      require: earlier,
      after: earlier,
      when:
        index === 0
          ? fc.constant([])
          : fc.oneof({ weight: 3, arbitrary: fc.constant([]) }, fc.tuple(condition)),
      tries: fc.integer({ min: 1, max: 2 }),
      trySleepMs: fc.constantFrom(0, 10_000),
      catchErrors: fc.boolean(),
      isApproval: fc.nat(7).map((number) => number === 0),
      bounds,
    })
    .map(({ isApproval, bounds: some, ...more }) =>
      isApproval
        ? approvalOf(`s${index}`, { ...more, targets: [] })
        : stepOf(`s${index}`, { ...more, ...some }),
    );
};

export const plans: fc.Arbitrary<Plan> = fc
  .integer({ min: 1, max: 5 })
  .chain((length) => fc.tuple(...Array.from({ length }, (_, index) => stepAt(index))))
  .map((steps) => planOf(...steps));
