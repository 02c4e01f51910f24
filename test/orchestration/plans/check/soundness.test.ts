import * as fc from 'fast-check';
import { describe, expect, test } from 'vitest';
import { soundnessOfPlan, withExistingValues } from '../../../../src/orchestration/plans/analysis/index.ts';
import type { CatalogValues, Step } from '../../../../src/orchestration/plans/model/index.ts';
import { everyRun } from './support/every-run.ts';
import { knownValues } from './support/known-values.ts';
import { plan, step } from '../support/small-plans.ts';

const options = { memoryBytes: 2 ** 26, timeUsed: () => 0 };
const nothing = knownValues({});

const many = (count: number): readonly string[] =>
  Array.from({ length: count }, (_, index) => `web${index + 1}`);

test('the report on a release shows what each failure leads to', () => {
  const ifSmokeFails = { when: [{ steps: ['smoke'], is: 'failed' }] } as const;
  const release = plan(
    step('primary', ['db1']),
    step('replica', ['db2'], { catchErrors: true }),
    step('web', many(3), { require: ['primary'], concurrency: 1, maxFailures: 0 }),
    step('smoke', ['mon1'], { require: ['web'] }),
    step('undo', many(3), ifSmokeFails),
  );
  const known = knownValues({
    primary: { db1: { publishes: ['nodes/db1/out/url'] } },
    replica: { db2: { waits: ['nodes/db1/out/url'] } },
  });
  expect(soundnessOfPlan(release, known, options)).toMatchObject({
    isSound: true,
    neverRun: [],
    ifFails: [
      {
        step: 'primary',
        effect: 'replica may also fail; web and smoke are skipped; undo runs; the plan fails',
      },
      { step: 'replica', effect: 'the plan succeeds' },
      { step: 'web', effect: 'smoke is skipped; undo runs; the plan fails' },
      { step: 'smoke', effect: 'undo runs; the plan fails' },
      { step: 'undo', effect: 'the plan fails' },
    ],
  });
});

test('a step that has to wait for its busy node can fail too', () => {
  const shared = plan(step('web', ['web1']), step('database', ['db1']), step('motd', ['web1']));
  const known = knownValues({
    web: { web1: { waits: ['url'] } },
    database: { db1: { publishes: ['url'] } },
  });
  const { isSound, ifFails } = soundnessOfPlan(shared, known, options);
  expect(isSound).toBe(true);
  expect(ifFails).toContainEqual({ step: 'motd', effect: 'the plan fails' });
});

describe('the report on a stuck plan shows who waits for what', () => {
  test('where a value comes only in a later step', () => {
    const known = knownValues({
      primary: { db1: { waits: ['token'], publishes: ['url'] } },
      tokens: { ca1: { publishes: ['token'] } },
    });
    const late = plan(step('primary', ['db1']), step('tokens', ['ca1'], { require: ['primary'] }));
    expect(soundnessOfPlan(late, known, options)).toMatchObject({
      isSound: false,
      trouble: {
        because: [
          'db1 in step primary waits at File[/etc/token] for token, which ca1 in step tokens publishes',
          'ca1 in step tokens starts only after step primary',
        ],
      },
    });
    const early = plan(step('primary', ['db1']), step('tokens', ['ca1']));
    expect(soundnessOfPlan(early, known, options).isSound).toBe(true);
  });

  test('where peers that need each other have to come one after the other', () => {
    const peers = ['a', 'b', 'c'];
    const known = knownValues({
      etcd: Object.fromEntries(peers.map((node) => [node, { waits: peers, publishes: [node] }])),
    });
    for (const limit of [{ concurrency: 1 }, { turn: { name: 'etcd', atMost: 1 } }])
      expect(soundnessOfPlan(plan(step('etcd', peers, limit)), known, options).trouble).toMatchObject({
        way: ['a in step etcd gets its order', 'a in step etcd publishes a'],
        because: [
          'a in step etcd waits at File[/etc/b] for b, which b in step etcd publishes',
          'b in step etcd starts only after a',
        ],
      });
    expect(soundnessOfPlan(plan(step('etcd', peers)), known, options).isSound).toBe(true);
  });

  test('where a node waits in its turn for a node of another step that needs the same turn', () => {
    const known = knownValues({ one: { a: { waits: ['x'] } }, two: { b: { publishes: ['x'] } } });
    const checked = (first: Partial<Step>, second: Partial<Step>) =>
      soundnessOfPlan(plan(step('one', ['a'], first), step('two', ['b'], second)), known, options);
    const turn = { name: 'galera', atMost: 1 };
    expect(checked({ turn }, { turn }).trouble?.because).toEqual([
      'a in step one waits at File[/etc/x] for x, which b in step two publishes',
      'b in step two cannot start while a in step one holds the turn galera',
    ]);
    expect(checked({ turn }, { turn: { name: 'etcd', atMost: 1 } }).isSound).toBe(true);
    expect(checked({ turn }, { turn, noop: true }).isSound).toBe(true);
    expect(checked({ turn: { ...turn, atMost: 2 } }, { turn: { ...turn, atMost: 2 } }).isSound).toBe(true);
  });

  test('where a node has two things to do', () => {
    const known = knownValues({
      one: { a: { waits: ['x'] } },
      two: { b: { waits: ['y'], publishes: ['x'], late: true } },
      three: { a: { publishes: ['y'] } },
    });
    const busy = plan(step('one', ['a']), step('two', ['b']), step('three', ['a']));
    expect(soundnessOfPlan(busy, known, options).trouble?.because).toEqual([
      'a in step one waits at File[/etc/x] for x, which b in step two publishes',
      'b in step two waits at File[/etc/y] for y, which a in step three publishes',
      'a in step three cannot start while a is busy in step one',
    ]);
  });
});

