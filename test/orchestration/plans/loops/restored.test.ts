/** A run that a restore has cancelled may have continued after the snapshot, so its resume takes nothing for done. */
import { describe, expect, test } from 'vitest';
import {
  cancelledResult,
  restoredResult,
  resumeWarnings,
  type RunFacts,
} from '../../../../src/orchestration/plans/engine/index.ts';
import { writePlanResult } from '../../../../src/orchestration/plans/records/index.ts';
import type { PlanResult } from '../../../../src/orchestration/plans/model/index.ts';
import { loop, planText, started, step, type Rollout } from './support.ts';

const lockstep = 'lockstep: true';
const migration = planText(lockstep, step('prepare', 'a'), step('migrate', 'a'), step('serve', 'a'));

const earlierRelease = (facts: RunFacts, cancelledAtMs: number): PlanResult => ({
  ...cancelledResult(facts, 'cancelled by a restore: the nodes may have done more than is shown'),
  cancelledAtMs,
});

describe.each([
  ['this release', restoredResult],
  ['an earlier release', earlierRelease],
])('after a restore by %s', (_, resultOf) => {
  const resumedAfterRestore = (run: Rollout): Rollout => {
    run.model.result = resultOf(run.model, run.model.nowMs);
    return run.resumed();
  };

  // Promise: safe-restores
  test('a resume repeats the steps that had succeeded, and says so', () => {
    const run = started(migration);
    run.end('prepare a');
    const resumed = resumedAfterRestore(run);
    expect(resumeWarnings(resumed.model.run, run.result as PlanResult)).toEqual([
      expect.stringContaining('all steps run again on all nodes'),
    ]);
    expect(resumed.finish()).toEqual(['prepare a', 'migrate a', 'serve a']);
  });

  test('it also repeats what the run had inherited, and a further resume does not', () => {
    const first = started(migration);
    first.finish('migrate a');
    const resumed = resumedAfterRestore(first.resumed());
    expect(resumed.finish('migrate a')).toEqual(['prepare a', 'migrate a']);
    expect(resumed.resumed().finish()).toEqual(['migrate a', 'serve a']);
  });

  test('the node that was inside a loop goes first, and starts over like the others', () => {
    const run = started(planText(lockstep, loop()));
    for (const order of ['web.drain@a lb', 'web.update@a a', 'web.drain@b lb']) run.end(order);
    expect(resumedAfterRestore(run).finish()).toEqual(
      ['b', 'a', 'c'].flatMap((node) => [`web.drain@${node} lb`, `web.update@${node} ${node}`]),
    );
  });

  test('a node is compared again, so a former leader does not switch over twice', () => {
    const run = started(
      planText(
        lockstep,
        step('role', 'a', 'repeat_on_resume: false'),
        step('switch', 'a', 'when: role.output == leader'),
      ),
    );
    run.print('role a', 'leader');
    run.begin('switch a');
    const resumed = resumedAfterRestore(run);
    resumed.print('role a', 'replica');
    expect([resumed.open, resumed.result?.outcome]).toEqual([[], 'ok']);
  });

  test('a change that had been made still causes its restart', () => {
    const run = started(
      planText(lockstep, step('config', 'a'), step('restart', 'a', 'when: config.changed')),
    );
    run.end('config a');
    expect(resumedAfterRestore(run).end('config a', 'unchanged')).toEqual(['restart a']);
  });
});

test('the stored result shows an earlier release no step to omit, and this one where the run stood', () => {
  const run = started(migration);
  run.end('prepare a');
  run.model.result = restoredResult(run.model, 1);
  expect(JSON.parse(new TextDecoder().decode(writePlanResult(run.model.result)))).toMatchObject({
    steps: [],
  });
  expect(run.result).toEqual(run.model.result);
});
