/**
 * Compiles a plan with nested sub-plans to one flat list of steps.
 *
 * Each item in a plan file's list of steps becomes a block of zero or more steps. For example, a sub-plan `db` with the steps `stop` and
 * `migrate` becomes the block `db.stop`, `db.migrate`. Other items refer only to the whole block, so `require`, `when` and `catch_errors`
 * mean the same for a step and for a sub-plan.
 *
 * `Needs` are dependencies: they map the name of an earlier step to whether it must be `ok`, or merely have `ended`.
 */
import { toleratesFailures, withMinimalNeeds, type Needs } from '../engine/index.ts';
import {
  nameInIteration,
  type Condition,
  type Iteration,
  type Step,
  type ValuePath,
} from '../model/index.ts';
import { needsAfterFailure } from './lockstep.ts';
import { cleanedUpBy, draftIn, prerequisitesOf } from './outline.ts';
import type { Item, Loop, SubPlan } from './outline.ts';
import type { StepDraft } from './step.ts';

/** An item as its siblings see it. */
interface Block {
  /** Full names, in the order of the plan. */
  readonly steps: readonly string[];
  /** The steps whose failure is a failure of the block. */
  readonly critical: readonly string[];
  /** What a step that requires the block waits for. */
  readonly needsOfDependents: Needs;
}

interface TolerantStep {
  readonly name: string;
  readonly nodes: ReadonlySet<string>;
  readonly iteration: Iteration | undefined;
}

/** What an item inherits from the sub-plans around it. */
interface Scope {
  /** Put before step names: `undo.` inside a sub-plan that is named `undo`. */
  readonly prefix: string;
  /** Inside a loop. Its node is put after step names. */
  readonly iteration?: Iteration;
  readonly needs: Needs;
  /** The steps that tolerate failures, among those on whose success the item relies, directly or through others. */
  readonly tolerant: ReadonlySet<TolerantStep>;
  readonly when: readonly Condition[];
  readonly noop: boolean;
  readonly always: boolean;
  readonly catchErrors: boolean;
  /** The longest that one try of a step can take. */
  readonly timeoutMs: number;
}

/** Merges lists of needs. If they differ about a step, `ok` takes precedence over `ended`. */
const mergeNeeds = (lists: readonly Needs[]): Needs => {
  const all = new Map<string, 'ok' | 'ended'>();
  for (const needs of lists)
    for (const [name, need] of needs) if (all.get(name) !== 'ok') all.set(name, need);
  return all;
};

const needsToHaveEnded = (steps: Iterable<string>): Needs =>
  new Map([...steps].map((name) => [name, 'ended']));

const emptyBlock: Block = { steps: [], critical: [], needsOfDependents: new Map() };

const blockOfStep = (name: string): Block => ({
  steps: [name],
  critical: [name],
  needsOfDependents: new Map([[name, 'ok']]),
});

/** Combines the blocks of a sub-plan's items. */
const joinBlocks = (blocks: readonly Block[]): Block => ({
  steps: blocks.flatMap(({ steps }) => steps),
  critical: blocks.flatMap(({ critical }) => critical),
  needsOfDependents: mergeNeeds(blocks.map(({ needsOfDependents }) => needsOfDependents)),
});

/** Applies `catch_errors`: the block's failure stops no later step, and does not fail the plan around it. */
const withErrorsCaught = (block: Block): Block => {
  if (block.steps.length === 0) return block;
  return { ...block, critical: [], needsOfDependents: needsToHaveEnded(block.needsOfDependents.keys()) };
};

/**
 * Suppose that C requires B, and B requires A. If A fails, B normally does not succeed, which stops C. But B cannot stop C if B is empty,
 * or if all its steps catch their errors. Such a block therefore forwards its own needs, so that C requires A directly.
 */
const withNeedsForwarded = (block: Block, ownNeeds: Needs, when: readonly Condition[]): Block => {
  const canFail = block.critical.length > 0;
  if (canFail) return block;
  // An empty block has no step that could wait for the steps in its conditions, so these are forwarded too.
  const testedSteps = block.steps.length === 0 ? when.flatMap(({ steps }) => steps) : [];
  const needsOfDependents = mergeNeeds([block.needsOfDependents, ownNeeds, needsToHaveEnded(testedSteps)]);
  return { ...block, needsOfDependents };
};

