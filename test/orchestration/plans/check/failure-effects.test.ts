/** What `plan check` and an approver's preview say about a failure is what the engine does, whichever nodes fail, and when. */
import * as fc from 'fast-check';
import { expect, test } from 'vitest';
import { runPreview } from '../../../../src/orchestration/operations/index.ts';
import {
  isLoop,
  orderKey,
  sharedNameOf,
  planView,
  soundnessOfPlan,
  type Plan,
  type PlanRun,
  type Step,
} from '../../../../src/orchestration/plans/index.ts';
import { trimmedPlan } from '../../../../src/orchestration/plans/check/fold.ts';
import { seedOr, shortOrLong } from '../../../support/length.ts';
import { ModelRun } from '../engine/support/model.ts';
import { withLoop } from '../support/small-loops.ts';
import { plan as planOf, smallPlans, step as stepOf } from '../support/small-plans.ts';

const count = shortOrLong(120, 3000);
/** The sentences need no search for a verdict, which can take minutes. It gives up when its memory is full. */
const options = { memoryBytes: 2 ** 16, timeUsed: () => 0 };

type Random = (below: number) => number;

const randomFrom = (seed: number): Random => {
  let state = seed;
  return (below) => {
    state = (Math.imul(state, 1_664_525) + 1_013_904_223) >>> 0;
    return Math.floor((state / 2 ** 32) * below);
  };
};

/** An approval is played as a step with this one node. */
const person = 'person';
const nodesOf = ({ targets }: Step): readonly string[] => (targets.length > 0 ? targets : [person]);

/** Plays the real engine in a random order, in which some nodes are slow. `failing` has entries such as `web1/deploy`. */
const play = (run: PlanRun, failing: ReadonlySet<string>, random: Random): ModelRun => {
  const model = new ModelRun(run);
  const speeds = new Map<string, number>();
  const speedOf = (job: string): number => {
    speeds.set(job, speeds.get(job) ?? random(100));
    return speeds.get(job) ?? 0;
  };
  let lateStarts = random(3);
  for (model.go(); model.result === undefined; model.go()) {
    const asking = planView(model).steps.filter(({ asks }) => asks !== undefined);
    const open = [...model.open, ...asking.map(({ name }) => `${person}/${name}.1`)];
    const [order = ''] = open.toSorted((one, other) => speedOf(one) - speedOf(other));
    const job = order.replace(/\.\d+$/, '');
    const [node, step = ''] = job.split('/');
    if (node === person) model.approvals.set(step, failing.has(job) ? { refused: 'no' } : 'approved');
    else if (lateStarts > 0 && random(3) === 0) {
      // This node does not start within a minute, so it may lose its place in the queue.
      lateStarts -= 1;
      for (const other of model.open) if (other !== order) model.begin(other);
      model.nowMs += 61_000;
    } else model.end(order, failing.has(job) ? 'failed' : 'changed');
  }
  return model;
};

/** The steps of an iteration, or those outside the loop. */
const stepsIn = ({ plan }: PlanRun, within: Step['iteration']): readonly Step[] =>
  plan.steps.filter(({ iteration }) => iteration?.loop === within?.loop && iteration?.node === within?.node);

const hasFailedInLoop = ({ result }: ModelRun, loop: string, node: string): boolean =>
  result?.steps.find(({ name }) => name === loop)?.leftOut[node]?.outcome === 'failed';

/** The jobs that must fail for the step to fail on the node. For a loop, they are those of some steps inside it. */
const jobsOf = (run: PlanRun, step: Step, node: string, random: Random): readonly string[] =>
  isLoop(step)
    ? stepsIn(run, { loop: step.name, node })
        .filter(() => random(3) > 0)
        .flatMap((inner) => nodesOf(inner).map((one) => `${one}/${inner.name}`))
    : [`${node}/${step.name}`];

const nodesThatRan = (model: ModelRun, step: Step): readonly string[] =>
  nodesOf(step).filter((node) => {
    if (isLoop(step))
      return stepsIn(model.run, { loop: step.name, node }).some(
        (inner) => nodesThatRan(model, inner).length > 0,
      );
    if (node === person) return model.approvals.has(step.name);
    const orders = [1, 2, 3, 4].map((number) =>
      model.orders.get(orderKey(node, model.id, `${step.name}.${number}`)),
    );
    return orders.some((order) => order !== undefined && order.kind !== 'withdrawn');
  });

