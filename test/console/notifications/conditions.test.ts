import { describe, expect, test } from 'vitest';
import * as v from 'valibot';
import { conditionObserver } from '../../../src/console/notifications/conditions.ts';
import { notificationSchema } from '../../../src/console/notifications/notification.ts';
import type { NotificationInputs } from '../../../src/dashboard/index.ts';
import type { ScheduleState } from '../../../src/orchestration/plans/model/index.ts';

const noon = Date.UTC(2026, 0, 5, 12);
const minuteMs = 60_000;
const calm: NotificationInputs = {
  clusterId: 'c',
  nowMs: noon,
  isWhole: true,
  incidents: new Map(),
  keptTurns: [],
  schedules: [],
};

/** What a new console has found after watching this for some seconds. */
const found = (watched: Partial<NotificationInputs>, seconds = 10) => {
  let nowMs = 0;
  const observe = conditionObserver(
    () => ({ ...calm, ...watched }),
    () => nowMs,
  );
  for (; nowMs < seconds * 1000; nowMs += 1000) observe();
  return observe().conditions.map(({ notification }) => v.parse(notificationSchema, notification));
};

const schedules = (state: Partial<ScheduleState>): NotificationInputs['schedules'] => [
  {
    name: 'nightly',
    principal: 'agents:ann',
    schedule: {
      plan: 'patch',
      files: {},
      tasks: {},
      parameters: {},
      noop: false,
      begins: { kind: 'once', atMs: noon },
      zone: 'UTC',
    },
    state: { sinceMs: noon - minuteMs, isPaused: false, ...state },
  },
];

describe('a schedule', () => {
  const late = noon + 11 * minuteMs;

  test('is missed once, whether or not the servers could record that', () => {
    const leftOut = { atMs: noon, reason: 'no server could start the run in time' };
    const recorded = found({ nowMs: late, schedules: schedules({ sinceMs: noon, leftOut }) });
    expect(recorded).toMatchObject([
      { type: 'schedule.missed', data: { schedule: 'nightly', plan: 'patch' } },
    ]);
    expect(found({ nowMs: late, schedules: schedules({}) }).map(({ id }) => id)).toEqual([recorded[0]?.id]);
  });

  test('is not missed while it can still start, after it has started, or while it is paused', () => {
    expect(found({ nowMs: noon + 9 * minuteMs, schedules: schedules({}) })).toEqual([]);
    expect(found({ nowMs: late, schedules: schedules({ sinceMs: noon }) })).toEqual([]);
    expect(found({ nowMs: late, schedules: schedules({ isPaused: true }) })).toEqual([]);
  });
});

test('a turn is stuck after ten seconds, with an id that does not depend on who is waiting', () => {
  const turn = { turn: 'db', node: 'db1', sinceMs: noon, waiting: 0 };
  expect(found({ keptTurns: [turn] }, 9)).toEqual([]);
  const [stuck] = found({ keptTurns: [turn] });
  expect(stuck).toMatchObject({ type: 'turn.stuck', title: 'Turn db is stuck on db1', path: '#/nodes/db1' });
  expect(found({ keptTurns: [{ ...turn, waiting: 3 }] })[0]?.id).toBe(stuck?.id);
  expect(found({ keptTurns: [{ ...turn, sinceMs: noon + 1 }] })[0]?.id).not.toBe(stuck?.id);
});

test('an incident keeps the id of its start, gets new ids when it returns, and never quotes its cause', () => {
  const open = {
    sinceMs: noon - minuteMs,
    what: 'web1 failed',
    moment: 'at' as const,
    effect: 'hunter2',
    nodes: 1,
    said: ['hunter2'],
  };
  const over = { ...open, what: 'web1 and web2 failed', untilMs: noon };
  const [started] = found({ incidents: new Map([['abc', { times: [open] }]]) });
  const later = found({ incidents: new Map([['abc', { times: [open, over] }]]) });
  expect(later.map(({ type }) => type)).toEqual(['incident.started', 'incident.ended', 'incident.started']);
  expect(later[0]?.id).toBe(started?.id);
  expect(new Set(later.map(({ id }) => id)).size).toBe(3);
  expect(JSON.stringify(later)).not.toContain('hunter2');
});
