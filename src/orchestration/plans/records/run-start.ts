/** The write that starts a run. Operations and the orchestrator's schedules both use it. */
import { resolveTo, type Operation } from '../../../protocol/index.ts';
import { planRunKey } from '../../../protocol/keys/index.ts';
import { withCallerKey, type PlanRun } from '../model/index.ts';
import { listedOrderParameter } from './listed-order.ts';
import { writePlanRun } from './plans.ts';
import { recordContentType } from './orders.ts';

export interface RunStart {
  readonly id: string;
  /** Cluster time from which the window is counted. */
  readonly atMs: number;
  /** No node starts later than this after `atMs`. */
  readonly windowMs?: number | undefined;
  /** The public key of the client that starts the run. It is stored in the content type, because the stored run has no field for it. */
  readonly callerKey?: string | undefined;
  /** Set if a schedule starts the run. It is stored in the same way. */
  readonly scheduleId?: string | undefined;
}

const contentTypeOf = ({ plan }: PlanRun, { callerKey, scheduleId }: RunStart): string => {
  const schedule = scheduleId === undefined ? '' : `; schedule=${scheduleId}`;
  return withCallerKey(`${recordContentType}${schedule}${listedOrderParameter(plan)}`, callerKey);
};

export const scheduleIdIn = (contentType: string): string | undefined =>
  /; schedule=(\w+)/.exec(contentType)?.[1];

/** Fails with PRECONDITION_FAILED if the run exists, so no run is started twice. Throws if the run is too large for the store. */
export const startRunWrite = (run: PlanRun, start: RunStart): Operation => {
  const { id, atMs, windowMs } = start;
  return resolveTo(
    planRunKey(run.plan.name, id),
    writePlanRun(windowMs === undefined ? run : { ...run, untilMs: atMs + windowMs }),
    { contentType: contentTypeOf(run, start), preconditions: { ifAbsent: true } },
  );
};
