import { describe, expect, test } from 'vitest';
import { normalizedCause, type NodeFacts } from '../../../src/orchestration/waits/index.ts';
import { applying, nowMs, runOf, stateOf } from './support/facts.ts';

const minute = 60_000;
const hour = 60 * minute;
const nodeRecord = { writtenAtMs: nowMs - 9 * hour, sessionGraceMs: 2 * minute };
const changed = runOf('changed', nowMs - 5 * hour);
const ago = (ms: number): number => nowMs - ms;

describe('A node has one state', () => {
  test.each<[string, Partial<NodeFacts>, object]>([
    [
      'connected, with its last run',
      { nodeRecord, connection: { state: 'pending', changedAtMs: ago(9 * hour) }, runs: [changed] },
      { connection: { kind: 'connected' }, status: 'changed', sinceMs: ago(5 * hour) },
    ],
    [
      'away since its connection was lost, whatever its last run was',
      {
        nodeRecord,
        connection: { state: 'pending', changedAtMs: 0, producerGoneSinceMs: ago(minute) },
        runs: [changed],
      },
      { status: 'away', sinceMs: ago(minute), lastSeenMs: ago(minute), detail: 'last Puppet run: changed' },
    ],
    [
      'away since then also when its session has ended',
      { nodeRecord, connection: { state: 'rejected', changedAtMs: ago(3 * hour) }, runs: [applying] },
      { status: 'away', sinceMs: ago(3 * hour + 2 * minute) },
    ],
    [
      'unknown if its connection is hidden, with what it has done last',
      { nodeRecord, runs: [changed] },
      { connection: { kind: 'unknown' }, status: 'changed', lastSeenMs: ago(5 * hour) },
    ],
    [
      'away if its connection is hidden, and a run tells it',
      { nodeRecord, runs: [applying], heard: { kind: 'away', sinceMs: ago(minute) } },
      { status: 'away', sinceMs: ago(minute) },
    ],
    [
      'away without a relay, if PuppetDB has had no report for hours',
      { nodeRecord: { writtenAtMs: ago(0), ownSchedule: { lastReportMs: ago(3 * hour) } } },
      { status: 'away', sinceMs: ago(3 * hour) },
    ],
    [
      'unknown without a relay, while its reports come',
      { nodeRecord: { writtenAtMs: ago(0), ownSchedule: { lastReportMs: ago(hour) } } },
      { connection: { kind: 'unknown' }, status: 'no run', lastSeenMs: ago(hour) },
    ],
  ])('%s', (_, facts, state) => {
    expect(stateOf(facts)).toMatchObject(state);
  });

  test('a node without a run has no run time', () => {
    expect(stateOf({ nodeRecord })).not.toHaveProperty('sinceMs');
  });
});

describe('Failures with one cause are the same, whatever differs from node to node', () => {
  test.each([
    [
      'the name of the node',
      'Exec[db1.example.com] failed on db1: no space',
      'Exec[db2.example.com] failed on db2: no space',
    ],
    ['a time', 'no answer until 2026-12-22T02:41:07.123Z', 'no answer until 2026-12-22T02:41:09Z'],
    ['a duration', 'it took 12.3 seconds', 'it took 9 seconds'],
    [
      'a temporary file',
      'cannot read /tmp/puppet20261222-4711-1x2y3z',
      'cannot read /tmp/puppet20261222-99-q',
    ],
    ['an address', 'connect ECONNREFUSED 10.0.0.7:5432', 'connect ECONNREFUSED 10.0.0.12:5432'],
    ['a process', 'process 4711 was killed', 'process 12 was killed'],
  ])('%s', (_, one, other) => {
    expect(normalizedCause(one, 'db1.example.com')).toBe(normalizedCause(other, 'db2.example.com'));
  });

  test.each([
    ['returned 1 instead of 0', 'returned 2 instead of 0'],
    ['port 80 is in use', 'port 443 is in use'],
    ['db10 has failed', 'db11 has failed'],
  ])('but not %s and %s', (one, other) => {
    expect(normalizedCause(one, 'db1')).not.toBe(normalizedCause(other, 'db1'));
  });
});
