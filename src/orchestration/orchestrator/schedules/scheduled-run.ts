/** What a schedule with its own plan writes when it is due: a run, or a failed run with the cause. */
import { createHash } from 'node:crypto';
import { errorMessage } from '../../../lib/values/index.ts';
import { resolveTo, type Operation } from '../../../protocol/index.ts';
import { planResultKey } from '../../../protocol/keys/index.ts';
import { recordContentType, startRunWrite, writePlanResult } from '../../plans/records/index.ts';
import { runIdAt, type PlanRun, type Schedule, type ScheduledRun } from '../../plans/model/index.ts';
import type { Coroutine } from '../runtime/driver.ts';
import type { JobContext } from '../runtime/job.ts';
import type { Actor } from '../runtime/rights.ts';
import { prepareStart } from '../starts/prepare-start.ts';
import { scheduleIdOf } from './schedule-ids.ts';

/** One start time of a schedule. */
export interface Occurrence {
  readonly name: string;
  readonly schedule: Schedule;
  /** The schedule's author. */
  readonly actor: Actor;
  readonly dueMs: number;
  readonly nowMs: number;
  /** What the previous run has done, if this one resumes it. */
  readonly resumes: PlanRun['resumes'];
}

export type ScheduleAction =
  | { readonly kind: 'start'; readonly run: ScheduledRun; readonly operations: readonly Operation[] }
  | { readonly kind: 'skip'; readonly reason: string };

export function* scheduledRun(
  context: JobContext,
  { name, schedule, actor, dueMs: atMs, resumes }: Occurrence,
): Coroutine<ScheduleAction> {
  const { plan, noop, windowMs } = schedule;
  // The id is deterministic, so even a server that knows nothing of the run cannot start it again.
  const id = runIdAt(atMs, createHash('sha256').update(`${name} ${atMs}`).digest());
  const source = { kind: 'schedule', schedule, resumes } as const;
  let problem: string;
  try {
    const prepared = yield* prepareStart(context, {
      source,
      actor,
      id,
      atMs,
      windowMs,
      scheduleId: scheduleIdOf(name),
    });
    if ('run' in prepared) return { kind: 'start', run: { plan, id }, operations: prepared.operations };
    problem = prepared.refusal.problems.join('; ');
  } catch (error) {
    problem = errorMessage(error);
  }

  // The failure is recorded as a run without steps, so that users find it among the other runs.
  const emptyRun = { plan: { name: plan, steps: [], timeoutMs: 0 }, noop, skip: [] };
  const cause = `the plan cannot start: ${problem}`;
  const result = resolveTo(
    planResultKey(plan, id),
    writePlanResult({ outcome: 'failed', cause, steps: [] }),
    {
      contentType: recordContentType,
      preconditions: { ifAbsent: true },
    },
  );
  return { kind: 'start', run: { plan, id }, operations: [startRunWrite(emptyRun, { id, atMs }), result] };
}
