/**
 * Simulates a run, to find out before it starts whether it can get stuck.
 *
 * The real engine decides, and simulated nodes carry out its orders. They publish and await what is known of their
 * catalogs, and can fail at any time. A state fits into a few bytes, so that `search.ts` can visit many.
 */
import {
  finishedOrderState,
  preparedRun,
  dependenciesOf,
  runStateOf,
  type OrderFacts,
  type StateFacts,
  type RunState,
} from '../../engine/index.ts';
import { isLoop, isNodeWork, type Plan, type Step, type StepTurn } from '../../model/index.ts';
import { simulatedStep } from './coverage.ts';
import {
  contentionOf,
  jobSignature,
  sortJobStates,
  stepsTestedForChanges,
  timingSensitiveSteps,
  type Contention,
  type JobOffsets,
} from './state-reduction.ts';
import { PlanValues, type KnownValues, type SupplyNeed, type TargetValues } from './values.ts';

/** The placeholder node of an approval step. */
export const approvalPlaceholderNode = '';

/** One step on one of its targets. */
export interface Job {
  readonly step: Step;
  readonly node: string;
  /** The offset of this job's byte in a snapshot. */
  readonly offset: number;
  /**
   * What the job awaits and publishes. Each of its `needs` is met once `atLeast` keys of a set, the `supply`, are published.
   * Each key that it `publishes` lists the needs that must be met first, in `after`.
   */
  readonly values: TargetValues;
  /** The node also has jobs in other steps, and runs one at a time. */
  readonly sharesItsNode: boolean;
  /** Set only if other steps use the turn too. Otherwise the turn is just a concurrency limit. */
  readonly turn: StepTurn | undefined;
}

/** A state of the simulated run: one status byte per job, then one byte per awaited key, which is 1 once it is published. */
export type Snapshot = Uint8Array;

/** The values of a job's status byte. A finished job has `firstOutcome` plus its index in `outcomes`. */
const notStarted = 0;
const ordered = 1;
const running = 2;
const outcomes = ['changed', 'unchanged', 'failed'] as const;
type JobOutcome = (typeof outcomes)[number];
const firstOutcome = 3;
const statusOf = (outcome: JobOutcome): number => firstOutcome + outcomes.indexOf(outcome);

export type Event =
  /** The engine issues all orders that are due. */
  | { readonly kind: 'orders'; readonly jobs: readonly Job[] }
  | { readonly kind: 'starts'; readonly job: Job }
  | { readonly kind: 'publishes'; readonly job: Job; readonly key: string }
  | { readonly kind: 'ends'; readonly job: Job; readonly end: JobOutcome }
  /** The job fails because a value will never be published. */
  | { readonly kind: 'lacks'; readonly job: Job };

/** The events that are possible in a state. */
export interface Moves {
  readonly isOver: boolean;
  /** The moves that advance the run. If there are none and the run is not over, it is stuck. */
  readonly progress: readonly Event[];
  /** The moves in which a job fails spontaneously. */
  readonly failures: readonly Event[];
}

/** The order that the engine sees, indexed by status byte. Times are irrelevant here. */
const orderFacts: readonly (OrderFacts | undefined)[] = [
  undefined,
  { kind: 'offered', orderedAtMs: 0 },
  { kind: 'started', orderedAtMs: 0, begunAtMs: 0 },
  ...outcomes.map((outcome) => ({ orderedAtMs: 0, ...finishedOrderState({ outcome, runs: [] }, 0) })),
];

const runId = 'check';

/** The run that the engine sees. Its targets get valid node names, because without a cluster a target can be a pattern such as `web*`. */
const simulatedRun = (plan: Plan): StateFacts['run'] => {
  const names = new Map<string, string>();
  const validNameOf = (target: string): string => {
    const name = names.get(target) ?? `node-${names.size}`;
    names.set(target, name);
    return name;
  };
  const steps = plan.steps.map((step) => ({
    ...simulatedStep(step),
    targets: step.targets.map(validNameOf),
    ...(step.iteration && { iteration: { ...step.iteration, node: validNameOf(step.iteration.node) } }),
  }));
  return { plan: { ...plan, steps }, noop: false, skip: [] };
};