const nodesLeft = ({ resumes }: PlanRun, step: Step): readonly string[] =>
  nodesOf(step).filter((node) => resumes?.done[step.name]?.includes(node) !== true);

/** By step, or 'the plan': what the sentence says about it, in the singular. */
const claimsOf = (sentence: string): ReadonlyMap<string, string> =>
  new Map(
    sentence.split('; ').flatMap((part) => {
      const [, names = '', verb = ''] =
        /^(the plan|this node|s[\d.s]+(?:(?:, | and )s[\d.s]+)*) (.*?)(?: in s\d)?$/.exec(part) ?? [];
      const singular = verb.replace(/^are /, 'is ').replace(/^do /, 'does ').replace(/^run$/, 'runs');
      return names.split(/, | and /).map((name) => [name, singular] as const);
    }),
  );

/** Checks one run against the sentence. `usual` is the run without any failure, if the step takes part in that. */
const expectAgreement = (
  model: ModelRun,
  failed: Step,
  failedNodes: readonly string[],
  sentence: string,
  usual?: ModelRun,
): void => {
  const claims = claimsOf(sentence);
  const context = `${failed.name} fails on ${failedNodes.join()}: ${sentence}`;
  const { iteration } = failed;
  const hasFailed = iteration
    ? hasFailedInLoop(model, iteration.loop, iteration.node)
    : model.result?.outcome !== 'ok';
  expect([hasFailed ? 'fails' : 'succeeds', 'may fail'], context).toContain(
    claims.get(iteration ? 'this node' : 'the plan'),
  );
  for (const step of stepsIn(model.run, iteration).filter((one) => one !== failed)) {
    const ran = nodesThatRan(model, step);
    const claim = claims.get(sharedNameOf(step.name));
    const message = `${context}; ${step.name} ran on [${ran.join()}]`;
    if (claim === undefined)
      expect(ran, message).toEqual(usual === undefined ? ran : nodesThatRan(usual, step));
    else if (claim === 'runs') expect(ran, message).toEqual(nodesLeft(model.run, step));
    else if (claim === 'can still run on other nodes')
      expect(
        ran.filter((node) => failedNodes.includes(node)),
        message,
      ).toEqual([]);
    else if (claim !== 'may run') {
      expect(['is skipped', 'is not needed', 'does not run']).toContain(claim);
      expect(ran, message).toEqual([]);
    }
  }
};

/** Lets each node of each step fail, alone and with others. Returns how many runs it has compared with a sentence. */
const compareAll = (
  run: PlanRun,
  sentences: ReadonlyMap<string, string | undefined>,
  random: Random,
): number => {
  const usual = play(run, new Set(), random);
  let compared = 0;
  for (const [index, step] of run.plan.steps.entries()) {
    const nodes = nodesLeft(run, step);
    const isUsual = nodesThatRan(usual, step).length > 0;
    const sentence = sentences.get(sharedNameOf(step.name));
    // A loop whose steps all catch their errors cannot fail, and has no sentence.
    if (isUsual && !isLoop(step)) expect(sentence).toBeDefined();
    if (sentence === undefined && !isUsual) continue;
    const tolerated = step.targets.length > 0 ? (step.maxFailures ?? 0) : 0;
    for (const node of nodes)
      for (const share of [0, 1, 2]) {
        const chosen = nodes.filter((other) => other === node || random(3) < share);
        // A step such as a rollback needs an earlier failure.
        // To fail its own loop would also fail later steps, which the sentence assumes to succeed.
        const causes = run.plan.steps.slice(0, index).filter(({ name }) => name !== step.iteration?.loop);
        const cause = isUsual ? undefined : causes[random(causes.length)];
        const earlier =
          cause === undefined ? [] : nodesOf(cause).flatMap((one) => jobsOf(run, cause, one, random));
        const model = play(
          run,
          new Set([...earlier, ...chosen.flatMap((one) => jobsOf(run, step, one, random))]),
          random,
        );
        const failedNodes = nodesThatRan(model, step).filter(
          (one) => chosen.includes(one) && (!isLoop(step) || hasFailedInLoop(model, step.name, one)),
        );
        // A step that tolerates all its nodes never fails, so its sentence is about any failed node.
        if (failedNodes.length <= (tolerated < nodes.length ? tolerated : 0)) continue;
        expectAgreement(model, step, failedNodes, sentence ?? '', isUsual ? usual : undefined);
        compared += 1;
      }
  }
  return compared;
};

