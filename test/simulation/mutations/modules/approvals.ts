/** Rules broken in approvals with a rule, and in events. */
import type { Mutation } from '../mutation.ts';

export const approvalMutations: readonly Mutation[] = [
  {
    name: 'requester-approves',
    rule: 'The requester does not count as an approver.',
    file: 'orchestration/plans/approvals/tally.ts',
    find: 'requester !== undefined && !rule.requesterMayAnswer',
    replace: 'requester !== undefined && rule.requesterMayAnswer',
    relays: true,
  },
  {
    name: 'anyone-approves',
    rule: 'Only the people whom the rule names count.',
    file: 'orchestration/plans/approvals/tally.ts',
    find: 'rule.users.length + rule.roles.length === 0',
    replace: 'rule.users.length + rule.roles.length >= 0',
    relays: true,
  },
  {
    name: 'one-person-twice',
    rule: 'Each person counts once.',
    file: 'orchestration/plans/approvals/tally.ts',
    find: 'personOf(one) === personOf(by));\n  if (same',
    replace: 'personOf(one) === by);\n  if (same',
    relays: true,
  },
  {
    name: 'answer-to-any-question',
    rule: 'An answer counts only for the question that it names.',
    file: 'orchestration/plans/approvals/tally.ts',
    find: 'answer?.question !== question.id',
    replace: 'answer === undefined',
    relays: true,
  },
  {
    name: 'confirmation-passes-control',
    rule: 'The key of a confirmation does not approve a step with a rule.',
    file: 'orchestration/plans/engine/run-records.ts',
    find: 'rule === undefined ? confirmation',
    replace: "rule === undefined || part.kind === 'approval' ? confirmation",
    relays: true,
  },
  {
    name: 'cancelled-without-event',
    rule: 'A cancellation leaves an event.',
    file: 'protocol/events/notes.ts',
    find: "ended(operation) : { kind: 'cancelled' }",
    replace: "ended(operation) : { kind: 'altered' }",
    relays: true,
  },
  {
    name: 'events-numbered-by-proposer',
    rule: 'No event overwrites a recent one.',
    file: 'store/state/commands/events.ts',
    find: 'Math.max(lastNumber, lastEventOf(tables))',
    replace: 'lastNumber',
    relays: true,
  },
];
