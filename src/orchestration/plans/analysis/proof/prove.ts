/**
 * Proves what the requester of a published plan can do with any values of its parameters, or refuses the plan.
 * docs/reference/plan-proofs.md states the rules.
 *
 * The requester is the user who starts the plan. The plan is compiled with placeholders for that user's values, to see where they end up.
 * A parameter with few possible values may instead get each of them in turn; each such compilation is a variant.
 */
import {
  approvalRuleOf,
  anyType,
  parseType,
  listedSteps,
  sharedNameOf,
  withNodePlaceholder,
  stepText,
  type KnownNode,
  type PlanProblem,
  type ParameterValue,
  type Step,
} from '../../model/index.ts';
import {
  selectNodes,
  PlanReader,
  type SelectorData,
  type SelectedNodes,
  type MissingSelectorData,
  type YamlPart,
  type PlanSources,
} from '../../language/index.ts';
import { assumptionsOf } from './assumptions.ts';
import { domainOf } from './domains.ts';
import { hasPlaceholder, withReadablePlaceholders } from './placeholders.ts';
import { variantsOf, type Selection, type VariantStep } from './variants.ts';

export interface ProofContext {
  /** The publisher's values. Strings are read as the types say. The requester chooses all other parameters. */
  readonly fixed: Readonly<Record<string, ParameterValue>>;
  /** Selectors for the nodes that the publication may touch. Absent: the plan's own targets are the limit. */
  readonly allowed?: readonly string[] | undefined;
  readonly nodes: readonly KnownNode[];
  /** What selectors need beyond the node records, such as groups and classes. */
  readonly further?: SelectorData | undefined;
}

interface RequestParameter {
  readonly name: string;
  /** As it is written in the plan. */
  readonly type: string;
  /** What a value must be, in words. */
  readonly what: string;
  readonly description?: string;
  readonly default?: ParameterValue;
  readonly isRequired: boolean;
  /** The plan keywords, such as `targets`, in whose values it appears. */
  readonly keywords: readonly string[];
}

interface ProvedStep {
  readonly name: string;
  readonly isApproval: boolean;
  /** It is an approval that the requester may give. */
  readonly requesterMayAnswer: boolean;
  /** The step's work in each variant. A name in angle brackets, such as `<version>`, stands for the requester's value. */
  readonly work: readonly string[];
  readonly nodes: readonly string[];
  /** The approval steps that must pass before this step can run. */
  readonly approvals: readonly string[];
  /** A parameter of its work is the result of another step. */
  readonly usesResults: boolean;
}

/** Plain data. Nodes are those that the selectors choose today. */
export interface PlanProof {
  readonly plan: string;
  readonly description?: string;
  readonly nodes: readonly string[];
  readonly parameters: readonly RequestParameter[];
  readonly steps: readonly ProvedStep[];
  /** Each list of selectors that a step can have, except those that a requester writes. */
  readonly selections: readonly Selection[];
  /** The requester can write selectors, and so choose any of `nodes` for some step. */
  readonly hasOpenTargets: boolean;
  /** What the proof relies on but cannot check, in words. */
  readonly assumptions: readonly string[];
}

export type ProvedPlan =
  | {
      readonly ok: true;
      readonly proof: PlanProof;
      readonly warnings: readonly PlanProblem[];
      /** The approval steps that restrict who may answer, in all their variants. */
      readonly controls: readonly Step[];
    }
  /** There is at least one problem, unless the caller must first fetch the data in `wanted` and try again. */
  | {
      readonly ok: false;
      readonly problems: readonly PlanProblem[];
      readonly wanted: readonly MissingSelectorData[];
    };

/** Removes duplicates. Objects are compared by their JSON. */
const unique = <T>(items: readonly T[]): readonly T[] => [
  ...new Map(items.map((item) => [typeof item === 'string' ? item : JSON.stringify(item), item])).values(),
];

