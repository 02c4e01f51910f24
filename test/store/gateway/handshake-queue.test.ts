import { describe, expect, test } from 'vitest';
import { HandshakeQueue } from '../../../src/store/gateway/sockets/handshake-queue.ts';
import { currentClient, earlierClient } from './storm-clients.ts';
import { runStorm } from './storm-model.ts';

class Bench {
  readonly begun: number[] = [];
  readonly backlogs: number[] = [];
  readonly refused: string[] = [];
  readonly queue: HandshakeQueue<number>;
  readonly due: (() => void)[] = [];
  readonly keptWaiting: number[] = [];
  nowMs = 0;

  constructor(placesMax = 100) {
    this.queue = new HandshakeQueue({
      placesMax,
      waitMs: 5_000,
      backlog: { lengthMax: 128, resize: (length) => this.backlogs.push(length) },
      nowMs: () => this.nowMs,
      nextIteration: (callback) => this.due.push(callback),
      begin: (socket, isFromLongLine) => {
        this.begun.push(socket);
        if (isFromLongLine) this.keptWaiting.push(socket);
      },
      refuse: (socket, reason) => this.refused.push(`${socket} ${reason}`),
    });
  }

  enter(...sockets: number[]): void {
    for (const socket of sockets) this.queue.enter(socket, `host${socket}`);
  }

  iterate(count = 1): void {
    for (let done = 0; done < count; done += 1) for (const callback of this.due.splice(0)) callback();
  }
}

describe('the queue for handshakes', () => {
  test('serves a short burst in order, one in each iteration, and then rests', () => {
    const bench = new Bench();
    bench.enter(1, 2, 3);
    bench.iterate(3);
    expect(bench.begun).toEqual([1, 2]);
    bench.iterate();
    expect(bench).toMatchObject({ begun: [1, 2, 3], due: [], keptWaiting: [] });
  });

  test('waits one iteration for the news that a client has left', () => {
    const bench = new Bench();
    bench.enter(1, 2);
    bench.iterate();
    bench.queue.leave(1);
    bench.iterate(3);
    expect(bench.begun).toEqual([2]);
  });

  test('serves the newest first once it is long, and reports that with each socket', () => {
    const bench = new Bench();
    bench.enter(1, 2, 3);
    bench.nowMs = 1_001;
    bench.iterate(3);
    expect(bench).toMatchObject({ begun: [3, 2], keptWaiting: [3, 2] });
  });

  test("is not long for others because of one address's sockets", () => {
    const bench = new Bench();
    for (let socket = 1; socket <= 20; socket += 1) bench.queue.enter(socket, 'crowd');
    bench.iterate(9);
    bench.nowMs = 2_000;
    bench.enter(100);
    bench.iterate(3);
    expect(bench.begun).toContain(100);
    expect(bench.keptWaiting).toEqual([20, 19]);
  });

  test('refuses a socket that has waited too long', () => {
    const bench = new Bench();
    bench.enter(1);
    bench.nowMs = 1;
    bench.enter(2);
    bench.nowMs = 5_001;
    bench.iterate(2);
    expect(bench).toMatchObject({ begun: [2], refused: ['1 late'] });
  });

  test('refuses the oldest socket when it is full', () => {
    const bench = new Bench(2);
    bench.enter(1, 2, 3);
    expect(bench).toMatchObject({ refused: ['1 full'] });
  });

  test('serves an address with many sockets last, and refuses it first', () => {
    const bench = new Bench(20);
    for (let socket = 1; socket <= 20; socket += 1) bench.queue.enter(socket, 'crowd');
    bench.enter(100);
    bench.iterate(11);
    expect(bench).toMatchObject({ begun: [1, 2, 3, 4, 5, 6, 7, 8, 100, 10], refused: ['9 full'] });
  });

  test("shrinks the kernel's backlog to a second of accepting, until iterations are fast again", () => {
    const bench = new Bench();
    const iterate = (count: number, everyMs: number, acceptsEvery: number): readonly number[] => {
      for (let done = 0; done < count; done += 1) {
        bench.nowMs += everyMs;
        if (done % acceptsEvery === 0) bench.queue.accepted();
        bench.iterate();
      }
      return bench.backlogs.splice(0);
    };
    expect(iterate(401, 5, 1)).toEqual([]);
    expect(iterate(30, 100, 1)).toEqual([10, 10, 10]);
    expect(iterate(30, 100, 2)).toEqual([]);
    expect(iterate(30, 1, 2)).toEqual([20, 40, 80, 128]);
  });

  test('lets accepting go first, but a flood of sockets takes only a fifth of the time', () => {
    const bench = new Bench();
    const flood = (untilMs: number): number => {
      for (; bench.nowMs < untilMs; bench.nowMs += 10) {
        bench.queue.accepted();
        bench.enter(bench.nowMs);
        bench.iterate();
      }
      return bench.begun.splice(0).length;
    };
    expect(flood(1_000)).toBe(0);
    flood(2_000);
    expect(flood(12_000)).toBe(800);
  });
});

describe.each([
  { of: 'earlier agents', startClient: earlierClient, addressOf: String },
  { of: 'current agents', startClient: currentClient, addressOf: String },
  { of: 'current agents with one address', startClient: currentClient, addressOf: () => 'balancer' },
])('a storm of $of', ({ startClient, addressOf }) => {
  test.each([
    { agents: 300, slowness: 1, timeoutMs: 10_000 },
    { agents: 1_000, slowness: 1, timeoutMs: 10_000 },
    { agents: 5_000, slowness: 1, timeoutMs: 10_000 },
    { agents: 100, slowness: 50, timeoutMs: 10_000 },
    { agents: 600, slowness: 25, timeoutMs: 10_000 },
  ])('is served at 70% of the capacity: %j', (storm) => {
    const result = runStorm({ ...storm, addressOf, startClient });
    expect(result.efficiency).toBeGreaterThan(0.7);
    expect(result.handshakes).toBeLessThan(1.05 * storm.agents);
    expect(result.iterationMsMax).toBeLessThan(1_000);
  });

  // With a backlog of fixed length, 3% of the capacity remains.
  test('does not collapse while a flood makes each iteration slow', () => {
    const storm = { agents: 500, slowness: 1, otherWorkMs: 100, timeoutMs: 10_000 };
    expect(runStorm({ ...storm, addressOf, startClient }).efficiency).toBeGreaterThan(0.5);
  });

  // These clients never see a refusal, and their ordinary backoff leaves the gateway idle towards the end.
  test('wastes no handshakes on clients whose timeout is shorter than the queue', () => {
    const result = runStorm({ agents: 1_000, slowness: 1, timeoutMs: 3_000, addressOf, startClient });
    expect(result.handshakes).toBeGreaterThanOrEqual(1_000);
    expect(result.handshakes).toBeLessThan(1_050);
  });
});
