import { describe, expect, test } from 'vitest';
import { SafetyViolation } from './index.ts';
import { SessionChecks } from './session-checks.ts';
import type { Command, CommandBody, CommandResult } from '../../../src/store/state/index.ts';

const session = 'a'.repeat(32);
const done: CommandResult = { kind: 'done' };

const by = (member: number, body: CommandBody): Command => ({
  origin: { member, incarnation: 1, request: 1 },
  ...body,
});

const open = (member: number, connection: number): Command =>
  by(member, { kind: 'session_open', session, principal: 'p', graceMs: 1000, resume: true, connection });

const detach = (member: number, connection: number): Command =>
  by(member, { kind: 'session_detach', session, connection });

const seen = (work: () => void): boolean => {
  try {
    work();
    return false;
  } catch (error) {
    if (error instanceof SafetyViolation) return true;
    throw error;
  }
};

/** A session that connection 5 opened at member 1. */
const opened = (): SessionChecks => {
  const checks = new SessionChecks();
  checks.applied(open(1, 5), done);
  return checks;
};

describe('the checks of a session', () => {
  test('find one that stays attached after its connection has ended', () => {
    const checks = opened();
    expect(seen(() => checks.idle(1))).toBe(false);
    checks.left(1, session);
    expect(seen(() => checks.idle(2))).toBe(false);
    expect(seen(() => checks.idle(1))).toBe(true);
    checks.applied(detach(1, 5), done);
    expect(seen(() => checks.idle(1))).toBe(false);
  });

  test('end when it moves to another server, or its server is lost or leaves', () => {
    const others: readonly Command[] = [
      open(2, 7),
      by(2, { kind: 'session_close', session, principal: 'p' }),
      by(2, { kind: 'server_lost', member: 1, incarnation: 1 }),
      by(1, { kind: 'server_started', member: 1, incarnation: 2, diskId: new Uint8Array(16) }),
      by(2, { kind: 'member_remove', member: 1 }),
    ];
    for (const other of others) {
      const checks = opened();
      checks.left(1, session);
      checks.applied(other, done);
      expect(seen(() => checks.idle(1))).toBe(false);
    }
  });
});

describe('the checks of the order of writes', () => {
  const write = (sequence: number, member = 1) =>
    ({
      origin: { member, incarnation: 1, request: 1 },
      kind: 'write',
      session,
      principal: 'agents:one',
      sequence,
      answeredBelow: 1,
      operations: [],
    }) as const;

  test('find a write that takes effect after a later one of its session, unless it had been put off', () => {
    const checks = new SessionChecks();
    checks.executed(write(1));
    checks.putOff(write(2));
    checks.executed(write(4));
    checks.executed(write(2));
    expect(() => checks.executed(write(3))).toThrow('took effect after write 4');
  });

  test('accept a cancelled write that comes late through the server that the agent has left', () => {
    const checks = new SessionChecks();
    checks.executed(write(1, 1));
    checks.executed(write(3, 2));
    checks.executed(write(2, 1));
    // Sent again after later ones, so it was not cancelled.
    expect(() => checks.repeated(write(2, 2))).toThrow('took effect after write 3');
  });
});