const parameterOf = (name: string, part: YamlPart): Omit<RequestParameter, 'keywords'> => {
  const typeText = part.field('type')?.text() ?? 'Any';
  const parsed = parseType(typeText);
  const { what, isOptional } = parsed.ok ? parsed.type : anyType;
  const description = part.field('description')?.text();
  const defaultValue = part.field('default')?.parameterValue(/* isTyped */ true);
  return {
    name,
    type: typeText,
    what,
    ...(description !== undefined && { description }),
    ...(defaultValue !== undefined && { default: defaultValue }),
    isRequired: defaultValue === undefined && !isOptional,
  };
};

/** The parameters that the requester chooses. Invalid names are skipped here, because the compiler reports them. */
const requesterParameters = (
  root: YamlPart | undefined,
  fixed: ProofContext['fixed'],
): Omit<RequestParameter, 'keywords'>[] => {
  const declarations = root?.field('parameters')?.fields() ?? [];
  return declarations
    .filter(([name]) => /^[a-z][a-z0-9_]*$/.test(name) && !Object.hasOwn(fixed, name))
    .map(([name, part]) => parameterOf(name, part));
};

const resultsText = ({ values = [] }: Step): string =>
  values.map(({ parameter, step }) => `; ${parameter} is a result of step ${step}`).join('');

/** Merges the variants of one step: its compiled forms for different parameter values, and for the nodes of its loop. */
const provedStep = (name: string, variants: readonly VariantStep[], listed: readonly Step[]): ProvedStep => {
  // Variants with the same selectors share one array of nodes, which need not be merged twice.
  const nodeLists = new Set(variants.map(({ nodes }) => nodes));
  const isRequiredInAllVariants = (approval: string): boolean =>
    variants.every(({ approvals }) => approvals.includes(approval));
  return {
    name,
    isApproval: variants.every(({ step }) => step.work.kind === 'approve'),
    requesterMayAnswer: variants.some(({ step }) => approvalRuleOf(step)?.requesterMayAnswer),
    usesResults: variants.some(({ step }) => step.values !== undefined),
    work: unique(listed.map((step) => withReadablePlaceholders(stepText(step)) + resultsText(step))),
    nodes: unique([...nodeLists].flat()),
    approvals: variants[0]?.approvals.filter(isRequiredInAllVariants) ?? [],
  };
};

const mergeStepsByName = (variantSteps: readonly VariantStep[], listed: readonly Step[]): ProvedStep[] => {
  const listedByName = Map.groupBy(listed, ({ name }) => name);
  const variantsByName = Map.groupBy(variantSteps, ({ step }) => sharedNameOf(step.name));
  return [...variantsByName].map(([name, variants]) =>
    provedStep(name, variants, listedByName.get(name) ?? []),
  );
};

const shownSelectors = ({ selectors, step: { iteration } }: VariantStep): readonly string[] =>
  iteration === undefined ? selectors : selectors.map((text) => withNodePlaceholder(text, iteration.node));

/** Each distinct list of selectors that contains no requester's value, with its nodes. */
const fixedSelections = (variantSteps: readonly VariantStep[]): Selection[] => {
  const distinct = new Map<string, Selection>();
  for (const { selectors, nodes } of variantSteps)
    distinct.set(JSON.stringify(selectors), { selectors, nodes });
  return [...distinct.values()].filter(({ selectors }) => selectors.length > 0 && !hasPlaceholder(selectors));
};

type Select = (selectors: readonly string[]) => SelectedNodes;

