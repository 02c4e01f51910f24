/**
 * The plan runs that affect reruns: those with an `agent` step, which reruns must not overtake, and those that wait for reruns.
 *
 * A run in progress keeps its records, from which the plan engine derives its state. A finished one keeps only the nodes that it never
 * reached.
 */
import type { Future } from '../../protocol/index.ts';
import {
  ordersOfRunPattern,
  parsePlanKey,
  parsePlanOrOrderKey,
  planRunsPattern,
  resultKeyOfRun,
  runRecordsPattern,
  type ParsedPlanKey,
  type ParsedPlanOrOrderKey,
} from '../../protocol/keys/index.ts';
import {
  agentStepsLeft,
  agentStepsLeftBy,
  awaitedRunIn,
  RunRecords,
  runsAgent,
  withoutUnusedOutput,
  type AgentStepsLeft,
  type RerunWait,
} from '../plans/engine/index.ts';
import { autoRerunPlanName, boltPlanName, type RerunWaitWork } from '../plans/model/index.ts';

export interface PlanRunEntry {
  readonly plan: string;
  readonly id: string;
  /** Undefined once the run has finished. */
  records: RunRecords | undefined;
  /** The run's result, once it has one. */
  end?: Pick<Future, 'revision' | 'changedAtMs'>;
  stepsLeft: AgentStepsLeft;
}

/** A step that is waiting for reruns now. */
export interface OpenWait {
  readonly work: RerunWaitWork;
  readonly wait: RerunWait;
  /** The futures of the wait's record, and of its run. */
  readonly stored: Future;
  readonly run: Future;
}

interface Entry extends PlanRunEntry {
  /** Of the future with the compiled plan. */
  readonly revision: number;
}

const noSteps: AgentStepsLeft = new Map();

const isSettled = (result: Future | undefined): result is Future =>
  result !== undefined && result.state !== 'pending';

const affectsReruns = ({ facts }: RunRecords): boolean =>
  facts?.run.plan.steps.some((step) => step.work.kind === 'reruns' || runsAgent(facts.run, step)) === true;

const openWaitsOf = (records: RunRecords): readonly OpenWait[] => {
  const { facts, run } = records;
  if (facts?.rerunWaits === undefined || run === undefined) return [];
  return facts.run.plan.steps.flatMap(({ name, work }) => {
    const wait = facts.rerunWaits?.get(name);
    const stored = records.questionFutureOf(name);
    if (work.kind !== 'reruns' || wait === undefined || stored === undefined) return [];
    return wait.outcome === undefined ? { work, wait, stored, run } : [];
  });
};

const namedConsumers = (waits: readonly OpenWait[]): ReadonlySet<string> =>
  new Set(waits.flatMap(({ work }) => work.consumers ?? []));

/** Matches every change that `PlanRuns.apply` uses. */
export const planRunChangePatterns: readonly string[] = [runRecordsPattern, ordersOfRunPattern('*')];

/** To load the plan runs, list these without values, and pass them to `planRunPatterns`. */
export const planRunIndexPatterns: readonly string[] = [planRunsPattern, resultKeyOfRun(planRunsPattern)];

/** The patterns to apply, with values and in this order: those of the runs in progress, and of the runs that finished after `sinceMs`. */
export const planRunPatterns = (index: readonly Future[], sinceMs: number): readonly string[] => {
  const futureByKey = new Map(index.map((future) => [future.key, future]));
  return index.flatMap(({ key }) => {
    const parsed = parsePlanKey(key);
    if (parsed?.kind !== 'run' || parsed.plan === autoRerunPlanName) return [];
    const result = futureByKey.get(resultKeyOfRun(key));
    if (!isSettled(result)) return [key, `${key}/**`, ordersOfRunPattern(parsed.run)];
    // Bolt leaves many runs, and none has an agent step.
    return result.changedAtMs >= sinceMs && parsed.plan !== boltPlanName ? [key, result.key] : [];
  });
};

export class PlanRuns {
  /** By run id. */
  readonly #entries = new Map<string, Entry>();
  /** The entries whose `stepsLeft` is outdated. */
  readonly #changed = new Set<Entry>();
  /** The entries whose `stepsLeft` is not empty. */
  readonly #withStepsLeft = new Set<Entry>();
  readonly #waits = new Map<Entry, readonly OpenWait[]>();
  #awaitedNodes: ReadonlySet<string> = new Set();
  readonly #onNodeChanged: (node: string) => void;

  /** `onNodeChanged` is called for each node whose steps or waits have changed, at the latest by `refresh`. */
  constructor(onNodeChanged: (node: string) => void) {
    this.#onNodeChanged = onNodeChanged;
  }

