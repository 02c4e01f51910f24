/**
 * The programs whose waits are measured. Workers write and read. Listeners only await or subscribe to the news that a publisher writes.
 * Commands connect, write once and exit. None has a timeout, so no request may fail.
 */
import { IdentityRefusedError } from '../../../src/client/index.ts';
import { agentOfProgram, hold, pause, type Program, type ProgramWorld } from '../programs.ts';
import { largeTransferMs, type Bounds } from './bounds.ts';
import { describeState, libraryUser, programNumbers, relayUser, startClient, type User } from './users.ts';

export const servedInTime = 'served in time';

/** Shorter than the default, so that a session that is not taken back expires within the run. */
export const shortGraceMs = 25_000;
const defaultGraceMs = 60_000;
const workPauseMs = 1200;
const newsPauseMs = 4000;
const commandPauseMs = 2500;
const crowdResetAfterMs = 6000;

interface Listener {
  readonly user: User;
  readonly how: 'await' | 'subscription';
  readonly heard: Set<string>;
  /** For each key that is published and not heard yet: the function that ends its wait. */
  readonly missing: Map<string, () => void>;
}

const describeUser = ({ name, client }: User): string => `${name} (${describeState(client().state)})`;

export class Witnesses {
  /** All but the commands. */
  readonly users: User[] = [];
  readonly #world: ProgramWorld;
  readonly #bounds: Bounds;
  readonly #listeners: Listener[] = [];
  readonly #publisher: Program;

  constructor(world: ProgramWorld, bounds: Bounds) {
    this.#world = world;
    this.#bounds = bounds;
    this.#publisher = startClient(world, 'publisher', programNumbers.worker);
    this.#hold(this.#start());
  }

  #hold(work: Promise<unknown>): void {
    hold(this.#world, 'no request fails', work);
  }

