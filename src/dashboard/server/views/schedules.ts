/** The view of all schedules. */
import { errorMessage } from '../../../lib/values/index.ts';
import { dueAt, timeText, type KnownSchedule } from '../../../orchestration/schedules/index.ts';
import { principalDisplayName } from '../../../orchestration/waits/index.ts';
import { decodedName } from '../../../protocol/scopes/index.ts';
import type { ScheduleRow, ViewOf, RowRange } from '../../models/index.ts';
import type { Snapshot } from './snapshot.ts';
import { rowsInRange } from './rows.ts';

type Timing = Pick<ScheduleRow, 'tone' | 'status' | 'detail'>;

const timingOf = ({ schedule, state }: KnownSchedule, nowMs: number): Timing => {
  const { begins, zone } = schedule;
  try {
    const when =
      begins.kind === 'once' ? `once, ${timeText(begins.atMs, zone)}` : `${begins.calendar} (${zone})`;
    if (state.isPaused) return { tone: 'off', status: 'paused', detail: when };
    const due = dueAt(schedule, state, nowMs);
    if (due.kind === 'never') return { tone: 'off', status: 'finished', detail: when };
    return {
      tone: 'good',
      status: 'active',
      detail: begins.kind === 'once' ? when : `${when}, next on ${timeText(due.atMs, zone)}`,
    };
  } catch (error) {
    // The stored calendar or zone can be invalid if it was written directly.
    return { tone: 'bad', status: 'invalid', detail: errorMessage(error) };
  }
};

export const schedulesView = (
  { facts, plans, offers }: Snapshot,
  { window }: { readonly window: RowRange },
): ViewOf<'schedules'> => {
  const all = facts.schedules.known.toSorted((one, other) => (one.name < other.name ? -1 : 1));
  return {
    kind: 'schedules',
    schedules: rowsInRange(all, window, (known) => {
      // The schedule's latest run, and its latest start if that was skipped.
      const { run, leftOut, sinceMs } = known.state;
      const last = run && plans.byRunId.get(run.id);
      const { plan, published } = known.schedule;
      const isWithdrawn = published === true && facts.publications.of(plan).kind === 'withdrawn';
      return {
        id: known.name,
        plan,
        ...timingOf(known, facts.nowMs),
        by: principalDisplayName(known.principal),
        ...(known.pausedBy !== undefined && {
          paused: { by: decodedName(principalDisplayName(known.pausedBy)), atMs: sinceMs },
        }),
        ...(last && { last: { plan: last.facts.plan, run: last.facts.id, status: last.status } }),
        ...(leftOut && { leftOut: leftOut.reason }),
        actions: offers
          .forSchedule(known)
          .filter(({ request }) => !isWithdrawn || request.name !== 'run-schedule'),
      };
    }),
  };
};
