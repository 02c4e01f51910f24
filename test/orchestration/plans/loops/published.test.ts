/** Published plans with loops and cleanups: what publishing proves, and that their runs keep it. */
import { readFileSync } from 'node:fs';
import { expect, test } from 'vitest';
import { proofLines, withEnforcedApprovals } from '../../../../src/orchestration/plans/analysis/index.ts';
import { runPreview } from '../../../../src/orchestration/plans/model/index.ts';
import { bypassProblem } from '../../../../src/orchestration/plans/model/approvals/rule.ts';
import { proved, word } from '../proof/support/proved.ts';
import { drainAndUpdate, loop, planText, Rollout, runOf, step, subPlan } from './support.ts';

const gate = 'name: gate, approve: Go?';
const webs = 'name: web, plan: one, for_each: { node: web* }';
const drain = 'name: drain, command: drain $node, targets: db1';
const prove = (
  steps: readonly string[],
  inner = [drain, step('update', '$node')],
): ReturnType<typeof proved> =>
  proved(planText('', ...steps), {
    subPlans: { one: subPlan(...inner), ask: planText('', gate, step('do', 'db1')) },
  });

test("the report lists a loop's nodes and selectors, and each of its steps once", () => {
  const { proof } = prove([gate, webs]);
  expect(proof && proofLines(proof)).toEqual([
    'Nodes, at most: web1, web2, db1',
    'Work:',
    '  gate: ask: Go? (needs 1 approval, not from the requester)',
    '  web on web1, web2: run the plan one for each node',
    '  web.drain on db1: run drain <node>',
    '  web.update on web1, web2: run work',
    'The requester chooses no values.',
    'No value or failure leads around the approval gate to: web, web.drain, web.update.',
    'This assumes that:',
    '  the requester cannot change the programs, modules and data on the nodes',
    '  the requester cannot change which nodes match web*: nodes that match later are included',
  ]);
  expect(proof?.selections.map(({ selectors }) => selectors)).toEqual([['web*'], ['db1']]);
});

test("a node's name that the plan itself contains is not shown as the loop's node", () => {
  const { proof } = prove([webs], ['name: copy, command: copy web1 $node, targets: db1']);
  expect(proof?.steps[1]?.work).toEqual(['run copy web1 <node>']);
});

test("the requester's values are checked inside a loop, and choose its nodes only within a limit", () => {
  const one = planText(
    'parameters: { node: { type: String }, v: { type: String } }',
    'name: a, command: go $v, targets: $node',
  );
  const text = (type: string, nodes: string): string =>
    planText(
      `parameters: { v: { type: ${type} } }`,
      `name: web, plan: one, for_each: { node: ${nodes} }, parameters: { v: $v }`,
    );
  expect(proved(text('String', 'web*'), { subPlans: { one } }).problems).toMatch(
    /^one.yaml:3: [^\n]*requester's \$v[^\n]*$/,
  );
  expect(proved(text(word, '$v'), { subPlans: { one } }).problems).toContain('--nodes');
  expect(proved(text(word, '$v'), { subPlans: { one }, allowed: ['db*'] }).proof).toMatchObject({
    nodes: ['db1', 'db2'],
    hasOpenTargets: true,
  });
});

test("a loop's concurrency can be a percentage, which the requester chooses only from a list", () => {
  const problemsWith = (type: string): string =>
    proved(planText(`parameters: { batch: { type: ${type} } }`, `${webs}, concurrency: $batch`), {
      subPlans: { one: subPlan(drain) },
    }).problems;
  expect(problemsWith(`"Enum['25%', '100%']"`)).toBe('');
  expect(problemsWith('String')).toContain('could choose this freely');
});

test('an approval inside a loop guards only its iteration', () => {
  const { proof } = prove([webs, step('last', 'db1')], [drain, gate, step('update', '$node')]);
  expect(proof && proofLines(proof)).toEqual(
    expect.arrayContaining([
      'No value or failure leads around the approval web.gate to: web.update.',
      'These steps run without an approval: web, web.drain, last.',
    ]),
  );
});

const cleanup = (...more: readonly string[]): string => step('last', 'db1', 'always: true', ...more);
const cleanupAdvice =
  "add gate to the step's require, and keep the steps that it cleans up after below the approval";

