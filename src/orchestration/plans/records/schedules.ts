/** The JSON of schedules. The field names match the types. */
import {
  byKind,
  dictionary,
  flag,
  list,
  oneOf,
  optional,
  segment,
  strictObject,
  text,
  yesOrNo,
} from '../../../protocol/schemas/index.ts';
import type { RecordReadResult } from '../../../protocol/schemas/index.ts';
import {
  integerFromOne,
  integerFromZero,
  readJson,
  encodeValidated,
  type ScheduleTiming,
  type Schedule,
  type ScheduleState,
} from '../model/index.ts';
import { storedPlanFields } from './stored-plans.ts';

export const scheduleSchema = strictObject({
  ...storedPlanFields,
  published: flag,
  requires: optional(list(oneOf(['lockstep', 'for_each', 'always', 'concurrency in percent']))),
  parameters: dictionary(text),
  noop: yesOrNo,
  beside: flag,
  begins: byKind<ScheduleTiming>({
    once: strictObject({ kind: oneOf(['once']), atMs: integerFromZero }),
    again: strictObject({ kind: oneOf(['again']), calendar: text }),
  }),
  zone: text,
  windowMs: optional(integerFromOne),
});

export const scheduleStateSchema = strictObject({
  sinceMs: integerFromZero,
  isPaused: yesOrNo,
  run: optional(strictObject({ plan: segment, id: segment })),
  leftOut: optional(strictObject({ atMs: integerFromZero, reason: text })),
});

/** Both are refused as a whole if they have an unknown field: a newer version could have written a restriction into it. */
export const readSchedule = (value: Uint8Array): RecordReadResult<Schedule> =>
  readJson(value, 'the schedule', scheduleSchema);
export const readScheduleState = (value: Uint8Array): RecordReadResult<ScheduleState> =>
  readJson(value, 'the state of the schedule', scheduleStateSchema);

/** Both throw INVALID_ARGUMENT if no reader would accept the record, or if it is too large for a value. */
export const writeSchedule = (value: Schedule): Uint8Array =>
  encodeValidated('schedule', value, readSchedule);
export const writeScheduleState = (value: ScheduleState): Uint8Array =>
  encodeValidated('state of the schedule', value, readScheduleState);
