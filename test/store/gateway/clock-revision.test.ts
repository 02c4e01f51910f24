import { expect, test } from 'vitest';
import { answerForLevel } from '../../../src/store/gateway/connection/client-levels.ts';

// Promise: mixed-versions
test('only clients of level 13 get the revision with the clock', () => {
  const answer = { kind: 'clock', clusterTimeMs: 5, revision: 7 } as const;
  expect(answerForLevel(answer, 13)).toEqual(answer);
  expect(answerForLevel(answer, 12)).toEqual({ kind: 'clock', clusterTimeMs: 5 });
});

test('only clients of level 14 get the floor of a restore', () => {
  const answer = { kind: 'clock', clusterTimeMs: 5, revision: 7, restoreFloor: 6 } as const;
  expect(answerForLevel(answer, 14)).toEqual(answer);
  expect(answerForLevel(answer, 13)).toEqual({ kind: 'clock', clusterTimeMs: 5, revision: 7 });
});

test('an older client can still save a snapshot while cluster time is wrong', () => {
  const numbers = {
    snapshot: 1,
    part: 0,
    checksum: 0,
    recordsTotal: 0,
    epoch: 1,
    revision: 7,
    index: 9,
    term: 2,
  };
  const part = { ...numbers, records: new Uint8Array(), last: true, clusterId: 'c' };
  const answer = { kind: 'snapshot_part', part: { ...part, timeAheadMs: -3_600_000 } } as const;
  expect(answerForLevel(answer, 14)).toEqual(answer);
  expect(answerForLevel(answer, 13)).toEqual({ kind: 'snapshot_part', part });
});
