/** A limit does not cover a reboot that a step's command only requests. */
import { expect, test } from 'vitest';
import {
  compilePlan,
  nodesWithoutCluster,
  planProblemText,
} from '../../../../src/orchestration/plans/index.ts';
import { accepted, planText } from './support/written-plans.ts';

const warningsOf = (keywords: string, subPlans: Readonly<Record<string, string>> = {}): readonly string[] =>
  accepted(planText(undefined, `name: boot, ${keywords}`), subPlans).warnings.map(planProblemText);

const member = `parameters: { node: { type: String } }\n${planText(undefined, 'name: down, command: reboot, targets: $node')}`;
const remedy = expect.stringContaining('use the action reboot instead') as string;

test('the warning names the turn and the action', () => {
  expect(warningsOf('command: shutdown -r +1, targets: [a], turn: galera')).toEqual([
    'main.yaml:3: step boot, command: returns before the machine has rebooted, so turn galera is released too early and several nodes can be down at once: use the action reboot instead (reboot: true, or reboot: if_required), which waits until the node is back',
  ]);
});

test.each([
  'command: upgrade && sudo systemctl reboot, targets: [a, b], concurrency: 1',
  'command: needs-restarting -r || reboot, targets: [a, b], turn: galera',
  'command: reboot, reboot: if_required, targets: [a, b], turn: galera',
  'plan: member, for_each: { node: [a, b] }',
])('%s gets one warning', (keywords) => {
  expect(warningsOf(keywords, { member })).toEqual([remedy]);
});

test('a loop over a selector gets it without a cluster', () => {
  const main = planText(undefined, 'name: boot, plan: member, for_each: { node: db* }');
  const read = (name: string) => ({ file: name, content: Buffer.from(name === 'member' ? member : main) });
  const result = compilePlan({ read }, 'main', { parameters: {}, nodes: nodesWithoutCluster });
  expect(result.ok && result.warnings.map(planProblemText)).toEqual([remedy]);
});

test.each([
  'reboot: true, targets: [a, b], turn: galera',
  'command: upgrade, reboot: if_required, targets: [a, b], turn: galera',
  'command: shutdown -r +1, reboot: true, targets: [a, b], turn: galera',
  'command: last reboot, targets: [a, b], turn: galera',
  'command: reboot, targets: [a, b]',
  'command: reboot, targets: [a, b], concurrency: 2',
  'plan: member, for_each: { node: [a] }',
])('%s gets none', (keywords) => {
  expect(warningsOf(keywords, { member })).toEqual([]);
});
