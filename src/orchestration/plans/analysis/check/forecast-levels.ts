/**
 * Reduces a run to what `forecast.ts` needs. A level is the steps outside all loops, or those of one iteration. Nodes that have the same part
 * in every step of a level are one kind, so a forecast costs the same for any number of them.
 */
import {
  halfWayNodesFor,
  preparedRun,
  settledTargets,
  isRolling,
  advancesPerTarget,
  limitsOf,
  needsOf,
  withheldSteps,
  type Need,
  type WithheldBy,
} from '../../engine/index.ts';
import {
  sharedNameOf,
  withStepNames,
  isLoop,
  stepsByName,
  withIterations,
  type OuterStep,
  type Condition,
  type PlanRun,
  type Step,
} from '../../model/index.ts';
import { turnKeepersOf } from './turns.ts';
import { PlanValues, type KnownValues, type Supply } from './values.ts';

/** The targets of one kind in one step. An approval or a wait has one target, of a kind of its own. */
export interface Part {
  readonly kind: number;
  readonly size: number;
  /** Whether they succeeded before the run was resumed, and do not repeat the step. */
  readonly done: 'yes' | 'maybe' | 'no';
  /** In a loop: an earlier run has left them half-way. */
  readonly isHalfWay: boolean;
  /** In a loop: their index in `Levels.iterations`, unless they are done. */
  readonly iteration: number | undefined;
}

/** An earlier step whose result a step uses. */
export interface Source {
  readonly step: string;
  readonly use: 'comparison' | 'parameter';
  /** The option of the run that may keep it from running, so that its result is unknown. */
  readonly withheldBy: WithheldBy | undefined;
}

/** A step. All names are shared ones, and of the same level. */
export interface Subject {
  readonly name: string;
  readonly isLoop: boolean;
  readonly hasNodes: boolean;
  readonly size: number;
  readonly parts: readonly Part[];
  readonly isSkipped: boolean;
  readonly when: readonly Condition[];
  readonly required: readonly string[];
  /** All steps that it waits for, whatever their outcome. */
  readonly dependencies: readonly string[];
  /** What a target needs of the required steps: its own success there, theirs as a whole, or both. */
  readonly waitsFor: 'own' | 'steps' | 'both';
  readonly leavesOutFailed: boolean;
  /** In a loop: the kinds of the other nodes that its steps would leave out, such as balancers. */
  readonly helpers: readonly number[];
  /** How many targets may fail or be skipped before the step fails, and before it starts no further one. */
  readonly tolerated: number;
  readonly stopsAbove: number;
  readonly isRolling: boolean;
  readonly catchErrors: boolean;
  /** It has made a change before the run was resumed. */
  readonly hasChanged: boolean;
  readonly sources: readonly Source[];
  /** The steps that publish what its catalogs await. */
  readonly publishers: readonly string[];
  /** It awaits a value from a step inside a loop, which may not run even if the loop does. */
  readonly awaitsDoubtfulValue: boolean;
  /** The steps whose failed nodes can keep the turn that it needs. */
  readonly turnKeepers: readonly string[];
}

export interface Level {
  /** Set for an iteration. */
  readonly loop: string | undefined;
  readonly subjects: readonly Subject[];
}

export interface Levels {
  readonly outer: Level;
  /** Iterations that differ only in their nodes are listed once. */
  readonly iterations: readonly Level[];
}

const unique = <Item>(items: readonly Item[]): readonly Item[] => [...new Set(items)];

const innerStepsOf = ({ iterations }: OuterStep): readonly Step[] => iterations.flatMap(({ steps }) => steps);

/** The steps that publish the keys of a supply. */
interface Publishers {
  readonly steps: ReadonlySet<string>;
  /** With its loop in place of each step inside one. */
  readonly outerSteps: readonly string[];
  readonly isDoubtful: boolean;
}

/** A step's targets, and the helpers of a loop. */
type Membership =
  | ({ readonly step: number } & Omit<Part, 'kind' | 'size'>)
  | { readonly step: number; readonly isHelper: true };

class LevelBuilder {
  readonly outline: readonly OuterStep[];
  readonly #run: PlanRun;
  readonly #values: PlanValues;
  readonly #skipped: ReadonlySet<string>;
  readonly #changed: ReadonlySet<string>;
  readonly #done: ReadonlyMap<string, ReadonlySet<string>>;
  readonly #settled: ReadonlyMap<string, ReadonlySet<string>>;
  readonly #withheld: ReadonlyMap<string, WithheldBy>;
  readonly #resumedNeeds: ReadonlyMap<string, readonly Need[]>;
  /** By name and by shared name: the loop around the step. */
  readonly #loopOf = new Map<string, string>();
  /** The steps of an iteration from its first one that may do nothing. */
  readonly #doubtful = new Set<string>();
  readonly #publishers = new Map<Supply, Publishers>();

