import { describe, expect, test } from 'vitest';
import { AccessChecks, SafetyViolation, type Sending } from './index.ts';
import { orchestratorName } from '../../../src/protocol/events/index.ts';
import type { ReceivedServerFrame } from '../../../src/protocol/index.ts';
import type { PolicyDocument } from '../../../src/protocol/scopes/index.ts';
import type { Command, CommandBody, CommandResult } from '../../../src/store/state/index.ts';

const principal = { realm: 'agents', name: 'one' };
const by = { principal, credential: principal };

const command = (body: CommandBody): Command => ({
  origin: { member: 1, incarnation: 1, request: 1 },
  ...body,
});
const changed = (revision: number): CommandResult => ({ kind: 'access', revision, unchanged: false });

const document: PolicyDocument = {
  realms: { agents: {} },
  policies: { some: [{ allow: ['*'], on: 'k/1' }] },
  bindings: [{ realm: 'agents', policies: ['some'] }],
};

const apply = command({
  kind: 'acl_apply',
  by,
  document: Buffer.from(JSON.stringify(document)),
});
const revocation = { kind: 'principal', ...principal } as const;
const revoke = command({ kind: 'acl_revoke', by, revocation });
const restore = command({ kind: 'acl_restore', by, revocation });

const violationOf = (work: () => void): string | undefined => {
  try {
    work();
    return undefined;
  } catch (error) {
    if (error instanceof SafetyViolation) return error.check;
    throw error;
  }
};

const told = (toldRevision: number): Sending => ({ server: 'server 1', toldRevision, to: principal });

const push = (key: string, revision: number): ReceivedServerFrame => ({
  answers: [],
  pushes: [{ subscription: 1, revision, caughtUp: false, changes: [{ kind: 'deleted', key, revision }] }],
});

const someFuture = {
  generation: 1,
  state: 'pending',
  contentType: '',
  sensitive: false,
  producer: 'agents:one',
  changedAtMs: 0,
} as const;

const got = (key: string, revision: number): ReceivedServerFrame => ({
  answers: [{ id: 1, body: { kind: 'got', revision, future: { ...someFuture, key, revision } } }],
  pushes: [],
});

const write = (key: string): Extract<Command, { kind: 'write' }> => ({
  origin: { member: 1, incarnation: 1, request: 1 },
  kind: 'write',
  principal: 'agents:one',
  session: 'a'.repeat(32),
  sequence: 1,
  answeredBelow: 0,
  operations: [{ kind: 'delete', key, preconditions: {} }],
});

const written: CommandResult = { kind: 'written', result: { revision: 12, results: [] } };
const refused: CommandResult = { kind: 'failed', failure: { code: 'PERMISSION_DENIED', message: 'no' } };

/** The checks after policies were applied at revision 10. */
const restricted = (): AccessChecks => {
  const checks = new AccessChecks();
  checks.applied(apply, changed(10));
  return checks;
};

/** Then the principal is revoked at revision 20, and restored at 30. */
const revoked = (): AccessChecks => {
  const checks = restricted();
  checks.applied(revoke, changed(20));
  checks.applied(restore, changed(30));
  return checks;
};

describe('the checks find data that a server sends', () => {
  test('against the latest policies that its gateway was notified of', () => {
    const checks = restricted();
    expect(violationOf(() => checks.sent(told(10), push('k/2', 9)))).toBe('shown to whom it may be');
    expect(violationOf(() => checks.sent(told(10), push('k/1', 11)))).toBeUndefined();
    // This gateway has not been notified of the policies, and the change is older than they are.
    expect(violationOf(() => checks.sent(told(0), push('k/2', 9)))).toBeUndefined();
  });

  test('although policies from before that data forbid it, whatever the gateway was notified of', () => {
    const checks = restricted();
    expect(violationOf(() => checks.sent(told(0), push('k/2', 11)))).toBe('shown to whom it may be');
  });

  test('to a revoked principal, and a connection of it that stays open', () => {
    const checks = revoked();
    const nothing = { answers: [], pushes: [] };
    expect(violationOf(() => checks.sent(told(20), nothing))).toBe('the revoked are closed');
    expect(violationOf(() => checks.kept(told(20)))).toBe('the revoked are closed');
    expect(violationOf(() => checks.sent(told(30), push('k/1', 25)))).toBeUndefined();
    expect(violationOf(() => checks.sent(told(19), push('k/1', 25)))).toBe('shown to whom it may be');
  });
});