/** With `copies` nodes in place of each, and time for late starts. */
const enlarged = (plan: Plan, copies: number): Plan => ({
  ...plan,
  steps: plan.steps.map((step) => ({
    ...step,
    targets: step.targets.flatMap((node) =>
      Array.from({ length: node === 'a' ? copies : 1 }, (_, copy) => `${node}${copy}`),
    ),
    timeoutMs: 600_000,
    beginWithinMs: 600_000,
  })),
});

const plans = fc
  .tuple(smallPlans(4, { nodesMax: 4 }), fc.constantFrom(1, 1, 1, 2, 10))
  .map(([plan, copies]) => enlarged(plan, copies));

const sentencesOf = (plan: Plan): ReadonlyMap<string, string> =>
  new Map(soundnessOfPlan(plan, new Map(), options).ifFails.map(({ step, effect }) => [step, effect]));

const settings = { numRuns: count, seed: seedOr(20_270_102) };
const timeout = 100_000 + 200 * count;

// Promise: checks-tell-what-runs
test('plan check says what the engine does, whichever nodes fail', { timeout }, () => {
  let compared = 0;
  fc.assert(
    fc.property(plans, fc.noShrink(fc.nat()), (plan, seed) => {
      compared += compareAll({ plan, noop: false, skip: [] }, sentencesOf(plan), randomFrom(seed));
    }),
    settings,
  );
  expect(compared).toBeGreaterThan(5 * count);
});

test('so it does for loops and cleanups', { timeout }, () => {
  const outerPlans = fc
    .tuple(smallPlans(3), fc.constantFrom(1, 1, 2, 8))
    .map(([plan, copies]) => enlarged(plan, copies));
  const subPlans = smallPlans(3).map((plan) => ({
    ...plan,
    steps: plan.steps.map((step) => ({ ...step, timeoutMs: 600_000, beginWithinMs: 600_000 })),
  }));
  let compared = 0;
  fc.assert(
    fc.property(withLoop(outerPlans, subPlans), fc.noShrink(fc.nat()), (plan, seed) => {
      compared += compareAll({ plan, noop: false, skip: [] }, sentencesOf(plan), randomFrom(seed));
    }),
    { ...settings, numRuns: count / 5 },
  );
  expect(compared).toBeGreaterThan(count);
});

test("so does an approver's preview, also of a run that skips steps or resumes another", { timeout }, () => {
  let compared = 0;
  fc.assert(
    fc.property(plans, fc.noShrink(fc.nat()), (plan, seed) => {
      const random = randomFrom(seed);
      const skip = plan.steps.filter(() => random(5) === 0).map(({ name }) => name);
      const done = plan.steps.map(
        ({ name, targets }) => [name, targets.filter(() => random(4) === 0)] as const,
      );
      const run = {
        plan,
        noop: false,
        skip,
        ...(random(2) === 0 && { resumes: { run: 'r0', done: Object.fromEntries(done) } }),
      };
      const sentences = new Map(runPreview(run, () => 0).steps.map(({ name, ifFails }) => [name, ifFails]));
      compared += compareAll(run, sentences, random);
    }),
    settings,
  );
  expect(compared).toBeGreaterThan(3 * count);
});

test('a step is called skipped only if it waits for all nodes of the failed step', () => {
  const nodes = Array.from({ length: 1000 }, (_, index) => `db${index}`);
  const roll = stepOf('roll', nodes, { concurrency: 1, maxFailures: 0 });
  const effect = (targets: readonly string[], waitForAll: boolean): string | undefined =>
    sentencesOf(planOf(roll, stepOf('finish', targets, { require: ['roll'], waitForAll }))).get('roll');
  for (const targets of [['db0'], ['db999'], nodes]) {
    expect(effect(targets, false)).toBe('finish can still run on other nodes; the plan fails');
    expect(effect(targets, true)).toBe('finish is skipped; the plan fails');
  }
});

test('a loop that only asks for approvals is not called skipped if it asks for other nodes', () => {
  const nodes = ['web1', 'web2'];
  const approve = { kind: 'approve', text: 'Go on?' } as const;
  const plan = planOf(
    stepOf('fetch', ['web1'], { maxFailures: 1 }),
    stepOf('roll', nodes, {
      work: { kind: 'for_each', plan: 'one' },
      require: ['fetch'],
      waitForAll: true,
      concurrency: 1,
      maxFailures: 1,
    }),
    ...nodes.map((node) =>
      stepOf(`roll.ask@${node}`, [], { work: approve, iteration: { loop: 'roll', node } }),
    ),
  );
  expect(sentencesOf(plan).get('fetch')).toBe('roll can still run on other nodes; the plan succeeds');
});