  /** Returns whether the change can affect reruns. A run's own key must come before its others. `future` is undefined after a deletion. */
  apply(key: string, future: Future | undefined): boolean {
    const part = parsePlanOrOrderKey(key);
    if (part === undefined || ('plan' in part && part.plan === autoRerunPlanName)) return false;
    const entry = this.#entries.get(part.run);
    if (entry !== undefined && 'plan' in part && part.plan !== entry.plan) {
      // Of several runs with one id, the orchestrator executes the first.
      const isEarlierRun = part.kind === 'run' && future !== undefined && future.revision < entry.revision;
      if (!isEarlierRun) return false;
    }
    if (part.kind === 'run') return this.#applyRun(part, future, entry);
    return entry !== undefined && this.#applyPart(entry, part, future);
  }

  #applyRun(part: ParsedPlanKey, future: Future | undefined, old: Entry | undefined): boolean {
    if (future !== undefined && future.revision === old?.revision) return false;
    if (old !== undefined) {
      this.#entries.delete(part.run);
      this.#changed.delete(old);
      this.#setStepsLeft(old, noSteps);
      this.#setWaits(old, []);
    }
    const records = new RunRecords();
    records.set(part, future);
    if (future === undefined || !affectsReruns(records)) return old !== undefined;
    const entry = { plan: part.plan, id: part.run, revision: future.revision, records, stepsLeft: noSteps };
    this.#entries.set(part.run, entry);
    this.#changed.add(entry);
    return true;
  }

  #applyPart(entry: Entry, part: ParsedPlanOrOrderKey, future: Future | undefined): boolean {
    const { records } = entry;
    if (records === undefined) return false;
    records.set(part, future && withoutUnusedOutput(part, future, records.plan));
    if (part.kind !== 'result' || !isSettled(future)) {
      this.#changed.add(entry);
      return true;
    }
    const { run, result } = records.facts ?? {};
    this.#changed.delete(entry);
    this.#setWaits(entry, []);
    entry.records = undefined;
    entry.end = { revision: future.revision, changedAtMs: future.changedAtMs };
    // The reason for the hold changes even where the steps stay the same.
    this.#setStepsLeft(entry, noSteps);
    if (run !== undefined && result !== undefined) this.#setStepsLeft(entry, agentStepsLeftBy(run, result));
    return true;
  }

  /** Derives the state of the runs that have changed. This is deferred, because it visits all their targets. */
  refresh(): void {
    for (const entry of this.#changed) {
      const facts = entry.records?.facts;
      // The run ahead of a waiting one may itself wait for these reruns.
      const holdsNothing = facts === undefined || awaitedRunIn(facts.place) !== undefined;
      this.#setStepsLeft(entry, holdsNothing ? noSteps : agentStepsLeft(facts));
      this.#setWaits(entry, entry.records === undefined ? [] : openWaitsOf(entry.records));
    }
    this.#changed.clear();
  }

  #setStepsLeft(entry: Entry, stepsLeft: AgentStepsLeft): void {
    const before = entry.stepsLeft;
    entry.stepsLeft = stepsLeft;
    if (stepsLeft.size > 0) this.#withStepsLeft.add(entry);
    else this.#withStepsLeft.delete(entry);
    for (const node of before.keys()) if (!stepsLeft.has(node)) this.#onNodeChanged(node);
    for (const [node, step] of stepsLeft) if (before.get(node) !== step) this.#onNodeChanged(node);
  }

  #setWaits(entry: Entry, waits: readonly OpenWait[]): void {
    if (waits.length > 0) this.#waits.set(entry, waits);
    else if (!this.#waits.delete(entry)) return;
    const before = this.#awaitedNodes;
    this.#awaitedNodes = namedConsumers(this.openWaits());
    for (const node of before) if (!this.#awaitedNodes.has(node)) this.#onNodeChanged(node);
    for (const node of this.#awaitedNodes) if (!before.has(node)) this.#onNodeChanged(node);
  }

  /** As of the last `refresh`. */
  openWaits(): readonly OpenWait[] {
    return [...this.#waits.values()].flat();
  }

  /** Whether an open wait names the node as a consumer. */
  isAwaited(node: string): boolean {
    return this.#awaitedNodes.has(node);
  }

  /** The runs that have an unfinished `agent` step for the node, as of the last `refresh`. */
  withStepFor(node: string): readonly PlanRunEntry[] {
    return [...this.#withStepsLeft].filter(({ stepsLeft }) => stepsLeft.has(node));
  }
}
