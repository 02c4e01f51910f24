/** The map form of `approve`, and how its rule is shown and stored. */
import { expect, test } from 'vitest';
import { compilePlan, nodesWithoutCluster } from '../../../../src/orchestration/plans/language/index.ts';
import { planNet } from '../../../../src/orchestration/plans/analysis/index.ts';
import {
  planProblemText,
  approvalRuleOf,
  workText,
  type Plan,
} from '../../../../src/orchestration/plans/model/index.ts';

const compiled = (steps: string): Plan | string => {
  const texts: Record<string, string> = {
    main: `parameters: { who: { type: 'Optional[String]', default: null } }\nsteps: [${steps}]`,
    inner: 'steps: [{ name: gate, approve: { question: Go? } }]',
  };
  const read = (name: string) => ({ file: name, content: Buffer.from(texts[name] ?? '') });
  const result = compilePlan({ read }, 'main', { parameters: {}, nodes: nodesWithoutCluster });
  return result.ok ? result.plan : result.problems.map(planProblemText).join('\n');
};

const gate = (rule: string): string => `{ name: gate, approve: { question: Go?, ${rule} } }`;

test('a rule is compiled, described and drawn', () => {
  const plan = compiled(gate("users: ['sso:ann'], roles: dba, count: 2"));
  if (typeof plan === 'string') throw new Error(plan);
  expect(plan.steps.map(approvalRuleOf)).toEqual([
    { users: ['sso:ann'], roles: ['dba'], count: 2, requesterMayAnswer: false },
  ]);
  const needs = 'needs 2 approvals from sso:ann or role dba, not from the requester';
  expect(plan.steps.map(({ work }) => workText(work))).toEqual([`ask: Go? (${needs})`]);
  expect(JSON.stringify(planNet(plan).net)).toContain(`gate: ${needs}`);
});

test.each([
  [gate('users: ann'), 'write REALM:NAME'],
  [gate('users: []'), 'users is empty'],
  [gate('roles: $who'), 'roles is empty'],
  [gate("users: ['sso:ann', 'sso:ann'], count: 2"), 'is 2, but only 1 may answer'],
  [gate('count: 0'), 'at least 1'],
  [gate('requester: no'), 'must be true or false'],
  [gate('groups: ops'), 'list that policy under roles'],
  ['{ name: gate, approve: { count: 2 } }', 'has no question'],
  ['{ name: gate, approve: { question: Go? }, catch_errors: true }', 'catch_errors'],
  ['{ name: sub, plan: inner, catch_errors: true }', 'step sub.gate is an approval with a rule'],
])('%s is refused', (steps, problem) => {
  expect(compiled(steps)).toContain(problem);
});
