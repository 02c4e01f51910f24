/** The JSON of schedules. It has the names of the types. */
import { limits } from '../../../protocol/index.ts';
import type { Begins, Schedule, ScheduledFile, ScheduleState } from '../schedule.ts';
import { descriptionOf } from '../tasks.ts';
import {
  integerFrom,
  oneOf,
  onlyKnownFields,
  readJson,
  recordOf,
  textOf,
  yesOrNoOf,
  type Read,
} from './json-fields.ts';
import { segmentOf, written } from './orders.ts';

const time = integerFrom(0);

const file = onlyKnownFields((fields): ScheduledFile => ({
  file: fields.get('file', textOf),
  text: fields.get('text', textOf),
}));

const begins = onlyKnownFields((fields): Begins =>
  fields.get('kind', oneOf(['once', 'again'])) === 'once'
    ? { kind: 'once', atMs: fields.get('atMs', time) }
    : { kind: 'again', calendar: fields.get('calendar', textOf) },
);

const schedule = onlyKnownFields((fields): Schedule => ({
  plan: fields.get('plan', segmentOf),
  files: fields.get('files', recordOf(file)),
  tasks: fields.get('tasks', recordOf(descriptionOf)),
  parameters: fields.get('parameters', recordOf(textOf)),
  noop: fields.get('noop', yesOrNoOf),
  begins: fields.get('begins', begins),
  zone: fields.get('zone', textOf),
  ...fields.given('windowMs', integerFrom(1)),
}));

const run = onlyKnownFields((fields) => ({
  plan: fields.get('plan', segmentOf),
  id: fields.get('id', segmentOf),
}));

const leftOut = onlyKnownFields((fields) => ({
  atMs: fields.get('atMs', time),
  reason: fields.get('reason', textOf),
}));

const state = onlyKnownFields((fields): ScheduleState => ({
  sinceMs: fields.get('sinceMs', time),
  isPaused: fields.get('isPaused', yesOrNoOf),
  ...fields.given('run', run),
  ...fields.given('leftOut', leftOut),
}));

/** Both are refused as a whole if they have an unknown field: a newer version could have written a restriction into it. */
export const readSchedule = (value: Uint8Array): Read<Schedule> =>
  readJson(value, 'the schedule', limits.valueBytesMax, schedule);
export const readScheduleState = (value: Uint8Array): Read<ScheduleState> =>
  readJson(value, 'the state of the schedule', limits.valueBytesMax, state);

/** Both throw INVALID_ARGUMENT if no reader would accept the record, or if it is too large for a value. */
export const writeSchedule = (value: Schedule): Uint8Array => written('schedule', value, readSchedule);
export const writeScheduleState = (value: ScheduleState): Uint8Array =>
  written('state of the schedule', value, readScheduleState);
