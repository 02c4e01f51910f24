/**
 * Programs on a node that take the turn of the plans through the relay, as runs of Puppet do. Some fail or die in it. The next one repairs a
 * node that has kept its turn. In scenarios with reboots, every program reboots its machine instead, and nothing repairs a node.
 */
import type { WorkChecks } from '../checks/work-checks.ts';
import { hold, pause, type ProgramWorld } from '../programs.ts';
import type { Random } from '../random.ts';
import { turnName } from '../turn-takers.ts';
import { request, type LocalAnswer } from './local-requests.ts';
import type { FleetNode, LocalProgram } from './node.ts';

const meanPauseMs = 2000;
const meanRunMs = 300;
const retryMs = 500;
/** A relay looks for a holder's descendants once a second. */
const noticedMs = 1200;
const atOnceMax = 2;

export class OrdinaryRuns {
  /** Programs only repair. */
  quiet = false;
  readonly #world: ProgramWorld;
  readonly #node: FleetNode;
  readonly #checks: WorkChecks;
  readonly #random: Random;
  readonly #children: Random;
  readonly #reboots: boolean;
  readonly #running = new Set<LocalProgram>();
  /** Those that have asked for the turn. */
  readonly #asking = new Set<LocalProgram>();

  constructor(world: ProgramWorld, node: FleetNode, checks: WorkChecks, reboots: boolean) {
    this.#reboots = reboots;
    this.#world = world;
    this.#node = node;
    this.#checks = checks;
    this.#random = world.random(`fleet/${node.name}/runs`);
    this.#children = world.random(`fleet/${node.name}/children`);
    this.#startNext();
  }

  get unrest(): string | undefined {
    const [program] = this.#asking;
    return program && `${program.life.name} is not done with its turn`;
  }

  #startNext(): void {
    const { time } = this.#world;
    time.after(Math.ceil(this.#random.exponential(meanPauseMs)), time.world, 'input', () => {
      this.#startNext();
      const program =
        this.#running.size < (this.#reboots ? 1 : atOnceMax) ? this.#node.startProgram() : undefined;
      if (program === undefined) return;
      this.#running.add(program);
      program.exited.addEventListener('abort', () => {
        this.#running.delete(program);
        this.#asking.delete(program);
        this.#checks.inTurn(this.#node.name, program, false);
      });
      hold(this.#world, 'turns', this.#run(program).finally(program.exit));
    });
  }

