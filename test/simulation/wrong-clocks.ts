/**
 * A run in which all servers' clocks go wrong together: the machines are paused, are off for long, boot late or a year ahead, or have a
 * bad time source. It ends with the restore that sets cluster time right. The checks compare what clients see with simulated time.
 */
import assert from 'node:assert/strict';
import { saveSnapshot } from './fleet/restore.ts';
import type { Plan } from './plan.ts';
import { hold, pause, startProgram, surely, type Program } from './programs.ts';
import { Random } from './random.ts';
import { drawReadersPlan } from './readers/plan.ts';
import type { World } from './world.ts';

export type ClockTrouble =
  | 'pause'
  | 'long outage'
  | 'corrected while off'
  | 'late boots'
  | 'boot ahead'
  | 'source ahead'
  | 'source behind';

const check = 'wrong clocks';
const hourMs = 3_600_000;
const dayMs = 24 * hourMs;
const yearMs = 365 * dayMs;
const ttlMs = 40_000;
/** Long enough for the servers to compare their clocks. */
const settleMs = 4000;

/** One in ten seeds of the default mode ends with such a run. */
export const withClocksSequel = (plan: Plan): Plan =>
  plan.seed % 10 === 9 ? { ...plan, hasClocksSequel: true } : plan;

export const drawClocksPlan = (seed: number): Plan => {
  const { readers: _readers, ...cluster } = drawReadersPlan(seed);
  const middle = new Random(seed, 'clocks').shuffled(['pause', 'long outage', 'late boots'] as const);
  const endings = ['boot ahead', 'pause', 'source ahead', 'source behind'] as const;
  const last = endings[Math.floor(seed / 10) % endings.length] ?? 'pause';
  return { ...cluster, clockTroubles: ['corrected while off', ...middle, last] };
};

class ClockTroubles {
  readonly #world: World;
  readonly #random: Random;
  readonly #operator: Program;
  readonly #holder: Program;
  #claims = 0;
  /** The error of the time source, which is corrected between the snapshot and its restore. */
  #sourceErrorMs = 0;

  constructor(world: World) {
    this.#world = world;
    this.#random = world.programs.random('clocks');
    const start = (name: string, number: number): Program =>
      startProgram(world.programs, name, number, {
        random: world.programs.random(name),
        sessionGraceMs: 60_000,
      });
    // The number before the programs' is that of the operator who may change access.
    this.#operator = start('clocks/operator', -1);
    this.#holder = start('clocks/holder', 0);
  }

