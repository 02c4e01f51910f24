/** A limit does not cover a reboot that a step's command only requests. */
import { expect, test } from 'vitest';
import { hazardsOf } from './support/hazards.ts';
import { planText } from './support/written-plans.ts';

const member = `parameters: { node: { type: String } }\n${planText(undefined, 'name: down, command: reboot, targets: $node')}`;
const textsOf = (keywords: string) => ({ main: planText(undefined, `name: boot, ${keywords}`), member });
const remedy = expect.stringContaining('use the action reboot instead') as string;

test('the error names the turn and the action', () => {
  expect(hazardsOf(textsOf('command: shutdown -r +1, targets: [a], turn: galera'))).toEqual([
    'main.yaml:3: step boot, command: returns before the machine has rebooted, so turn galera is released too early and several nodes can be down at once: use the action reboot instead (reboot: true, or reboot: if_required), which waits until the node is back',
  ]);
});

test.each([
  'command: upgrade && sudo systemctl reboot, targets: [a, b], concurrency: 1',
  'command: needs-restarting -r || reboot, targets: [a, b], turn: galera',
  'command: reboot, reboot: if_required, targets: [a, b], turn: galera',
  'plan: member, for_each: { node: [a, b] }',
  "plan: member, for_each: { node: '*' }",
])('%s is refused', (keywords) => {
  expect(hazardsOf(textsOf(keywords))).toEqual([remedy]);
});

test.each([
  'reboot: true, targets: [a, b], turn: galera',
  'command: upgrade, reboot: if_required, targets: [a, b], turn: galera',
  'command: shutdown -r +1, reboot: true, targets: [a, b], turn: galera',
  'command: last reboot, targets: [a, b], turn: galera',
  'command: reboot, targets: [a, b]',
  'command: reboot, targets: [a, b], concurrency: 2',
  'plan: member, for_each: { node: [a] }',
  "command: reboot, targets: '*', concurrency: 100%",
  "plan: member, for_each: { node: '*' }, concurrency: 100%",
])('%s is accepted', (keywords) => {
  expect(hazardsOf(textsOf(keywords))).toEqual([]);
});
