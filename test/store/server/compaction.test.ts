import * as fc from 'fast-check';
import { describe, expect, onTestFinished, test, vi } from 'vitest';
import { Reclaimer } from '../../../src/store/disk/reclaimer.ts';
import { asLogIndex, asTerm, type RaftStatus } from '../../../src/store/raft/index.ts';
import { CompactionPolicy, heldBytesMin } from '../../../src/store/server/state/compaction.ts';
import { started, write } from './support/members.ts';

/** The policy adds this to the payload to estimate an entry's size. */
const overheadBytes = 128;
const KiB = 1024;
const MiB = 1024 * KiB;

const sizes = fc.array(fc.oneof(fc.nat(300), fc.nat(64 * KiB), fc.nat(512 * KiB)), {
  minLength: 50,
  maxLength: 400,
});

test('pitfall 42: the log is shortened automatically in steps of limited size, and keeps the configured number of bytes', async () => {
  await fc.assert(
    fc.property(fc.integer({ min: 4 * KiB, max: 8 * MiB }), sizes, (retainBytes, payloads) => {
      const policy = new CompactionPolicy(retainBytes);
      const lengths: number[] = [];
      let first = 1;
      const bytesBetween = (from: number, to: number): number =>
        lengths.slice(from - 1, to).reduce((sum, length) => sum + length + overheadBytes, 0);
      for (const [at, length] of payloads.entries()) {
        lengths.push(length);
        const index = at + 1;
        policy.applied({
          index: asLogIndex(index),
          term: asTerm(1),
          kind: 'commands',
          payload: new Uint8Array(length),
        });
        const place = policy.takeCutPoint();
        if (place !== undefined) {
          expect(place.index).toBeGreaterThanOrEqual(first);
          expect(place.index).toBeLessThan(index);
          // One cut removes a limited number of bytes, so that it takes only a few milliseconds.
          expect(bytesBetween(first, place.index)).toBeLessThanOrEqual(
            4 * MiB + 2 * (512 * KiB + overheadBytes),
          );
          first = place.index + 1;
          expect(bytesBetween(first, index)).toBeGreaterThanOrEqual(retainBytes);
        }
        // The log has an upper limit, so an operator never has to free space by hand.
        const most =
          retainBytes + Math.min(4 * MiB, retainBytes) + 2 * (512 * KiB + overheadBytes) + 256 * KiB;
        expect(bytesBetween(first, index)).toBeLessThanOrEqual(most);
      }
    }),
    { numRuns: 100 },
  );
});

describe('for the receiver of a snapshot at index 1, the log', () => {
  const payload = new Uint8Array(MiB - overheadBytes);
  const start = (snapshotBytes: number) => {
    const policy = new CompactionPolicy(MiB);
    const log = { base: 0, last: 0, longest: 0, largestCut: 0 };
    const cut = (): void => {
      const base = policy.takeCutPoint()?.index ?? log.base;
      log.largestCut = Math.max(log.largestCut, base - log.base);
      log.base = base;
      log.longest = Math.max(log.longest, log.last - base);
    };
    const append = (count: number): void => {
      for (let done = 0; done < count; done += 1) {
        log.last += 1;
        policy.applied({ index: asLogIndex(log.last), term: asTerm(1), kind: 'commands', payload });
        cut();
      }
    };
    const wait = (match: number | undefined, isReachable = true): void => {
      const status = { applied: log.last, progress: match === undefined ? [] : [{ id: 3, match }] };
      for (let tick = 0; tick < 1000; tick += 1) {
        policy.tick({ status: () => status as unknown as RaftStatus }, () => isReachable);
        cut();
      }
    };
    policy.hold(3, 1, snapshotBytes);
    return { log, append, wait };
  };

  test('is kept until the receiver has caught up, and then cut in small steps', () => {
    const { log, append, wait } = start(MiB);
    append(60);
    wait(0);
    expect(log.base).toBe(1);
    wait(30);
    expect(log.base).toBe(30);
    wait(60);
    expect(log.base).toBeGreaterThanOrEqual(58);
    expect(log.largestCut).toBeLessThanOrEqual(2);
  });

  test.each([
    ['is unreachable', 0, false],
    ['has another leader', undefined, true],
  ])('is not kept if the receiver %s', (_what, match, isReachable) => {
    const { log, append, wait } = start(MiB);
    append(60);
    wait(match, isReachable);
    expect(log.base).toBeGreaterThanOrEqual(58);
  });

  test.each([
    [MiB, heldBytesMin],
    [200 * MiB, 200 * MiB],
  ])('grows, for a snapshot of %d bytes, by at most %d', (snapshotBytes, boundBytes) => {
    const { log, append } = start(snapshotBytes);
    append(500);
    expect(log.longest - boundBytes / MiB).toBeOneOf([1, 2]);
  });
});

test('a returning server needs one snapshot, although more than the retained log is written during the transfer', async () => {
  const cluster = await started(3, { logRetainBytes: 8 * KiB });
  const leader = await cluster.newLeader();
  const [away] = cluster.followers as [number];
  cluster.crash(away);
  await write(cluster, leader, 50, KiB);
  cluster.network.snapshotPartMs = 3000;
  await cluster.start(away);
  for (let round = 0; round < 100; round += 1) {
    await write(cluster, leader, 1, 2 * KiB);
    await cluster.time.run(100);
  }
  expect(cluster.network.snapshotsSent).toBe(1);
  expect(cluster.server(away).stateDigest()).toBe(cluster.server(leader).stateDigest());
  expect(cluster.server(leader).inspect().raft.status().logBytes).toBeLessThan(20 * KiB);
});

test('the disk learns the size of the state, by which it bounds the data directory', async () => {
  const logCut = vi.spyOn(Reclaimer.prototype, 'logCut');
  onTestFinished(() => logCut.mockRestore());
  await write(await started(1, { logRetainBytes: 8 * KiB }), 1, 50, 10 * KiB);
  const stateBytes = logCut.mock.lastCall?.[1];
  expect(stateBytes).toBeGreaterThan(400 * KiB);
  expect(stateBytes).toBeLessThan(600 * KiB);
});