  constructor(run: PlanRun, catalogs: KnownValues) {
    const { plan, skip, resumes } = run;
    this.outline = withIterations(plan.steps);
    this.#run = run;
    this.#values = new PlanValues(plan, catalogs);
    this.#skipped = new Set(skip);
    this.#changed = new Set(resumes?.changed);
    this.#done = new Map(Object.entries(resumes?.done ?? {}).map(([name, nodes]) => [name, new Set(nodes)]));
    this.#settled = settledTargets(run);
    this.#withheld = withheldSteps(run);
    // The engine caches the keys of a run's orders by the run's object, so it gets a copy.
    const prepared = resumes === undefined ? [] : preparedRun({ ...run }, 'check').steps;
    this.#resumedNeeds = new Map(prepared.map(({ step, needs }) => [step.name, needs]));
    for (const { step: loop, iterations } of this.outline)
      for (const { steps } of iterations) {
        const first = steps.findIndex(({ when, only, values }) => when.length > 0 || only || values);
        for (const { name } of first < 0 ? [] : steps.slice(first)) this.#doubtful.add(name);
        for (const { name } of steps) this.#loopOf.set(name, loop.name).set(sharedNameOf(name), loop.name);
      }
  }

  doneOf({ name }: Step, node: string): Part['done'] {
    if (this.#settled.get(name)?.has(node) === true) return 'yes';
    return this.#done.get(name)?.has(node) === true ? 'maybe' : 'no';
  }

  /** `iterationOf` gives a loop's node its `Part.iteration`. */
  levelOf(
    steps: readonly OuterStep[],
    iterationOf: (loop: Step, node: string) => number | undefined = () => undefined,
  ): Level {
    const byStep = steps.map(() => ({ parts: [] as Part[], helpers: [] as number[] }));
    const kinds = Map.groupBy(this.#membershipsOfNodes(steps, iterationOf), (own) => JSON.stringify(own));
    for (const [kind, nodes] of [...kinds.values()].entries())
      for (const { step, ...own } of nodes[0] ?? []) {
        if ('isHelper' in own) byStep[step]?.helpers.push(kind);
        else byStep[step]?.parts.push({ kind, size: nodes.length, ...own });
      }
    const keepers = this.#turnKeepersIn(steps);
    const subjects = steps.map((one, index) => ({
      ...this.#rulesOf(one.step),
      ...this.#awaitsOf(one, steps),
      turnKeepers: keepers.get(sharedNameOf(one.step.name)) ?? [],
      parts: byStep[index]?.parts ?? [],
      helpers: byStep[index]?.helpers ?? [],
    }));
    return { loop: steps[0]?.step.iteration?.loop, subjects };
  }

  #membershipsOfNodes(
    steps: readonly OuterStep[],
    iterationOf: (loop: Step, node: string) => number | undefined,
  ): Iterable<readonly Membership[]> {
    const byNode = new Map<string, Membership[]>();
    const add = (node: string, membership: Membership): void => {
      const own = byNode.get(node);
      if (own === undefined) byNode.set(node, [membership]);
      else own.push(membership);
    };
    const loops = steps.map(({ step }) => step).filter(isLoop);
    for (const [index, outer] of steps.entries()) {
      const { step } = outer;
      const halfWay = isLoop(step) ? halfWayNodesFor(step, loops, this.#run.resumes).byNode : undefined;
      // No node has a slash in its name.
      for (const node of step.targets.length > 0 ? step.targets : [`/${step.name}`]) {
        const [done, iteration] = [this.doneOf(step, node), iterationOf(step, node)];
        add(node, { step: index, done, isHalfWay: halfWay?.has(node) === true, iteration });
      }
      const helpers = (step.leavesOutFailed === true ? innerStepsOf(outer) : []).flatMap(
        ({ leavesOutFailed, targets, iteration }) =>
          leavesOutFailed === true ? targets.filter((node) => node !== iteration?.node) : [],
      );
      for (const node of unique(helpers)) add(node, { step: index, isHelper: true });
    }
    return byNode.values();
  }

  #rulesOf(
    step: Step,
  ): Omit<Subject, 'parts' | 'helpers' | 'publishers' | 'awaitsDoubtfulValue' | 'turnKeepers'> {
    const { name, when } = withStepNames(step, sharedNameOf);
    const needs = this.#resumedNeeds.get(step.name) ?? needsOf(step);
    const { failuresMaxToSucceed, failuresMaxToContinue } = limitsOf(step);
    const sourceOf = (use: Source['use'], source: string): Source => ({
      step: sharedNameOf(source),
      use,
      withheldBy: this.#withheldBy(source),
    });
    const waitsFor = advancesPerTarget(step) && step.targets.length > 0 ? 'own' : 'steps';
    return {
      name,
      isLoop: isLoop(step),
      hasNodes: step.targets.length > 0,
      size: Math.max(step.targets.length, 1),
      isSkipped: this.#skipped.has(step.name),
      when,
      required: needs.flatMap((need) => (need.ok ? sharedNameOf(need.step) : [])),
      dependencies: [...needs.map((need) => sharedNameOf(need.step)), ...when.flatMap(({ steps }) => steps)],
      waitsFor: isLoop(step) ? 'both' : waitsFor,
      leavesOutFailed: step.leavesOutFailed === true,
      tolerated: failuresMaxToSucceed,
      stopsAbove: isRolling(step) ? (step.maxFailures ?? 0) : failuresMaxToContinue,
      isRolling: isRolling(step),
      catchErrors: step.catchErrors,
      hasChanged: this.#changed.has(step.name),
      sources: [
        ...(step.only ?? []).map((one) => sourceOf('comparison', one.step)),
        ...(step.values ?? []).map((one) => sourceOf('parameter', one.step)),
      ],
    };
  }

  /** As in `optionBehind`, a false condition hides a result if it tests a skipped step. */
  #withheldBy(name: string): WithheldBy | undefined {
    const hasCondition = (stepsByName(this.#run.plan).get(name)?.when.length ?? 0) > 0;
    return hasCondition && this.#skipped.size > 0 ? 'skip' : this.#withheld.get(name);
  }

  /** By shared name. A loop stands for its steps, and an iteration is taken as a plan of its own. */
  #turnKeepersIn(level: readonly OuterStep[]): ReadonlyMap<string, readonly string[]> {
    if (level[0]?.step.iteration !== undefined) {
      const skip = level.map(({ step }) => step.name).filter((name) => this.#skipped.has(name));
      const steps = level.map(({ step }) => {
        const { iteration: _, ...alone } = step;
        return withStepNames(alone, sharedNameOf);
      });
      return turnKeepersOf({ ...this.#run, plan: { ...this.#run.plan, steps }, skip });
    }
    const outerNameOf = (name: string): string => this.#loopOf.get(name) ?? name;
    const keepersByStep = new Map<string, readonly string[]>();
    for (const [name, keepers] of turnKeepersOf(this.#run)) {
      const known = keepersByStep.get(outerNameOf(name)) ?? [];
      keepersByStep.set(outerNameOf(name), unique([...known, ...keepers.map(outerNameOf)]));
    }
    return keepersByStep;
  }

  /** A loop awaits whatever its steps do. An iteration is forecast as if nothing outside it had failed. */
  #awaitsOf(
    outer: OuterStep,
    level: readonly OuterStep[],
  ): Pick<Subject, 'publishers' | 'awaitsDoubtfulValue'> {
    const supplies = [outer.step, ...innerStepsOf(outer)].flatMap(({ name, targets }) =>
      targets.flatMap((node) => this.#values.ofTarget(name, node).needs.map(({ supply }) => supply)),
    );
    const publishers = unique(supplies).map((supply) => this.#publishersOf(supply));
    if (outer.step.iteration === undefined)
      return {
        publishers: unique(publishers.flatMap(({ outerSteps }) => outerSteps)),
        awaitsDoubtfulValue: publishers.some(({ isDoubtful }) => isDoubtful),
      };
    const own = level.filter(({ step }) => publishers.some((one) => one.steps.has(step.name)));
    return { publishers: own.map(({ step }) => sharedNameOf(step.name)), awaitsDoubtfulValue: false };
  }

  #publishersOf(supply: Supply): Publishers {
    const known = this.#publishers.get(supply);
    if (known !== undefined) return known;
    const names = [...supply.keys].flatMap((key) => this.#values.publisherOf(key)?.step ?? []);
    const publishers = {
      steps: new Set(names),
      outerSteps: unique(names.map((name) => this.#loopOf.get(name) ?? name)),
      isDoubtful: names.some((name) => this.#doubtful.has(name)),
    };
    this.#publishers.set(supply, publishers);
    return publishers;
  }
}

export const levelsOf = (run: PlanRun, catalogs: KnownValues): Levels => {
  const builder = new LevelBuilder(run, catalogs);
  const iterations: Level[] = [];
  const indexByContent = new Map<string, number>();
  const indexByNode = new Map<string, number>();
  for (const { step: loop, iterations: own } of builder.outline)
    for (const { node, steps } of own) {
      if (builder.doneOf(loop, node) === 'yes') continue;
      const level = builder.levelOf(steps.map((step) => ({ step, iterations: [] })));
      const content = JSON.stringify(level);
      const index = indexByContent.get(content) ?? iterations.push(level) - 1;
      indexByContent.set(content, index);
      indexByNode.set(`${loop.name}/${node}`, index);
    }
  const outer = builder.levelOf(builder.outline, (loop, node) => indexByNode.get(`${loop.name}/${node}`));
  return { outer, iterations };
};
