/**
 * Checks a plan before it is published, for all parameter values that a requester (a user who starts it) could choose.
 *
 * The plan is first compiled with a placeholder for each such parameter, while hooks check how each step uses them. A check may need the
 * actual value of a parameter whose type lists its values, as an Enum does. The proof then splits on that parameter: the plan
 * is compiled again for each value. Each resulting compilation is a variant.
 */
import {
  bypassProblem,
  sharedNameOf,
  jsonText,
  type PlanProblem,
  type ParameterValue,
  type Plan,
  type Step,
} from '../../model/index.ts';
import {
  compilePlan,
  type CompiledPlan,
  type SelectedNodes,
  type MissingSelectorData,
  type YamlPart,
  type PlanSources,
  type ReaderHooks,
} from '../../language/index.ts';
import type { KnownTask, TaskParameter } from '../../records/index.ts';
import { unguardedStepMessage, withGuards, type GuardedStep } from './approval-guards.ts';
import { withDefaultApprovalRule } from './controls.ts';
import type { Domain } from './domains.ts';
import { reviewedStep } from './keyword-rules.ts';
import { hasPlaceholder, parametersIn, placeholderOf, withReadablePlaceholders } from './placeholders.ts';
import { ProofFindings, type Handover } from './review.ts';
import { checkWork } from './work-checks.ts';

/** The plan to prove, with its publisher's settings. */
export interface PlanToProve {
  readonly sources: PlanSources;
  readonly name: string;
  /** The file of the top-level plan. */
  readonly file: string;
  /** The parameters that the publisher has set, and requesters cannot. */
  readonly fixed: Readonly<Record<string, ParameterValue>>;
  /** The possible values of each parameter that the requester chooses. */
  readonly domains: ReadonlyMap<string, Domain>;
  /** Whether the publisher has restricted the nodes that the plan may use. */
  readonly limitsNodes: boolean;
  /** All nodes that a step with these selectors could target. */
  readonly select: (selectors: readonly string[]) => SelectedNodes;
}

export interface Selection {
  readonly selectors: readonly string[];
  readonly nodes: readonly string[];
}

export interface VariantStep extends Selection {
  readonly step: Step;
  /** The names of the approval steps that must be approved before this step can start. */
  readonly approvals: readonly string[];
}

export interface Variants {
  readonly plans: { readonly plan: Plan; readonly steps: readonly VariantStep[] }[];
  /** Includes warnings. */
  readonly problems: PlanProblem[];
  /** What must be fetched before the selectors can be evaluated. */
  readonly missingSelectorData: MissingSelectorData[];
  /** The requester's values that are passed to code which cannot be analysed. */
  readonly handoversToUncheckedCode: Handover[];
  /** By parameter: the keywords that use it. */
  readonly keywordsByParameter: Map<string, Set<string>>;
}

/** The parameters that have an actual value in a variant, instead of a placeholder. */
type ChosenValues = ReadonlyMap<string, ParameterValue>;

const variantsMax = 1024;

const noSecretsMessage =
  'a published plan cannot pass sensitive parameters, because it is stored unencrypted: have the task read a file on the node, or get the value of a future';

/** Compiles and checks every variant, starting with the one that has only placeholders. */
export const variantsOf = (planToProve: PlanToProve): Variants => {
  const results: Variants = {
    plans: [],
    problems: [],
    missingSelectorData: [],
    handoversToUncheckedCode: [],
    keywordsByParameter: new Map(),
  };
  const queue: ChosenValues[] = [new Map()];
  let variantCount = 1;
  // A split appends to the queue, and the loop also visits those entries.
  for (const chosenValues of queue) {
    const variant = new Variant(planToProve, chosenValues, results);
    const compiled = variant.compile();
    const splitParameter = variant.findings.parameterNeedingValue;
    if (splitParameter === undefined) {
      variant.checkAndRecord(compiled);
      continue;
    }
    // This variant is replaced by one for each choice.
    const choices = planToProve.domains.get(splitParameter)?.choices ?? [];
    variantCount += choices.length - 1;
    // If the plan's own text looks like a placeholder, no chosen value replaces it, and the same split is requested again.
    const wouldSplitForever = chosenValues.has(splitParameter);
    if (variantCount > variantsMax || wouldSplitForever) {
      const names = [...chosenValues.keys(), splitParameter].join(', ');
      const message = `the parameters ${names} have more than ${variantsMax} combinations, which is too many to check: publish the plan with fixed values for some of them`;
      results.problems.push({ file: planToProve.file, message });
      break;
    }
    for (const choice of choices) queue.push(new Map([...chosenValues, [splitParameter, choice]]));
  }
  return results;
};

