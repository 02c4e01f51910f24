/** Validates the references between the steps of one file, and sorts the steps by their dependencies. */
import { isProgram, nearestName as nameSuggestion, forMessage, type Comparison } from '../model/index.ts';
import type { StepDraft } from './step.ts';
import type { OutcomeTest } from './when.ts';
import type { YamlPart } from './parts.ts';

/** One entry in a file's list of steps: a step with work, or a sub-plan. */
export interface Item {
  readonly name: string;
  /** Its position in that list. */
  readonly index: number;
  /** Its YAML, at whose lines problems are reported. */
  readonly part: YamlPart;
  /** Absent if the step is invalid. Other steps can still refer to it. */
  readonly content?:
    | { readonly kind: 'step'; readonly draft: StepDraft }
    | { readonly kind: 'plan'; readonly group: SubPlan }
    | { readonly kind: 'loop'; readonly loop: Loop }
    /** A step that is skipped, because its command is an optional parameter that has no value. */
    | { readonly kind: 'nothing' };
  /** The steps that it names with the keyword `require`. If absent, it requires all steps above it, unless it has `when`. */
  readonly require?: readonly string[];
  /** Conditions on the outcomes of earlier steps, such as `smoke.failed`. They decide whether the whole step runs. */
  readonly when: readonly OutcomeTest[];
  /** Conditions on the results of earlier steps, such as `build.data.version == 2`. They decide for each target whether it runs. */
  readonly comparisons: readonly Comparison[];
  /** The steps whose results it uses, in comparisons or as parameters. */
  readonly valueSources: readonly string[];
  /** A cleanup, which runs once all steps above it have ended. */
  readonly always?: true;
  /** Set in a lockstep plan. `failures` names the items whose failure this one is for, as a rollback is. */
  readonly lockstep?: { readonly failures: readonly string[] };
}

/** A plan that runs as one step of another one. */
export interface SubPlan {
  /** Sorted by dependency. */
  readonly items: readonly Item[];
  readonly noop: boolean;
  readonly catchErrors: boolean;
  readonly timeoutMs: number | undefined;
  /** Undefined if the file does not say. */
  readonly lockstep: boolean | undefined;
}

/** A sub-plan that runs once for each node. */
export interface Loop {
  /** The loop's own step. */
  readonly draft: StepDraft;
  /** The sub-plan, as it was read for each of the draft's targets. */
  readonly groups: readonly SubPlan[];
}

/** Whether the item compiles to no step, because all its commands are optional parameters without a value. */
export const isSkipped = ({ content }: Item): boolean => {
  if (content?.kind !== 'plan' && content?.kind !== 'loop') return content?.kind === 'nothing';
  const [group] = content.kind === 'plan' ? [content.group] : content.loop.groups;
  return group !== undefined && group.items.length > 0 && group.items.every(isSkipped);
};

/** The steps that must finish before the item starts, apart from those in `when`. By default all steps above, unless `when` drops them. */
export const prerequisitesOf = (item: Item, items: readonly Item[]): readonly string[] => {
  if (item.require !== undefined) return [...new Set([...item.require, ...item.valueSources])];
  if (item.always === true || (item.when.length > 0 && item.lockstep === undefined)) return item.valueSources;
  return namesAbove(item, items);
};

const namesAbove = (item: Item, items: readonly Item[]): readonly string[] =>
  items.filter(({ index }) => index < item.index).map(({ name }) => name);

/** The steps that must have ended before a cleanup starts, with any outcome. */
export const cleanedUpBy = (item: Item, items: readonly Item[]): readonly string[] =>
  item.always === true ? namesAbove(item, items) : [];

/** The step, or the loop as a step whose targets are its nodes. */
export const draftIn = ({ content }: Item): StepDraft | undefined => {
  if (content?.kind === 'loop') return content.loop.draft;
  return content?.kind === 'step' ? content.draft : undefined;
};