/** The jobs get consecutive offsets, in the order of steps and targets. A loop's own step has none. */
const createJobsByStep = (
  steps: readonly Step[],
  values: PlanValues,
  { sharedNodes, stepsSharingTurn }: Contention,
): ReadonlyMap<string, readonly Job[]> => {
  const jobsByStep = new Map<string, readonly Job[]>();
  let offset = 0;
  for (const step of steps) {
    if (isLoop(step)) continue;
    const nodes = isNodeWork(step.work) ? step.targets : [approvalPlaceholderNode];
    const turn = stepsSharingTurn.has(step.name) ? step.turn : undefined;
    const jobs: Job[] = [];
    for (const node of nodes) {
      const sharesItsNode = sharedNodes.has(node);
      jobs.push({ step, node, offset, values: values.ofTarget(step.name, node), sharesItsNode, turn });
      offset += 1;
    }
    jobsByStep.set(step.name, jobs);
  }
  return jobsByStep;
};

export class Simulation {
  readonly steps: readonly Step[];
  readonly jobs: readonly Job[];
  readonly values: PlanValues;
  readonly #run: StateFacts['run'];
  readonly #jobByOrderKey: ReadonlyMap<string, Job>;
  readonly #jobsByStep: ReadonlyMap<string, readonly Job[]>;
  readonly #jobsByNode: ReadonlyMap<string, readonly Job[]>;
  readonly #jobsByTurn: ReadonlyMap<string, readonly Job[]>;
  /** The offset of each awaited key's byte. */
  readonly #keyOffsets: ReadonlyMap<string, number>;
  /** Steps for which it matters whether a target has changed something. */
  readonly #testedForChanges: ReadonlySet<string>;
  /** The steps in which the order of events matters, and the steps that they depend on. */
  readonly #timingSensitiveSteps: ReadonlySet<string>;
  /** The jobs whose outcome no other step depends on. */
  readonly #jobsWithIrrelevantOutcome: readonly Job[];
  /** Groups of jobs that can be swapped without changing what can happen. */
  readonly #interchangeableGroups: readonly (readonly JobOffsets[])[];

