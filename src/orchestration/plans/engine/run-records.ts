/**
 * Collects the futures of one run, and parses them into `RunFacts`, the input of the plan engine.
 *
 * An approval step is stored in one of two ways:
 * - A simple step has one future, of kind `approval`. Resolving it confirms the step.
 * - A step with a rule about who must approve has an `answer` per person, and a `question` in which the orchestrator tallies them.
 */
import { noBytes } from '../../../lib/values/index.ts';
import { rejectionCodes, type Future } from '../../../protocol/index.ts';
import {
  parsePlanKey,
  type ParsedPlanKey,
  type ParsedPlanOrOrderKey,
  parsePlanOrOrderKey,
} from '../../../protocol/keys/index.ts';
import type { RecordReadResult } from '../../../protocol/schemas/index.ts';
import {
  readQuestion,
  withListedOrder,
  readPlanRun,
  readResultOfRun,
  scheduleIdIn,
  type Question,
} from '../records/index.ts';
import {
  approvalRuleOf,
  callerKeyOf,
  type Plan,
  type PlanResult,
  type PlanRun,
  type Step,
} from '../model/index.ts';
import { approvalBy } from './tally.ts';
import type { Approval, QueuePlace, RunFacts } from './facts.ts';
import { OrderRecords, type StoredOrder } from './order-records.ts';
import { unlimitedAmong } from './queue.ts';
import { placeStepOf, readPlace } from './queue-place.ts';
import { readRerunWait, type RerunWait } from './rerun-wait-record.ts';
import * as words from './words.ts';

/** Reads the futures below `plans/PLAN/runs/RUN` and the run's orders. Undefined if the run is missing or unreadable. */
export const readRunFacts = (futures: ReadonlyMap<string, Future>): RunFacts | undefined => {
  const records = new RunRecords();
  for (const [key, future] of futures) {
    const part = parsePlanOrOrderKey(key);
    if (part !== undefined) records.set(part, future);
  }
  return records.facts;
};

/** The futures below `plans/PLAN/runs/RUN`. */
interface PlanFutures {
  readonly plan: string;
  run?: Future | undefined;
  result?: Future | undefined;
  /** The futures of kind `approval`, `question` and `answer`, by `approvalId`. */
  readonly approvals: Map<string, Future>;
}

/** Unique within a run. For the step deploy: 'deploy approval', 'deploy question', or for an answer 'deploy REALM:NAME'. */
const approvalId = (part: { readonly kind: string; readonly step: string; readonly by?: string }): string =>
  `${part.step} ${part.by ?? part.kind}`;

/** Empty while the run is in progress. */
type RunEnd = Pick<RunFacts, 'result' | 'endedAtMs'>;

/** A later run of another plan that has the same id. */
export interface DuplicateRun {
  readonly run: Future;
  readonly result: Future | undefined;
  readonly approvals: readonly Future[];
}

/**
 * The current futures for one run id. Order keys contain the id but not the plan, so if several plans have a run with this id, the
 * run that was written first owns the orders. Copying the id of another plan's run therefore cannot affect that run.
 */
export class RunRecords {
  readonly #orders = new OrderRecords();
  readonly #plans = new Map<string, PlanFutures>();
  /** The futures of the plan whose run was written first. */
  #owningPlan: PlanFutures | undefined;
  /** These three are caches, which `set` clears. */
  #parsedRun: RecordReadResult<PlanRun> | undefined;
  #parsedResult: RunEnd | undefined;
  #parsedPlace: { readonly place: QueuePlace | undefined } | undefined;

  /** Records a change. `part` is the parsed key, which says what part of the run has changed. `future` is undefined if it was deleted. */
  set(part: ParsedPlanOrOrderKey, future: Future | undefined): void {
    if ('order' in part) {
      if (part.kind === 'order') this.#orders.setOrder(part.order, future);
      else this.#orders.setResult(part.order, future);
      return;
    }
    this.#setPlanFuture(part, future);
    if (part.kind === 'run') {
      this.#owningPlan = planWithFirstRun(this.#plans.values());
      this.#parsedRun = undefined;
    }
    this.#parsedResult = undefined;
    this.#parsedPlace = undefined;
  }

