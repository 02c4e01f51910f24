import { expect, test } from 'vitest';
import {
  readSchedule,
  readScheduleState,
  writeSchedule,
  writeScheduleState,
} from '../../../../src/orchestration/plans/records/index.ts';
import type { Schedule, ScheduleState } from '../../../../src/orchestration/plans/model/index.ts';

const schedule: Schedule = {
  plan: 'release',
  files: { release: { file: 'orchestration/release.yaml', text: 'steps: []' } },
  tasks: { package: { files: ['init.sh'], metadata: '{}', sums: { 'package/tasks/init.sh': 'ab' } } },
  parameters: { version: '2.10' },
  noop: false,
  begins: { kind: 'again', calendar: '0 3 * * *' },
  zone: 'Europe/Berlin',
  windowMs: 7_200_000,
};
const state: ScheduleState = {
  sinceMs: 5,
  isPaused: true,
  run: { plan: 'release', id: '20270105-0200-abcdef' },
  leftOut: { atMs: 5, reason: 'no server could start the run in time' },
};

const bytes = (json: unknown): Uint8Array => new TextEncoder().encode(JSON.stringify(json));

test('a schedule and its state are read as they were written', () => {
  expect(readSchedule(writeSchedule(schedule))).toEqual({ ok: true, value: schedule });
  const once: Schedule = { ...schedule, begins: { kind: 'once', atMs: 7 } };
  expect(readSchedule(writeSchedule(once))).toEqual({ ok: true, value: once });
  expect(readScheduleState(writeScheduleState(state))).toEqual({ ok: true, value: state });
});

test('neither is read without a restriction of a later version', () => {
  expect(readSchedule(bytes({ ...schedule, unless: 'it rains' }))).toMatchObject({
    ok: false,
    problem: expect.stringContaining('unknown field "unless"'),
  });
  expect(
    readSchedule(bytes({ ...schedule, begins: { kind: 'once', atMs: 7, unless: 'it rains' } })),
  ).toMatchObject({
    ok: false,
  });
  expect(readScheduleState(bytes({ ...state, unless: 'it rains' }))).toMatchObject({ ok: false });
});
