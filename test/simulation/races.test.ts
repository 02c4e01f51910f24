/** Races that a seed once found. Each is played step by step, because a stored scenario misses its race as soon as any timing changes. */
import { assert, expect, test } from 'vitest';
import { closeCodes } from '../../src/protocol/index.ts';
import type { Agent } from './agent.ts';
import { accessOperatorOf } from './agent-policies.ts';
import type { Machine } from './machine.ts';
import { inOwnTurn } from './microtasks.ts';
import { benchPlan } from './scenario.ts';
import { World } from './world.ts';

/** Three servers, and one agent that may have only one connection. At first it can only reach `follower`, and does not run. */
class Stage {
  readonly lines: string[] = [];
  readonly world: World;
  readonly agent: Agent;
  readonly follower: Machine;

  constructor() {
    const servers = benchPlan.servers.slice(0, 3);
    const agents = benchPlan.agents.slice(0, 1).map((agent) => ({ ...agent, startMs: Infinity }));
    const world = new World(
      { ...benchPlan, servers, agents, soleConnections: true, logRetainBytes: 500 },
      (line) => void this.lines.push(line),
    );
    this.world = world;
    world.begin();
    this.runFor(5000);
    const [agent] = world.agents;
    const follower = world.machines.find(({ id }) => id !== world.leader);
    assert(agent !== undefined && follower !== undefined);
    this.agent = agent;
    this.follower = follower;
    world.agentNetwork.block(accessOperatorOf(1), follower.id);
    world.agentNetwork.reset(() => true);
    this.letAgentReach('the follower');
  }

  runFor(ms: number): void {
    this.world.runUntil(this.world.time.nowMs + ms);
    expect(this.world.failure).toBeUndefined();
  }

  until(holds: () => boolean): void {
    for (let step = 0; step < 600 && !holds(); step += 1) this.runFor(100);
    expect(holds()).toBe(true);
  }

  untilServed(): void {
    let isServed = false;
    this.agent.ask(() => (isServed = true));
    this.until(() => isServed);
  }

  untilClosedInDoubt(): void {
    this.until(() =>
      this.lines.some((line) => line.includes(`closed by the gateway with ${closeCodes.inDoubt}`)),
    );
  }

  letAgentReach(whom: 'the follower' | 'the others'): void {
    const { machines, agentNetwork } = this.world;
    for (const machine of machines) {
      if ((machine === this.follower) === (whom === 'the follower')) agentNetwork.unblock(1, machine.id);
      else agentNetwork.block(1, machine.id);
    }
  }

  isolateFollower(): void {
    const { machines, peers } = this.world;
    for (const { id } of machines.filter((machine) => machine !== this.follower)) {
      peers.block(id, this.follower.id);
      peers.block(this.follower.id, id);
    }
  }

  restartAgent(): void {
    this.agent.kill(/* silent */ true);
    this.agent.start();
    this.untilServed();
  }
}

const race = (name: string, play: (stage: Stage) => void): void =>
  test(name, () => inOwnTurn(() => play(new Stage())), 120_000);

race('a follower that lags shuts out no client whose revocation was lifted', (stage) => {
  const { world, agent } = stage;
  const change = (kind: 'revoke' | 'restore'): void => {
    world.accessOperator.begin({ kind, agent: agent.id });
    stage.until(() => world.accessOperator.idle);
    stage.runFor(500);
  };
  change('revoke');
  stage.isolateFollower();
  change('restore');
  agent.start();
  stage.untilClosedInDoubt();
  world.peers.unblockAll();
  stage.untilServed();
  expect(agent.timesToldRevoked).toBe(0);
});

race(
  'a session of its earlier process that reaches the log late does not replace a restarted agent',
  (stage) => {
    const { world, agent } = stage;
    stage.isolateFollower();
    agent.start();
    stage.until(() => agent.client?.state.kind === 'connected');
    stage.runFor(100);
    stage.letAgentReach('the others');
    stage.restartAgent();
    world.peers.unblockAll();
    stage.untilClosedInDoubt();
    stage.untilServed();
  },
);

race('a dead connection of its earlier process does not replace a restarted agent', (stage) => {
  const { world, agent, follower } = stage;
  agent.start();
  stage.untilServed();
  stage.isolateFollower();
  stage.letAgentReach('the others');
  stage.untilServed();
  stage.runFor(2000);
  // Only its present server notices the end of the process.
  world.agentNetwork.reset((number) => number === agent.id);
  stage.restartAgent();
  // The follower attaches its sessions again once it has installed a snapshot.
  stage.runFor(10_000);
  expect(follower.process?.gateway.connections).toBeGreaterThan(0);
  world.peers.unblockAll();
  stage.until(() => follower.installs > 0);
  stage.untilClosedInDoubt();
  stage.untilServed();
});