test('a step that only an earlier failure starts does not fail its node for certain, if that failure need not', () => {
  const iteration = { loop: 'roll', node: 'web1' };
  const plan = planOf(
    stepOf('roll', ['web1'], { work: { kind: 'for_each', plan: 'one' }, catchErrors: true, concurrency: 1 }),
    stepOf('roll.ask@web1', [], { work: { kind: 'approve', text: 'Go on?' }, iteration }),
    stepOf('roll.try@web1', ['web1'], { maxFailures: 1, iteration }),
    stepOf('roll.tell@web1', ['lb'], {
      when: [{ steps: ['roll.try@web1'], is: 'unchanged' }],
      maxFailures: 1,
      iteration,
    }),
  );
  expect(sentencesOf(plan).get('roll.tell')).toBe('this node may fail in roll');
});

test('a limit of thousands of failures is simulated with fewer nodes', () => {
  const nodes = Array.from({ length: 10_000 }, (_, index) => `web${index}`);
  const plan = planOf(
    stepOf('roll', nodes, { concurrency: 1000, maxFailures: 5000 }),
    stepOf('smoke', ['mon'], { require: ['roll'] }),
  );
  expect(trimmedPlan(plan, new Map(), new Map()).plan.steps[0]?.targets.length).toBeLessThan(300);
  expect(sentencesOf(plan).get('roll')).toBe('smoke is skipped; the plan fails');
});

const tier = (name: string, size: number): readonly string[] =>
  Array.from({ length: size }, (_, index) => `${name}${index}`);

/** Each step requires all those above it, as in a plan file. */
const inSequence = (...steps: readonly (readonly [readonly string[], Partial<Step>?])[]): Plan =>
  planOf(
    ...steps.map(([targets, more], index) =>
      stepOf(`s${index}`, targets, {
        require: Array.from({ length: index }, (_, earlier) => `s${earlier}`),
        timeoutMs: 600_000,
        beginWithinMs: 600_000,
        ...more,
      }),
    ),
  );

test('an ordinary plan for 500 nodes takes few rounds on few nodes', () => {
  const tiers = ['db', 'web', 'app', 'lb'].map((name) => tier(name, 125));
  const plan = inSequence(
    ...Array.from({ length: 20 }, (_, index) => {
      const targets = index % 5 === 4 ? tiers.flat() : (tiers[index % 4] ?? []);
      const limits = { concurrency: 10, maxFailures: Math.floor(targets.length / 10) };
      return [targets, index % 2 === 1 ? limits : {}] as const;
    }),
  );
  // This clock advances once in each round of a trial, however busy the machine is.
  let rounds = 0;
  const { steps } = runPreview({ plan, noop: false, skip: [] }, () => (rounds += 1));
  expect(steps.filter(({ ifFails }) => ifFails?.endsWith('the plan fails') !== true)).toEqual([]);
  expect(trimmedPlan(plan, new Map(), new Map()).plan.steps[4]?.targets.length).toBeLessThan(100);
});

test('failures that are spread over tiers can be tolerated by the step of each', () => {
  const tiers = ['db', 'web', 'app'].map((name) => tier(name, 60));
  const plan = inSequence(
    [tiers.flat(), { maxFailures: 50 }],
    ...tiers.map((nodes) => [nodes, { maxFailures: 20 }] as const),
    [tiers.flat()],
  );
  const failedNodes = tiers.flatMap((nodes) => nodes.slice(0, 17));
  const run = { plan, noop: false, skip: [] };
  const model = play(run, new Set(failedNodes.map((node) => `${node}/s0`)), randomFrom(1));
  expect(nodesThatRan(model, plan.steps[4] as Step)).not.toEqual([]);
  expectAgreement(model, plan.steps[0] as Step, failedNodes, sentencesOf(plan).get('s0') ?? '');
});