  #setPlanFuture(part: ParsedPlanKey, future: Future | undefined): void {
    const { plan } = part;
    const futures: PlanFutures = this.#plans.get(plan) ?? { plan, approvals: new Map() };
    this.#plans.set(plan, futures);
    if (part.kind === 'result') futures.result = future;
    else if (part.kind === 'run') futures.run = future;
    else if (future === undefined) futures.approvals.delete(approvalId(part));
    else futures.approvals.set(approvalId(part), future);
    const isEmpty = futures.run === undefined && futures.result === undefined && futures.approvals.size === 0;
    if (isEmpty) this.#plans.delete(plan);
  }

  get run(): Future | undefined {
    return this.#owningPlan?.run;
  }

  /** The future with the run's result, also while it is pending. */
  get result(): Future | undefined {
    return this.#owningPlan?.result;
  }

  /** Includes questions and answers. */
  get approvals(): readonly Future[] {
    return [...(this.#owningPlan?.approvals.values() ?? [])];
  }

  /** The future at the step's question key, even if it is not a valid question. */
  questionFutureOf(step: string): Future | undefined {
    return this.#owningPlan?.approvals.get(approvalId({ kind: 'question', step }));
  }

  answersTo(step: string): readonly { readonly by: string; readonly future: Future }[] {
    return this.approvals.flatMap((future) => {
      const part = parsePlanKey(future.key);
      return part?.kind === 'answer' && part.step === step ? { by: part.by, future } : [];
    });
  }

  /** By key. Includes the orders of which only the result is left. */
  get orders(): ReadonlyMap<string, StoredOrder> {
    return this.#orders.byKey;
  }

  /** Later runs of other plans with the same id. */
  get duplicateRuns(): readonly DuplicateRun[] {
    const duplicates: DuplicateRun[] = [];
    for (const { run, result, approvals } of this.#plans.values())
      if (run !== undefined && run !== this.run)
        duplicates.push({ run, result, approvals: [...approvals.values()] });
    return duplicates;
  }

  /** Futures below plans that have no run with this id. */
  get futuresWithoutRun(): readonly Future[] {
    const orphans: Future[] = [];
    for (const { run, result, approvals } of this.#plans.values()) {
      if (run !== undefined) continue;
      if (result !== undefined) orphans.push(result);
      for (const approval of approvals.values()) orphans.push(approval);
    }
    return orphans;
  }

  /** Undefined if there is no run, or `problem` is set. */
  get facts(): RunFacts | undefined {
    const { run, result } = this.#owningPlan ?? {};
    const { identity } = this;
    if (run === undefined || identity === undefined) return undefined;
    // The caller key identifies the client that started the run. It is stored as a parameter of the content type.
    const callerKey = callerKeyOf(run.contentType);
    this.#parsedResult ??= readResult(identity.run, result);
    return {
      ...(callerKey !== undefined && { callerKey }),
      ...identity,
      startedAtMs: run.changedAtMs,
      ...this.#parsedResult,
      orders: this.#orders.byKey,
      ...this.#approvalFacts(run, identity.run),
      ...this.#rerunWaitFacts(run, identity.run),
      ...this.#queueFacts(identity.run),
    };
  }

  /** The facts that never change, without the cost of `facts`. */
  get identity(): Pick<RunFacts, 'plan' | 'id' | 'run' | 'scheduleId'> | undefined {
    const { run, plan = '' } = this.#owningPlan ?? {};
    const parsed = this.#readRun();
    if (run === undefined || parsed?.ok !== true) return undefined;
    const scheduleId = scheduleIdIn(run.contentType);
    return {
      plan,
      id: parsePlanKey(run.key)?.run ?? '',
      run: parsed.value,
      ...(scheduleId !== undefined && { scheduleId }),
    };
  }

  /** The run's place in the queue, without the cost of `facts`. */
  get place(): QueuePlace | undefined {
    const { run, approvals } = this.#owningPlan ?? {};
    const parsed = approvals?.size === 0 ? undefined : this.#readRun();
    if (run === undefined || parsed?.ok !== true) return undefined;
    this.#parsedPlace ??= { place: readPlace(this.questionFutureOf(placeStepOf(parsed.value)), run) };
    return this.#parsedPlace.place;
  }

  #queueFacts(run: PlanRun): Pick<RunFacts, 'place' | 'hold'> {
    const place = this.#parsedResult?.result === undefined ? this.place : undefined;
    if (place?.waitsForRun === undefined) return place === undefined ? {} : { place };
    const free = place.state === 'partly_waiting' && { freeSteps: unlimitedAmong(run, run.plan.steps) };
    return { place, hold: { run: place.waitsForRun, ...free } };
  }

  #rerunWaitFacts(run: Future, { plan }: PlanRun): Pick<RunFacts, 'rerunWaits'> {
    const rerunWaits = new Map<string, RerunWait>();
    for (const { name, work } of stepsWithoutTargets(plan).values()) {
      const future = work.kind === 'reruns' ? this.questionFutureOf(name) : undefined;
      const wait = future && readRerunWait(future);
      if (wait?.runGeneration === run.generation) rerunWaits.set(name, wait);
    }
    return rerunWaits.size > 0 ? { rerunWaits } : {};
  }

  /** By step: the decision of each approval that has one, and the tally of each that has a rule. */
  #approvalFacts(run: Future, { plan }: PlanRun): Pick<RunFacts, 'approvals' | 'questions'> {
    const approvals = new Map<string, Approval>();
    const questions = new Map<string, Question>();
    for (const future of this.approvals) {
      const part = parsePlanKey(future.key);
      if (part?.kind !== 'approval' && part?.kind !== 'question') continue;
      const confirmation = part.kind === 'approval' ? approvalOf(future) : undefined;
      const question = part.kind === 'question' ? readQuestion(future, run) : undefined;
      if (question !== undefined) questions.set(part.step, question);

      const step = stepsWithoutTargets(plan).get(part.step);
      // No user can answer a wait for reruns.
      if (step?.work.kind === 'reruns') continue;
      const rule = step && approvalRuleOf(step);
      const tallyResult =
        rule !== undefined && question !== undefined ? approvalBy(rule, question) : undefined;
      // A step with a rule ignores a simple confirmation, which would bypass the rule.
      const approval = rule === undefined ? confirmation : tallyResult;
      if (approval !== undefined) approvals.set(part.step, approval);
    }
    return { approvals, ...(questions.size > 0 && { questions }) };
  }

  /** The run's plan, without the cost of `facts`. */
  get plan(): PlanRun['plan'] | undefined {
    const parsed = this.#readRun();
    return parsed?.ok === true ? parsed.value.plan : undefined;
  }

  /** Why the run can't be read. */
  get problem(): string | undefined {
    const parsed = this.#readRun();
    return parsed === undefined || parsed.ok ? undefined : parsed.problem;
  }

  #readRun(): RecordReadResult<PlanRun> | undefined {
    const run = this.#owningPlan?.run;
    if (run?.state !== 'resolved' || this.#parsedRun !== undefined) return this.#parsedRun;
    const read = readPlanRun(run.value ?? noBytes);
    this.#parsedRun = read.ok ? { ...read, value: withListedOrder(read.value, run.contentType) } : read;
    return this.#parsedRun;
  }
}