/** Returns a function that evaluates selectors as the servers do for a request: nodes outside `allowedNodes` are hidden. */
const selectorWithin = (
  allowedNodes: readonly string[] | undefined,
  { nodes, further }: ProofContext,
): Select => {
  if (allowedNodes === undefined) return (selectors) => selectNodes(selectors, nodes, further);
  const allowedNames = new Set(allowedNodes);
  const visibleNodes = nodes.filter(({ name }) => allowedNames.has(name));
  return (selectors) => {
    const selected = selectNodes(selectors, visibleNodes, further);
    if (selected.ok) return selected;
    const needsMoreData = selected.wanted.length > 0;
    if (needsMoreData) return selected;
    // If the selection failed because a node is hidden, replace the misleading message "there is no node".
    const unlimited = selectNodes(selectors, nodes, further);
    const hiddenNode = unlimited.ok ? unlimited.nodes.find((name) => !allowedNames.has(name)) : undefined;
    if (hiddenNode === undefined) return selected;
    const problem = `${hiddenNode} is not among the allowed nodes: change the targets, or add it to the nodes of publish`;
    return { ...selected, problems: [problem] };
  };
};

/** Returns a function that gives all nodes that a step's selectors can choose, whatever the requester's values are. */
const worstCaseSelector = (allowedNodes: readonly string[] | undefined, context: ProofContext): Select => {
  const select = selectorWithin(allowedNodes, context);
  const cache = new Map<string, SelectedNodes>();
  return (selectors) => {
    // The requester writes these selectors, and so can choose any allowed node.
    if (hasPlaceholder(selectors)) return { ok: true, nodes: allowedNodes ?? [] };
    const key = JSON.stringify(selectors);
    const selected = cache.get(key) ?? select(selectors);
    cache.set(key, selected);
    return selected;
  };
};

/** Mistakes in the plan are returned as problems, never thrown. Reads every sub-plan, script and task that some value can reach. */
export const provePlan = (sources: PlanSources, name: string, context: ProofContext): ProvedPlan => {
  const { fixed, allowed, nodes, further } = context;
  // This only parses the file, which needs no nodes.
  const root = new PlanReader(sources, [], undefined).root(name);
  const file = root?.file ?? name;
  const allowedNodes = allowed && selectNodes(allowed, nodes, further);
  if (allowedNodes?.ok === false) {
    const problems = allowedNodes.problems.map((problem) => ({
      file,
      message: `the allowed nodes: ${problem}`,
    }));
    return { ok: false, problems, wanted: allowedNodes.wanted };
  }
  const parameters = requesterParameters(root, fixed);
  // A domain describes the values that a parameter's type allows.
  const domains = new Map(parameters.map((parameter) => [parameter.name, domainOf(parameter.type)]));
  const select = worstCaseSelector(allowedNodes?.nodes, context);
  const compiled = variantsOf({
    sources,
    name,
    file,
    fixed,
    domains,
    limitsNodes: allowedNodes !== undefined,
    select,
  });
  const problems = compiled.problems.filter(({ isWarning }) => isWarning !== true);
  if (problems.length > 0 || compiled.missingSelectorData.length > 0)
    return { ok: false, problems, wanted: unique(compiled.missingSelectorData) };
  // Every variant is safe. Merge them into one description.
  const variantSteps = compiled.plans.flatMap(({ steps }) => steps);
  const listed = compiled.plans.flatMap(({ plan }) => listedSteps(plan.steps));
  const steps = mergeStepsByName(variantSteps, listed);
  const limitingSelectors = allowed ?? variantSteps.flatMap(shownSelectors);
  const description = compiled.plans[0]?.plan.description;
  const proof: PlanProof = {
    plan: name,
    ...(description !== undefined && { description }),
    nodes: unique(steps.flatMap((step) => step.nodes)),
    parameters: parameters.map((parameter) => ({
      ...parameter,
      keywords: [...(compiled.keywordsByParameter.get(parameter.name) ?? [])],
    })),
    steps,
    selections: fixedSelections(variantSteps),
    hasOpenTargets: variantSteps.some(({ selectors }) => hasPlaceholder(selectors)),
    // Handovers are the requester's values that are passed to code which cannot be analysed.
    assumptions: assumptionsOf(compiled.handoversToUncheckedCode, domains, limitingSelectors),
  };
  const controls = listed.filter((step) => approvalRuleOf(step) !== undefined);
  return { ok: true, proof, warnings: compiled.problems, controls };
};