  #has(kind: 'all_disks_slow' | 'refuses_agents'): boolean {
    return this.#world.plan.liveness?.faults.some((fault) => fault.kind === kind) === true;
  }

  get graceMs(): number {
    return this.#has('all_disks_slow') ? defaultGraceMs : shortGraceMs;
  }

  async #start(): Promise<void> {
    const world = this.#world;
    const sessionGraceMs = this.graceMs;
    const clients = (role: 'worker' | 'listener', length: number): User[] =>
      Array.from({ length }, (_, at) =>
        libraryUser(startClient(world, `${role} ${at + 1}`, programNumbers[role], { sessionGraceMs })),
      );
    const workers = [
      ...clients('worker', 3),
      await relayUser(world, programNumbers.relays[0], sessionGraceMs),
    ];
    const listeners = clients('listener', 4);
    const idleRelay = await relayUser(world, programNumbers.relays[1], sessionGraceMs);
    const publisher = libraryUser(this.#publisher);
    this.users.push(...workers, ...listeners, idleRelay, publisher);
    for (const [at, user] of workers.entries()) this.#hold(this.#work(user, `work/${at}`));
    for (const [at, user] of [...listeners, idleRelay].entries())
      this.#hold(this.#listen(user, (at + world.plan.seed) % 2 === 0 ? 'await' : 'subscription'));
    this.#hold(this.#publish(publisher));
    for (let number = 1; ; number += 1) {
      await pause(world.time, world.time.world, commandPauseMs);
      this.#hold(this.#command(number));
    }
  }

  async #timed<Result>(user: User, what: string, request: Promise<Result>): Promise<Result> {
    const end = this.#bounds.begin('request', () => `a ${what} of ${describeUser(user)}`);
    this.#world.operations.add(`timed ${what}`);
    return request.finally(end);
  }

  async #work(user: User, key: string): Promise<void> {
    const { time, fail } = this.#world;
    const random = this.#world.random(key);
    for (let count = 1; ; count += 1) {
      await this.#timed(user, 'write', user.write(key, String(count)));
      await pause(time, user.life, random.between(0, workPauseMs));
      const found = Buffer.from((await this.#timed(user, 'read', user.read(key))) ?? []).toString();
      if (found !== String(count)) fail('reads', `${user.name} wrote "${count}" and read "${found}"`);
      await pause(time, user.life, random.between(0, workPauseMs));
    }
  }

  async #command(number: number): Promise<void> {
    const program = startClient(this.#world, `command ${number}`, programNumbers.command);
    const user = libraryUser(program);
    try {
      await this.#timed(user, 'first write', user.write('command', String(number)));
    } catch (error) {
      // A client that was never connected cannot tell a wrong backend from its own wrong settings.
      if (!(error instanceof IdentityRefusedError && this.#has('refuses_agents'))) throw error;
    }
    await program.client.close();
  }

  async #listen(user: User, how: Listener['how']): Promise<void> {
    const listener: Listener = { user, how, heard: new Set(), missing: new Map() };
    this.#listeners.push(listener);
    const hear = (key: string): void => {
      this.#world.operations.add(`news by ${how}`);
      listener.heard.add(key);
      listener.missing.get(key)?.();
    };
    if (how === 'subscription') {
      for await (const event of user.client().subscribe('news/*'))
        if (event.kind === 'future') hear(event.key);
      return;
    }
    for (let number = 1; ; number += 1) {
      await user.await(`news/${number}`);
      hear(`news/${number}`);
    }
  }

  async #publish(publisher: User): Promise<void> {
    for (let number = 1; ; number += 1) {
      const key = `news/${number}`;
      await this.#timed(publisher, 'write', publisher.write(key, 'news'));
      for (const { user, how, heard, missing } of this.#listeners) {
        const what = (): string => `for ${key}, the ${how} of ${describeUser(user)}`;
        if (!heard.has(key)) missing.set(key, this.#bounds.begin('news', what));
      }
      await pause(this.#world.time, publisher.life, newsPauseMs);
    }
  }

  addBehindNarrowLink(bytesPerSecond: number): void {
    const { network, fail } = this.#world;
    let connections = 0;
    const program = startClient(this.#world, 'slow user', programNumbers.load, {
      onStateChange: ({ kind }) => {
        if (kind === 'connected') connections += 1;
        if (connections > 1)
          fail('no storm of reconnects', 'a client has left its server because of a slow transfer');
      },
    });
    network.bytesPerSecond.set(program.agent, bytesPerSecond);
    const user = libraryUser(program);
    const value = 'x'.repeat((bytesPerSecond * largeTransferMs) / 1000);
    const written = this.#timed(user, 'large write', user.write('large', value));
    this.#hold(written.then(() => this.#timed(user, 'large read', user.read('large'))));
  }

  /** There is no TLS here, so the crowd costs the servers only its sessions. */
  addCrowd(clients: number): void {
    const { time, network, plan } = this.#world;
    const crowd = Array.from({ length: clients }, (_, at) =>
      libraryUser(startClient(this.#world, `crowd ${at}`, programNumbers.load)),
    );
    const writeAll = (): void => {
      for (const [at, user] of crowd.entries())
        this.#hold(this.#timed(user, 'write', user.write(`crowd/${at}`, String(time.nowMs))));
    };
    writeAll();
    time.after(crowdResetAfterMs, time.world, 'input', () => {
      network.reset((agent) => agent === agentOfProgram(plan, programNumbers.load));
      writeAll();
    });
  }

  /** Each user promises a value, and never delivers it. */
  promise(): void {
    for (const [at, user] of this.users.entries())
      this.#hold(this.#timed(user, 'promise', user.promise(`promised/${at}`)));
  }

  checkPromises(): void {
    const { client } = this.#publisher;
    for (const [at, { name }] of this.users.entries()) {
      const checked = client.get(`promised/${at}`).then((future) => {
        if (future?.state !== 'pending')
          this.#world.fail(
            'no living producer is lost',
            `the promise of ${name} is ${future?.state ?? 'absent'}`,
          );
      });
      this.#hold(this.#timed(libraryUser(this.#publisher), 'read', checked));
    }
  }
}
