import { afterEach, describe, expect, test } from 'vitest';
import { LeaderlessRedirect } from '../../../src/store/gateway/balancing/leaderless-redirect.ts';
import { startGateway } from './harness.ts';
import type { Rig, TestAgent } from './harness.ts';

describe('agents are asked to leave', () => {
  /** The seconds in which rounds happen, if there is no leader for this long. */
  const roundsWithin = (seconds: number, cutOff = false): number[] => {
    const redirect = new LeaderlessRedirect(5000);
    const rounds: number[] = [];
    for (let second = 1; second <= seconds; second += 1)
      if (redirect.startRoundIfDue(second * 1000, cutOff)) rounds.push(second);
    return rounds;
  };

  test('when there was no leader for long, then ever more rarely, at last once a minute', () => {
    expect(roundsWithin(4)).toEqual([]);
    expect(roundsWithin(300)).toEqual([5, 10, 20, 40, 80, 140, 200, 260]);
  });

  test('at once where the server is cut off, and then as rarely', () => {
    expect(roundsWithin(300, true)).toEqual([1, 10, 20, 40, 80, 140, 200, 260]);
    const redirect = new LeaderlessRedirect(5000);
    expect([500, 600].map((ms) => redirect.startRoundIfDue(ms, true))).toEqual([true, false]);
    expect([0, 500].map((ms) => redirect.startRoundIfDue(ms, ms > 0))).toEqual([false, true]);
    expect(redirect.graceMs(1, true)).toBeLessThan(1000);
  });

  test('as early as before if there was a leader in between', () => {
    const redirect = new LeaderlessRedirect(5000);
    expect([5000, 6000, 10_000].map((ms) => redirect.startRoundIfDue(ms, false))).toEqual([
      true,
      false,
      true,
    ]);
    expect([0, 4000, 5000].map((ms) => redirect.startRoundIfDue(ms, false))).toEqual([false, false, true]);
    expect([1000, 5000].map((ms) => redirect.startRoundIfDue(ms, false))).toEqual([false, true]);
  });

  test('only once after the process stood still for several rounds', () => {
    const redirect = new LeaderlessRedirect(5000);
    expect([100_000, 101_000, 139_000, 140_000].map((ms) => redirect.startRoundIfDue(ms, false))).toEqual([
      true,
      false,
      false,
      true,
    ]);
  });

  test('over a longer time if there are more of them, because of their handshakes', () => {
    const redirect = new LeaderlessRedirect(5000);
    expect(redirect.graceMs(1, false)).toBeLessThan(6000);
    expect(redirect.graceMs(20_000, false)).toBeGreaterThan(2 * 20_000 * 2.7);
  });
});

describe('a gateway without a leader', () => {
  let rig: Rig;
  afterEach(() => rig.close());

  const goaways = ({ frames }: TestAgent): unknown[] => frames.filter(({ goaway }) => goaway !== undefined);

  test('asks each agent to leave once, new ones in the next round, and closes none', async () => {
    rig = await startGateway();
    const early = await rig.greeted();
    rig.port.withoutLeader(3000);
    rig.clock.advance(1000);
    expect(rig.log.lines.filter(({ message }) => message === 'redirecting agents to other servers')).toEqual(
      [],
    );
    rig.clock.advance(1000);
    await early.until((frames) => frames.some(({ goaway }) => goaway !== undefined));
    expect(early.frames.at(-1)?.goaway).toEqual({
      graceMs: 5010,
      reason: 'the server has had no leader for 5 s: connect to another one',
    });
    const late = await rig.greeted();
    rig.clock.advance(5000);
    await late.until((frames) => frames.some(({ goaway }) => goaway !== undefined));
    expect([goaways(early).length, goaways(late).length]).toEqual([1, 1]);
    const told = rig.log.lines.filter(({ message }) => message === 'redirecting agents to other servers');
    expect(told.map(({ fields }) => fields)).toMatchObject([{ agents: 1 }, { agents: 1 }]);
    expect(rig.gateway.connections).toBe(2);
  });

  test('asks as soon as the server says that it is cut off', async () => {
    rig = await startGateway();
    const agent = await rig.greeted();
    rig.port.withoutLeader(500, true);
    await agent.until((frames) => frames.some(({ goaway }) => goaway !== undefined));
    expect(agent.frames.at(-1)?.goaway).toEqual({
      graceMs: 510,
      reason: 'the server cannot reach a majority of the servers: connect to another one',
    });
    rig.clock.advance(9000);
    expect(goaways(agent)).toHaveLength(1);
  });

  test('asks nobody once there is a leader again', async () => {
    rig = await startGateway();
    await rig.greeted();
    rig.port.withoutLeader(4000);
    rig.port.withoutLeader(0);
    rig.clock.advance(60_000);
    expect(rig.log.lines.filter(({ message }) => message === 'redirecting agents to other servers')).toEqual(
      [],
    );
  });
});
