/**
 * A plan's steps as reports list them. The copies of a step in a loop (`loops.ts`) become one entry, with `<node>` in place of the node:
 * `web.drain@web1` and `web.drain@web2` become `web.drain`, which runs `drain <node>`.
 */
import { parseStepName } from './loops.ts';
import { jsonText } from './parameters/parameter-values.ts';
import type { Step } from './plan.ts';

export interface ListedStep extends Step {
  /** In a loop, each copy runs only on its iteration's node. `targets` has those of all copies. */
  readonly runsOnLoopNode?: boolean;
  /** In a loop: the nodes whose copies it stands for. */
  readonly loopNodes?: readonly string[];
}

export const nodePlaceholder = '<node>';

export const sharedNameOf = (name: string): string => parseStepName(name).shared;

/** Renames the step, and the steps that it refers to. */
export const withStepNames = (step: Step, rename: (name: string) => string): Step => ({
  ...step,
  name: rename(step.name),
  require: step.require.map(rename),
  after: step.after.map(rename),
  when: step.when.map((condition) => ({
    ...condition,
    steps: condition.steps.map(rename),
    ...(condition.caught && { caught: condition.caught.map(rename) }),
  })),
  ...(step.only && { only: step.only.map((one) => ({ ...one, step: rename(one.step) })) }),
  ...(step.values && { values: step.values.map((one) => ({ ...one, step: rename(one.step) })) }),
});

/** Replaces the node's name where it is not part of a longer word. */
export const withNodePlaceholder = (text: string, node: string): string =>
  text.replaceAll(node, (_, at: number) =>
    /[\w-]/.test(text.charAt(at - 1) + text.charAt(at + node.length)) ? node : nodePlaceholder,
  );

/** Their values are not text from the plan's author, although a node may have the same name. */
const fixedFields: ReadonlySet<string> = new Set(['kind', 'action', 'step']);

const mapStrings = <T>(value: T, change: (text: string) => string): T => {
  if (typeof value === 'string') return change(value) as T;
  if (Array.isArray(value)) return value.map((item: unknown) => mapStrings(item, change)) as T;
  if (typeof value !== 'object' || value === null || value.constructor !== Object) return value;
  const entries = Object.entries(value).map(([key, field]: [string, unknown]) => [
    key,
    fixedFields.has(key) ? field : mapStrings(field, change),
  ]);
  return Object.fromEntries(entries) as T;
};

interface Copy {
  /** Has the shared names. */
  readonly step: Step;
  readonly node: string;
  readonly content: string;
}

/** What must be equal in the copies of one entry, apart from the node. */
const contentOf = (step: Step): string =>
  jsonText({ ...step, targets: [], iteration: undefined, signedPlan: undefined });

const withTexts = <Listed extends Step>(step: Listed, change: (text: string) => string): Listed => {
  const { work, check, reboot, turn, only } = step;
  const texts = {
    work,
    ...(check && { check }),
    ...(reboot && { reboot }),
    ...(turn && { turn }),
    ...(only && { only }),
  };
  return { ...step, ...mapStrings(texts, change) };
};

/** The entry with the work that it has for one node of its loop. */
export const withLoopNode = (step: ListedStep, node: string): ListedStep =>
  withTexts(step, (text) => text.replaceAll(nodePlaceholder, () => node));

/** Guesses at where the node was filled in. Its name can also be there by chance. */
const templatesOf = ({ step, node }: Copy): readonly Step[] => [
  withTexts(step, (text) => withNodePlaceholder(text, node)),
  withTexts(step, (text) => text.replaceAll(node, nodePlaceholder)),
  step,
];

/** Usually one entry. Copies that differ in more than the node's name get entries of their own, so that no work is hidden. */
const entriesFor = (copies: readonly Copy[]): readonly ListedStep[] => {
  const entries: ListedStep[] = [];
  for (let rest = copies; rest[0] !== undefined;) {
    const [first] = rest;
    let best = { template: first.step, covered: [] as readonly Copy[] };
    for (const template of [first, rest.at(-1) ?? first].flatMap(templatesOf)) {
      const parts = contentOf(template).split(nodePlaceholder);
      const covered = rest.filter(({ node, content }) => parts.join(node) === content);
      if (covered.length > best.covered.length) best = { template, covered };
      if (covered.length === rest.length) break;
    }
    const covered = new Set(best.covered.length > 0 ? best.covered : [first]);
    entries.push({
      ...best.template,
      targets: [...new Set([...covered].flatMap(({ step }) => step.targets))],
      runsOnLoopNode: [...covered].every(({ step, node }) => step.targets.join() === node),
      loopNodes: [...covered].map(({ node }) => node),
    });
    rest = rest.filter((copy) => !covered.has(copy));
  }
  return entries;
};

/** `remaining` can reduce a step's targets, or omit the step by returning undefined. */
export const listedSteps = (
  steps: readonly Step[],
  remaining: (step: Step) => Step | undefined = (step) => step,
): readonly ListedStep[] => {
  const stepsByName = Map.groupBy(steps, ({ name, iteration }) => (iteration ? sharedNameOf(name) : name));
  return [...stepsByName.values()].flatMap((all) => {
    const left = all.flatMap((step) => remaining(step) ?? []);
    if (left[0]?.iteration === undefined) return left;
    return entriesFor(
      left.map((original) => {
        const step = withStepNames(original, sharedNameOf);
        return { step, node: original.iteration?.node ?? '', content: contentOf(step) };
      }),
    );
  });
};