test('a loop or a cleanup that could start without the approval above is refused, with advice that works', () => {
  expect(prove([gate, `${webs}, require: []`]).problems).toBe(
    "p.yaml:4: step web: can run although gate was not approved: add gate to the step's require, or move the step above the approval",
  );
  expect(prove([gate, webs, cleanup()]).problems).toBe(
    `p.yaml:5: step last: can run although gate was not approved: ${cleanupAdvice}`,
  );
  expect(prove([gate, webs, cleanup('require: gate')]).problems).toBe('');
  expect(prove([webs], [gate, drain, cleanup()]).problems).toBe(
    `one.yaml:5: step web.last: can run although web.gate was not approved: ${cleanupAdvice}`,
  );
  expect(prove([webs], [gate, drain, cleanup('require: gate')]).problems).toBe('');
  expect(prove([gate, webs], [drain, cleanup()]).problems).toBe('');
  expect(prove(['name: ask, plan: ask', cleanup()]).problems).toContain(
    'move the approval out of the sub-plan ask',
  );
});

const published = (main: string, one = drainAndUpdate): Rollout => {
  const run = runOf(main, one);
  return new Rollout({ ...run, plan: withEnforcedApprovals(run.plan) });
};

const answer = (rollout: Rollout, name: string, isApproved: boolean): readonly string[] => {
  rollout.model.approvals.set(name, isApproved ? 'approved' : { refused: 'no' });
  return rollout.wait(0);
};

test('no step of a loop starts without the approval, not even for a node that a resumed run finds half-way', () => {
  const first = published(planText('', gate, step('prepare', 'lb'), loop()));
  expect(first.open).toEqual([]);
  answer(first, 'gate', true);
  expect(first.finish('web.update@a a')).toEqual(['prepare lb', 'web.drain@a lb', 'web.update@a a']);
  const second = first.resumed();
  expect(second.open).toEqual([]);
  expect(answer(second, 'gate', true)).toEqual(['web.update@a a']);
});

test('each node of a loop needs its own approval, and later steps do not refer to it', () => {
  const rollout = published(planText('', loop(), step('last', 'lb')), subPlan(gate, step('update', '$node')));
  expect(answer(rollout, 'web.gate@a', true)).toEqual(['web.update@a a']);
  expect(rollout.end('web.update@a a')).toEqual([]);
  expect(answer(rollout, 'web.gate@b', false)).toEqual([]);
  expect(rollout.result?.outcome).toBe('failed');
});

test('a cleanup that requires the approval runs after a failure, but not after a refusal', () => {
  const main = planText('', gate, loop(), step('unmute', 'lb', 'always: true', 'require: gate'));
  const [approved, refused] = [published(main), published(main)];
  answer(approved, 'gate', true);
  expect(approved.finish('web.drain@a lb')).toEqual(['web.drain@a lb', 'unmute lb']);
  expect([answer(refused, 'gate', false), refused.result?.outcome]).toEqual([[], 'failed']);
});

test("only a skipped step of the same loop could lead around an iteration's conditional approval", () => {
  const one = subPlan(step('look', '$node'), 'name: gate, approve: { question: Go? }, when: look.changed');
  const { plan } = runOf(planText('', step('first', 'lb'), loop()), one);
  expect(bypassProblem({ plan, skip: ['first'] })).toBeUndefined();
  expect(bypassProblem({ plan, skip: ['web.look@a'] })).toContain('step web.look cannot be skipped');
});

test("a requester's preview has each step once", () => {
  expect(runPreview(runOf(planText('', loop())).plan, 1).steps).toMatchObject([
    { name: 'web', targets: ['a', 'b', 'c'] },
    { name: 'web.drain', work: 'run drain <node>', targets: ['lb'] },
    { name: 'web.update', targets: ['a', 'b', 'c'] },
  ]);
});

test("the guide's main example can be published as it is", () => {
  const example = (name: string): string =>
    readFileSync(`examples/procedures/${name}.yaml`, 'utf8').replaceAll(/(?:mon|lb)\*/g, 'db*');
  expect(proved(example('web'), { subPlans: { web_server: example('web_server') } }).problems).toBe('');
});