test('a step that runs in no case is named', () => {
  const contradiction = plan(
    step('a', ['n']),
    step('b', ['n'], { require: ['a'], when: [{ steps: ['a'], is: 'failed' }] }),
  );
  expect(soundnessOfPlan(contradiction, nothing, options)).toMatchObject({ isSound: false, neverRun: ['b'] });
});

test('1,000 targets are checked through a few representatives', () => {
  const large = plan(
    step('a', many(1000)),
    step('b', many(1000), { require: ['a'], concurrency: 10, maxFailures: 100 }),
  );
  const { isSound, others } = soundnessOfPlan(large, nothing, options);
  expect(isSound).toBe(true);
  expect([...others]).toEqual([['web1', 999]]);
});

test('a step can fail on too many of 1,000 targets, and still be ok on some', () => {
  const large = plan(
    step('a', many(1000), { maxFailures: 500 }),
    step('b', many(1000), { require: ['a'], maxFailures: 999 }),
    step('c', ['mon1'], {
      when: [
        { steps: ['a'], is: 'failed' },
        { steps: ['b'], is: 'ok' },
      ],
    }),
  );
  expect(soundnessOfPlan(large, nothing, options)).toMatchObject({ isSound: true, neverRun: [] });
});

test('what many nodes publish is decided without looking at each combination of them', () => {
  const nodes = many(30);
  const balanced = plan(step('lb', ['lb1']), step('web', nodes));
  const known = knownValues({
    lb: { lb1: { waits: nodes.map((node) => `${node}/url`), atLeast: 20 } },
    web: Object.fromEntries(nodes.map((node) => [node, { publishes: [`${node}/url`] }])),
  });
  expect(soundnessOfPlan(balanced, known, { ...options, memoryBytes: 2 ** 20 }).isSound).toBe(true);
});

test('few targets get into the same trouble as many that are alike', async () => {
  const nodes = many(4);
  const kinds = ['none', 'own', 'first', 'all', 'other'] as const;
  const limits = fc.record({
    concurrency: fc.constantFrom(undefined, 1, 2, 3),
    maxFailures: fc.constantFrom(undefined, 0, 1, 3),
  });
  let stuck = 0;
  await fc.assert(
    fc.property(
      limits,
      fc.constantFrom(...kinds),
      fc.boolean(),
      fc.boolean(),
      (limit, kind, late, isAfter) => {
        const keys = nodes.map((node) => `${node}/x`);
        const waits = { none: [], own: [], first: keys.slice(0, 1), all: keys, other: ['db/x'] }[kind];
        const known = knownValues({
          web: Object.fromEntries(nodes.map((node) => [node, { waits, publishes: [`${node}/x`], late }])),
          db: { db1: { waits: kind === 'own' ? keys : [], publishes: ['db/x'] } },
        });
        const { concurrency, maxFailures } = limit;
        const web = step('web', nodes, {
          ...(concurrency !== undefined && { concurrency }),
          ...(maxFailures !== undefined && { maxFailures }),
        });
        const whole = plan(web, step('db', ['db1'], isAfter ? { require: ['web'] } : {}));
        const { canGetStuck } = everyRun(whole, known);
        if (canGetStuck) stuck += 1;
        expect(soundnessOfPlan(whole, known, options).isSound).toBe(!canGetStuck);
      },
    ),
    { numRuns: 10, seed: 20_261_220 },
  );
  expect(stuck).toBeGreaterThan(1);
});

test.each([
  [1, ['a'], true],
  [2, ['a'], true],
  [2, [], false],
  [3, ['a'], false],
])('a wait for %i of three values counts those that are there already: %j', (atLeast, there, isSound) => {
  const known = knownValues({
    early: { db1: { publishes: ['b'] } },
    web: { web1: { waits: ['a', 'b', 'c'], atLeast } },
    late: { db2: { publishes: ['a', 'c'] } },
  });
  const steps = plan(
    step('early', ['db1']),
    step('web', ['web1'], { require: ['early'] }),
    step('late', ['db2'], { require: ['web'] }),
  );
  expect(soundnessOfPlan(steps, withExistingValues(known, new Set(there)), options).isSound).toBe(isSound);
});

test('a wait for several keys does not wait for one that is there already', () => {
  const both: CatalogValues = { waits: [{ kind: 'sets', sets: [['a', 'b']] }], owes: [], unknown: [] };
  const known = new Map(
    knownValues({ early: { db1: { publishes: ['b'] } }, late: { db2: { publishes: ['a'] } } }),
  );
  known.set('web', new Map([['web1', both]]));
  const steps = plan(
    step('early', ['db1']),
    step('web', ['web1']),
    step('late', ['db2'], { require: ['web'] }),
  );
  expect(soundnessOfPlan(steps, withExistingValues(known, new Set(['a'])), options).isSound).toBe(true);
});
