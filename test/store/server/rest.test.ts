import { describe, expect, test, vi } from 'vitest';
import { Ticks } from '../../../src/store/server/ticks.ts';
import { ServerCluster } from './support/server-cluster.ts';
import { VirtualTime } from './support/virtual-time.ts';

/** Whatever runs in a process, runs because of a timer, a message or a deferred callback. */
const countedRuns = (cluster: ServerCluster): { perSecond: (id: number, seconds: number) => number } => {
  const spy = vi.spyOn(cluster.time, 'takeUp');
  return {
    perSecond: (id, seconds) =>
      spy.mock.calls.filter(([clock]) => clock === cluster.clocks.get(id)).length / seconds,
  };
};

interface Loss {
  readonly seed: number;
  readonly afterMs: number;
  /** Its peers learn that the process has ended. Otherwise the leader only falls silent. */
  readonly isCrash: boolean;
}

/** When each follower was seen to campaign after the loss of its leader, in milliseconds since then. */
const campaigns = async ({ seed, afterMs, isCrash }: Loss, isBusy: boolean): Promise<readonly number[]> => {
  const begunMs = new Map<number, number>();
  let isLost = false;
  const cluster: ServerCluster = await ServerCluster.start({
    servers: 3,
    seed,
    onInfo: (id, { role }) => {
      if (isLost && role !== 'follower' && !begunMs.has(id)) begunMs.set(id, cluster.time.nowMs);
    },
  });
  await cluster.time.run(3000);
  const { followers } = cluster;
  const agents = followers.map((id) => cluster.agent(id));
  const run = async (durationMs: number): Promise<void> => {
    for (let passedMs = 0; passedMs < durationMs; passedMs += 5) {
      // This changes nothing, but the server has to look.
      if (isBusy)
        for (const { port, connection } of agents) port.notify([{ kind: 'delivered', connection, bytes: 0 }]);
      await cluster.time.run(5);
    }
  };
  await run(1000 + afterMs);
  isLost = true;
  const sinceMs = cluster.time.nowMs;
  const leader = await cluster.newLeader();
  if (isCrash) cluster.crash(leader);
  else cluster.network.isolate(leader, cluster.ids);
  await run(2500);
  return followers.map((id) => (begunMs.get(id) ?? Infinity) - sinceMs);
};

describe('a server at rest', () => {
  test('is woken by heartbeats, and hardly by anything else', async () => {
    const cluster = await ServerCluster.start({ servers: 3 });
    await cluster.time.run(3000);
    const runs = countedRuns(cluster);
    await cluster.time.run(20_000);
    // Ten heartbeats, which also serve for the ticks, the ticks' turns, and what two servers tell each second.
    for (const id of cluster.followers) expect(runs.perSecond(id, 20)).toBeLessThan(18);
    // Ten ticks with their turns, and what two servers tell and answer each second.
    expect(runs.perSecond(await cluster.newLeader(), 20)).toBeLessThan(28);
  });

  test('campaigns when it would do so without rest', async () => {
    for (const isCrash of [false, true]) {
      for (const afterMs of [0, 85, 310]) {
        const loss = { seed: afterMs + 1, afterMs, isCrash };
        const rested = await campaigns(loss, false);
        expect(Math.min(...rested)).toBeLessThan(isCrash ? 100 : 2100);
        expect(rested).toEqual(await campaigns(loss, true));
      }
    }
  });

  test('answers at once who waits', async () => {
    const cluster = await ServerCluster.start({ servers: 3 });
    await cluster.time.run(3000);
    const agent = cluster.agent(await cluster.newLeader());
    const askedMs = cluster.time.nowMs;
    const question = agent.send({ kind: 'waits', pattern: '**', after: '', limit: 10 });
    expect(await cluster.answer(agent, question)).toMatchObject({ kind: 'waits' });
    expect(cluster.time.nowMs - askedMs).toBeLessThan(100);
  });

  test('wakes up each second, however long the election timeout is, and never again when it has stopped', async () => {
    const time = new VirtualTime();
    const ticks = new Ticks({
      environment: time.environment({ wallOffsetMs: 0, stoppedUntilMs: 0 }),
      heartbeatIntervalMs: 100,
      electionTimeoutMs: 60_000,
      choosePace: () => 'following',
      tick: () => (wokenMs = time.nowMs),
    });
    let wokenMs = 0;
    ticks.start();
    for (let second = 0; second < 5; second += 1) {
      await time.run(1000);
      expect(time.nowMs - wokenMs).toBeLessThan(1000);
    }
    ticks.stop();
    const stoppedMs = time.nowMs;
    // By now the next tick is nearly due, so a heartbeat would bring it forward.
    await time.run(990);
    ticks.heardHeartbeat();
    ticks.wake();
    await time.run(5000);
    expect(wokenMs).toBeLessThanOrEqual(stoppedMs);
  });

  test('wakes up at the next tick if there is work, however long the heartbeat interval is', async () => {
    const time = new VirtualTime();
    const ticksAtMs: number[] = [];
    const counted: number[] = [];
    const ticks = new Ticks({
      environment: time.environment({ wallOffsetMs: 0, stoppedUntilMs: 0 }),
      heartbeatIntervalMs: 200,
      electionTimeoutMs: 1000,
      choosePace: () => 'leading',
      tick: (passed) => {
        ticksAtMs.push(time.nowMs);
        counted.push(passed);
      },
    });
    const startedMs = time.nowMs;
    ticks.start();
    await time.run(25 + 60);
    ticks.wake();
    ticks.wake();
    await time.run(300);
    ticks.stop();
    expect(ticksAtMs.map((atMs) => atMs - startedMs)).toEqual([25, 100, 300]);
    expect(counted).toEqual([1, 3, 8]);
  });

  test('does with a heartbeat what it would soon have to wake up for', async () => {
    const time = new VirtualTime();
    const heartbeatIntervalMs = 200;
    const ticksAtMs: number[] = [];
    let counted = 0;
    const ticks = new Ticks({
      environment: time.environment({ wallOffsetMs: 0, stoppedUntilMs: 0 }),
      heartbeatIntervalMs,
      electionTimeoutMs: 1000,
      choosePace: () => 'following',
      tick: (passed) => {
        ticksAtMs.push(time.nowMs);
        counted += passed;
      },
    });
    const startedMs = time.nowMs;
    ticks.start();
    for (let heartbeat = 0; heartbeat < 5; heartbeat += 1) {
      await time.run(heartbeatIntervalMs);
      ticks.heardHeartbeat();
    }
    // By itself, it wakes up after a tick and then each half election timeout.
    expect(ticksAtMs.map((atMs) => atMs - startedMs)).toEqual([25, 400, 800]);
    expect(counted).toBe(800 / 25);
    ticks.stop();
  });

  test('counts at most half an election timeout after its process was suspended', async () => {
    const time = new VirtualTime();
    const clock = { wallOffsetMs: 0, stoppedUntilMs: 0 };
    const counted: number[] = [];
    const ticks = new Ticks({
      environment: time.environment(clock),
      heartbeatIntervalMs: 100,
      electionTimeoutMs: 1000,
      choosePace: () => 'following',
      tick: (passed) => counted.push(passed),
    });
    ticks.start();
    await time.run(25 + 500);
    clock.stoppedUntilMs = time.nowMs + 5000;
    await time.run(5000);
    await time.run(500);
    expect(counted).toEqual([1, 20, 20, 20]);
    ticks.stop();
  });
});
