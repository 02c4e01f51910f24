/** How a schedule marks its runs, and its requests to start a published plan. */
import { createHash } from 'node:crypto';
import { noBytes } from '../../../lib/values/index.ts';
import { parseScheduleKey, schedulesPattern, stateKeyOfSchedule } from '../../../protocol/keys/index.ts';
import { readScheduleState } from '../../plans/records/index.ts';
import type { Coroutine } from '../runtime/driver.ts';
import type { StoreClient } from '../runtime/store-client.ts';

/** Unlike the name, it has a fixed length and alphabet. */
export const scheduleIdOf = (name: string): string =>
  createHash('sha256').update(name).digest('hex').slice(0, 16);

const marker = 'schedule-';

export const requestIdPrefix = (schedule: string): string => `${marker}${scheduleIdOf(schedule)}-`;

/**
 * The id of the schedule that has requested this run, if one has. A requester can choose any request id, and must not pass the queue with
 * it. So the schedule's state decides, which is written together with the request.
 */
export function* requestingScheduleId(
  store: StoreClient,
  requestId: string,
  runId: string,
): Coroutine<string | undefined> {
  if (!requestId.startsWith(marker)) return undefined;
  for (const { key, value = noBytes } of yield* store.list(stateKeyOfSchedule(schedulesPattern))) {
    const state = readScheduleState(value);
    if (state.ok && state.value.run?.id === runId) return scheduleIdOf(parseScheduleKey(key)?.name ?? '');
  }
  return undefined;
}
