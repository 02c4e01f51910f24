/**
 * Programs that need each other's values. In each round, each of them announces a value, waits for those of some others, and
 * publishes its own afterwards or before. Some rounds have deadlocks. Then the orchestrator must end one wait of each deadlock, and no
 * other wait, or the round never ends.
 */
import { FuturestoreError } from '../../src/client/index.ts';
import type { WaitingRecord } from '../../src/protocol/waiting/index.ts';
import type { Plan } from './plan.ts';
import { pause, startProgram, surely, type Program, type ProgramWorld } from './programs.ts';
import { Random } from './random.ts';

/** What one program does in one round. */
interface Part {
  /** Its value comes only after the wait. */
  readonly isLate: boolean;
  /** The numbers of those whose values it needs. */
  readonly needs: readonly number[];
  /** One of them is enough. */
  readonly any: boolean;
  /** It continues with a default if its wait is failed. */
  readonly hasDefault?: boolean;
  /** How long it works before its wait. */
  readonly worksMs?: number;
}

/** Two programs wait for each other for seconds. That is no deadlock, because the first also accepts the value of a slow third. */
const cycleWithExit: readonly Part[] = [
  { isLate: true, needs: [1, 2], any: true },
  { isLate: true, needs: [0], any: false },
  { isLate: true, needs: [], any: false, worksMs: 3000 },
];

const meanPauseMs = 300;

/** The same for everybody, and for the judgement. */
const partsOf = ({ seed, dependents = 0 }: Plan, round: number): readonly Part[] => {
  if (round === 2 && dependents === cycleWithExit.length) return cycleWithExit;
  const random = new Random(seed, `dependents/${round}`);
  const defaults = new Random(seed, `dependents/${round}/defaults`);
  return Array.from({ length: dependents }, (_, at) => ({
    hasDefault: defaults.chance(0.25),
    isLate: random.chance(0.7),
    needs: Array.from({ length: dependents }, (__, other) => other).filter(
      (other) => other !== at && random.chance(0.5),
    ),
    any: random.chance(0.3),
  }));
};

/** Those whose waits can't end, unless one of them fails. */
const stuckOf = (parts: readonly Part[]): ReadonlySet<number> => {
  const stuck = new Set(parts.keys());
  let before = 0;
  while (before !== stuck.size) {
    before = stuck.size;
    for (const number of stuck) {
      const { needs = [], any = false } = parts[number] ?? {};
      const comes = (other: number): boolean => parts[other]?.isLate === false || !stuck.has(other);
      if (needs.length === 0 || (any ? needs.some(comes) : needs.every(comes))) stuck.delete(number);
    }
  }
  return stuck;
};

/** Whether the program is on a cycle: following what it needs leads back to it. */
const isOnCycle = (parts: readonly Part[], number: number): boolean => {
  const stuck = stuckOf(parts);
  if (!stuck.has(number)) return false;
  const reached = new Set<number>();
  const next = [number];
  for (const one of next)
    for (const other of parts[one]?.needs ?? []) {
      if (reached.has(other) || !stuck.has(other) || parts[other]?.isLate !== true) continue;
      reached.add(other);
      next.push(other);
    }
  return reached.has(number);
};

/** The deadlocks that remain are those that no default can end. */
const withDefaultsUsed = (parts: readonly Part[]): readonly Part[] =>
  parts.map((part) => (part.hasDefault === true ? { ...part, needs: [] } : part));

const keyOf = (number: number, round: number): string => `nodes/dependent-${number}/out/${round}`;

export class Dependents {
  readonly #world: ProgramWorld;
  /** The round that each program is in. Undefined: it is between two rounds. */
  readonly #rounds: (number | undefined)[] = [];
  /** The last round that anybody has begun. */
  #last = 0;
  /** Nobody begins a later one. */
  #quiet = false;
  #records = 0;

  constructor(world: ProgramWorld) {
    this.#world = world;
  }

  start(): void {
    const { dependents = 0 } = this.#world.plan;
    for (let number = 0; number < dependents; number += 1) this.#run(number);
  }

  /** Called after the healing. */
  rest(): void {
    this.#quiet = true;
  }