  async #run(program: LocalProgram): Promise<void> {
    const { time, trace, operations } = this.#world;
    const { life, id } = program;
    const random = this.#random;
    const node = this.#node.name;
    const holder = `program-${id.pid}`;
    const isKept = (await this.#ask(program, { action: 'status' })) === 'kept';
    if (this.#reboots) return this.#reboot(program, holder, isKept);
    if (!isKept && (this.quiet || random.chance(0.8))) return;
    this.#asking.add(program);
    const acquire = { action: 'acquire', holder, pids: [id.pid], timeout_ms: 5000 };
    while ((await this.#ask(program, acquire)) !== 'held') if (!this.quiet && random.chance(0.1)) return;
    const relay = this.#node.process;
    trace.say(`${life.name} has its turn`);
    operations.add('turn through a relay');
    this.#checks.inTurn(node, program, true);
    await pause(time, life, random.exponential(meanRunMs));
    if (!this.quiet && random.chance(0.1)) return;
    if (!this.quiet && this.#children.chance(0.1)) return this.#leaveChild(program, relay);
    this.#checks.inTurn(node, program, false);
    const fails = !this.quiet && random.chance(0.1);
    trace.say(`${life.name} ${fails ? 'keeps' : 'releases'} its turn`);
    await this.#ask(
      program,
      fails ? { action: 'keep', holder, reason: 'chance' } : { action: 'release', holder },
    );
  }

  /** The node counts as working in its turn until its machine has finished its boot. */
  async #reboot(program: LocalProgram, holder: string, isKept: boolean): Promise<void> {
    const { time, trace, operations, fail } = this.#world;
    const node = this.#node;
    const random = this.#random;
    if (this.#checks.isInTurn(node.name, node)) return;
    if (isKept) fail('turns', `${node.name} has booted, and still keeps its turn`);
    if (this.quiet) return;
    this.#asking.add(program);
    const acquire = { action: 'acquire', holder, pids: [program.id.pid], timeout_ms: 5000 };
    while ((await this.#ask(program, acquire)) !== 'held');
    this.#checks.inTurn(node.name, node, true);
    const how = random.pick(['is killed', 'reports it', 'runs a script'] as const);
    trace.say(`${program.life.name} reboots its machine, and ${how}`);
    operations.add(`program reboots in its turn, and ${how}`);
    if (how === 'runs a script') {
      node.scheduledShutdown = holder;
      await this.#ask(program, { action: 'release', holder });
    } else await this.#ask(program, { action: 'reboot', holder });
    if (how === 'reports it') await this.#ask(program, { action: 'release', holder, after_reboot: true });
    if (random.chance(0.3)) node.killRelay(random.whole(1, 3000));
    const [upMs, downMs] = [random.pick([1, 500, 4000]), random.whole(500, 3000)];
    node.troubledUntilMs = Math.max(node.troubledUntilMs, time.nowMs + upMs + downMs);
    time.after(upMs, time.world, 'input', () => {
      node.powerOff(downMs);
      this.#endAtBoot();
    });
  }

  /** Polls, because the end of the faults boots a machine early. */
  #endAtBoot(wasOff = true): void {
    const { time } = this.#world;
    const node = this.#node;
    const isOff = node.offSinceMs !== undefined;
    if (!isOff && node.systemBoot.hasFinished) return this.#checks.inTurn(node.name, node, false);
    if (wasOff && !isOff && this.#children.chance(0.6)) this.#startInBoot();
    time.after(isOff ? 1 : 20, time.world, 'input', () => this.#endAtBoot(isOff));
  }

  /** A unit that the boot waits for asks for the very turn that lasts until the end of that boot. */
  #startInBoot(): void {
    const { time, operations, fail } = this.#world;
    const { name, systemBoot } = this.#node;
    const program = this.#node.startProgram();
    if (program === undefined) return;
    const holder = `unit-${program.id.pid}`;
    systemBoot.startJob(holder);
    this.#asking.add(program);
    program.exited.addEventListener('abort', () => {
      this.#asking.delete(program);
      systemBoot.endJob(holder);
    });
    const work = async (): Promise<void> => {
      const status = await this.#ask(program, { action: 'status' });
      if (status !== 'free') fail('turns', `a unit in the boot of ${name} finds its turn ${String(status)}`);
      const acquire = { action: 'acquire', holder, pids: [program.id.pid], timeout_ms: 5000 };
      while ((await this.#ask(program, acquire)) !== 'held');
      await pause(time, program.life, this.#children.exponential(meanRunMs));
      await this.#ask(program, { action: this.#children.pick(['release', 'leave']), holder });
      operations.add('unit of a boot works in its turn');
    };
    hold(this.#world, 'turns', work().finally(program.exit));
  }

  /** The program is about to be killed, and its child continues the work. The guarantee needs a relay that has seen the child. */
  async #leaveChild(program: LocalProgram, relay: FleetNode['process']): Promise<void> {
    const { time, trace, operations } = this.#world;
    const node = this.#node;
    const { losses } = node;
    const child = node.startProgram(program);
    if (child === undefined) return;
    child.exited.addEventListener('abort', () => this.#checks.inTurn(node.name, child, false));
    const endMs = time.nowMs + noticedMs + this.#children.whole(2000, 6000);
    const work = async (): Promise<void> => {
      while (time.nowMs < endMs && node.losses === losses) await pause(time, child.life, 50);
    };
    hold(this.#world, 'turns', work().finally(child.exit));
    await pause(time, program.life, noticedMs);
    if (
      !child.life.alive ||
      node.process !== relay ||
      relay?.served === undefined ||
      !this.#checks.isInTurn(node.name, program)
    )
      return;
    trace.say(`${program.life.name} is killed, and ${child.life.name} continues`);
    operations.add('child outlives the holder of a turn');
    this.#checks.inTurn(node.name, child, true);
  }

  /** Repeats the request until a relay answers it, and returns the state in the answer. */
  async #ask({ life, exited }: LocalProgram, body: object): Promise<unknown> {
    for (;;) {
      const answer: LocalAnswer | undefined = await request(
        this.#node.process,
        '/v1/turn',
        { turn: turnName, ...body },
        exited,
      );
      await pause(this.#world.time, life, answer !== undefined && 'body' in answer ? 1 : retryMs);
      if (answer !== undefined && 'body' in answer) return answer.body['state'];
      if (answer?.error.code === 'INVALID_ARGUMENT') throw answer.error;
    }
  }
}
