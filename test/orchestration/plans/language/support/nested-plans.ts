/** Random trees of plans, and the YAML files for them. */
import * as fc from 'fast-check';
import { isEmpty, type Item, type Status } from './nested-interpreter.ts';

export const nodeNames = ['a', 'b', 'c'];

const rarely = (oneIn: number): fc.Arbitrary<boolean> => fc.nat(oneIn - 1).map((n) => n === oneIn - 1);

const action = fc
  .record({
    targets: fc.oneof(
      { weight: 9, arbitrary: fc.subarray(nodeNames, { minLength: 1 }) },
      { weight: 1, arbitrary: fc.constant([]) },
    ),
    maxFailures: fc.constantFrom(undefined, undefined, undefined, 0, 1),
    waitForAll: fc.constantFrom(undefined, undefined, undefined, undefined, true, false),
    repeatOnResume: rarely(8),
  })
  .map(({ targets, maxFailures, ...flags }) => ({
    kind: 'action' as const,
    targets,
    ...(targets.length > 0 ? flags : { waitForAll: undefined, repeatOnResume: false }),
    ...(targets.length > 0 && maxFailures !== undefined && { maxFailures }),
  }));

/** References are numbers until all items are known, so that a counterexample shrinks well. */
const nestedPlans = (depth: number): fc.Arbitrary<readonly Item[]> => {
  const subPlan = (): fc.Arbitrary<{ kind: 'plan'; items: readonly Item[]; lockstep: boolean | undefined }> =>
    fc
      .tuple(nestedPlans(depth - 1), fc.constantFrom(undefined, undefined, true, true, false))
      .map(([items, lockstep]) => ({ kind: 'plan', items, lockstep }));
  const draft = fc.record({
    content: fc.oneof(
      { weight: 6, arbitrary: action },
      { weight: 1, arbitrary: fc.constant({ kind: 'empty' as const }) },
      ...(depth > 0 ? [{ weight: 4, arbitrary: subPlan() }] : []),
    ),
    require: fc.option(fc.array(fc.nat(3), { maxLength: 2 }), { nil: undefined, freq: 2 }),
    when: fc.oneof(
      fc.constant<readonly { step: number; is: Status }[]>([]),
      fc.array(
        fc.record({
          step: fc.nat(3),
          is: fc.constantFrom('ok', 'failed', 'ok', 'failed', 'changed', 'unchanged', 'skipped'),
        }),
        { maxLength: 2 },
      ),
    ),
    catchErrors: rarely(3),
  });
  return fc.array(draft, { minLength: 1, maxLength: 4 }).map((drafts) => {
    const items: Item[] = [];
    for (const { content, require, when, catchErrors } of drafts) {
      const askable = items.filter((item) => !isEmpty(item));
      items.push({
        ...content,
        name: `s${items.length}`,
        ...(require && { require: require.flatMap((at) => items[at % items.length]?.name ?? []) }),
        when: [...when].flatMap(({ step, is }) => {
          const asked = askable[step % askable.length];
          return asked === undefined ? [] : { step: asked.name, is };
        }),
        catchErrors,
      });
    }
    return items;
  });
};

export const runnablePlans = nestedPlans(2).filter((items) => !items.every(isEmpty));

/** Flat plans in which steps often require a step both directly and through others, which nested plans rarely do. */
export const plansWithImpliedNeeds: fc.Arbitrary<readonly Item[]> = fc
  .array(
    fc.record({
      content: action,
      others: fc.option(fc.subarray([0, 1, 2], { maxLength: 2 }), { nil: undefined, freq: 3 }),
      isConditional: rarely(6),
      catchErrors: rarely(8),
    }),
    { minLength: 4, maxLength: 6 },
  )
  .map((drafts) =>
    drafts.map(({ content, others, isConditional, catchErrors }, index) => ({
      ...content,
      name: `s${index}`,
      ...(others && {
        require: [...new Set([...others, index - 1])]
          .filter((at) => at >= 0 && at < index)
          .map((at) => `s${at}`),
      }),
      when: isConditional && index > 0 ? [{ step: 's0', is: 'changed' }] : [],
      catchErrors,
    })),
  );

const keywordsOf = (item: Item, plan: string): Record<string, unknown> => {
  if (item.kind === 'plan') return { plan: `${plan}_${item.name}` };
  if (item.kind === 'empty') return { command: '$hook', targets: 'a' };
  if (item.targets.length === 0) return { approve: 'Continue?' };
  return {
    command: 'work',
    targets: item.targets,
    max_failures: item.maxFailures,
    wait_for_all: item.waitForAll,
    repeat_on_resume: item.repeatOnResume || undefined,
  };
};

/** By plan name. JSON is YAML, too. */
export const filesOf = (items: readonly Item[], plan: string, lockstep?: boolean): Record<string, string> => {
  const steps = items.map((item) => ({
    name: item.name,
    ...keywordsOf(item, plan),
    require: item.require,
    when: item.when.length > 0 ? item.when.map(({ step, is }) => `${step}.${is}`) : undefined,
    catch_errors: item.catchErrors || undefined,
  }));
  const lines = steps.map((step) => `  - ${JSON.stringify(step)}\n`).join('');
  const header = lockstep === undefined ? '' : `lockstep: ${lockstep}\n`;
  const files = { [plan]: `${header}parameters: { hook: { type: "Optional[String]" } }\nsteps:\n${lines}` };
  for (const item of items)
    if (item.kind === 'plan')
      Object.assign(files, filesOf(item.items, `${plan}_${item.name}`, item.lockstep));
  return files;
};