test.each([
  { limit: undefined, targets: [...tier('web', 10), 'lb'], tolerated: 1 },
  { limit: 3, targets: [...tier('web', 10), 'lb'], tolerated: 1 },
  { limit: undefined, targets: ['web9', 'lb'], tolerated: 0 },
])('a step that a failure releases can start while a slow node keeps the failed step open: %#', (one) => {
  const nodes = tier('web', 10);
  const plan = planOf(
    stepOf('s1', nodes, one.limit === undefined ? {} : { maxFailures: one.limit }),
    stepOf('s2', nodes, { require: ['s1'], maxFailures: 0 }),
    stepOf('s3', ['mon'], { when: [{ steps: ['s2'], is: 'ok' }] }),
    stepOf('s4', one.targets, { require: ['s1'], after: ['s3'], maxFailures: one.tolerated }),
  );
  const model = new ModelRun({ plan, noop: false, skip: [] });
  const failedNodes = new Set(nodes.slice(0, (one.limit ?? 0) + 1));
  for (const node of ['web0', ...nodes.slice(1).toReversed()]) {
    model.go();
    model.end(`${node}/s1.1`, failedNodes.has(node) ? 'failed' : 'changed');
  }
  expect(nodesThatRan(model, plan.steps[3] as Step)).toContain('web9');
  expect(claimsOf(sentencesOf(plan).get('s1') ?? '').get('s4')).toBe('can still run on other nodes');
});

test('so can a step that several failures release together', () => {
  const plan = planOf(
    stepOf('s1', tier('web', 4), { maxFailures: 2 }),
    stepOf('s2', ['web0', 'web1'], { require: ['s1'] }),
    stepOf('s3', ['web3', 'lb'], { require: ['s1'], after: ['s2'], maxFailures: 0 }),
  );
  const model = new ModelRun({ plan, noop: false, skip: [] });
  for (const node of ['web0', 'web1', 'web3', 'web2']) {
    model.go();
    model.end(`${node}/s1.1`, node === 'web3' ? 'changed' : 'failed');
  }
  expect(nodesThatRan(model, plan.steps[2] as Step)).toEqual(['web3']);
  expect(claimsOf(sentencesOf(plan).get('s1') ?? '').get('s3')).toBe('can still run on other nodes');
});

test('a step that catches its errors does not multiply the rounds of a plan for many roles', () => {
  const roles = Array.from({ length: 6 }, (_, index) => tier(`role${index}-`, 20 * (index + 1)));
  const roundsOf = (catchErrors: boolean): number => {
    const { steps } = inSequence(
      [roles.flat(), { maxFailures: 20 }],
      [roles.flat(), { maxFailures: 20 }],
      [['mon'], { catchErrors }],
      ...roles.flatMap((nodes) => [[nodes, { maxFailures: nodes.length / 10 }], [nodes]] as const),
    );
    const compiled = steps.map((step) =>
      catchErrors && step.require.includes('s2')
        ? { ...step, require: step.require.filter((name) => name !== 's2'), after: ['s2'] }
        : step,
    );
    let rounds = 0;
    runPreview({ plan: planOf(...compiled), noop: false, skip: [] }, () => (rounds += 1) / 1000);
    return rounds;
  };
  expect(roundsOf(true)).toBeLessThan(2 * roundsOf(false));
});

test('so it does for limits that are lowered to simulate them', { timeout }, () => {
  const limited = fc.record({
    tiers: fc.subarray([tier('db', 2), tier('web', 14), tier('app', 20)], { minLength: 1 }),
    maxFailures: fc.constantFrom(0, 1, 5, 6, 12, 15),
    concurrency: fc.constantFrom(3, 50),
  });
  let compared = 0;
  fc.assert(
    fc.property(fc.array(limited, { minLength: 2, maxLength: 3 }), fc.noShrink(fc.nat()), (steps, seed) => {
      const plan = inSequence(...steps.map(({ tiers, ...limits }) => [tiers.flat(), limits] as const));
      compared += compareAll({ plan, noop: false, skip: [] }, sentencesOf(plan), randomFrom(seed));
    }),
    { ...settings, numRuns: count / 40 },
  );
  expect(compared).toBeGreaterThan(count / 4);
});

test('if the time runs out, each step that is left says so, also a rollback', () => {
  const undo = stepOf('undo', ['web1'], { when: [{ steps: ['deploy'], is: 'failed' }] });
  const plan = planOf(stepOf('deploy', ['web1']), undo);
  let nowMs = 0;
  const { steps } = runPreview({ plan, noop: false, skip: [] }, () => (nowMs += 60_000));
  const unknown = 'unknown, because the plan is too large to simulate in time';
  expect(steps.map(({ ifFails }) => ifFails)).toEqual([unknown, unknown]);
  const { untried } = soundnessOfPlan(plan, new Map(), { ...options, timeUsed: () => 0.9 });
  expect(untried).toEqual(['deploy', 'undo']);
});
