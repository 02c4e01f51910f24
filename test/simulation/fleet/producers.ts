/**
 * Programs on a node that promise a value through a lifeline of the relay, and then publish it or die. Nobody may wait for ever for a value
 * whose program has died, and a value that the relay has accepted must arrive.
 */
import type { Change, FutureState } from '../../../src/protocol/index.ts';
import { hold, pause, type ProgramWorld } from '../programs.ts';
import type { Random } from '../random.ts';
import { request } from './local-requests.ts';
import type { FleetNode, LocalProgram } from './node.ts';

const check = 'promised values';
const meanPauseMs = 3000;
const meanWorkMs = 1000;
const retryMs = 500;

interface Promised {
  state?: FutureState;
  /** The relay has taken the value. */
  isAccepted?: true;
  /** The node's count of losses when it was promised. */
  readonly losses: number;
}

export class Producers {
  quiet = false;
  readonly #world: ProgramWorld;
  readonly #node: FleetNode;
  readonly #random: Random;
  readonly #promised = new Map<string, Promised>();

  constructor(world: ProgramWorld, node: FleetNode) {
    this.#world = world;
    this.#node = node;
    this.#random = world.random(`fleet/${node.name}/producers`);
    this.#startNext();
  }

  applied(change: Change): void {
    const promised = this.#promised.get(change.key);
    if (promised !== undefined && change.kind === 'future') promised.state = change.future.state;
  }

  /** The cluster was restored from a snapshot, which may lack any of them. */
  forget(): void {
    this.#promised.clear();
  }

  /** A lost session or state directory can cost a queued write. */
  get unrest(): string | undefined {
    for (const [key, { state, isAccepted, losses }] of this.#promised) {
      if (losses !== this.#node.losses) continue;
      if (state === 'pending') return `${key} is still pending`;
      if (isAccepted === true && state !== 'resolved')
        return `${key} was accepted, but is ${state ?? 'absent'}`;
    }
    return undefined;
  }

  #startNext(): void {
    const { time } = this.#world;
    time.after(Math.ceil(this.#random.exponential(meanPauseMs)), time.world, 'input', () => {
      const program = this.quiet ? undefined : this.#node.startProgram();
      if (program !== undefined) hold(this.#world, check, this.#produce(program).finally(program.exit));
      this.#startNext();
    });
  }

  async #produce({ id, life, exited }: LocalProgram): Promise<void> {
    const { time, operations } = this.#world;
    const node = this.#node;
    const key = `nodes/${node.name}/out/${id.pid}`;
    const relay = node.process;
    const opened = await request(relay, '/v1/lifeline', {}, exited);
    if (opened === undefined || 'error' in opened) return;
    const lifeline = String(opened.body['lifeline']);
    // The real relay asks the kernel who holds the connection.
    relay?.served?.leases.recordHolder(lifeline, id);
    const promised: Promised = { losses: node.losses };
    this.#promised.set(key, promised);
    await request(relay, '/v1/declare', { key, lifeline, wait: 'queued' }, exited);
    await pause(time, life, this.#random.exponential(meanWorkMs));
    if (this.#random.chance(0.4)) return operations.add('promise of a program that dies');
    for (;;) {
      const answer = await request(
        node.process,
        '/v1/resolve',
        { key, value: 'v', request_id: key, wait: 'queued' },
        exited,
      );
      if (answer !== undefined && 'status' in answer) break;
      if (answer?.error.retryable === false) return;
      await pause(time, life, retryMs);
    }
    promised.isAccepted = true;
    operations.add('promise kept');
  }
}