  /** Who is still in a round, in words. */
  get unrest(): string | undefined {
    const busy = this.#rounds.flatMap((round, number) =>
      round === undefined ? [] : [`dependent ${number} is in round ${round}`],
    );
    return busy.length === 0 ? undefined : busy.join(', ');
  }

  #run(number: number): void {
    const { random, fail } = this.#world;
    const own = random(`dependent/${number}`);
    const sessionGraceMs = own.pick([1000, 60_000]);
    const program = startProgram(this.#world, `dependent-${number}`, number, { random: own, sessionGraceMs });
    this.#rounds[number] = undefined;
    this.#live(number, program, own).catch((error: unknown) => {
      fail(
        'dependents',
        `dependent ${number} failed: ${error instanceof Error ? error.stack : String(error)}`,
      );
    });
  }

  async #live(number: number, program: Program, random: Random): Promise<void> {
    // Whoever is behind has to catch up, because others may need its values.
    for (let round = 1; !this.#quiet || round <= this.#last; round += 1) {
      this.#last = Math.max(this.#last, round);
      this.#rounds[number] = round;
      await this.#take(number, round, program);
      this.#rounds[number] = undefined;
      await pause(this.#world.time, program.life, random.exponential(meanPauseMs));
    }
  }

  /** The option `blocking` knows no defaults, so this writes its own waiting records, as a Puppet run does. */
  async #awaitWithDefault(
    { client, life }: Pick<Program, 'client' | 'life'>,
    sets: readonly (readonly string[])[],
    owes: readonly string[],
  ): Promise<void> {
    const { time } = this.#world;
    const record: WaitingRecord = {
      waits: [{ kind: 'sets', sets, hasDefault: true }],
      owes: owes.map((key) => ({ key })),
    };
    const stop = new AbortController();
    const answer = client.await({ anyOf: sets }, { signal: stop.signal });
    const answered = answer.then(
      () => 'answered' as const,
      () => 'answered' as const,
    );
    for (;;) {
      const announced = await client
        .announceWait(`record-${(this.#records += 1)}`, record)
        .catch((error: unknown) => {
          if (!(error instanceof FuturestoreError) || error.code === 'INVALID_ARGUMENT') throw error;
          return undefined;
        });
      // A record can be lost with the session, so it is written again from time to time.
      const ends = [answered, pause(time, life, announced === undefined ? 200 : 5000)];
      const end = await Promise.race(announced === undefined ? ends : [...ends, announced.verdict]);
      await announced?.withdraw();
      if (end === 'answered') return void (await answer);
      if (typeof end !== 'object') continue;
      stop.abort();
      throw new FuturestoreError('CIRCULAR_WAIT', end.message);
    }
  }

  async #take(number: number, round: number, { client, life }: Program): Promise<void> {
    const { plan, operations, trace, fail } = this.#world;
    const parts = partsOf(plan, round);
    const part = parts[number];
    if (part === undefined) return;
    const key = keyOf(number, round);
    await surely(this.#world.time, life, () => client.declare(key, { tied: false }));
    if (!part.isLate) await surely(this.#world.time, life, () => client.resolve(key, 'v'));
    if (part.worksMs !== undefined) await pause(this.#world.time, life, part.worksMs);
    let failure: string | undefined;
    if (part.needs.length > 0) {
      const keys = part.needs.map((other) => keyOf(other, round));
      const sets = part.any ? keys.map((one) => [one]) : [keys];
      const owes = part.isLate ? [key] : [];
      try {
        if (part.hasDefault === true) await this.#awaitWithDefault({ client, life }, sets, owes);
        else await client.await({ anyOf: sets }, { blocking: { what: `dependent ${number}`, owes } });
      } catch (error) {
        if (!(error instanceof FuturestoreError)) throw error;
        failure = error.code;
      }
    }
    operations.add(`round: ${failure ?? 'done'}`);
    if (failure === 'CIRCULAR_WAIT' && !isOnCycle(parts, number))
      fail(
        'no false alarm',
        `dependent ${number} could have gone on in round ${round}: ${JSON.stringify(parts)}`,
      );
    if (
      failure === 'CIRCULAR_WAIT' &&
      part.hasDefault !== true &&
      !isOnCycle(withDefaultsUsed(parts), number)
    )
      fail(
        'defaults end deadlocks',
        `dependent ${number} failed in round ${round}, although a default ends its deadlock: ${JSON.stringify(parts)}`,
      );
    trace.say(`dependent ${number} ends its wait in round ${round}: ${failure ?? 'all is there'}`);
    if (!part.isLate) return;
    await surely(this.#world.time, life, () =>
      failure === undefined || part.hasDefault === true ? client.resolve(key, 'v') : client.reject(key),
    );
  }
}

/** Draws dependents for some of the runs. They have rights that no change of policies may take away. */
export const withDependents = (plan: Plan): Plan => {
  const random = new Random(plan.seed, 'dependents');
  const changesAccess = plan.faults.some(({ kind }) =>
    ['apply_policies', 'revoke', 'restore'].includes(kind),
  );
  if (changesAccess || plan.soleConnections === true || !random.chance(0.3)) return plan;
  return { ...plan, dependents: random.whole(2, 4) };
};
