import { afterEach, describe, expect, test } from 'vitest';
import { RedirectRounds } from '../../../src/store/gateway/balancing/redirect-rounds.ts';
import { startGateway } from './harness.ts';
import type { Rig, TestAgent } from './harness.ts';

describe('agents are asked to leave', () => {
  /** The seconds in which rounds happen, if each finds this many agents. */
  const roundsWithin = (seconds: number, agents: number): number[] => {
    const rounds = new RedirectRounds();
    return Array.from({ length: seconds }, (_, second) => second).filter(
      (second) => rounds.isDue(second * 1000) && rounds.start(second * 1000, agents) > 0,
    );
  };

  test('each second while few arrive, and rarely if crowds keep arriving because no server can serve', () => {
    expect(roundsWithin(4, 5)).toEqual([0, 1, 2, 3]);
    expect(roundsWithin(30, 200)).toEqual([0, 1, 11, 21]);
    expect(roundsWithin(130, 5000)).toEqual([0, 1, 61, 121]);
  });

  test('over a longer time if there are more of them, because of their handshakes', () => {
    expect(new RedirectRounds().start(0, 1)).toBeLessThan(1000);
    expect(new RedirectRounds().start(0, 20_000)).toBeGreaterThan(2 * 20_000 * 2.7);
  });
});

describe('a gateway whose server cannot serve', () => {
  let rig: Rig;
  afterEach(() => rig.close());

  const asked = (agent: TestAgent, times: number) =>
    agent.until((frames) => frames.filter(({ goaway }) => goaway !== undefined).length === times);
  const rounds = (): unknown[] =>
    rig.log.lines
      .filter(({ message }) => message === 'redirecting agents to other servers')
      .map(({ fields }) => fields);

  test('asks each agent to leave once, new ones in the next round, and closes none', async () => {
    rig = await startGateway();
    const early = await rig.greeted();
    rig.port.redirect('cannot reach the leader');
    await asked(early, 1);
    expect(early.frames.at(-1)?.goaway).toEqual({
      graceMs: 510,
      reason: 'the server cannot reach the leader: connect to another one',
    });
    rig.clock.advance(5000);
    const late = await rig.greeted();
    rig.clock.advance(1000);
    await asked(late, 1);
    expect(rounds()).toMatchObject([{ agents: 1 }, { agents: 1 }]);
    expect(rig.gateway.connections).toBe(2);
  });

  test('asks nobody once it serves again, and everybody at its next stall', async () => {
    rig = await startGateway();
    const stayer = await rig.greeted();
    rig.port.redirect('cannot reach the leader');
    rig.port.redirect();
    await rig.greeted();
    rig.clock.advance(5000);
    expect(rounds()).toHaveLength(1);
    rig.port.redirect('cannot reach the leader');
    await asked(stayer, 2);
    expect(rounds()).toMatchObject([{ agents: 1 }, { agents: 2 }]);
  });
});
