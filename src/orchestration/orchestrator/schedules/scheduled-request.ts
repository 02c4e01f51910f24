/**
 * What a schedule of a published plan writes when it is due: not a run, but a request for one, as the user who added the schedule (`actor`)
 * would write it. So the schedule needs no more rights than that user has, and stops when the user is revoked.
 *
 * An `Occurrence` is one start time of a schedule. The functions only return the operations; the schedules job writes them.
 */
import { errorMessage } from '../../../lib/values/index.ts';
import { resolveTo } from '../../../protocol/index.ts';
import { requestKey, parseRequestKey } from '../../../protocol/keys/index.ts';
import { planOfRunId } from '../../../protocol/scopes/index.ts';
import { isOpenRequest, type RunRequest, type ScheduledRun } from '../../plans/model/index.ts';
import { recordContentType, writePlanRequest } from '../../plans/records/index.ts';
import { decideRequest, requestedRunId } from '../requests/request-decision.ts';
import type { Coroutine } from '../runtime/driver.ts';
import type { JobContext } from '../runtime/job.ts';
import { rightsOf } from '../runtime/rights.ts';
import type { StoreClient } from '../runtime/store-client.ts';
import { requestIdPrefix } from './schedule-ids.ts';
import type { Occurrence, ScheduleAction } from './scheduled-run.ts';

/** Whether the schedule's previous run has been requested, but not started yet. */
export function* hasOpenRequest(
  store: StoreClient,
  schedule: string,
  { plan, id }: ScheduledRun,
): Coroutine<boolean> {
  // Only the id of a published plan's run names its plan. Other runs are started without a request.
  if (planOfRunId(id) === undefined) return false;
  const prefix = requestIdPrefix(schedule);
  let isOpen = false;
  yield* store.scan([requestKey({ plan, realm: '*', name: '*', id: '*' })], { values: false }, (future) => {
    isOpen ||= isOpenRequest(future) && parseRequestKey(future.key)?.id.startsWith(prefix) === true;
  });
  return isOpen;
}

/** Resumes the previous run if possible, and otherwise starts a new one. */
export function* scheduledRequest(context: JobContext, occurrence: Occurrence): Coroutine<ScheduleAction> {
  const { schedule, dueMs, nowMs: atMs, resumes } = occurrence;
  const { parameters, noop, windowMs } = schedule;
  // The window counts from the due time, so a late start gets only the rest of it.
  const timing = { atMs, ...(windowMs !== undefined && { windowMs: Math.max(1, dueMs + windowMs - atMs) }) };
  if (resumes !== undefined) {
    const action = yield* tryRequest(context, occurrence, { kind: 'resume', run: resumes.run, ...timing });
    if (action.kind === 'start') return action;
  }
  return yield* tryRequest(context, occurrence, { kind: 'start', parameters, noop, ...timing });
}

/**
 * Builds the write of the request, or skips this start if the request would be refused. Nobody reads the answer to a schedule's request, so
 * this trial decision is the only way to get the reason into the schedule's state.
 */
function* tryRequest(
  context: JobContext,
  occurrence: Occurrence,
  request: RunRequest,
): Coroutine<ScheduleAction> {
  const { schedule, actor, dueMs, nowMs: atMs } = occurrence;
  // An invalid actor gets empty names, and `decideRequest` refuses it below.
  const { realm = '', name = '' } = rightsOf(context.policies(), actor)?.subject ?? {};
  const keyFields = { plan: schedule.plan, realm, name, id: `${requestIdPrefix(occurrence.name)}${dueMs}` };
  let value: Uint8Array;
  try {
    value = writePlanRequest(request);
  } catch (error) {
    return { kind: 'skip', reason: errorMessage(error) };
  }
  const { refusal } = yield* decideRequest(context, { parsedKey: keyFields, actor, request, atMs });
  if (refusal !== undefined) return { kind: 'skip', reason: refusal.problems.join('; ') };
  const operation = resolveTo(requestKey(keyFields), value, {
    contentType: recordContentType,
    preconditions: { ifAbsent: true },
  });
  return {
    kind: 'start',
    run: { plan: schedule.plan, id: requestedRunId({ parsedKey: keyFields, atMs }) },
    operations: [operation],
  };
}