describe('the checks find data that wait in a socket and then leave', () => {
  test('to a revoked principal, or although the newest policies forbid them', () => {
    const checks = revoked();
    const nothing = { answers: [], pushes: [] };
    for (const shown of [push, got]) {
      expect(violationOf(() => checks.sent(told(0), shown('k/2', 9)))).toBeUndefined();
      expect(violationOf(() => checks.sent(told(10), shown('k/2', 9)))).toBe('shown to whom it may be');
      expect(violationOf(() => checks.sent(told(19), shown('k/1', 9)))).toBeUndefined();
      expect(violationOf(() => checks.sent(told(30), shown('k/1', 9)))).toBeUndefined();
    }
    expect(violationOf(() => checks.sent(told(19), nothing))).toBeUndefined();
    expect(violationOf(() => checks.sent(told(20), nothing))).toBe('the revoked are closed');
  });
});

describe('the checks find a write', () => {
  test('that was accepted or refused against the policies at its place in the log', () => {
    const checks = restricted();
    expect(violationOf(() => checks.judged(write('k/2'), written))).toBe('writes are allowed');
    expect(violationOf(() => checks.judged(write('k/2'), refused))).toBeUndefined();
    expect(violationOf(() => checks.judged(write('k/1'), refused))).toBe('writes are allowed');
    expect(violationOf(() => checks.judged(write('k/1'), written))).toBeUndefined();
  });

  const opened = (owner: string, actorRealm: string): Command => {
    const subject = { realm: actorRealm, name: 'one' };
    return command({
      kind: 'session_open',
      session: write('k/1').session,
      principal: owner,
      graceMs: 1000,
      resume: false,
      connection: 1,
      subject: { principal: subject, credential: subject },
    });
  };

  test('of the orchestrator, against the permissions of the principal for whom it last opened the session', () => {
    const checks = restricted();
    const verdict = (key: string): string | undefined =>
      violationOf(() => checks.judged({ ...write(key), principal: orchestratorName }, written));
    expect(verdict('k/1')).toBe('writes are allowed');
    checks.applied(opened(orchestratorName, 'agents'), { kind: 'done' });
    expect([verdict('k/1'), verdict('k/2')]).toEqual([undefined, 'writes are allowed']);
    checks.applied(opened(orchestratorName, 'strangers'), { kind: 'done' });
    expect(verdict('k/1')).toBe('writes are allowed');
  });

  test("of a client that has used another principal's permissions", () => {
    const checks = restricted();
    checks.applied(opened('strangers:one', 'agents'), { kind: 'done' });
    const stranger = { ...write('k/1'), principal: 'strangers:one' };
    expect(violationOf(() => checks.judged(stranger, written))).toBe('writes are allowed');
  });

  test('of a revoked principal', () => {
    const checks = restricted();
    checks.applied(revoke, changed(20));
    expect(violationOf(() => checks.judged(write('k/1'), written))).toBe('writes are allowed');
    checks.applied(restore, changed(30));
    expect(violationOf(() => checks.judged(write('k/1'), written))).toBeUndefined();
  });
});

test('the checks find a gateway that still uses old policies at the end', () => {
  const checks = revoked();
  expect(violationOf(() => checks.converged([told(30), told(35)]))).toBeUndefined();
  expect(violationOf(() => checks.converged([told(30), told(20)]))).toBe('same access');
});

test('the checks remember which principals were ever restricted or revoked', () => {
  const checks = new AccessChecks();
  expect(checks.wasRestricted(principal)).toBe(false);
  checks.applied(revoke, changed(20));
  checks.applied(restore, changed(30));
  expect(checks.wasRevoked(principal)).toBe(true);
  expect(checks.isRevoked(principal)).toBe(false);
  expect(checks.wasRestricted(principal)).toBe(true);
  expect(checks.isRestricted(principal)).toBe(false);
});