/**
 * One compilation of the plan, which adds to the results of all variants.
 *
 * Each step is compiled with a dummy target of its own instead of its nodes. If steps shared targets, the compiler would drop some
 * dependencies between them as redundant, and the check of approvals needs them all. The dummy target also identifies the compiled step.
 * Only a loop has its real nodes, because its sub-plan uses their names.
 */
class Variant {
  readonly findings: ProofFindings;
  readonly #planToProve: PlanToProve;
  readonly #chosenValues: ChosenValues;
  readonly #results: Variants;
  readonly #selectionByDummyTarget = new Map<string, Selection>();
  /** By the very array that is a loop's `targets`. */
  readonly #selectionByLoopNodes = new Map<readonly string[], Selection>();
  readonly #yamlByDummyTarget = new Map<string, YamlPart>();

  constructor(planToProve: PlanToProve, chosenValues: ChosenValues, results: Variants) {
    this.findings = new ProofFindings(planToProve.domains, planToProve.limitsNodes);
    this.#planToProve = planToProve;
    this.#chosenValues = chosenValues;
    this.#results = results;
  }

  compile(): CompiledPlan {
    const { sources, domains, fixed } = this.#planToProve;
    const placeholders = [...domains.keys()].map((name) => [name, placeholderOf(name)] as const);
    // A chosen value overrides the parameter's placeholder.
    const parameters = { ...Object.fromEntries([...placeholders, ...this.#chosenValues]), ...fixed };
    const task: PlanSources['task'] = (name) => {
      const taskOrProblem = sources.task?.(name) ?? `there is no task ${name}`;
      return typeof taskOrProblem === 'string' ? taskOrProblem : acceptingPlaceholders(taskOrProblem);
    };
    const hooks: ReaderHooks = {
      isUnknown: hasPlaceholder,
      // Called before each step is parsed. Returns the YAML to parse instead.
      step: (yaml) => {
        this.#recordParameterUses(yaml);
        return withAbsoluteMaxFailures(reviewedStep(yaml, this.findings));
      },
      // Called after each step is parsed.
      draft: (yaml, parsedStep) => {
        this.#yamlByDummyTarget.set(dummyTargetOf(parsedStep), yaml);
        checkWork(yaml, parsedStep, this.findings);
      },
      select: (selectors, isLoopNode) => this.#assignDummyTarget(selectors, isLoopNode),
      selectForLoop: (selectors) => this.#selectForLoop(selectors),
      nodesOf: (target) => this.#selectionByDummyTarget.get(target)?.nodes ?? [],
    };
    return compilePlan({ ...sources, task }, this.#planToProve.name, { parameters, nodes: [], hooks });
  }

  #recordParameterUses(step: YamlPart): void {
    const uses = this.#results.keywordsByParameter;
    for (const [keyword, { raw }] of step.fields())
      for (const parameter of parametersIn(raw)) {
        const keywords = uses.get(parameter) ?? new Set<string>();
        keywords.add(keyword);
        uses.set(parameter, keywords);
      }
  }

  #selectForLoop(selectors: readonly string[]): SelectedNodes {
    const selected = this.#planToProve.select(selectors);
    if (!selected.ok) return selected;
    const nodes = [...selected.nodes];
    this.#selectionByLoopNodes.set(nodes, { selectors, nodes: selected.nodes });
    return { ...selected, nodes };
  }

  #assignDummyTarget(selectors: readonly string[], isLoopNode: boolean): SelectedNodes {
    const selected: SelectedNodes = isLoopNode
      ? { ok: true, nodes: selectors }
      : this.#planToProve.select(selectors);
    if (!selected.ok) return selected;
    // The loop's own selectors cover its node.
    const target = `target${this.#selectionByDummyTarget.size}`;
    this.#selectionByDummyTarget.set(target, {
      selectors: isLoopNode ? [] : selectors,
      nodes: selected.nodes,
    });
    return { ...selected, nodes: [target] };
  }

  /** Checks the compiled plan's secrets and approvals, and adds the plan and its problems to the results. */
  checkAndRecord(compiled: CompiledPlan): void {
    if (!compiled.ok) {
      for (const problem of compiled.problems) this.#report(problem);
      this.#results.missingSelectorData.push(...compiled.wanted);
      return;
    }
    const { file } = this.#planToProve;
    for (const warning of compiled.warnings) this.#report(warning);
    if (compiled.secrets.size > 0) this.#report({ file, message: noSecretsMessage });

    const plan = { ...compiled.plan, steps: compiled.plan.steps.map(withDefaultApprovalRule) };
    const bypass = bypassProblem({ plan, skip: [] });
    if (bypass !== undefined) this.#report({ file, message: bypass });
    // A step's guards are the approvals without which it cannot start.
    const guardedSteps = withGuards(plan.steps);
    this.#reportUnguardedSteps(guardedSteps);

    const steps = guardedSteps.map(({ step, guards }): VariantStep => {
      const selection = this.#selectionByLoopNodes.get(step.targets) ??
        this.#selectionByDummyTarget.get(dummyTargetOf(step)) ?? { selectors: [], nodes: [] };
      return { step, approvals: guards.map(({ name }) => sharedNameOf(name)), ...selection };
    });
    this.#results.plans.push({ plan, steps });
    this.#results.handoversToUncheckedCode.push(...this.findings.handovers);
  }

  /** Reports each step that can start without the nearest approval above it in the plan. */
  #reportUnguardedSteps(steps: readonly GuardedStep[]): void {
    for (const { step, bypassed } of steps) {
      if (bypassed === undefined) continue;
      const file = this.#yamlByDummyTarget.get(dummyTargetOf(step))?.file ?? this.#planToProve.file;
      this.#report({ file, line: step.line, message: unguardedStepMessage(step, bypassed) });
    }
  }

  /** Reports each problem once. An error's message ends with the values of the first variant that has it, as in `(with size=2)`. */
  #report(problem: PlanProblem): void {
    const { problems } = this.#results;
    const message = withReadablePlaceholders(problem.message);
    const isDuplicate = problems.some(
      (earlier) =>
        earlier.line === problem.line && earlier.file === problem.file && earlier.message.startsWith(message),
    );
    if (isDuplicate) return;
    const values = [...this.#chosenValues].map(([name, value]) => `${name}=${jsonText(value)}`);
    const showsValues = values.length > 0 && problem.isWarning !== true;
    problems.push({ ...problem, message: showsValues ? `${message} (with ${values.join(', ')})` : message });
  }
}

