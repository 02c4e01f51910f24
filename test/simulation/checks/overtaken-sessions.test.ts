import { expect, test } from 'vitest';
import { OvertakenSessions } from './overtaken-sessions.ts';

const session = 'a'.repeat(32);
const origin = { member: 1, incarnation: 1, request: 1 };

test.each([
  ['after a jump of cluster time', { atMs: 1200, clusterMs: 9000, simulatedMs: 300 }, true],
  ['after its whole grace period', { atMs: 1200, clusterMs: 1200, simulatedMs: 1200 }, false],
  ['with too short a grace period', { atMs: 300, clusterMs: 9000, simulatedMs: 300 }, false],
  ['before it is due', { atMs: 1200, clusterMs: 300, simulatedMs: 300 }, false],
])('a session that expires %s', (_, { atMs, clusterMs, simulatedMs }, isOvertaken) => {
  const sessions = new OvertakenSessions();
  const opening = { session, principal: 'p', graceMs: 1000, resume: false, connection: 1 };
  sessions.applied({ origin, kind: 'session_open', ...opening }, 100, 100);
  const due = { futures: [], sessions: [{ session, atMs }] };
  sessions.applied({ origin, kind: 'expire', ...due }, clusterMs, simulatedMs);
  expect(sessions.has(session)).toBe(isOvertaken);
});
