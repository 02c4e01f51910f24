/** The queue's rules for half-way nodes, on 5,000 nodes. */
import { expect, test } from 'vitest';
import {
  decide,
  HalfWayMarks,
  stoppedForHalfWayNodes,
  stoppedResult,
  takingFirst,
  type RunFacts,
} from '../../../../src/orchestration/plans/engine/index.ts';
import { readPlanResult, writePlanResult } from '../../../../src/orchestration/plans/records/index.ts';
import type { Step } from '../../../../src/orchestration/plans/model/index.ts';
import { planOf, runOf, stepOf } from './support/plans.ts';

const nodes = Array.from({ length: 5000 }, (_, at) => `web${at}.frankfurt.example.com`);
const [done, failed] = [nodes.slice(0, 2500), nodes.slice(2500)];
const going = { state: 'going', rank: 1, waitedMs: 0 } as const;
const source = { isStored: () => true, isFromLeader: true };

const factsOf = (id: string, more: Partial<Step> = {}): RunFacts => ({
  run: runOf(planOf(stepOf('update', { targets: nodes, concurrency: 2500, maxFailures: 0, ...more }))),
  plan: 'deploy',
  id,
  startedAtMs: 0,
  orders: new Map(),
  approvals: new Map(),
});

const marksAfterFailure = (): HalfWayMarks => {
  const leftOut = Object.fromEntries(failed.map((node) => [node, { outcome: 'failed' } as const]));
  const steps = [{ name: 'update', outcome: 'failed', done, failed, leftOut }] as const;
  const marks = new HalfWayMarks();
  marks.add({ ...factsOf('r1'), result: { outcome: 'failed', steps }, endedAtMs: 0 }, source);
  return marks;
};

test('a run takes thousands of half-way nodes first', () => {
  const facts = factsOf('r2');
  const first = takingFirst(facts, marksAfterFailure().concerning(facts), 0);
  const { orders } = decide({ ...facts, place: { ...going, ...first } }, 0);
  expect(orders.map(({ key }) => key.split('/')[1])).toEqual(failed);
});

test('a run that stops for them stores them all, so that its resume clears them all', () => {
  const [marks, facts] = [marksAfterFailure(), factsOf('r2', { listsOrder: true })];
  const halfWay = marks.concerning(facts);
  expect(takingFirst(facts, halfWay, 0)).toBeUndefined();
  const stopped = stoppedResult({ ...facts, place: { ...going, halfWay } }, stoppedForHalfWayNodes(halfWay));
  const stored = readPlanResult(writePlanResult(stopped));
  if (!stored.ok) throw new Error(stored.problem);
  expect(stored.value).toMatchObject({ hasAdvice: true, cause: expect.stringMatching(/resume this run$/) });
  marks.add({ ...facts, result: stored.value, endedAtMs: 1 }, source);
  expect(marks.concerning(facts)).toEqual(halfWay);
  marks.add({ ...factsOf('r3'), run: { ...facts.run, resumes: { run: 'r2', done: {} } } }, source);
  expect(marks.isEmpty).toBe(true);
});
