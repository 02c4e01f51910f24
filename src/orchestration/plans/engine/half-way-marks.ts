/**
 * The nodes that finished runs have left half-way (`half-way.ts`), and that still are. Each has a *mark*, which follows from the stored runs:
 *
 *     run 1 fails on web2             web2 is marked
 *     run 2 cannot take web2 first    it stops, and its result names the mark
 *     run 2 is resumed                the mark is cleared, because that says that web2 was repaired
 *
 * A run that takes the node through a loop, or through the step in which it was left, also clears the mark, and may set its own. Of
 * other plans, only loops obey and clear a mark: a limited step may be a report, which would not put the node back in service.
 */
import { parseOrderKey } from '../../../protocol/keys/index.ts';
import {
  isLoop,
  stepsByName,
  type LeftHalfWay,
  type PlanResult,
  type PlanRun,
  type Step,
} from '../model/index.ts';
import type { RunFacts } from './facts.ts';
import { takingSteps } from './half-way-first.ts';
import { rolledSteps, type RolledStep } from './half-way.ts';
import { resultSoFar } from './newer-work.ts';
import { meet } from './queue.ts';
import { takesMembersDown } from './rolling.ts';
import { rolloutOfOrder, rolloutsOf } from './rollouts.ts';

interface Mark {
  readonly run: string;
  readonly plan: string;
  readonly step: string;
  /** It also applies to the loops of other plans. */
  readonly isShared: boolean;
  /** When the run was last on the node. */
  readonly atMs: number;
  /** All nodes that the run rolls. Together they keep a service up. */
  readonly group: ReadonlySet<string>;
  /** The runs that have stopped for it. */
  readonly stoppedRuns: readonly Pick<RunFacts, 'plan' | 'id'>[];
}

export interface Source {
  readonly isStored: (id: string) => boolean;
  /** False if a user has written the whole result. It then says nothing about other plans. */
  readonly isFromLeader: boolean;
}

/** By node. Others can pass a run at its approval, so the order of the runs' ends need not be that of their work on a node. */
const lastOrderTimes = ({ run, orders }: RunFacts): ReadonlyMap<string, number> => {
  const times = new Map<string, number>();
  for (const [key, { orderedAtMs }] of orders) {
    const node = parseOrderKey(key)?.node ?? '';
    if (orderedAtMs > (times.get(node) ?? -1) && rolloutOfOrder(run, key) !== undefined)
      times.set(node, orderedAtMs);
  }
  return times;
};

/** The nodes that a successful run has worked on in the step, or whose failure it has tolerated there. */
const answeredNodes = ({ step, begun }: RolledStep, { steps }: PlanResult): readonly string[] => {
  const failures = Object.entries(steps.find(({ name }) => name === step.name)?.leftOut ?? {});
  return [...begun, ...failures.flatMap(([node, { outcome }]) => (outcome === 'skipped' ? [] : node))];
};

/** By node: the name of the first loop that has it. */
const loopsByNode = (run: PlanRun): ReadonlyMap<string, string> => {
  const loops = rolloutsOf(run).steps.filter(isLoop).toReversed();
  return new Map(loops.flatMap(({ name, targets }) => targets.map((node) => [node, name] as const)));
};

/** Whether a limit is there to keep a service up. Any other may be a mere throttle, whose failures are nothing to other plans. */
const guardsService = (step: Step): boolean =>
  isLoop(step) || step.concurrency === 1 || takesMembersDown(step);

/** Its own run passes failed nodes, as with `lockstep: false`, so they need not hold up the next run either. */
const passesFailedNodes = (step: Step): boolean =>
  !isLoop(step) && step.maxFailures === undefined && step.turn === undefined;

export class HalfWayMarks {
  /** By node. No list is empty. */
  readonly #marks: Map<string, readonly Mark[]>;

  constructor(original?: HalfWayMarks) {
    this.#marks = new Map(original && original.#marks);
  }

  /** The orders of a run that has succeeded in one go add nothing. */
  static readonly needsOrdersOf = ({ run, result }: RunFacts): boolean =>
    rolloutsOf(run).steps.length > 0 &&
    (result?.outcome !== 'ok' || run.plan.steps.some(({ work }) => work.kind === 'approve'));

  get isEmpty(): boolean {
    return this.#marks.size === 0;
  }