/** Checks that `producer` has a result for every target of `consumer`. Problems are reported at `reference`. */
const checkValueSource = (reference: YamlPart, consumer: Item, producer: Item): void => {
  // An invalid or skipped producer is reported elsewhere.
  if (producer.content === undefined || producer.content.kind === 'nothing') return;
  const source = producer.content.kind === 'step' ? producer.content.draft : undefined;
  if (source === undefined || !isProgram(source)) {
    reference.reportProblem(
      `step ${producer.name} has no result to use: only commands, scripts and tasks have one`,
    );
    return;
  }
  const targets = draftIn(consumer)?.targets ?? [];
  const uncovered = targets.find((node) => !source.targets.includes(node));
  if (source.targets.length > 1 && uncovered !== undefined)
    reference.reportProblem(
      `${forMessage(uncovered)} has no result in step ${producer.name}, which runs on ${source.targets.length} other nodes: add it to that step's targets, or run that step on one node, whose result all nodes then use`,
    );
};

const checkUniqueNames = (items: readonly Item[]): void => {
  for (const { name, index, part } of items) {
    const first = items.find((other) => other.name === name);
    if (first !== undefined && first.index < index)
      part
        .field('name')
        ?.reportProblem(`the step on line ${first.part.line} has the same name: rename one of them`);
  }
};

const unknownStepProblem = (step: string, referrer: Item, items: readonly Item[]): string => {
  const otherNames = items.map(({ name }) => name).filter((name) => name !== referrer.name);
  return `there is no step ${forMessage(step)}: ${nameSuggestion(step, otherNames)}`;
};

const checkRequire = (item: Item, items: readonly Item[]): void => {
  const field = item.part.field('require');
  for (const step of item.require ?? []) {
    if (step === item.name) field?.reportProblem('the step requires itself');
    else if (!items.some(({ name }) => name === step))
      field?.reportProblem(unknownStepProblem(step, item, items));
  }
};

/** Checks the steps whose outcome or result the item uses. */
const checkUsedSteps = (item: Item, items: readonly Item[]): void => {
  const reference = item.part.field('when') ?? item.part;
  const usedSteps = [...item.when.map((test) => test.step), ...item.valueSources];
  for (const step of usedSteps) {
    const producer = items.find(({ name }) => name === step);
    if (producer === undefined) reference.reportProblem(unknownStepProblem(step, item, items));
    else if (producer.index >= item.index)
      reference.reportProblem(`step ${step} must come before this step: move it up`);
    else if (isSkipped(producer) && !isSkipped(item))
      reference.reportProblem(`step ${step} is skipped because its command has no value: set the command`);
    else if (item.valueSources.includes(step)) checkValueSource(reference, item, producer);
  }
};

/** Sorts the items topologically, and reports invalid references and cycles. */
export const sortedByDependencies = (items: readonly Item[]): readonly Item[] => {
  checkUniqueNames(items);
  for (const item of items) {
    checkRequire(item, items);
    checkUsedSteps(item, items);
  }
  const byName = new Map(items.map((item) => [item.name, item]));
  const sorted = new Set<Item>();
  const path: Item[] = [];
  const visit = (item: Item): void => {
    if (sorted.has(item)) return;
    const start = path.indexOf(item);
    if (start >= 0) {
      reportCycle(path.slice(start), items);
      return;
    }
    path.push(item);
    for (const name of [
      ...prerequisitesOf(item, items),
      ...cleanedUpBy(item, items),
      ...item.when.map(({ step }) => step),
    ]) {
      const other = byName.get(name);
      if (other !== undefined && other !== item) visit(other);
    }
    path.pop();
    sorted.add(item);
  };
  for (const item of items) visit(item);
  return [...sorted];
};

const reportCycle = (cycle: readonly Item[], items: readonly Item[]): void => {
  const [first] = cycle;
  const links = cycle.map((item, index) => {
    const next = cycle[(index + 1) % cycle.length]?.name ?? '';
    const why = item.require?.includes(next) === true ? 'requires' : 'comes after';
    return `${item.name} ${why} ${next}`;
  });
  const hasImplicitDependency = cycle.some(
    (item) => item.require === undefined && prerequisitesOf(item, items).length > 0,
  );
  const hint = hasImplicitDependency ? '. A step without require waits for all steps above it' : '';
  first?.part.reportProblem(`these steps wait for each other: ${links.join(', ')}${hint}`);
};
