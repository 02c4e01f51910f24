/** What a node can do again: only what it has really done, as the run had it then. */
import { expect, test } from 'vitest';
import { lastStepOf, planOfWork } from '../../../src/orchestration/plans/engine/index.ts';
import { orchestratorName } from '../../../src/protocol/events/index.ts';
import { orderKey } from '../../../src/protocol/keys/index.ts';
import { stepText, type PlanRun, type StepResult } from '../../../src/orchestration/plans/model/index.ts';
import { future } from '../../cli/support/command.ts';

const work = {
  kind: 'apply',
  sections: [{ kind: 'class', name: 'site::run', parameters: { command: 'id' } }],
} as const;

interface Case {
  readonly run?: Partial<PlanRun>;
  readonly runRevision?: number;
  readonly resultBy?: string;
  readonly end?: Partial<StepResult>;
  readonly orderBy?: string;
}

const repeated = ({ run = {}, runRevision = 1, resultBy = orchestratorName, end, orderBy }: Case) => {
  const plan = planOfWork('shop', work, ['web1', 'web2'], {});
  const steps = [{ name: 'shop', outcome: 'changed', done: ['web1'], leftOut: {}, ...end }] as const;
  const order = orderKey('web1', 'r1', 'shop.1');
  const step = lastStepOf(
    {
      facts: {
        id: 'r1',
        run: { plan, noop: false, skip: [], ...run },
        result: { outcome: 'failed', steps },
      },
      run: future('run', { revision: runRevision, producer: 'operators:ann' }),
      result: future('result', { revision: 5, producer: resultBy }),
      orders: new Map(orderBy === undefined ? [] : [[order, future(order, { producer: orderBy })]]),
    },
    'web1',
  );
  if (step === 'unknown') return step;
  return step && `${step.targets.join()}: ${stepText(step)}`;
};

const again = 'web1: apply site::run with command: "id"';
const cancelled = { done: [], leftOut: { web1: { outcome: 'cancelled' } } } as const;

test.each<[string, Case, string | undefined]>([
  ['what was ok', {}, again],
  ['what has failed', { end: { done: [], leftOut: { web1: { outcome: 'failed' } } } }, again],
  ['what was cancelled while it worked', { end: cancelled, orderBy: orchestratorName }, again],
  [
    'only what would change, if that was all',
    { run: { noop: true } },
    again.replace('apply', 'only report what would change: apply'),
  ],
  ['no result that somebody has written by hand', { resultBy: 'operators:ann' }, undefined],
  ['nothing that was written into the run after its end', { runRevision: 6 }, undefined],
  ['nothing that was cancelled before it began, perhaps for want of rights', { end: cancelled }, undefined],
  ['nothing after an order by hand', { end: cancelled, orderBy: 'operators:ann' }, undefined],
  [
    'no step that was left out, for which nobody has asked for rights',
    { run: { skip: ['shop'] } },
    undefined,
  ],
  ['nothing that it has not done', { end: { done: ['web2'] } }, undefined],
])('a node repeats %s', (_what, one, text) => {
  expect(repeated(one)).toBe(text);
});
