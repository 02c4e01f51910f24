/**
 * Lets only one of several rival runs into its rollout (`plans/engine/rollouts.ts`). Those that wait follow in the order of their starts.
 *
 * Who is inside follows from the stored orders, but two runs could enter before either sees the other's first order. So a run first *fences*
 * its rivals: it changes each one's pending result, on condition that it is as the run saw it. Every write of orders has that condition too.
 * Hence either the fence fails, because the rival has issued orders, or the rival's orders fail, and it decides again. It then knows this
 * run and must fence it in turn, so at most one enters, even if two servers believe that they lead.
 */
import { resultKeyOfRun, questionKey } from '../../../protocol/keys/index.ts';
import {
  areRivals,
  awaitedRunWrite,
  isInsideRollout,
  rolloutOfOrder,
  rolloutsOf,
  unknownRun,
} from '../../plans/index.ts';
import type { Decision, RunFacts, RunRecords } from '../../plans/index.ts';
import { actorOf } from '../runtime/rights.ts';
import { resultGuard, type RunWrite } from './run-writes.ts';

export interface Contender {
  readonly records: RunRecords;
  /** Grows with each change of `records`. */
  readonly changeCount: number;
  /** Requests a decision. */
  readonly wake: () => void;
}

export interface LoadedRuns {
  readonly all: () => Iterable<Contender>;
  /** Whether `all` has every run of the plan that is in progress or has open orders. */
  readonly isCompleteFor: (plan: string) => boolean;
}

/** The engine's decision, and the writes that must precede its own. */
export interface DecisionAmongRivals {
  readonly decision: Decision;
  readonly writes: readonly RunWrite[];
}

interface Wait {
  readonly plan: string;
  /** Undefined while runs are being loaded. */
  readonly rival: Contender | undefined;
}

const startRevisionOf = ({ records }: Contender): number => records.run?.revision ?? 0;
const idOf = ({ records }: Contender): string => records.identity?.id ?? unknownRun;

/** One write can start several runs, so the id breaks ties. */
const isOlder = (one: Contender, other: Contender): boolean =>
  startRevisionOf(one) === startRevisionOf(other)
    ? idOf(one) < idOf(other)
    : startRevisionOf(one) < startRevisionOf(other);

/** It has the rival's own rights. If those are gone, the rival cannot issue orders either. */
const fenceWrites = ({ records: { run, result, plan } }: Contender): readonly RunWrite[] => {
  if (run === undefined || plan === undefined || (result !== undefined && result.state !== 'pending'))
    return [];
  const guard = resultGuard(resultKeyOfRun(run.key), result?.revision, plan.timeoutMs);
  return [{ kind: 'fence', operations: [guard], actor: actorOf(run) }];
};

const noticeWrites = (records: RunRecords, facts: RunFacts, id: string | undefined): readonly RunWrite[] => {
  const step = rolloutsOf(facts.run).steps[0]?.name;
  if (step === undefined || id === facts.waitsForRun || id === unknownRun) return [];
  const key = questionKey(facts.plan, facts.id, step);
  return [{ kind: 'notice', operations: [awaitedRunWrite(key, records.questionFutureOf(step), id)] }];
};

export class RivalRuns {
  readonly #runs: LoadedRuns;
  readonly #waits = new Map<Contender, Wait>();
  /** The runs whose first orders are on their way. Without this, rivals that are ready together would keep fencing each other. */
  readonly #entering = new Set<Contender>();
  /** Deriving a run's state is as expensive as a decision, and many runs can wait for one. */
  readonly #inside = new WeakMap<Contender, { readonly version: string; readonly isInside: boolean }>();

  constructor(runs: LoadedRuns) {
    this.#runs = runs;
  }

  /** Call it before each decision of the run, which replaces the last one. */
  reset(run: Contender): void {
    this.#waits.delete(run);
    this.#entering.delete(run);
  }

