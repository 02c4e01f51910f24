import { describe, expect, test } from 'vitest';
import type { Change, Future, Operation } from '../../../src/protocol/index.ts';
import { SafetyViolation } from './index.ts';
import { changesOfCommands, QuotaChecks } from './quota-checks.ts';
import type { Command, CommandResult } from '../../../src/store/state/index.ts';

type Write = Extract<Command, { readonly kind: 'write' }>;

const one = 'agents:one';
const other = 'agents:other';

const limits = {
  pending: 1,
  keys: 2,
  storedBytes: 10,
  subscriptions: 9,
  requestsInFlight: 9,
  requestsPerSecond: 9,
  connections: 9,
};

const origin = { member: 1, incarnation: 1, request: 1 };

const write = (principal: string, ...operations: Operation[]): Write => ({
  origin,
  kind: 'write',
  session: '1'.repeat(32),
  principal,
  sequence: 1,
  answeredBelow: 1,
  operations,
});

const declare = (key: string): Operation => ({
  kind: 'declare',
  key,
  preconditions: {},
  tied: false,
  renew: false,
});

const resolve = (key: string, value: string): Operation => ({
  kind: 'resolve',
  key,
  preconditions: {},
  value: Buffer.from(value),
  contentType: '',
  sensitive: false,
  supersede: false,
});

const now = (key: string, producer: string, revision: number, value?: string): Change => {
  const future: Future = {
    key,
    generation: 1,
    state: value === undefined ? 'pending' : 'resolved',
    revision,
    ...(value !== undefined && { value: Buffer.from(value) }),
    contentType: '',
    sensitive: false,
    producer,
    changedAtMs: 0,
  };
  return { kind: 'future', key, revision, future };
};

const written = (revision: number, unchanged = false): CommandResult => ({
  kind: 'written',
  result: { revision, results: [{ generation: 1, state: 'pending', revision, unchanged }] },
});

const quotaExceeded: CommandResult = { kind: 'failed', failure: { code: 'QUOTA_EXCEEDED', message: '' } };

/** The check that fails, or 'none'. */
const failing = (work: () => void): string => {
  try {
    work();
    return 'none';
  } catch (error) {
    if (error instanceof SafetyViolation) return error.check;
    throw error;
  }
};

/** The log has these changes, each by a write of this principal. */
const after = (...changes: readonly (readonly [by: string, change: Change])[]): QuotaChecks => {
  const checks = new QuotaChecks();
  const apply = { origin, kind: 'acl_apply', strictQuotas: true, document: Buffer.from('') } as const;
  const by = { realm: 'agents', name: 'one' };
  checks.applied(
    { ...apply, by: { principal: by, credential: by } },
    { kind: 'access', revision: 1, unchanged: false },
    [],
  );
  for (const [by, change] of changes) checks.applied(write(by), written(change.revision), [change]);
  return checks;
};

describe('the usage of a principal', () => {
  test('counts a key for the one who declared it, and its value for the one who wrote that', () => {
    const checks = after([one, now('k', one, 2)], [other, now('k', one, 3, 'four')]);
    expect(checks.usedBy(one)).toEqual({ pending: 0, keys: 1, storedBytes: 0 });
    expect(checks.usedBy(other)).toEqual({ pending: 0, keys: 0, storedBytes: 4 });
  });

  test('ends with the deletion of the key', () => {
    const checks = after(
      [one, now('k', one, 2, 'four')],
      [other, { kind: 'deleted', key: 'k', revision: 3 }],
    );
    expect(checks.usedBy(one)).toEqual({ pending: 0, keys: 0, storedBytes: 0 });
  });
});

describe('a write', () => {
  const has = { pending: 0, keys: 2, storedBytes: 4 };
  const full = (): QuotaChecks =>
    after([one, now('a', one, 2, 'four')], [one, now('b', one, 3, '')], [one, now('c', one, 4)]);

  test('must not take more than a quota, unless it settles what its own principal declared', () => {
    expect(failing(() => full().admitted(write(one), limits, has, false))).toBe('quotas');
    const checks = after([one, now('a', one, 2, 'more than ten bytes')]);
    expect(failing(() => checks.admitted(write(one), limits, has, false))).toBe('quotas');
    expect(failing(() => checks.admitted(write(one), limits, has, true))).toBe('none');
  });

  test('must not be refused while there is room for it', () => {
    const checks = after([one, now('a', one, 2, 'four')]);
    const refused = (...operations: Operation[]): string =>
      failing(() => checks.refused(write(one, ...operations), limits, operations.length - 1));
    expect(refused(resolve('b', 'sixsix'))).toBe('quotas');
    expect(refused(resolve('b', 'seven77'))).toBe('none');
    expect(refused(declare('b'))).toBe('quotas');
    expect(refused(declare('b'), declare('c'))).toBe('none');
  });

  test('that was refused must not have changed anything', () => {
    const changes = [now('a', one, 2)];
    const commands = [write(one, declare('a')), write(one, declare('b'))];
    expect(failing(() => changesOfCommands(commands, [quotaExceeded, written(1, true)], changes))).toBe(
      'a refused write does nothing',
    );
    const { ofEach } = changesOfCommands(commands, [quotaExceeded, written(2)], changes);
    expect(ofEach).toEqual([[], changes]);
  });
});
