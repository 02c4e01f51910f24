/** Ordinary runs of Puppet on a node. They sometimes take the turn that plans take too, and they repair a node that has kept it. */
import { takeTurn } from '../../../src/client/index.ts';
import { turnGrantedKey } from '../../../src/protocol/waiting/index.ts';
import { hold, pause, startProgram, surely, type ProgramWorld } from '../programs.ts';
import { turnName, turnPort } from '../turn-takers.ts';
import type { WorkChecks } from '../checks/work-checks.ts';

const meanPauseMs = 1500;
const meanRunMs = 300;

export class OrdinaryRuns {
  quiet = false;

  constructor(world: ProgramWorld, node: string, number: number, checks: WorkChecks) {
    hold(world, 'turns', this.#runAgainAndAgain(world, node, number, checks));
  }

  async #runAgainAndAgain(
    world: ProgramWorld,
    node: string,
    number: number,
    checks: WorkChecks,
  ): Promise<void> {
    const { time, trace } = world;
    const random = world.random(`fleet/${number}/runs`);
    const program = startProgram(world, node, number, { random, sessionGraceMs: 600_000 });
    const { life, client } = program;
    for (;;) {
      await pause(time, life, random.exponential(meanPauseMs));
      const kept =
        (await surely(time, life, () => client.get(turnGrantedKey(node, turnName))))?.state === 'resolved';
      if (!kept && (this.quiet || random.chance(0.8))) continue;
      const turn = await takeTurn({ node, turn: turnName, atMost: 1 }, turnPort(time, program));
      trace.say(`a run of ${node} has its turn${turn.isLeftOver ? ' from before' : ''}`);
      checks.inTurn(node, program, true);
      // Puppet's lock: the run finishes only after what a plan has left running.
      do await pause(time, life, random.exponential(meanRunMs));
      while (checks.isRunning(node));
      checks.inTurn(node, program, false);
      await turn.giveBack();
    }
  }
}
