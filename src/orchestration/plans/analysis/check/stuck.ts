/**
 * Explains why a run is stuck: who waits for what, and why it is never published.
 *
 * The run is a simulated one from `simulation.ts`. A job is one step on one target. Its `values` are the keys that its catalog waits for
 * (`needs`) and publishes.
 */
import { dependenciesOf } from '../../engine/index.ts';
import { parseStepName, type Step } from '../../model/index.ts';
import { placeText } from '../../../waits/index.ts';
import { hasEnded, approvalPlaceholderNode, type Snapshot, type Job, type Simulation } from './simulation.ts';

/** `loopNode` is the node of the step's iteration, if it is inside a loop. */
export const targetText = (step: string, node: string, loopNode = parseStepName(step).node): string => {
  const stepText = `step ${parseStepName(step).shared}${loopNode === undefined || loopNode === node ? '' : ` for ${loopNode}`}`;
  return node === approvalPlaceholderNode ? stepText : `${node} in ${stepText}`;
};

export const jobText = ({ step, node }: Pick<Job, 'step' | 'node'>): string =>
  targetText(step.name, node, step.iteration?.node);

/** A sentence about a blocked job, and the job that blocks it. */
interface Blocker {
  readonly text: string;
  readonly job: Job;
}

export interface StuckExplanation {
  /** Each sentence explains the job that the previous one waits for. The last closes the cycle. */
  readonly sentences: readonly string[];
  /** The steps involved, with their dependencies. */
  readonly steps: ReadonlySet<string>;
}

/** Starts at a running job, and follows the chain of blocking jobs until it repeats. */
export const explainStuck = (simulation: Simulation, snapshot: Snapshot): StuckExplanation => {
  const run = new StuckRun(simulation, snapshot);
  const sentences: string[] = [];
  const visited = new Set<Job>();
  let current = simulation.jobs.find((job) => simulation.isRunning(snapshot, job));
  while (current !== undefined && !visited.has(current)) {
    visited.add(current);
    const next: Blocker | undefined = simulation.isRunning(snapshot, current)
      ? run.whyWaiting(current)
      : run.whyNotStarted(current);
    if (next === undefined) break;
    sentences.push(next.text);
    current = next.job;
  }
  const stepNames = [...visited].map(({ step }) => step.name);
  return { sentences, steps: withTransitiveDependencies(simulation, stepNames) };
};

const withTransitiveDependencies = (
  simulation: Simulation,
  stepNames: readonly string[],
): ReadonlySet<string> => {
  const names = new Set(stepNames);
  // The loop also visits the names that it adds.
  for (const name of names) {
    const step = simulation.steps.find((one) => one.name === name);
    if (step?.iteration !== undefined) names.add(step.iteration.loop);
    if (step !== undefined) for (const earlier of dependenciesOf(step)) names.add(earlier);
  }
  return names;
};

class StuckRun {
  readonly #simulation: Simulation;
  readonly #snapshot: Snapshot;
  readonly #unfinished: readonly Job[];

  constructor(simulation: Simulation, snapshot: Snapshot) {
    this.#simulation = simulation;
    this.#snapshot = snapshot;
    const state = simulation.stateOf(snapshot);
    this.#unfinished = simulation.jobs.filter((job) => !hasEnded(state, job));
  }

  /** Explains a running job that waits for a value. A need is one of its waits, and `supply.keys` are the keys that can satisfy it. */
  whyWaiting(job: Job): Blocker | undefined {
    const need = job.values.needs.find((candidate) => !this.#simulation.isMet(this.#snapshot, candidate));
    if (need === undefined) return undefined;
    for (const key of need.supply.keys) {
      const publisher = this.#unfinished.find(({ values }) =>
        values.publishes.some((value) => value.key === key),
      );
      if (publisher === undefined || this.#simulation.isPublished(this.#snapshot, key)) continue;
      const place = placeText(need.wait);
      const where = place === undefined ? '' : ` at ${place}`;
      const text = `${jobText(job)} waits${where} for ${key}, which ${jobText(publisher)} publishes`;
      return { text: publisher === job ? `${text} only after that` : text, job: publisher };
    }
    return undefined;
  }

  /** Explains a job that has not started. */
  whyNotStarted(job: Job): Blocker | undefined {
    const isRunning = (other: Job): boolean => this.#simulation.isRunning(this.#snapshot, other);
    const others = this.#unfinished.filter((other) => other !== job);
    // A job that has its order can still wait for its node, or for a turn: a permit that only a few nodes can hold at once.
    if (this.#simulation.isOrdered(this.#snapshot, job)) {
      const jobOnSameNode = others.find((other) => other.node === job.node && isRunning(other));
      if (jobOnSameNode !== undefined)
        return {
          text: `${jobText(job)} cannot start while ${job.node} is busy in step ${parseStepName(jobOnSameNode.step.name).shared}`,
          job: jobOnSameNode,
        };
      const [holder] = this.#simulation.blockingHolders(this.#snapshot, job);
      if (holder !== undefined)
        return {
          text: `${jobText(job)} cannot start while ${jobText(holder)} holds the turn ${holder.turn?.name}`,
          job: holder,
        };
    }
    // The job may be queued behind another target of its step. Otherwise it waits for an earlier step.
    const sibling = others.find((other) => other.step === job.step && isRunning(other));
    if (sibling !== undefined)
      return { text: `${jobText(job)} starts only after ${sibling.node}`, job: sibling };
    const loopStep = this.#loopNotEnteredBy(job);
    const inside = others.find(
      (other) => other.step.iteration?.loop === loopStep?.name && this.#hasOrder(other),
    );
    if (loopStep !== undefined && inside !== undefined)
      return {
        text: `${jobText(job)} starts only after ${inside.step.iteration?.node} has finished step ${loopStep.name}`,
        job: inside,
      };
    const earlier = new Set(dependenciesOf(loopStep ?? job.step));
    const outerNameOf = ({ step }: Job): string =>
      step.iteration !== undefined && earlier.has(step.iteration.loop) ? step.iteration.loop : step.name;
    const earlierJobs = others.filter((other) => earlier.has(outerNameOf(other)));
    const first =
      earlierJobs.find((other) => other.node === job.node) ?? earlierJobs.find(isRunning) ?? earlierJobs[0];
    if (first === undefined) return undefined;
    return {
      text: `${jobText(job)} starts only after step ${parseStepName(outerNameOf(first)).shared}`,
      job: first,
    };
  }

  #hasOrder(job: Job): boolean {
    return this.#simulation.isRunning(this.#snapshot, job) || this.#simulation.isOrdered(this.#snapshot, job);
  }

  /** The job's loop, unless the job's node is inside it. In a stuck run, such a node has an unfinished order. */
  #loopNotEnteredBy({ step: { iteration } }: Job): Step | undefined {
    if (iteration === undefined) return undefined;
    const isInside = this.#unfinished.some(
      (other) =>
        other.step.iteration?.loop === iteration.loop &&
        other.step.iteration.node === iteration.node &&
        this.#hasOrder(other),
    );
    return isInside ? undefined : this.#simulation.steps.find(({ name }) => name === iteration.loop);
  }
}
