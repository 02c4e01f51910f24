import { expect, test } from 'vitest';
import { FairQueue } from '../../../src/store/server/requests/fair-queue.ts';
import type { CommandBody } from '../../../src/store/state/index.ts';

const write = (principal: string, session: string): CommandBody => ({
  kind: 'write',
  principal,
  session,
  sequence: 1,
  answeredBelow: 1,
  operations: [],
});
const open = (principal: string, session: string): CommandBody => ({
  kind: 'session_open',
  principal,
  session,
  graceMs: 1000,
  resume: true,
  connection: 1,
});

/** The positions of the commands of member 2 that leave while the window is full, and of those that leave later. The first is large. */
const departures = (...bodies: readonly CommandBody[]): number[][] => {
  const queue = new FairQueue();
  for (const [request, body] of bodies.entries()) {
    const command = { origin: { member: 2, incarnation: 1, request }, ...body };
    queue.push({ command, encoded: new Uint8Array(request === 0 ? 100_000 : 10) });
  }
  return [0, Infinity].map((backlogBytes) => {
    const sent: number[] = [];
    queue.drain({ smallBytes: 1000, backlogBytes }, ({ command }) => sent.push(command.origin.request) > 0);
    return sent;
  });
};

test("a backlog delays its principal's writes, but neither its new sessions nor other principals", () => {
  expect(departures(write('web', 'a'), open('web', 'b'), write('web', 'b'), write('db', 'c'))).toEqual([
    [1, 3],
    [0, 2],
  ]);
});

// The orchestrator reopens its session before each write, for the user whose permissions apply to it.
test('no command overtakes a write of its session', () => {
  const detach = { kind: 'session_detach', session: 'a', connection: 1 } as const;
  expect(departures(write('web', 'a'), open('web', 'a'), write('web', 'a'), detach)).toEqual([
    [],
    [0, 1, 2, 3],
  ]);
});

test.each(['server_lost', 'server_started'] as const)(
  '%s follows the sessions that the server has opened',
  (kind) => {
    const about = (member: number): CommandBody => ({
      kind,
      member,
      incarnation: 1,
      diskId: new Uint8Array(16),
    });
    expect(departures(write('web', 'a'), open('web', 'a'), about(3), about(2))).toEqual([[2, 0, 1, 3], []]);
  },
);
