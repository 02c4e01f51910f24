/** Runs programs against three simulated servers, in virtual time. */
import { expect } from 'vitest';
import { textOf, type Client } from '../../../src/client/index.ts';
import { agentRealm, documentOf, nameOf, withSnapshots } from '../../simulation/agent-policies.ts';
import { drawLocksPlan } from '../../simulation/locks/plan.ts';
import { inOwnTurn } from '../../simulation/microtasks.ts';
import { pause, startProgram, type Program } from '../../simulation/programs.ts';
import { World } from '../../simulation/world.ts';
import { watch } from './world.ts';

export const key = 'locks/job';
export const ttlMs = 10_000;
export const hourMs = 3_600_000;

class Stage {
  readonly world = new World({ ...drawLocksPlan(1), agentsLatencyMs: 1 });
  #count = 0;
  readonly admin = this.start(-1).client;

  /** Programs with one `number` share a certificate. */
  start(number: number): Program {
    const { programs } = this.world;
    const name = `program ${(this.#count += 1)}`;
    return startProgram(programs, name, number, { random: programs.random(name), sessionGraceMs: 60_000 });
  }

  sleep(ms: number): Promise<void> {
    return pause(this.world.time, this.world.time.world, ms);
  }

  cutOff({ agent }: Program): void {
    for (const { id } of this.world.machines) this.world.agentNetwork.block(agent, id);
  }

  deny(program: Program, verb?: string): Promise<void> {
    return this.restrict(program, verb === undefined ? [] : [{ deny: [verb], on: '**' }]);
  }

  /** Replaces the rules of an earlier call. */
  async restrict({ agent }: Program, rules: readonly object[]): Promise<void> {
    const { policies, bindings, realms } = withSnapshots(documentOf(0, []));
    const document = {
      realms,
      policies: { ...policies, denied: rules },
      bindings: [...bindings, { realm: agentRealm, principal: nameOf(agent), policies: ['denied'] }],
    };
    await this.admin.applyPolicies(Buffer.from(JSON.stringify(document)), { force: true });
  }
}

export const staged = (play: (stage: Stage) => Promise<void>) => async (): Promise<void> => {
  const { outcome, failure } = await inOwnTurn(() => {
    const stage = new Stage();
    const { world } = stage;
    world.begin();
    const played = watch(stage.admin.clock().then(() => play(stage)));
    while (
      played.state === 'pending' &&
      world.time.nowMs < 200_000 &&
      world.runUntil(world.time.nowMs + 100)
    );
    return { outcome: played, failure: world.failure };
  });
  if (outcome.error !== undefined) throw outcome.error as Error;
  expect(failure).toBeUndefined();
  expect(outcome.state).not.toBe('pending');
};

export const valueOf = async (client: Client): Promise<string | undefined> => {
  const future = await client.get(key);
  return future?.state === 'resolved' ? textOf(future) : undefined;
};
