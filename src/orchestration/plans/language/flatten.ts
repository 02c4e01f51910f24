/** Makes one list of steps from a plan and its sub-plans. */
import type { Condition, Step, ValuePath } from '../plan.ts';
import { fewestNeeds } from './needs.ts';
import type { Needs } from './needs.ts';
import { requiredBy } from './outline.ts';
import type { Group, Item } from './outline.ts';

/** What holds for all steps of a sub-plan. */
interface Surroundings {
  /** In front of their names: `undo.` */
  readonly prefix: string;
  readonly needs: Needs;
  readonly when: readonly Condition[];
  readonly noop: boolean;
  readonly catchErrors: boolean;
}

/** A step as those see it that need it. */
interface Needed {
  readonly name: string;
  /** Its failure stops nobody. */
  readonly isCaught: boolean;
}

/** A step that has come from an item of a plan. */
interface Placed extends Needed {
  /** If it fails, the item has failed. */
  readonly failsItem: boolean;
}

/** Each step stands after those that it needs. */
export const flatten = (plan: Group): readonly Step[] => {
  const steps = new Map<string, Step>();

  const addGroup = ({ items, noop }: Group, around: Surroundings): readonly Placed[] => {
    const placed = new Map<string, readonly Placed[]>();
    /** What a step needs that requires the item. An item without steps passes on what it needs itself, so that there is no gap. */
    const standsFor = new Map<string, readonly Needed[]>();
    for (const item of items) {
      const needs = new Map(around.needs);
      const required = new Set(requiredBy(item, items).flatMap((name) => standsFor.get(name) ?? []));
      for (const { name, isCaught } of required)
        if (needs.get(name) !== 'ok') needs.set(name, isCaught ? 'ended' : 'ok');
      const when = item.when.map(({ step, is }) => conditionOn(placed.get(step) ?? [], is, steps));
      const own = addItem(
        item,
        { ...around, needs, when: [...around.when, ...when], noop: around.noop || noop },
        (step) => placed.get(step)?.[0]?.name ?? step,
      );
      placed.set(item.name, own);
      const ended = when.flatMap((condition) => condition.steps.map((name) => ({ name, isCaught: true })));
      standsFor.set(item.name, own.length > 0 ? own : [...required, ...ended]);
    }
    return [...placed.values()].flat();
  };

  const addItem = (
    { name, content, only }: Item,
    around: Surroundings,
    fullNameOf: (step: string) => string,
  ): readonly Placed[] => {
    const named = <T extends ValuePath>(values: readonly T[] | undefined): readonly T[] =>
      (values ?? []).map((value) => ({ ...value, step: fullNameOf(value.step) }));
    const full = `${around.prefix}${name}`;
    if (content === undefined || content.kind === 'nothing') return [];
    if (content.kind === 'plan') {
      const { group } = content;
      const catchErrors = around.catchErrors || group.catchErrors;
      const inner = addGroup(group, { ...around, prefix: `${full}.`, catchErrors });
      return inner.map((step) => ({
        ...step,
        isCaught: step.isCaught || group.catchErrors,
        failsItem: !step.isCaught,
      }));
    }
    const { draft } = content;
    const { when, noop, catchErrors } = around;
    const said = {
      ...(only.length > 0 && { only: named(only) }),
      ...(draft.values !== undefined && { values: named(draft.values) }),
    };
    const step: Step = {
      name: full,
      ...draft,
      ...fewestNeeds(around.needs, { ...draft, ...said }, steps),
      when,
      ...said,
      noop: noop || draft.noop,
      catchErrors: catchErrors || draft.catchErrors,
    };
    steps.set(full, step);
    return [{ name: full, isCaught: draft.catchErrors, failsItem: true }];
  };

  addGroup(plan, { prefix: '', needs: new Map(), when: [], noop: false, catchErrors: false });
  return [...steps.values()];
};

/** A sub-plan fails with any step whose errors are not caught inside it. `catch_errors` on the sub-plan or around it does not change that. */
const conditionOn = (
  placed: readonly Placed[],
  is: Condition['is'],
  all: ReadonlyMap<string, Step>,
): Condition => {
  const counted = is === 'ok' || is === 'failed' ? placed.filter(({ failsItem }) => failsItem) : [];
  const steps = (counted.length > 0 ? counted : placed).map(({ name }) => name);
  const withCaught = counted.length > 1 && steps.some((name) => all.get(name)?.catchErrors);
  return { steps, is, ...(withCaught && { withCaught }) };
};