  /** The ids of the runs that have left the nodes. */
  get runs(): ReadonlySet<string> {
    return new Set([...this.#marks.values()].flatMap((marks) => marks.map(({ run }) => run)));
  }

  /** Add the finished runs in the order of their ends, and each again if its result is replaced. A run in progress only clears marks. */
  add(facts: RunFacts, source: Source): void {
    const { id, plan, run, result } = facts;
    if (rolloutsOf(run).steps.length === 0) return;
    const isResumed = (other: Pick<RunFacts, 'plan' | 'id'>): boolean =>
      other.plan === plan && other.id === run.resumes?.run;
    for (const node of this.#marks.keys())
      this.#clear(
        node,
        (mark) => (mark.run === id && mark.plan === plan) || mark.stoppedRuns.some(isResumed),
      );
    const maySetMarks = result !== undefined && result.outcome !== 'ok';
    // Each start adds all runs in progress, and their states are costly.
    if (!maySetMarks && !meet(rolloutsOf(run).nodes, this.#marks)) return;
    const current = resultSoFar(facts);
    const steps = rolledSteps(run, current);
    const times = lastOrderTimes(facts);
    // Only a finished run loses its orders.
    const timeOn = (node: string): number => times.get(node) ?? facts.endedAtMs ?? -1;
    this.#clearTakenNodes(facts, steps, timeOn, source);
    if (!maySetMarks) return;

    const markOf = (step: string, node: string, leftBy = id): Mark => {
      const own = stepsByName(run.plan).get(step);
      const isShared = source.isFromLeader && own !== undefined && guardsService(own);
      return {
        run: leftBy,
        plan,
        step,
        isShared,
        atMs: timeOn(node),
        group: rolloutsOf(run).nodes,
        stoppedRuns: [],
      };
    };
    const begun = new Set(steps.flatMap((one) => one.begun));
    // An inherited node has its mark from the earlier run, and a newer run may have cleared that.
    const standsIn = run.resumes !== undefined && !source.isStored(run.resumes.run);
    for (const { step, halfWay } of steps) {
      if (result.outcome === 'failed' && passesFailedNodes(step)) continue;
      for (const node of halfWay) if (standsIn || begun.has(node)) this.#set(node, markOf(step.name, node));
    }
    for (const { run: leftBy, step, nodes } of result.stoppedFor ?? [])
      for (const node of nodes) {
        const isNamed = (mark: Mark): boolean => mark.run === leftBy;
        // So a schedule that stops each time keeps the mark, although its runs push the failed one out of the store.
        const standIn = source.isStored(leftBy) ? [] : [markOf(step, node, leftBy)];
        const named = this.#marks.get(node)?.filter(isNamed) ?? [];
        this.#clear(node, isNamed);
        for (const mark of named.length > 0 ? named : standIn) {
          const earlier = mark.stoppedRuns.filter((other) => source.isStored(other.id));
          this.#set(node, { ...mark, stoppedRuns: [...earlier, { plan, id }] });
        }
      }
  }

  /**
   * The nodes that the run must take first. Within a plan they include those that it lacks, if it rolls others of their group. It continues
   * with its inherited nodes anyway.
   */
  concerning({ plan, run }: Pick<RunFacts, 'plan' | 'run'>): readonly LeftHalfWay[] {
    const loops = loopsByNode(run);
    const inherited = new Set(Object.values(run.resumes?.halfWay ?? {}).flat());
    const overlaps = new Map<ReadonlySet<string>, boolean>();
    const isInGroup = ({ group }: Mark): boolean => {
      if (!overlaps.has(group)) overlaps.set(group, meet(rolloutsOf(run).nodes, group));
      return overlaps.get(group) === true;
    };
    /** The step of this run's plan in which the node counts as left. */
    const stepOf = (node: string, mark: Mark): string | undefined => {
      if (mark.plan === plan) return isInGroup(mark) ? mark.step : undefined;
      return mark.isShared ? loops.get(node) : undefined;
    };
    const found = new Map<string, LeftHalfWay & { readonly nodes: string[] }>();
    for (const [node, marks] of this.#marks)
      for (const mark of inherited.has(node) ? [] : marks) {
        const step = stepOf(node, mark);
        if (step === undefined) continue;
        const left = found.get(`${mark.run}/${step}`) ?? { run: mark.run, step, nodes: [] };
        if (left.nodes.at(-1) !== node) left.nodes.push(node);
        found.set(`${mark.run}/${step}`, left);
      }
    return [...found.values()];
  }

  #clearTakenNodes(
    { plan, run, result }: RunFacts,
    steps: readonly RolledStep[],
    timeOn: (node: string) => number,
    { isFromLeader }: Source,
  ): void {
    const hasSucceeded = result?.outcome === 'ok';
    const unfinished = new Set(result === undefined ? steps.flatMap(({ halfWay }) => halfWay) : []);
    for (const rolled of steps) {
      const { step, begun } = rolled;
      for (const node of hasSucceeded ? answeredNodes(rolled, result) : begun) {
        const isTaken = (mark: Mark): boolean =>
          mark.plan === plan
            ? takingSteps(run, node, mark.step).includes(step)
            : mark.isShared && isFromLeader && isLoop(step);
        if (!unfinished.has(node)) this.#clear(node, (mark) => mark.atMs <= timeOn(node) && isTaken(mark));
      }
    }
  }

  #set(node: string, mark: Mark): void {
    this.#clear(node, ({ plan, step }) => plan === mark.plan && step === mark.step);
    this.#marks.set(node, [...(this.#marks.get(node) ?? []), mark]);
  }

  #clear(node: string, isCleared: (mark: Mark) => boolean): void {
    const rest = this.#marks.get(node)?.filter((mark) => !isCleared(mark)) ?? [];
    if (rest.length === 0) this.#marks.delete(node);
    else this.#marks.set(node, rest);
  }
}
