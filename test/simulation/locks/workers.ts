/** Programs that register themselves and compete for one lock, and the rules for what they see. */
import { FuturestoreError, type Client, type Lock } from '../../../src/client/index.ts';
import { textOf } from '../machine.ts';
import { hold, pause, startProgram, type Program } from '../programs.ts';
import type { Random } from '../random.ts';
import type { World } from '../world.ts';
import { linkBytesPerSecond, writeInBulk } from './bulk.ts';
import type { LocksPlan } from './plan.ts';

const key = 'locks/job';

export interface Worker extends Program {
  readonly number: number;
  /** Undefined once the program has ended. */
  address: string | undefined;
}

interface Tenure {
  readonly worker: Worker;
  readonly lock: Lock;
  /** Kept from the start, as work would do, so that only the lock's own timer can abort it. */
  readonly signal: AbortSignal;
  isExcused: boolean;
}

export class Workers {
  readonly all: Worker[] = [];
  /** How often the lock was won, and lost other than by a release. */
  wins = 0;
  losses = 0;
  /** While set, holders keep the lock for as long as they can. */
  areClinging = false;
  readonly #world: World;
  readonly #ttlMs: number;
  readonly #areHoldersBusy: boolean;
  readonly #random: Random;
  /** For the callers' options. */
  readonly #styles: Random;
  #tenures: Tenure[] = [];
  #generation = 0;

  constructor(world: World, { ttlMs, areHoldersBusy }: LocksPlan) {
    this.#world = world;
    this.#areHoldersBusy = areHoldersBusy;
    this.#styles = world.programs.random('locks/styles');
    this.#ttlMs = ttlMs;
    this.#random = world.programs.random('locks/workers');
  }

  get holder(): Worker | undefined {
    return this.#tenures.find(isUnaborted)?.worker;
  }

  /** The locks of this moment may overlap with later ones. Their fencing numbers must still be lower. */
  excuseHolders(): void {
    for (const tenure of this.#tenures) tenure.isExcused = true;
  }

  narrowLink({ agent }: Worker): void {
    this.#world.agentNetwork.bytesPerSecond.set(agent, linkBytesPerSecond);
  }

  /** Programs with one `number` share a certificate. Each has two callers, which share its client. */
  start(number: number): void {
    const { programs } = this.#world;
    const name = `worker${this.all.length + 1}`;
    const sessionGraceMs = this.#random.pick([2000, 60_000]);
    const program = startProgram(programs, name, number, { random: programs.random(name), sessionGraceMs });
    const worker = { ...program, number, address: `${name}:80` };
    this.all.push(worker);
    if (this.#areHoldersBusy) this.narrowLink(worker);
    const onError = (error: Error): void => this.#world.fail('registrations', textOf(error));
    const register = (value: string) =>
      program.client.register(`services/${name}`, value, { ttlMs: this.#ttlMs, onError });
    const values = this.#styles.chance(0.5) ? ['starting', worker.address] : [worker.address];
    const registered = Promise.all(values.map(register));
    for (const work of [registered, this.#compete(worker), this.#compete(worker)])
      hold(
        programs,
        'locks',
        work.catch((error: unknown) => ignoreIfEnded(worker, error)),
      );
  }

  async #compete(worker: Worker): Promise<void> {
    const sleep = (ms: number): Promise<void> => pause(this.#world.time, worker.life, ms);
    for (;;) {
      const lock = await this.#lock(worker.client);
      if (lock !== undefined) {
        const tenure = { worker, lock, signal: lock.signal, isExcused: false };
        this.#won(tenure);
        const work = (ms: number): Promise<void> =>
          this.#areHoldersBusy
            ? writeInBulk(this.#world, worker, `data/${lock.generation}`, ms, tenure.signal)
            : sleep(ms);
        await work(this.#random.whole(0, this.#ttlMs / 2));
        while (this.areClinging && !tenure.signal.aborted)
          await work(this.#areHoldersBusy ? this.#ttlMs : 100);
        await lock.release();
      }
      await sleep(this.#random.whole(0, 500));
    }
  }

  /** Some calls give up, so that their writes are left in flight. Some make one attempt, and some pass the same value. */
  async #lock(client: Client): Promise<Lock | undefined> {
    const waitMs = this.#random.chance(0.3) ? this.#random.pick([10, 30, 100, 3000]) : undefined;
    const timeoutMs = this.#styles.chance(0.2) ? 0 : waitMs;
    const value = this.#styles.chance(0.5) && { value: 'leader:80' };
    try {
      return await client.lock(key, {
        ttlMs: this.#ttlMs,
        ...value,
        ...(timeoutMs !== undefined && { timeoutMs }),
      });
    } catch (error) {
      const expected = [
        'TIMED_OUT',
        'UNAVAILABLE',
        ...(timeoutMs === 0 ? ['LOCK_HELD', 'OUTCOME_UNKNOWN'] : []),
      ];
      if (!(error instanceof FuturestoreError) || !expected.includes(error.code) || timeoutMs === undefined)
        throw error;
      this.#world.operations.add(error.code === 'LOCK_HELD' ? 'lock: held' : 'lock: timed out');
      return undefined;
    }
  }

  #won(tenure: Tenure): void {
    const world = this.#world;
    const { worker, lock, signal } = tenure;
    const what = `${worker.life.name} has won generation ${lock.generation}`;
    world.trace.say(what);
    world.operations.add('lock: won');
    this.wins += 1;
    this.#tenures = this.#tenures.filter(isUnaborted);
    for (const other of this.#tenures) {
      if (other.isExcused) world.happenings.add('locks overlap after a jump of time');
      else
        world.fail('one lock at a time', `${what}, but the lock of ${other.worker.life.name} is not aborted`);
    }
    if (lock.generation <= this.#generation) world.fail('fencing', `${what}, after ${this.#generation}`);
    this.#generation = lock.generation;
    this.#tenures.push(tenure);
    signal.addEventListener('abort', () => {
      const { code, message } = signal.reason as FuturestoreError;
      world.trace.say(`${worker.life.name}: ${message}`);
      world.operations.add(`lock: aborted with ${code}`);
      if (code !== 'CANCELLED') this.losses += 1;
    });
  }
}

/** A paused process runs no timers, but would read `lock.signal` before it acts again. */
const isUnaborted = ({ worker: { life }, lock, signal }: Tenure): boolean =>
  life.alive && !(life.stopped ? lock.signal : signal).aborted;

const ignoreIfEnded = ({ address }: Worker, error: unknown): void => {
  if (address !== undefined || (error as FuturestoreError).code !== 'CONNECTION_CLOSED') throw error;
};
