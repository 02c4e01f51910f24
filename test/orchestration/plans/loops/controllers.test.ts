/** A step does not fail for having waited behind its own run, as the drains on a controller do. */
import { expect, test } from 'vitest';
import { planView } from '../../../../src/orchestration/plans/engine/index.ts';
import { loop, planText, Rollout, runOf, step, subPlan } from './support.ts';

const minuteMs = 60_000;
const [first, second, third] = ['web.drain@a lb', 'web.drain@b lb', 'web.drain@c lb'] as const;
const run = runOf(
  planText('lockstep: true\ntimeout: 1d', loop('concurrency: 3', 'max_failures: 100%')),
  subPlan('name: drain, command: drain $node, targets: lb', step('update', '$node', 'begin_within: 1d')),
);

const orderFor = ({ model }: Rollout, node: string) =>
  model.orders.get(`nodes/lb/orders/r1/web.drain@${node}.1`);

test('each drain may take its whole timeout, in any order, and the relay still accepts the next', () => {
  const rollout = new Rollout(run);
  for (const node of ['c', 'a', 'b']) {
    rollout.wait(9 * minuteMs);
    expect(orderFor(rollout, node)?.kind).toBe('offered');
    expect(orderFor(rollout, node)?.order?.beginByMs).toBeGreaterThan(rollout.model.nowMs);
    rollout.begin(`web.drain@${node} lb`);
    rollout.wait(60 * minuteMs);
    rollout.end(`web.drain@${node} lb`);
  }
  expect(rollout.finish()).toHaveLength(3);
  expect(rollout.result?.outcome).toBe('ok');
});

test('a controller that starts nothing fails all its orders after begin_within', () => {
  const rollout = new Rollout(run);
  expect(rollout.wait(10 * minuteMs)).toEqual([first, second, third]);
  expect(rollout.wait(1)).toEqual([]);
  expect(orderFor(rollout, 'c')?.result?.cause).toBe('the node did not start within 10m');
});

test('begin_within counts from the end of the last work, and the status says so', () => {
  const rollout = new Rollout(run);
  rollout.begin(first);
  rollout.wait(30 * minuteMs);
  const { steps } = planView(rollout.model, rollout.model.nowMs);
  expect(steps.find(({ name }) => name === 'web.drain@b')?.targets[0]?.reason).toContain(
    '10m after its other work for this run',
  );
  rollout.model.end('lb/web.drain@a.1');
  expect(rollout.wait(10 * minuteMs)).toContain(second);
  expect(rollout.wait(1)).not.toContain(second);
});

test('a new leader gives the controller a minute to reconnect', () => {
  const rollout = new Rollout(run);
  rollout.model.heardSinceMs = rollout.model.nowMs + 10 * minuteMs;
  expect(rollout.wait(11 * minuteMs - 1)).toEqual([first, second, third]);
  expect(rollout.wait(1)).toEqual([]);
});

test('a queued drain does not start after the window', () => {
  const untilMs = new Rollout(run).model.startedAtMs + 20 * minuteMs;
  const rollout = new Rollout({ ...run, untilMs });
  rollout.begin(first);
  expect(orderFor(rollout, 'b')?.order?.beginByMs).toBeLessThan(untilMs);
  expect(rollout.wait(20 * minuteMs)).toEqual([first]);
  expect(orderFor(rollout, 'b')?.kind).toBe('withdrawn');
});