  /** `askEngine` gets the id of the run to wait for, if any. */
  decide(
    run: Contender,
    facts: RunFacts,
    nowMs: number,
    askEngine: (waitsForRun: string | undefined) => Decision,
  ): DecisionAmongRivals {
    if (facts.result !== undefined || rolloutsOf(facts.run).steps.length === 0)
      return { decision: askEngine(undefined), writes: [] };
    const rivals = this.#rivalsOf(run, facts);
    const isComplete = this.#runs.isCompleteFor(facts.plan);
    if (rivals.length === 0 && isComplete)
      return { decision: askEngine(undefined), writes: noticeWrites(run.records, facts, undefined) };

    const isInside = this.#isInside(run, nowMs);
    // Two runs are inside if an older leader has let them in, or to repair a node that keeps a turn. The newer one then pauses.
    const rival = isInside
      ? rivals.find((other) => isOlder(other, run) && this.#isInside(other, nowMs))
      : this.#rivalAhead(run, rivals, nowMs);
    let waitsForRun: string | undefined;
    if (rival !== undefined || (!isComplete && !isInside)) {
      this.#waits.set(run, { plan: facts.plan, rival });
      waitsForRun = rival === undefined ? unknownRun : idOf(rival);
    }
    const decision = askEngine(waitsForRun);
    const enters =
      !isInside && decision.orders.some(({ key }) => rolloutOfOrder(facts.run, key) !== undefined);
    if (enters) this.#entering.add(run);
    const fences = enters ? rivals.flatMap(fenceWrites) : [];
    return { decision, writes: [...noticeWrites(run.records, facts, waitsForRun), ...fences] };
  }

  /** Call it after each round of decisions, and when runs have been loaded. */
  wakeReleased(nowMs: number): void {
    if (this.#waits.size === 0) return;
    const loaded = new Set(this.#runs.all());
    for (const [run, wait] of this.#waits) {
      const isRivalGone = wait.rival !== undefined && !loaded.has(wait.rival);
      if (isRivalGone) this.#waits.set(run, { ...wait, rival: undefined });
      if (isRivalGone || this.#isOver(wait, nowMs)) run.wake();
    }
  }

  #rivalsOf(run: Contender, facts: RunFacts): readonly Contender[] {
    const rivals: Contender[] = [];
    for (const other of this.#runs.all()) {
      const identity = other === run ? undefined : other.records.identity;
      if (identity !== undefined && areRivals(facts, identity)) rivals.push(other);
    }
    return rivals;
  }

  /** The rival that is in its rollout, or else an older one whose wait has just ended, and which has yet to decide. */
  #rivalAhead(run: Contender, rivals: readonly Contender[], nowMs: number): Contender | undefined {
    const isReleased = (other: Contender): boolean => {
      const wait = this.#waits.get(other);
      return wait !== undefined && this.#isOver(wait, nowMs);
    };
    return (
      rivals.find((other) => this.#holdsUpOthers(other, nowMs)) ??
      rivals.find((other) => isOlder(other, run) && isReleased(other))
    );
  }

  #isOver({ plan, rival }: Wait, nowMs: number): boolean {
    return rival === undefined ? this.#runs.isCompleteFor(plan) : !this.#holdsUpOthers(rival, nowMs);
  }

  #holdsUpOthers(run: Contender, nowMs: number): boolean {
    return this.#entering.has(run) || this.#isInside(run, nowMs);
  }

  #isInside(run: Contender, nowMs: number): boolean {
    const version = `${run.changeCount} ${nowMs}`;
    const known = this.#inside.get(run);
    if (known?.version === version) return known.isInside;
    let isInside = false;
    try {
      const { facts } = run.records;
      isInside = facts !== undefined && isInsideRollout(facts, nowMs);
    } catch {
      // The run's own decision meets the same error, and fails it. Its rivals must not fail too.
    }
    this.#inside.set(run, { version, isInside });
    return isInside;
  }
}
