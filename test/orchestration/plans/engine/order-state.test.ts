import { expect, test } from 'vitest';
import { orderStateOf, type OrderState } from '../../../../src/orchestration/plans/engine/index.ts';
import { writeOrderResult } from '../../../../src/orchestration/plans/records/index.ts';
import type { OrderResult } from '../../../../src/orchestration/plans/model/index.ts';
import { future } from '../../../dashboard/support/fake-facts.ts';

const stateOf = (fields: Partial<OrderResult>): OrderState => {
  const value = writeOrderResult({ outcome: 'failed', runs: [], ...fields });
  return orderStateOf(future('nodes/web1/orders/r/step.1/result', 'web1', { state: 'resolved', value }));
};

test('a refusal is recognised by its code, also by one that this version does not know', () => {
  for (const refusal of ['not_allowed', 'newer'])
    expect(stateOf({ cause: 'no', refusal }).kind).toBe('refused');
  expect(stateOf({ cause: 'no' }).kind).toBe('ended');
});

test.each([
  'web1 does not accept agent orders: its relay profile allows only apply',
  'web1 does not accept orders: its relay profile has no "orders" section',
  'web1 refused the upload: /etc/motd is outside orders.directories in the relay profile',
  'web1 refused to pass input to the command, because its relay profile limits commands with orders.commands',
])("an older relay's refusal is recognised by its words, unless a program printed them: %s", (cause) => {
  expect(stateOf({ cause }).kind).toBe('refused');
  expect(stateOf({ cause, output: { text: cause, bytes: cause.length } }).kind).toBe('ended');
});

test('a cause has no colour codes', () => {
  expect(stateOf({ cause: '\u001b[1;31m\u001b[KError:\u001b[m locked' }).result?.cause).toBe('Error: locked');
});