/** A condition such as `when: db.failed`. It waits for all steps of the block, but ignores failures that are caught inside the block. */
const conditionOn = ({ steps, critical }: Block, is: Condition['is']): Condition => {
  const dependsOnFailures = is === 'ok' || is === 'failed';
  if (!dependsOnFailures) return { steps, is };
  const caught = steps.filter((name) => !critical.includes(name));
  return caught.length > 0 ? { steps, is, caught } : { steps, is };
};

const catchesErrors = (item: Item): boolean =>
  item.content?.kind === 'plan' ? item.content.group.catchErrors : draftIn(item)?.catchErrors === true;

const topLevel: Scope = {
  prefix: '',
  needs: new Map(),
  tolerant: new Set(),
  when: [],
  noop: false,
  always: false,
  catchErrors: false,
  timeoutMs: Infinity,
};

const fullName = (name: string, { prefix, iteration }: Scope): string =>
  iteration === undefined ? prefix + name : nameInIteration(prefix + name, iteration.node);

const scopeInside = (name: string, { noop, timeoutMs = Infinity }: SubPlan, scope: Scope): Scope => ({
  ...scope,
  prefix: `${scope.prefix}${name}.`,
  noop: scope.noop || noop,
  timeoutMs: Math.min(scope.timeoutMs, timeoutMs),
});

/** The needs, conditions and `catch_errors` around a loop apply to the loop's own step, so its iterations do not inherit them. */
const iterationsOf = (name: string, { draft, groups }: Loop, scope: Scope): readonly Step[] =>
  groups.flatMap((group, index) => {
    const iteration = { loop: fullName(name, scope), node: draft.targets[index] ?? '' };
    const outerScope = {
      ...scope,
      iteration,
      needs: new Map(),
      tolerant: draft.leavesOutFailed === true ? scope.tolerant : topLevel.tolerant,
      when: [],
      catchErrors: false,
    };
    return flatten(group.items, scopeInside(name, group, outerScope));
  });

/** The steps in which the step can lose a node. For a loop, that includes the nodes of the steps `inside` it. */
const stepsThatLeaveOut = (
  draft: StepDraft,
  scope: Scope,
  inside: readonly Step[],
): readonly TolerantStep[] => {
  if (draft.leavesOutFailed !== true || scope.always) return [];
  const steps = [draft, ...inside.filter(({ leavesOutFailed }) => leavesOutFailed)];
  return [...scope.tolerant].filter(({ nodes, iteration }) => {
    // A node that has failed above the loop does not even enter it.
    const exempt = iteration === undefined ? scope.iteration?.node : undefined;
    return steps.some(({ targets }) => targets.some((node) => node !== exempt && nodes.has(node)));
  });
};

