/** What a run of a published plan records of its parameters, and which parameter a problem with its targets names. */
import { expect, test } from 'vitest';
import type { Parameters } from '../../../src/orchestration/plans/model/index.ts';
import { newPublishedRun } from '../../../src/orchestration/schedules/published-run.ts';
import { nodeRecordOf } from '../../cli/runs/support.ts';

const nodes = ['web1', 'web2'].map((name) => ({ name, nodeRecord: nodeRecordOf() }));

const requested = (texts: Readonly<Record<string, string>>, parameters: Parameters) => {
  const files = Object.fromEntries(
    Object.entries(texts).map(([name, text]) => [name, { file: `${name}.yaml`, text }]),
  );
  const publication = { plan: 'main', files, tasks: {}, fixed: {}, publishedAtMs: 1 };
  const start = { kind: 'start', publication, version: 1, noop: false, seesInventory: false } as const;
  return newPublishedRun({ ...start, parameters }, { nodes });
};

test('a Sensitive parameter of a plan from before 0.6 is not recorded, nor one that supplies a sub-plan with one', () => {
  const main = `
parameters:
  token: { type: 'Sensitive[String]', default: hunter2 }
  password: { type: String, default: hunter3 }
  stage: { type: String, default: test }
steps:
  - { name: inner, plan: inner, parameters: { secret: $password } }`;
  const inner = `
parameters: { secret: { type: 'Sensitive[String]' } }
steps: [{ name: web, targets: web1, apply: shop }]`;
  const built = requested({ main, inner }, {});
  expect('run' in built ? built.run.publication?.parameters : built).toEqual({ stage: 'test' });
});

test('a problem in a sub-plan names the outer parameter, and of two in one selector only the wrong one', () => {
  const main = `
parameters: { first: { type: String }, second: { type: String } }
steps:
  - { name: inner, plan: inner, parameters: { one: $first, other: $second } }`;
  const inner = `
parameters: { one: { type: String }, other: { type: String } }
steps:
  - name: web
    targets: '$one, $other'
    apply: shop`;
  expect(requested({ main, inner }, { first: 'web1', second: 'web2, web9' })).toMatchObject({
    refusal: { problems: [expect.stringContaining('inner.yaml:5: parameter second: web9 does not fit')] },
  });
});