const stepsCache = new WeakMap<Plan, ReadonlyMap<string, Step>>();

/** The approvals and waits by name. Cached, because a plan with a loop can have thousands of steps. */
const stepsWithoutTargets = (plan: Plan): ReadonlyMap<string, Step> => {
  const steps =
    stepsCache.get(plan) ??
    new Map(plan.steps.filter(({ targets }) => targets.length === 0).map((step) => [step.name, step]));
  stepsCache.set(plan, steps);
  return steps;
};

/** Finds the plan whose run was written first. */
const planWithFirstRun = (all: Iterable<PlanFutures>): PlanFutures | undefined => {
  let first: PlanFutures | undefined;
  for (const futures of all)
    if (futures.run !== undefined && futures.run.revision < (first?.run?.revision ?? Infinity))
      first = futures;
  return first;
};

/** Reads the run's result. A rejected result future counts as a cancellation or a timeout. */
const readResult = (run: PlanRun, future: Future | undefined): RunEnd => {
  if (future === undefined || future.state === 'pending') return {};
  const { state, value = noBytes, rejection, changedAtMs: endedAtMs } = future;
  const end = (outcome: PlanResult['outcome'], cause: string): RunEnd => ({
    result: { outcome, cause, steps: [] },
    endedAtMs,
  });
  if (state === 'resolved') {
    const parsed = readResultOfRun(run, value);
    return parsed.ok
      ? { result: parsed.value, endedAtMs: parsed.value.cancelledAtMs ?? endedAtMs }
      : end('cancelled', words.unreadable('result', parsed.problem));
  }
  const timedOut = rejection?.code === rejectionCodes.deadlineExceeded;
  return end(timedOut ? 'timed_out' : 'cancelled', rejection?.message ?? words.resultExpired);
};

const approvalOf = ({ state, rejection }: Future): Approval | undefined => {
  if (state === 'resolved') return 'approved';
  return state === 'rejected' ? { refused: rejection?.message ?? '' } : undefined;
};
