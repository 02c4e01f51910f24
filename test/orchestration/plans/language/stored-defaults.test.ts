/** Stored text keeps the defaults with which it was stored. */
import * as fc from 'fast-check';
import { describe, expect, test } from 'vitest';
import { stringify } from 'yaml';
import {
  compilePlan,
  defaultsGained,
  filesAsWritten,
  storedSources,
  withDefaults,
} from '../../../../src/orchestration/plans/language/index.ts';
import {
  planProblemText,
  type Plan,
  type StoredPlan,
} from '../../../../src/orchestration/plans/model/index.ts';
import { planText, step } from './support/written-plans.ts';

const storedOf = (main: string, others: Readonly<Record<string, string>> = {}): StoredPlan => ({
  plan: 'main',
  files: Object.fromEntries(
    Object.entries({ main, ...others }).map(([name, text]) => [name, { file: `${name}.yaml`, text }]),
  ),
  tasks: {},
});

const planOf = (stored: StoredPlan, isStored: boolean): Plan => {
  const nodes = [{ name: 'a' }, { name: 'b' }];
  const result = compilePlan(storedSources(stored, 'a schedule'), 'main', {
    parameters: {},
    nodes,
    isStored,
  });
  if (!result.ok) throw new Error(result.problems.map(planProblemText).join('\n'));
  return result.plan;
};

const copyOf = (written: StoredPlan): StoredPlan => {
  const copy = withDefaults(written);
  if (typeof copy === 'string') throw new Error(copy);
  return copy;
};

const expectFaithfulCopy = (written: StoredPlan): void => {
  const copy = copyOf(written);
  expect(planOf(copy, true)).toEqual(planOf(written, false));
  expect(filesAsWritten(copy)).toEqual(written.files);
  expect(defaultsGained(copy, copy)).toEqual([]);
};

const backup = step('backup', 'a, b', 'max_failures: 1');
const upgrade = step('upgrade', 'a, b');

describe('text that an older release has stored', () => {
  test('is not in lockstep without the keyword', () => {
    const old = storedOf(planText(undefined, upgrade));
    expect(planOf(old, true)).toEqual(planOf(storedOf(planText(false, upgrade)), false));
    expect(defaultsGained(old, copyOf(old))).toEqual(['lockstep: true']);
  });

  test('leaves out no node in lockstep', () => {
    const old = storedOf(planText(true, backup, upgrade));
    expect(planOf(old, true).steps[1]).toMatchObject({ waitForAll: true });
    expect(planOf(old, true).steps[1]).not.toHaveProperty('leavesOutFailed');
    expect(defaultsGained(old, copyOf(old))).toEqual(['later steps skip a node whose failure was tolerated']);
  });

  test.each([planText(true, upgrade), planText(false, backup, upgrade)])(
    'equals a new copy if no default has changed for it',
    (text) => {
      expect(copyOf(storedOf(text))).toEqual(storedOf(text));
    },
  );
});

describe('a new copy', () => {
  const steps = `[{ ${backup} }, { ${upgrade} }]`;

  test.each([
    `steps: ${steps}`,
    `steps: ${steps} # no line break`,
    `steps: ${steps}\n\n# a comment\n\n`,
    `# lockstep: false\ndescription: 'lockstep: false'\nsteps: ${steps}\n`,
    `%YAML 1.2\n---\nsteps: ${steps}\n...\n`,
    `    steps: ${steps}\n`,
    `? steps\n: ${steps}\n`,
    `steps: ${steps}\ndescription: |+\n  kept\n\n\n`,
    `steps: ${steps}\ndescription: >\n  folded`,
    `steps: ${steps}\ndescription: |\n  text\n # a comment\n`,
    `steps: ${steps}\ndescription: plain\n  text\n  `,
    `steps: ${steps}\ndescription:`,
    `\n\`\`\`yaml\n\u00a0steps: ${steps}\n\`\`\`\n`,
    `{ steps: ${steps} }`,
    `--- { steps: ${steps}, } # }\n`,
    `{ steps: ${steps}, # a comment,\n}\n`,
    `{ steps: ${steps} # a comment,\n}\n`,
    `{ lockstep: true, steps: ${steps} }`,
    `lockstep: true\nsteps: ${steps}\ndescription: |\n  text\n`,
  ])('means the same as %j', (text) => expectFaithfulCopy(storedOf(text)));

  test('means the same in each style that a program writes', async () => {
    const plans = fc.record(
      {
        steps: fc.constant([
          { name: 'backup', command: 'work', targets: ['a', 'b'], max_failures: 1 },
          { name: 'upgrade', targets: ['a', 'b'], command: 'one\ntwo\n\n' },
        ]),
        lockstep: fc.boolean(),
        description: fc
          .string({ unit: fc.constantFrom('a', ' ', '\n', '#', '}', ',', ':') })
          .map((text) => `a${text}`),
      },
      { requiredKeys: ['steps'] },
    );
    await fc.assert(
      fc.property(plans, (plan) => {
        const styles = [
          JSON.stringify(plan),
          JSON.stringify(plan, undefined, 2),
          stringify(plan),
          stringify(plan, { collectionStyle: 'flow', directives: true }),
        ];
        for (const text of styles) expectFaithfulCopy(storedOf(text));
      }),
      { numRuns: 30, seed: 20_270_105 },
    );
  });

  test.each([
    [undefined, undefined],
    [true, undefined],
    [false, true],
    [false, undefined],
    [undefined, false],
  ])('with lockstep %s means the same for a sub-plan with lockstep %s', (outer, inner) =>
    expectFaithfulCopy(
      storedOf(planText(outer, 'name: sub, plan: sub'), { sub: planText(inner, backup, upgrade) }),
    ),
  );

  test('is refused if the keyword has no value', () => {
    expect(withDefaults(storedOf(`lockstep:\nsteps: ${steps}`))).toBe(
      'main.yaml: lockstep has no value: write true or false, or remove the keyword',
    );
  });
});