  async playAll(troubles: readonly ClockTrouble[]): Promise<void> {
    const world = this.#world;
    const { client, agent } = this.#operator;
    const untilMs = (await this.#surely(() => client.clock())) + yearMs / 2;
    await this.#surely(() =>
      client.revoke({ kind: 'principal', realm: 'agents', name: 'retired' }, { untilMs }),
    );
    for (const trouble of troubles) {
      world.trace.say(`FAULT ${trouble}`);
      world.faultCounts.add(`clocks: ${trouble}`);
      await this.#play(trouble);
    }
    await this.#expectRevocation(untilMs);
    await this.#claimAcross('a restore', async () => {
      const snapshot = await this.#surely(() => saveSnapshot(client));
      world.restore(snapshot, this.#clock.wallOffsetMs - this.#sourceErrorMs);
      world.agentNetwork.unblock(agent, 1);
    });
    await this.#stepClocks(-this.#sourceErrorMs);
    await this.#expectTimeOfDay('a restore');
    await this.#expectRevocation(untilMs);
  }

  async #expectRevocation(untilMs: number): Promise<void> {
    const { revocations } = await this.#surely(() => this.#operator.client.access());
    if (revocations[0]?.untilMs !== untilMs)
      this.#world.fail(check, 'a revocation has ended before its date');
  }

  async #play(trouble: ClockTrouble): Promise<void> {
    switch (trouble) {
      case 'pause':
        // A server that is down misses the pause.
        if (this.#random.chance(0.5))
          this.#random.pick(this.#world.machines).crash({ silent: false, keepSome: true });
        await this.#sleep(settleMs);
        await this.#stepClocks(this.#random.whole(2 * ttlMs, hourMs));
        return this.#claimAcross('a restart after a pause', () => this.#restartAll(0));
      case 'long outage': {
        const { key } = await this.#claim();
        await this.#restartAll(this.#random.whole(ttlMs, 100 * hourMs));
        if (await this.#isHeld(key)) this.#world.fail(check, 'a claim has outlasted a longer outage');
        return;
      }
      case 'corrected while off':
        await this.#stepClocks(yearMs);
        await this.#claimAcross('a correction of the clocks', () => this.#restartAll(-yearMs));
        return this.#expectTimeOfDay('a correction of the clocks');
      case 'late boots':
        return this.#bootLate(this.#random.whole(2 * ttlMs, 12 * hourMs));
      case 'source ahead':
      case 'source behind':
        // Cluster time catches up in this outage, so that only the clocks are wrong.
        await this.#restartAll(dayMs);
        await this.#claim();
        this.#sourceErrorMs = trouble === 'source ahead' ? dayMs : -dayMs;
        return this.#stepClocks(this.#sourceErrorMs);
      case 'boot ahead':
        await this.#restartAll(yearMs);
        await this.#claim();
        return this.#stepClocks(-yearMs);
      default:
        trouble satisfies never;
    }
  }

  /** On two mornings, the clocks are corrected only after the servers have started. */
  async #bootLate(lateMs: number): Promise<void> {
    for (let day = 1; day <= 2; day += 1) {
      await this.#restartAll(dayMs - lateMs);
      await this.#claimAcross('a late boot', () => this.#stepClocks(lateMs));
      await this.#expectTimeOfDay('a late boot', lateMs);
    }
  }

  /** A claim must last as long as its holder was told, and not much longer. */
  async #claimAcross(event: string, strike: () => Promise<void>): Promise<void> {
    const { time } = this.#world;
    const { key, endMs } = await this.#claim();
    await strike();
    while (await this.#isHeld(key)) {
      if (time.nowMs > endMs + settleMs) return this.#world.fail(check, `${event} has prolonged a claim`);
      await this.#sleep(1000);
    }
    // Across a restart, time is only as exact as the servers can compare their clocks.
    if (time.nowMs < endMs - 250)
      this.#world.fail(check, `${event} has ended a claim ${endMs - time.nowMs} ms early`);
  }

  async #claim(): Promise<{ readonly key: string; readonly endMs: number }> {
    const key = `primary/${(this.#claims += 1)}`;
    const claim = await this.#surely(() => this.#holder.client.claim(key, { ttlMs }));
    assert(claim.won && claim.validForMs !== undefined, 'the only claimant wins');
    return { key, endMs: this.#world.time.nowMs + claim.validForMs };
  }

  #isHeld(key: string): Promise<boolean> {
    return this.#surely(async () => (await this.#operator.client.get(key))?.state === 'resolved');
  }

  async #expectTimeOfDay(event: string, behindMs = 0): Promise<void> {
    const aheadMs = (await this.#surely(() => this.#operator.client.clock())) - this.#clock.wallMs();
    if (Math.abs(aheadMs + behindMs) > 1000)
      this.#world.fail(check, `cluster time is ${aheadMs} ms ahead after ${event}`);
  }

  async #restartAll(clockStepMs: number): Promise<void> {
    const { machines } = this.#world;
    for (const machine of machines) machine.crash({ silent: false, keepSome: false });
    await this.#stepClocks(clockStepMs);
    for (const machine of machines) machine.start();
  }

  #stepClocks(byMs: number): Promise<void> {
    for (const { clock } of this.#world.machines) clock.wallOffsetMs += byMs;
    return this.#sleep(settleMs);
  }

  get #clock(): World['machines'][number]['clock'] {
    return this.#random.pick(this.#world.machines).clock;
  }

  async #surely<Answer>(ask: () => Promise<Answer>): Promise<Answer> {
    const answer = await surely(this.#world.time, this.#operator.life, ask);
    assert(answer !== undefined, 'nobody else writes');
    return answer;
  }

  #sleep(ms: number): Promise<void> {
    return pause(this.#world.time, this.#operator.life, ms);
  }
}

export const runClockTroubles = (world: World, troubles: readonly ClockTrouble[]): void => {
  const run = { isDone: false };
  hold(
    world.programs,
    check,
    new ClockTroubles(world).playAll(troubles).then(() => (run.isDone = true)),
  );
  while (!run.isDone && world.runUntil(world.time.nowMs + 1000))
    if (world.time.nowMs > 900_000)
      world.fail('every request ends', 'the run with wrong clocks has not finished');
};