/** Each step comes after those that it needs. */
export const flatten = (plan: readonly Item[], planScope: Scope = topLevel): readonly Step[] => {
  const steps = new Map<string, Step>();
  const iterationsByLoop = new Map<string, readonly Step[]>();
  /** By step: its `Scope.tolerant`, with the step itself if it tolerates failures. */
  const tolerantUpTo = new Map<string, readonly TolerantStep[]>();

  /** Adds the steps of one plan or sub-plan, and returns their combined block. */
  const addPlan = (items: readonly Item[], outerScope: Scope): Block => {
    // The blocks so far, by item name. An item's `catch_errors` hides its failure from `require`, but `when` can still test for it.
    const blocksForRequire = new Map<string, Block>();
    const blocksForWhen = new Map<string, Block>();
    const needsFor = (names: readonly string[]): Needs =>
      mergeNeeds(names.map((name) => (blocksForRequire.get(name) ?? emptyBlock).needsOfDependents));
    const ownNeedsOf = (item: Item): Needs => {
      const needs = needsFor(prerequisitesOf(item, items));
      if (item.always === true) {
        const above = cleanedUpBy(item, items).flatMap((name) => blocksForWhen.get(name)?.steps ?? []);
        return mergeNeeds([needs, needsToHaveEnded(above)]);
      }
      const failures = item.lockstep?.failures ?? [];
      if (failures.length === 0 || item.require !== undefined) return needs;
      const tested = failures.flatMap((name) => blocksForWhen.get(name)?.steps ?? []);
      return mergeNeeds([needsAfterFailure(needs, tested, steps), needsFor(item.valueSources)]);
    };
    // A rollback is for all nodes, unless it asks for a step's success, as with `when: [drain.ok, deploy.failed]`.
    const tolerantAbove = (item: Item): readonly TolerantStep[] => {
      const isForAnyFailure = (item.lockstep?.failures.length ?? 0) > 0 && item.require === undefined;
      const required = needsFor(isForAnyFailure ? item.valueSources : prerequisitesOf(item, items));
      const tested = item.when.flatMap(({ step, is }) => {
        const { steps: all, critical } = blocksForRequire.get(step) ?? emptyBlock;
        const provesSuccess = is === 'ok' || (all.length === 1 && (is === 'changed' || is === 'unchanged'));
        return provesSuccess ? critical : [];
      });
      const succeeded = [...tested, ...[...required].flatMap(([name, need]) => (need === 'ok' ? name : []))];
      return succeeded.flatMap((name) => tolerantUpTo.get(name) ?? []);
    };
    for (const item of items) {
      const ownNeeds = ownNeedsOf(item);
      const when = item.when.map(({ step, is }) => conditionOn(blocksForWhen.get(step) ?? emptyBlock, is));
      const scope = {
        ...outerScope,
        needs: mergeNeeds([outerScope.needs, ownNeeds]),
        tolerant: new Set([...outerScope.tolerant, ...tolerantAbove(item)]),
        when: [...outerScope.when, ...when],
        always: outerScope.always || item.always === true,
        catchErrors: outerScope.catchErrors || catchesErrors(item),
      };
      const block = withNeedsForwarded(addItem(item, scope), ownNeeds, when);
      blocksForWhen.set(item.name, block);
      blocksForRequire.set(item.name, catchesErrors(item) ? withErrorsCaught(block) : block);
    }
    return joinBlocks([...blocksForRequire.values()]);
  };

  const addItem = (item: Item, scope: Scope): Block => {
    const { name, content, comparisons } = item;
    // An invalid step has no content. 'nothing' is a step whose command is an optional parameter without a value.
    if (content === undefined || content.kind === 'nothing') return emptyBlock;
    if (content.kind === 'step') return addStep(name, content.draft, comparisons, scope);
    if (content.kind === 'plan') return addPlan(content.group.items, scopeInside(name, content.group, scope));
    const iterations = iterationsOf(name, content.loop, scope);
    if (iterations.length === 0) return emptyBlock;
    iterationsByLoop.set(fullName(name, scope), iterations);
    return addStep(name, content.loop.draft, comparisons, scope);
  };

  const addStep = (ownName: string, draft: StepDraft, only: Item['comparisons'], scope: Scope): Block => {
    const name = fullName(ownName, scope);
    const withPrefix = <T extends ValuePath>(paths: readonly T[]): readonly T[] =>
      paths.map((path) => ({ ...path, step: fullName(path.step, scope) }));
    // Comparisons (`only`) and parameters (`values`) refer to the results of sibling steps, whose names need the prefix too.
    const resultReferences = {
      ...(only.length > 0 && { only: withPrefix(only) }),
      ...(draft.values !== undefined && { values: withPrefix(draft.values) }),
    };
    const leftOutBy = stepsThatLeaveOut(draft, scope, iterationsByLoop.get(name) ?? []);
    // The engine leaves out a node only for the steps that are required directly, by the step or by its loop.
    const required = leftOutBy.filter(({ iteration }) => iteration === scope.iteration);
    const { leavesOutFailed: _, ...fields } = draft;
    const needs = mergeNeeds([scope.needs, new Map(required.map((other) => [other.name, 'ok']))]);
    const earlier = [...steps.keys()];
    const step: Step = {
      name,
      ...(scope.iteration && { iteration: scope.iteration }),
      ...fields,
      ...(leftOutBy.length > 0 && { leavesOutFailed: true }),
      // A resumed run does the work again that needs the cleanup.
      ...(scope.always && { always: true, repeatOnResume: true }),
      require: earlier.filter((other) => needs.get(other) === 'ok'),
      after: earlier.filter((other) => needs.get(other) === 'ended'),
      when: scope.when,
      ...resultReferences,
      timeoutMs: Math.min(scope.timeoutMs, draft.timeoutMs),
      noop: scope.noop || draft.noop,
      catchErrors: scope.catchErrors,
    };
    steps.set(name, step);
    const own = toleratesFailures(step)
      ? [{ name, nodes: new Set(step.targets), iteration: scope.iteration }]
      : [];
    tolerantUpTo.set(name, [...scope.tolerant, ...own]);
    return blockOfStep(name);
  };

  addPlan(plan, planScope);
  return withMinimalNeeds([...steps.values()]).flatMap((step) => [
    step,
    ...(iterationsByLoop.get(step.name) ?? []),
  ]);
};
