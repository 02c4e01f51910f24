import { expect, test } from 'vitest';
import { compilePolicies, type RuleDocument, type Scope } from '../../../src/protocol/scopes/index.ts';
import type { Outbox } from '../../../src/store/gateway/connection/outbox.ts';
import { Subscriptions } from '../../../src/store/gateway/connection/subscriptions.ts';
import type { HeldMemory } from '../../../src/store/gateway/quotas/held-memory.ts';

const withSecretsIn = (on: string): Scope => {
  const own: RuleDocument[] = [
    { allow: ['subscribe'], on: '**', sensitive: false },
    { allow: ['subscribe'], on },
  ];
  const bindings = [{ realm: 'agents', policies: ['own'] }];
  return compilePolicies({ realms: { agents: {} }, policies: { own }, bindings }).scopeFor({
    realm: 'agents',
    name: 'web1',
  });
};

test.each([
  { level: 13, knowsIt: false },
  { level: 14, knowsIt: true },
])(
  'only a rule for its own secrets disturbs a subscription, and never that of an older client: $level',
  ({ level, knowsIt }) => {
    const subscriptions = new Subscriptions({ level } as Outbox, { add: () => {} } as unknown as HeldMemory);
    const answer = {
      kind: 'subscribed',
      position: { clusterId: 'c', epoch: 1, revision: 0 },
      reset: false,
    } as const;
    expect('visibility' in subscriptions.begin(1, ['a/*'], answer, withSecretsIn('b/*'))).toBe(knowsIt);
    expect(subscriptions.changesVisibility(1, withSecretsIn('c/*'))).toBe(false);
    expect(subscriptions.changesVisibility(1, withSecretsIn('a/key'))).toBe(knowsIt);
  },
);
