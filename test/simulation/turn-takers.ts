/**
 * Nodes that restart the servers of one cluster, each in its turn, while they are killed now and then. Never more of them may be at it than
 * the strictest of them allows, from the moment when a node has its turn until it gives it back, also if it is dead in between. In the end
 * everybody gets a turn.
 */
import { takeTurn, type Turn, type TurnPort } from '../../src/client/index.ts';
import { accessOperatorOf, nameOf } from './agent-policies.ts';
import type { Plan } from './plan.ts';
import { pause, startProgram, surely, type Program, type ProgramWorld } from './programs.ts';
import { Random } from './random.ts';

const meanPauseMs = 300;
const meanWorkMs = 200;
/** Until a node is killed. */
const meanLifeMs = 3000;
const meanAwayMs = 1500;
/** The programs with lower numbers belong to the runs of plans. */
const firstNumber = 5;

/** Plans take it, too. */
export const turnName = 'galera';

export class TurnTakers {
  readonly #world: ProgramWorld;
  /** The nodes that have their turn, with the number of nodes that each of them allows. */
  readonly #having = new Map<string, number>();
  /** The nodes that have had no turn since the faults have ended. */
  readonly #awaited = new Set<string>();
  #quiet = false;

  constructor(world: ProgramWorld) {
    this.#world = world;
  }

  start(): void {
    const { turnNodes = 0 } = this.#world.plan;
    const random = this.#world.random('turns');
    const usual = random.whole(1, 2);
    for (let number = 0; number < turnNodes; number += 1)
      this.#startNode(firstNumber + number, random.chance(0.2) ? random.whole(1, 3) : usual, 1);
  }

  /** No node is killed any more. */
  rest(): void {
    this.#quiet = true;
    const { turnNodes = 0, agents } = this.#world.plan;
    for (let number = 0; number < turnNodes; number += 1)
      this.#awaited.add(nodeOf(agents.length, firstNumber + number));
  }

  get unrest(): string | undefined {
    const [node] = this.#awaited;
    if (node !== undefined) return `${node} has had no turn`;
    const [having] = this.#having.keys();
    return having === undefined ? undefined : `${having} has not given its turn back`;
  }

  #startNode(number: number, atMost: number, start: number): void {
    const { time, trace, network, plan, random: streams } = this.#world;
    const node = nodeOf(plan.agents.length, number);
    const random = streams(`turns/${number}/${start}`);
    const program = startProgram(this.#world, node, number, {
      random,
      sessionGraceMs: random.pick([1000, 60_000]),
    });
    this.#work({ ...program, random, node, atMost }).catch((error: unknown) => {
      this.#world.fail('turns', `${node} failed: ${error instanceof Error ? error.stack : String(error)}`);
    });
    time.after(Math.ceil(random.exponential(meanLifeMs)), time.world, 'input', () => {
      if (this.#quiet) return;
      trace.say(`${node} is killed`);
      program.life.alive = false;
      network.agentGone(program.agent, random.chance(0.3));
      const awayMs = Math.ceil(random.exponential(meanAwayMs));
      time.after(awayMs, time.world, 'input', () => this.#startNode(number, atMost, start + 1));
    });
  }

  /** A node begins in its turn. Judges whether too many have it. */
  begins(node: string, atMost: number): void {
    this.#having.set(node, atMost);
    const allowed = Math.min(...this.#having.values());
    if (this.#having.size > allowed)
      this.#world.fail(
        'turns',
        `${[...this.#having.keys()].join(', ')} have a turn that ${allowed} may have`,
      );
  }

  ends(node: string): void {
    this.#having.delete(node);
  }

  async #work({ life, client, random, node, atMost }: Taker): Promise<void> {
    const { time, trace, operations } = this.#world;
    while (!this.#quiet || this.#awaited.has(node)) {
      if (!this.#having.has(node)) await pause(time, life, random.exponential(meanPauseMs));
      const holder = Buffer.from(random.bytes(8)).toString('hex');
      const turn = await takeTurn({ node, turn: turnName, atMost, holder }, turnPort(time, { life, client }));
      this.#begin(node, atMost, turn);
      await pause(time, life, random.exponential(meanWorkMs));
      if (!this.#quiet && random.chance(0.2)) await turn.keep('chance');
      else {
        trace.say(`${node} gives its turn back`);
        this.ends(node);
        await turn.giveBack();
        this.#awaited.delete(node);
        operations.add('turn');
      }
    }
  }

  #begin(node: string, atMost: number, { isLeftOver }: Turn): void {
    this.#world.trace.say(`${node} has its turn${isLeftOver ? ' from before' : ''}`);
    if (this.#having.has(node) && !isLeftOver)
      this.#world.fail('turns', `${node} had its turn already, and was given another one`);
    this.begins(node, atMost);
  }
}

const turnPort = (
  time: ProgramWorld['time'],
  { life, client }: Pick<Program, 'life' | 'client'>,
): TurnPort => ({
  get: (key) => surely(time, life, () => client.get(key)),
  batch: (operations) => client.batch(operations),
  write: async (operation) => {
    const { results } = await client.batch([operation]);
    const [result] = results;
    if (result === undefined) throw new Error('a write without a result');
    return result;
  },
  settled: (key, leastGeneration, signal) =>
    client.await(key, { leastGeneration, ...(signal && { signal }) }),
  pause: (ms) => pause(time, life, ms),
});

interface Taker extends ReturnType<typeof startProgram> {
  readonly random: Random;
  readonly node: string;
  readonly atMost: number;
}

/** As `startProgram` numbers its programs. */
const nodeOf = (agents: number, number: number): string => nameOf(accessOperatorOf(agents) + 1 + number);

/** Draws nodes with turns for some of the simulated runs, among those where no policies take their rights away. */
export const withTurns = (drawn: Plan): Plan => {
  const random = new Random(drawn.seed, 'turns of nodes');
  const changesAccess = drawn.faults.some(({ kind }) =>
    ['apply_policies', 'revoke', 'restore'].includes(kind),
  );
  if (changesAccess || drawn.soleConnections === true || drawn.dependents !== undefined) return drawn;
  return random.chance(0.5) ? { ...drawn, turnNodes: random.whole(2, 4) } : drawn;
};
