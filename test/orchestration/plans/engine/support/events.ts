/** What can happen to a run between two decisions, drawn by chance. */
import * as fc from 'fast-check';
import { isOk, type Outcome } from '../../../../../src/orchestration/plans/model/index.ts';
import type { ModelRun } from './model.ts';

/** What happens between two decisions. The numbers choose among what is possible. */
type Event =
  | { readonly kind: 'begins' | 'ends' | 'approves'; readonly which: number; readonly outcome: Outcome }
  | { readonly kind: 'passes'; readonly ms: number };

export const events: fc.Arbitrary<readonly Event[]> = fc.array(
  fc.oneof(
    {
      weight: 9,
      arbitrary: fc.record({
        kind: fc.constantFrom('begins', 'ends', 'ends', 'approves'),
        which: fc.nat(20),
        outcome: fc.constantFrom(
          'changed',
          'changed',
          'unchanged',
          'failed',
          'timed_out',
          'lost',
          'cancelled',
          'stuck',
        ),
      }),
    },
    {
      weight: 1,
      arbitrary: fc.record({ kind: fc.constant('passes'), ms: fc.constantFrom(1000, 10_000, 400_000) }),
    },
  ),
  { maxLength: 40 },
);

export const happen = (model: ModelRun, event: Event): void => {
  if (event.kind === 'passes') {
    model.nowMs += event.ms;
    return;
  }
  const { kind, which, outcome } = event;
  if (kind === 'approves') {
    const asked = model.run.plan.steps.filter(({ work }) => work.kind === 'approve');
    const step = asked[which % Math.max(1, asked.length)];
    if (step !== undefined && !model.approvals.has(step.name))
      model.approvals.set(step.name, isOk(outcome) ? 'approved' : { refused: outcome });
    return;
  }
  const order = model.open[which % Math.max(1, model.open.length)];
  if (order === undefined) return;
  if (kind === 'begins') model.begin(order);
  else model.end(order, outcome, `it is ${outcome}`);
};