/** Empty for a step without targets, such as an approval. */
const dummyTargetOf = ({ targets }: Pick<Step, 'targets'>): string => targets[0] ?? '';

/** Makes the task's parameters accept placeholders. Their types are checked later, when a request has the real values. */
const acceptingPlaceholders = (task: KnownTask): KnownTask => {
  if (task.facts.parameters === undefined) return task;
  const parameters = new Map<string, TaskParameter>();
  for (const [name, parameter] of task.facts.parameters) {
    const convertUnlessPlaceholder = (value: ParameterValue): ParameterValue | undefined =>
      hasPlaceholder(value) ? value : parameter.type.take(value);
    parameters.set(name, { ...parameter, type: { ...parameter.type, take: convertUnlessPlaceholder } });
  }
  return { ...task, facts: { ...task.facts, parameters } };
};

/** From `1%` to `100%`. */
const positivePercentage = /^0*[1-9]\d? ?%$|^100 ?%$/;

/** Replaces a percentage in `max_failures` with 1. A percentage of the single dummy target would round down to 0, and tolerate nothing. */
const withAbsoluteMaxFailures = (step: YamlPart): YamlPart => {
  const maxFailures = step.field('max_failures')?.value;
  const isPercentage = typeof maxFailures === 'string' && positivePercentage.test(maxFailures.trim());
  return isPercentage ? step.copyWith({ value: { ...(step.value as object), max_failures: 1 } }) : step;
};