  constructor(plan: Plan, catalogs: KnownValues) {
    const { steps } = plan;
    this.steps = steps;
    this.#run = simulatedRun(plan);
    this.values = new PlanValues(plan, catalogs);
    const contention = contentionOf(plan, this.values);

    // A plan that the engine refuses has no jobs.
    const isRefused = preparedRun(this.#run, runId).problem !== undefined;
    this.#jobsByStep = createJobsByStep(isRefused ? [] : steps, this.values, contention);
    this.jobs = [...this.#jobsByStep.values()].flat();
    this.#jobsByNode = Map.groupBy(this.jobs, ({ node }) => node);
    this.#jobsByTurn = Map.groupBy(this.jobs, ({ turn }) => turn?.name ?? '');
    this.#jobByOrderKey = this.#indexJobsByOrderKey();
    const awaitedKeys = new Set(this.values.supplies.flatMap((supply) => [...supply.keys]));
    this.#keyOffsets = new Map([...awaitedKeys].map((key, index) => [key, this.jobs.length + index]));

    // The remaining fields reduce the number of states that the search must visit.
    this.#testedForChanges = stepsTestedForChanges(steps);
    this.#timingSensitiveSteps = timingSensitiveSteps(steps, contention);
    const stepsWithRelevantOutcome = new Set([
      ...steps.flatMap(dependenciesOf),
      ...this.#timingSensitiveSteps,
    ]);
    this.#jobsWithIrrelevantOutcome = this.jobs.filter(
      ({ step }) => !stepsWithRelevantOutcome.has(step.name),
    );
    this.#interchangeableGroups = this.#groupInterchangeableJobs(steps);
  }

  /** The engine looks for a job's order under the key in `firstOrders`, which has one for each target of the step. */
  #indexJobsByOrderKey(): ReadonlyMap<string, Job> {
    const jobByOrderKey = new Map<string, Job>();
    for (const { step, firstOrders } of preparedRun(this.#run, runId).steps) {
      for (const [targetIndex, job] of this.jobsOf(step.name).entries()) {
        const orderKey = firstOrders[targetIndex];
        if (orderKey !== undefined) jobByOrderKey.set(orderKey, job);
      }
    }
    return jobByOrderKey;
  }

  get initial(): Snapshot {
    return new Uint8Array(this.jobs.length + this.#keyOffsets.size);
  }

  /**
   * A key for the set of visited states, equal for snapshots that differ only in irrelevant outcomes or by swapped equivalent
   * jobs.
   */
  keyOf(snapshot: Snapshot): string {
    const canonical = snapshot.slice();
    // Treat all outcomes alike where no other step depends on them.
    for (const { offset } of this.#jobsWithIrrelevantOutcome)
      if ((canonical[offset] ?? notStarted) > firstOutcome) canonical[offset] = firstOutcome;
    for (const group of this.#interchangeableGroups) sortJobStates(canonical, group);
    return String.fromCharCode(...canonical);
  }

  /**
   * Jobs are interchangeable if they belong to one step whose order of events is irrelevant, their nodes have no other job or loop, and they wait
   * for and publish to the same supplies.
   */
  #groupInterchangeableJobs(steps: readonly Step[]): readonly (readonly JobOffsets[])[] {
    const loopNodes = new Set(steps.filter(isLoop).flatMap(({ targets }) => targets));
    const groups = new Map<string, JobOffsets[]>();
    for (const job of this.jobs) {
      if (!this.isIndependent(job) || loopNodes.has(job.node)) continue;
      if (this.#jobsByNode.get(job.node)?.length !== 1) continue;
      const signature = jobSignature(job.step, job.values);
      const keyOffsets = job.values.publishes.map(({ key }) => this.#offsetOfKey(key));
      const group = groups.get(signature) ?? [];
      group.push([job.offset, ...keyOffsets]);
      groups.set(signature, group);
    }
    return [...groups.values()].filter((group) => group.length > 1);
  }

  /** A key that no job awaits has no byte. It gets the offset -1, at which a typed array has no value and ignores writes. */
  #offsetOfKey(key: string): number {
    return this.#keyOffsets.get(key) ?? -1;
  }

  jobsOf(step: string): readonly Job[] {
    return this.#jobsByStep.get(step) ?? [];
  }

  isRunning(snapshot: Snapshot, { offset }: Job): boolean {
    return snapshot[offset] === running;
  }

  /** The node has the order, but is busy with another job or waits for its turn. */
  isOrdered(snapshot: Snapshot, { offset }: Job): boolean {
    return snapshot[offset] === ordered;
  }

  isPublished(snapshot: Snapshot, key: string): boolean {
    return snapshot[this.#offsetOfKey(key)] === 1;
  }

  isMet(snapshot: Snapshot, { supply, atLeast }: SupplyNeed): boolean {
    let publishedCount = 0;
    for (const key of supply.keys) if (this.isPublished(snapshot, key)) publishedCount += 1;
    return publishedCount >= atLeast;
  }

  /** Whether the job's timing relative to other jobs is irrelevant. */
  isIndependent({ step }: Job): boolean {
    return !this.#timingSensitiveSteps.has(step.name);
  }

  /** Presents the snapshot to the real engine as orders and approvals, and returns the state that it derives. */
  stateOf(snapshot: Snapshot): RunState {
    const factsOf = (job: Job | undefined): OrderFacts | undefined =>
      job === undefined ? undefined : orderFacts[snapshot[job.offset] ?? notStarted];
    return runStateOf({
      run: this.#run,
      id: runId,
      orders: { get: (key) => factsOf(this.#jobByOrderKey.get(key)) },
      approvals: {
        get: (step) => {
          const [approvalJob] = this.jobsOf(step);
          const result = factsOf(approvalJob)?.result;
          if (result === undefined) return undefined;
          return result.outcome === 'failed' ? { refused: '' } : 'approved';
        },
      },
      rerunWaits: {
        get: (step) => {
          const [waitJob] = this.jobsOf(step);
          const result = factsOf(waitJob)?.result;
          return (
            result && {
              runGeneration: 0,
              startedAtMs: 0,
              detail: '',
              outcome: result.outcome === 'failed' ? 'failed' : 'ok',
            }
          );
        },
      },
    });
  }

  /** Everything that can happen next. */
  movesAt(snapshot: Snapshot): Moves {
    const state = this.stateOf(snapshot);
    const progress: Event[] = [];
    const failures: Event[] = [];
    const due: Job[] = [];
    for (const { step, targets, outcome, asks: pendingApproval, awaitsReruns } of state.currentSteps) {
      const jobs = this.jobsOf(step.name);
      // A pending approval can be given or refused, and a wait for reruns can succeed or fail.
      if (pendingApproval !== undefined || awaitsReruns === true)
        for (const job of jobs) {
          progress.push(ending(job, 'unchanged'));
          failures.push(ending(job, 'failed'));
        }
      if (outcome !== undefined) continue;
      for (const [index, job] of jobs.entries()) {
        if (snapshot[job.offset] === notStarted) {
          if (targets.list[index]?.next !== undefined) due.push(job);
        } else if (this.isOrdered(snapshot, job) && this.#canStart(snapshot, job))
          progress.push({ kind: 'starts', job });
        else if (this.isRunning(snapshot, job)) {
          failures.push(ending(job, 'failed'));
          progress.push(...this.#movesOfRunning(snapshot, job, state));
        }
      }
    }
    if (due.length > 0) progress.unshift({ kind: 'orders', jobs: due });
    const isOver = state.currentSteps.every(({ outcome }) => outcome !== undefined);
    return { isOver, progress, failures };
  }

  after(snapshot: Snapshot, event: Event): Snapshot {
    const next = snapshot.slice();
    if (event.kind === 'orders') {
      // A job starts at once, unless it may have to wait for its node or turn.
      for (const { offset, sharesItsNode, turn } of event.jobs)
        next[offset] = sharesItsNode || turn !== undefined ? ordered : running;
    } else if (event.kind === 'publishes') next[this.#offsetOfKey(event.key)] = 1;
    else if (event.kind === 'ends') next[event.job.offset] = statusOf(event.end);
    else next[event.job.offset] = event.kind === 'lacks' ? statusOf('failed') : running;
    return next;
  }

  /** The jobs that hold this job's turn, if they have reached its limit. */
  blockingHolders(snapshot: Snapshot, { turn }: Job): readonly Job[] {
    if (turn === undefined) return [];
    const holders = (this.#jobsByTurn.get(turn.name) ?? []).filter((job) => this.isRunning(snapshot, job));
    return holders.length < turn.atMost ? [] : holders;
  }

  #canStart(snapshot: Snapshot, job: Job): boolean {
    const isNodeBusy = (this.#jobsByNode.get(job.node) ?? []).some((other) =>
      this.isRunning(snapshot, other),
    );
    return !isNodeBusy && this.blockingHolders(snapshot, job).length === 0;
  }

  /** A running job can publish a key, fail because a wait can no longer be satisfied, or finish once it has nothing left to do. */
  #movesOfRunning(snapshot: Snapshot, job: Job, state: RunState): readonly Event[] {
    const { needs, publishes } = job.values;
    const moves: Event[] = [];
    let hasUnpublishedKeys = false;
    for (const { key, after } of publishes) {
      if (this.isPublished(snapshot, key)) continue;
      hasUnpublishedKeys = true;
      if (after.every((need) => this.isMet(snapshot, need))) moves.push({ kind: 'publishes', job, key });
    }
    if (needs.some((need) => this.#isUnsatisfiable(snapshot, need, state)))
      moves.push({ kind: 'lacks', job });
    else if (!hasUnpublishedKeys && needs.every((need) => this.isMet(snapshot, need))) {
      moves.push(ending(job, 'changed'));
      if (this.#testedForChanges.has(job.step.name)) moves.push(ending(job, 'unchanged'));
    }
    return moves;
  }

  /** Whether too few of the keys can still be published. */
  #isUnsatisfiable(snapshot: Snapshot, { supply, atLeast }: SupplyNeed, state: RunState): boolean {
    let possible = 0;
    for (const key of supply.keys)
      if (this.isPublished(snapshot, key) || !this.#isPublisherFinished(key, state)) possible += 1;
    return possible < atLeast;
  }

  /** Whether the key's publisher has finished or will never start. */
  #isPublisherFinished(key: string, state: RunState): boolean {
    const publisher = this.values.publisherOf(key);
    if (publisher === undefined) return true;
    const job = this.jobsOf(publisher.step).find(({ node }) => node === publisher.node);
    return job === undefined || hasEnded(state, job);
  }
}

/** Also true if the job or its whole step was skipped. */
export const hasEnded = ({ steps }: RunState, { step, node }: Job): boolean => {
  const state = steps.find((stepState) => stepState.step.name === step.name);
  return (
    state?.outcome !== undefined || state?.targets.list[step.targets.indexOf(node)]?.outcome !== undefined
  );
};

const ending = (job: Job, end: JobOutcome): Event => ({ kind: 'ends', job, end });
