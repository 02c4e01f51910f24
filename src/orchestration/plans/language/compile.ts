/** From the text of a plan to a plan that is ready to run. */
import { FuturestoreError } from '../../../protocol/index.ts';
import {
  bypassProblem,
  stepsWithLoopsMax,
  planProblemText,
  type ParameterValue,
  type Plan,
  type Step,
  type KnownNode,
  type PlanProblem,
} from '../model/index.ts';
import { hasUsableName } from '../engine/index.ts';
import { declaresDefaults } from './stored-defaults.ts';
import { writePlanRun, type TaskValues } from '../records/index.ts';
import { flatten } from './flatten.ts';
import { nodesOfSelector, reportHazards } from './hazards/rollouts.ts';
import { withLockstep } from './lockstep.ts';
import { nodesWithoutCluster } from './nodes.ts';
import type { SelectorData, MissingSelectorData } from './nodes.ts';
import { defaultPlanTimeoutMs, PlanReader } from './plan-reader.ts';
import type { PlanSources, ReaderHooks } from './plan-reader.ts';

export interface PlanContext {
  /** Strings are parsed according to the parameters' types, so command-line values need no conversion. */
  readonly parameters: Readonly<Record<string, ParameterValue>>;
  readonly nodes: readonly KnownNode[];
  /** What selectors need beyond the node records: groups, classes, files and PuppetDB answers. */
  readonly further?: SelectorData;
  readonly hooks?: ReaderHooks;
  /** The text is that of a schedule, or of a published or signed plan. It keeps the meaning that it had when it was stored. */
  readonly isStored?: boolean;
}

export type CompiledPlan =
  | {
      readonly ok: true;
      readonly plan: Plan;
      readonly warnings: readonly PlanProblem[];
      /** Sensitive parameters of tasks. They are not in the plan, which many may read. */
      readonly secrets: ReadonlyMap<Step['work'], TaskValues['secrets']>;
    }
  /** `problems` covers all files. It is empty only if the caller must first fetch the data in `wanted`, and compile again. */
  | {
      readonly ok: false;
      readonly problems: readonly PlanProblem[];
      readonly wanted: readonly MissingSelectorData[];
    };

/** Reports invalid input as problems, and never throws for it. */
export const compilePlan = (
  sources: PlanSources,
  name: string,
  { parameters, nodes, further, hooks, isStored = false }: PlanContext,
): CompiledPlan => {
  const reader = new PlanReader(sources, nodes, further, hooks);
  const planArguments = { values: new Map(Object.entries(parameters)) };
  const written = reader.readPlan(name, planArguments, /* enclosing plans */ []);
  const hasDefaults = !isStored || declaresDefaults(sources.read(name));
  const isLockstep = written?.lockstep ?? hasDefaults;
  const rootPlan = written && { ...written, lockstep: isLockstep };
  const items = withLockstep(rootPlan?.items ?? [], { isLockstep, leavesOutFailed: hasDefaults });
  // Replaces sub-plans with their steps.
  const steps = flatten(items);
  const errors = reader.problems.filter(({ isWarning }) => isWarning !== true);
  const { wanted } = reader;
  if (rootPlan === undefined || errors.length > 0 || wanted.length > 0)
    return { ok: false, problems: unique(errors), wanted };
  const isOffline = nodes === nodesWithoutCluster;
  reportHazards(items, rootPlan.lockstep, isOffline ? nodesOfSelector : hooks?.nodesOf);
  // There are no errors, so all problems are warnings.
  const warnings = unique(reader.problems);
  const hazards = isStored ? [] : warnings.filter(({ isHazard }) => isHazard === true);
  if (hazards.length > 0) return { ok: false, problems: hazards.map(asError), wanted };
  const { secrets } = reader;
  const { description, timeoutMs = defaultPlanTimeoutMs, file } = rootPlan;
  const plan: Plan = {
    name,
    ...(description !== undefined && { description }),
    steps,
    timeoutMs,
  };
  const message = wholePlanProblem(plan, nodes);
  if (message !== undefined) return { ok: false, problems: [{ file, message }], wanted };
  return { ok: true, plan, warnings, secrets };
};

/** Why the plan must be refused although each of its steps is valid, or undefined. */
const wholePlanProblem = (plan: Plan, nodes: readonly KnownNode[]): string | undefined => {
  if (plan.steps.length === 0) return 'the plan has nothing to do, because none of its commands has a value';
  // Refuse a plan whose runs could get past a required approval, for example with `catch_errors`.
  const bypass = bypassProblem({ plan, skip: [] });
  if (bypass !== undefined) return bypass;
  // A plan that is compiled offline still has selectors as its targets, and is never stored.
  const isOffline = nodes === nodesWithoutCluster;
  return isOffline ? undefined : (loopSizeProblem(plan) ?? storageProblem(plan));
};

const loopSizeProblem = ({ steps }: Plan): string | undefined => {
  if (steps.length > stepsWithLoopsMax)
    return `the plan has ${steps.length} steps, counting those of a for_each once per node, and the limit is ${stepsWithLoopsMax}: split it into several plans`;
  const tooLong = steps.find((step) => step.iteration !== undefined && !hasUsableName(step));
  return tooLong && `the name ${tooLong.name} is too long for a key: shorten the names of its steps`;
};

/** Serialises a run of the plan, only to find out whether it is valid and small enough. */
const storageProblem = (plan: Plan): string | undefined => {
  try {
    writePlanRun({ plan, noop: false, skip: [] });
    return undefined;
  } catch (error) {
    if (!(error instanceof FuturestoreError)) throw error;
    return `the plan cannot be stored: ${error.message}`;
  }
};

/** Removes the duplicates from a sub-plan that is used twice, and sorts by file and line. */
const unique = (problems: readonly PlanProblem[]): readonly PlanProblem[] => {
  const byText = new Map(problems.map((problem) => [planProblemText(problem), problem]));
  const files = [...new Set(problems.map(({ file }) => file))];
  return [...byText.values()].toSorted(
    (a, b) => files.indexOf(a.file) - files.indexOf(b.file) || (a.line ?? 0) - (b.line ?? 0),
  );
};

const asError = (warning: PlanProblem): PlanProblem => {
  const { isWarning: _, ...error } = warning;
  return error;
};
