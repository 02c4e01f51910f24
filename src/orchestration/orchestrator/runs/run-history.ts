/**
 * What other runs have done on a run's nodes, as the queue must know before it lets the run go. Finished runs are read from the store,
 * since they may have ended under another leader.
 */
import { ordersOfRunPattern, parsePlanKey, resultKeyOfRun } from '../../../protocol/keys/index.ts';
import {
  failedResult,
  HalfWayMarks,
  overtakenNodes,
  readRunFacts,
  type RunFacts,
  type RunRecords,
} from '../../plans/engine/index.ts';
import { orchestratorName } from '../../../protocol/events/index.ts';
import type { LeftHalfWay } from '../../plans/model/index.ts';
import { Signal } from '../runtime/coroutines.ts';
import type { Coroutine } from '../runtime/driver.ts';
import type { StoreClient } from '../runtime/store-client.ts';
import type { IndexedRun, RunIndex } from './run-index.ts';

export interface NewerWork {
  readonly run: string;
  readonly nodes: ReadonlySet<string>;
}

interface HistoryContext {
  readonly store: Pick<StoreClient, 'collect'>;
  readonly index: () => RunIndex;
  readonly loadedRuns: () => Iterable<{ readonly records: RunRecords; readonly isStuck: boolean }>;
}

const startOf = ({ records }: IndexedRun): number => records.run?.revision ?? 0;
const resultRevisionOf = ({ records }: IndexedRun): number => records.result?.revision ?? 0;
const endOf = ({ cancelledAtMs, records }: IndexedRun): number =>
  cancelledAtMs ?? records.result?.changedAtMs ?? 0;

/** A schedule would start anew with the same values, so its run is no older for continuing the last one. */
const resumedBy = ({ run, scheduleId }: RunFacts): string | undefined =>
  scheduleId === undefined ? run.resumes?.run : undefined;

/** Any client can write a malformed run. It fails by itself, and must not stop the job. */
const unlessMalformed = <T>(compute: () => T): T | undefined => {
  try {
    return compute();
  } catch {
    return undefined;
  }
};

export class RunHistory {
  readonly #context: HistoryContext;
  /** As the runs in `#addedResults` have left them. So a leader reads each run at most once. */
  readonly #marks = new HalfWayMarks();
  readonly #addedResults = new WeakMap<IndexedRun, number>();
  #isAdding = false;
  readonly #hasAdded = new Signal();

  constructor(context: HistoryContext) {
    this.#context = context;
  }

  /** The half-way nodes that this run must take first. */
  *halfWayNodesFor(facts: RunFacts, nowMs: number): Coroutine<readonly LeftHalfWay[]> {
    yield* this.#addFinishedRuns();
    const marks = new HalfWayMarks(this.#marks);
    const source = { isStored: this.#isStored, isFromLeader: true };
    for (const { records, isStuck } of this.#context.loadedRuns())
      unlessMalformed(() => {
        const other = marks.isEmpty && !isStuck ? undefined : records.facts;
        if (other === undefined || other.result !== undefined) return;
        // A run that cannot store its result counts as failed now.
        marks.add(isStuck ? { ...other, result: failedResult(other, ''), endedAtMs: nowMs } : other, source);
      });
    return marks.concerning(facts);
  }

  /** The ids of the finished runs whose nodes are still half-way. */
  *runsWithHalfWayNodes(): Coroutine<ReadonlySet<string>> {
    yield* this.#addFinishedRuns();
    return this.#marks.runs;
  }

  /** A newer run of the plan whose work this run would undo. A run that resumes another is as old as that one. */
  *newerWorkFor(facts: RunFacts): Coroutine<NewerWork | undefined> {
    const ofPlan = this.#context
      .index()
      .all()
      .filter(({ records }) => parsePlanKey(records.run?.key ?? '')?.plan === facts.plan);
    const runs = new Map(ofPlan.map((run) => [run.id, run]));
    const chain = new Set([facts.id]);
    let oldest = runs.get(facts.id);
    for (let link: RunFacts | undefined = facts; link !== undefined;) {
      const resumed: IndexedRun | undefined = runs.get(resumedBy(link) ?? '');
      if (resumed === undefined || chain.has(resumed.id)) break;
      chain.add(resumed.id);
      oldest = resumed;
      link = yield* this.#read(resumed, () => false);
    }

    const since = oldest === undefined ? Infinity : startOf(oldest);
    const later = ofPlan.filter((run) => startOf(run) > since && !chain.has(run.id));
    const [siblings, newer] = [new Set<string>(), new Set<string>()];
    for (const run of later.toSorted((one, other) => startOf(one) - startOf(other))) {
      const other = yield* this.#read(run, ({ result }) => result?.outcome !== 'ok');
      if (other === undefined) continue;
      const resumed = resumedBy(other);
      if (resumed === undefined || newer.has(resumed)) newer.add(run.id);
      else if (chain.has(resumed) || siblings.has(resumed)) siblings.add(run.id);
      else continue;
      const nodes = unlessMalformed(() => overtakenNodes(facts, other, siblings.has(run.id)));
      if (nodes !== undefined && nodes.size > 0) return { run: run.id, nodes };
    }
    return undefined;
  }

  readonly #isStored = (id: string): boolean => this.#context.index().get(id)?.records.run !== undefined;

  *#addFinishedRuns(): Coroutine {
    while (this.#isAdding) yield* this.#hasAdded.wait();
    this.#isAdding = true;
    for (let runs = this.#runsToAdd(); runs.length > 0; runs = this.#runsToAdd())
      for (const run of runs) yield* this.#add(run);
    this.#isAdding = false;
    this.#hasAdded.notify();
  }

  /** In the order of their ends. */
  #runsToAdd(): readonly IndexedRun[] {
    return this.#context
      .index()
      .all()
      .filter((run) => run.hasFinished && this.#addedResults.get(run) !== resultRevisionOf(run))
      .toSorted((one, other) => endOf(one) - endOf(other) || resultRevisionOf(one) - resultRevisionOf(other));
  }

  *#add(run: IndexedRun): Coroutine {
    this.#addedResults.set(run, resultRevisionOf(run));
    // A run that has succeeded can only clear marks.
    if (run.hasSucceeded && this.#marks.isEmpty) return;
    const isFromLeader = run.records.result?.producer === orchestratorName;
    const facts = yield* this.#read(run, HalfWayMarks.needsOrdersOf);
    if (facts?.result !== undefined)
      unlessMalformed(() => this.#marks.add(facts, { isStored: this.#isStored, isFromLeader }));
  }

  *#read(run: IndexedRun, needsOrders: (facts: RunFacts) => boolean): Coroutine<RunFacts | undefined> {
    const { store } = this.#context;
    const key = run.records.run?.key;
    if (key === undefined) return undefined;
    const records = yield* store.collect([key, resultKeyOfRun(key)], { values: true });
    const facts = unlessMalformed(() => readRunFacts(records));
    if (facts === undefined || !unlessMalformed(() => needsOrders(facts))) return facts;
    const hasOrders = run.oldestOrderAtMs !== undefined || !run.hasFinished;
    if (!hasOrders) return facts;
    const rest = yield* store.collect([`${key}/**`, ordersOfRunPattern(run.id)], { values: true });
    return unlessMalformed(() => readRunFacts(new Map([...records, ...rest])));
  }
}
