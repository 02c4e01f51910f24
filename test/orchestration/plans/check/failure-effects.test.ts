/** What `plan check` and an approver's preview say about a failure is what the engine does, whichever nodes fail, and when. */
import * as fc from 'fast-check';
import { expect, test } from 'vitest';
import { runPreview } from '../../../../src/orchestration/operations/index.ts';
import { failureEffects } from '../../../../src/orchestration/plans/analysis/index.ts';
import { resumedRun } from '../../../../src/orchestration/plans/engine/index.ts';
import type { Plan, PlanRun, Step } from '../../../../src/orchestration/plans/model/index.ts';
import { seedOr, shortOrLong } from '../../../support/length.ts';
import { ModelRun } from '../engine/support/model.ts';
import { plan as planOf, step as stepOf } from '../support/small-plans.ts';
import { detailedLoops, detailedPlans, enlarged } from './support/detailed-plans.ts';
import { claimsOf, compareAll, expectAgreement, someJobs } from './support/failure-claims.ts';
import { nodesThatRan, play, randomFrom, type Random } from './support/played-run.ts';

const count = shortOrLong(100, 1000);
const settings = { numRuns: count, seed: seedOr(20_270_102) };
const timeout = 100_000 + 200 * count;

const runOf = (plan: Plan): PlanRun => ({ plan, noop: false, skip: [] });

const sentencesOf = (plan: Plan): ReadonlyMap<string, string> =>
  new Map(failureEffects(runOf(plan)).map(({ step, effect }) => [step, effect]));

const plans = fc
  .tuple(detailedPlans(8, 4), fc.constantFrom(1, 1, 1, 2, 5))
  .map(([plan, copies]) => enlarged(plan, copies));

/** Returns the sentences that it has compared, once for each played run. */
const checkPreviews = async (
  randomPlans: fc.Arbitrary<Plan>,
  numRuns: number,
  runFor: (plan: Plan, random: Random) => PlanRun = runOf,
): Promise<readonly string[]> => {
  const compared: string[] = [];
  await fc.assert(
    fc.property(randomPlans, fc.noShrink(fc.nat()), (plan, seed) => {
      const random = randomFrom(seed);
      const run = runFor(plan, random);
      const sentences = new Map(runPreview(run).steps.map(({ name, ifFails }) => [name, ifFails]));
      compared.push(...compareAll(run, sentences, random));
    }),
    { ...settings, numRuns },
  );
  return compared;
};

// Promise: checks-tell-what-runs
test('the sentence says what the engine does, whichever nodes fail', { timeout }, async () => {
  const compared = await checkPreviews(plans, count);
  // Saying "may" about everything would be true too.
  for (const claim of [/skipped/, /(?<!may|not) runs?;/, /other nodes/, /plan fails/, /plan succeeds/])
    expect(compared.filter((sentence) => claim.test(sentence)).length, claim.source).toBeGreaterThan(
      count / 20,
    );
});

test('so it does for loops and cleanups', { timeout }, async () => {
  expect((await checkPreviews(detailedLoops(5), count / 2)).length).toBeGreaterThan(count);
});

const withSkipsAndDoneWork = (plan: Plan, random: Random): PlanRun => {
  const skip = plan.steps.filter(() => random(5) === 0).map(({ name }) => name);
  const done = plan.steps.map(({ name, targets }) => [name, targets.filter(() => random(4) === 0)] as const);
  return {
    ...runOf(plan),
    skip,
    ...(random(2) === 0 && { resumes: { run: 'r0', done: Object.fromEntries(done) } }),
  };
};

test('so it does for a run that skips steps, or has done any of its work', { timeout }, async () => {
  expect((await checkPreviews(plans, count / 2, withSkipsAndDoneWork)).length).toBeGreaterThan(count);
});

/** Such a run compares some nodes again, and has half-way nodes. */
const resumedAfterFailures = (plan: Plan, random: Random): PlanRun => {
  const run = runOf(plan);
  const failing = plan.steps.filter(({ iteration }) => iteration === undefined && random(2) === 0);
  const { result } = play(run, new Set(someJobs(run, failing, random)), random);
  return result === undefined ? run : resumedRun(run, 'r0', result);
};

test('so it does for a run that resumes a failed one', { timeout }, async () => {
  const compared = await checkPreviews(fc.oneof(plans, detailedLoops(4)), count / 2, resumedAfterFailures);
  expect(compared.length).toBeGreaterThan(count / 2);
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

test('a kept turn does not affect the steps that have ended before its step starts', () => {
  const turn = { name: 'galera', atMost: 1 };
  const plan = planOf(
    stepOf('upgrade', ['db1', 'db2'], { turn, catchErrors: true }),
    stepOf('smoke', ['mon1'], { after: ['upgrade'] }),
    stepOf('restart', ['db3', 'db4'], { turn, require: ['smoke'] }),
  );
  expect(sentencesOf(plan).get('restart')).toBe('the plan fails');
});

test('a kept turn holds up a step above, even behind one that the run skips', () => {
  const turn = { name: 'galera', atMost: 1 };
  const plan = planOf(
    stepOf('upgrade', ['db1'], { turn }),
    stepOf('warm', ['db1'], { require: ['upgrade'] }),
    stepOf('smoke', ['mon1'], { after: ['warm'] }),
    stepOf('restart', ['db2'], { turn }),
  );
  expect(failureEffects({ ...runOf(plan), skip: ['warm'] }).at(-1)).toEqual({
    step: 'restart',
    effect: 'upgrade and smoke may run; the plan fails',
  });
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

test('a limit of thousands of failures is described', () => {
  const nodes = Array.from({ length: 10_000 }, (_, index) => `web${index}`);
  const plan = planOf(
    stepOf('roll', nodes, { concurrency: 1000, maxFailures: 5000 }),
    stepOf('smoke', ['mon'], { require: ['roll'] }),
  );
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

test('every step of a long plan for 500 nodes is described', () => {
  const tiers = ['db', 'web', 'app', 'lb'].map((name) => tier(name, 125));
  const plan = inSequence(
    ...Array.from({ length: 100 }, (_, index) => {
      const targets = index % 5 === 4 ? tiers.flat() : (tiers[index % 4] ?? []);
      const limits = { concurrency: 10, maxFailures: Math.floor(targets.length / 10) };
      return [targets, index % 2 === 1 ? limits : {}] as const;
    }),
  );
  const { steps } = runPreview(runOf(plan));
  expect(steps.filter(({ ifFails }) => ifFails?.endsWith('the plan fails') !== true)).toEqual([]);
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
  expectAgreement(
    model,
    { step: plan.steps[0] as Step, nodes: failedNodes },
    sentencesOf(plan).get('s0') ?? '',
  );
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

test('the sentence holds for limits on tiers of many nodes', { timeout }, async () => {
  const limited = fc.record({
    tiers: fc.subarray([tier('db', 2), tier('web', 14), tier('app', 20)], { minLength: 1 }),
    maxFailures: fc.constantFrom(0, 1, 5, 6, 12, 15),
    concurrency: fc.constantFrom(3, 50),
  });
  const tieredPlans = fc
    .array(limited, { minLength: 2, maxLength: 3 })
    .map((steps) => inSequence(...steps.map(({ tiers, ...limits }) => [tiers.flat(), limits] as const)));
  expect((await checkPreviews(tieredPlans, count / 10)).length).toBeGreaterThan(count / 10);
});
