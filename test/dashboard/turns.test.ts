/** The dashboard says of a kept turn what `futurestore turns` says, and offers to release it. */
import { expect, test } from 'vitest';
import type { Future, Operation } from '../../src/client/index.ts';
import { performAction, type ActingViewer } from '../../src/dashboard/server/actions/act.ts';
import { noRights } from '../../src/dashboard/server/actions/rights.ts';
import { incidentRow } from '../../src/dashboard/server/views/incidents.ts';
import { turnAtWorkKey, turnGrantedKey, turnSubkeysPattern } from '../../src/protocol/waiting/index.ts';
import { allRights, FakeFacts, future, nowMs, snapshotOf } from './support/fake-facts.ts';

const failed = {
  state: 'rejected',
  rejection: { code: 'TURN_FAILED', message: 'sh ended with exit code 7' },
} as const;
const holding = (atWork: Partial<Future>): readonly Future[] => [
  future(turnGrantedKey('db1', 'galera'), 'db1', { state: 'resolved' }),
  future(turnAtWorkKey('db1', 'galera'), 'db1', atWork),
];
const queued = future(turnGrantedKey('db2', 'galera'), 'db2', { revision: 2 });

const rows = (futures: readonly Future[], rights = allRights) => {
  const facts = new FakeFacts();
  for (const one of futures) facts.plans.turns.queues.set(one.key, one);
  if (futures.includes(queued)) {
    facts.addWait('db2', [queued.key]);
    facts.states.set(queued.key, queued);
    facts.waits = { ...facts.waits, futuresByPattern: new Map([[turnSubkeysPattern('galera'), futures]]) };
  }
  const snapshot = snapshotOf(facts, rights);
  return snapshot.incidents.map((incident) => incidentRow(snapshot, incident));
};

test.each([
  [failed, 'sh ended with exit code 7'],
  [{ producerGoneSinceMs: nowMs - 60_000 }, 'it is offline'],
])('a kept turn is one incident, with its reason and its waiters: %j', (atWork, reason) => {
  expect(rows([...holding(atWork), queued])).toMatchObject([
    {
      what: 'db1 still holds turn galera',
      weight: 'bad',
      effect: `db2 is waiting for the turn. db1: ${reason}`,
      actions: [{ request: { name: 'release' }, command: 'futurestore turns galera --release db1' }],
    },
  ]);
});

test('a kept turn without waiters is a caution, and a turn in use is none', () => {
  expect(rows(holding(failed), noRights)).toMatchObject([{ weight: 'caution', actions: [] }]);
  expect(rows([...holding({}), queued])).toEqual([]);
});

test('a turn is released with a reason, and not if its node is using it again', async () => {
  const written: Operation[] = [];
  const release = (futures: readonly Future[], reason: string): Promise<unknown> => {
    const client = {
      list: () => Promise.resolve({ futures, next: undefined }),
      batch: (operations: readonly Operation[]) => Promise.resolve(written.push(...operations)),
    };
    const plans = snapshotOf(new FakeFacts()).plans;
    return performAction({ client } as unknown as ActingViewer, plans, {
      name: 'release',
      turn: 'galera',
      node: 'db1',
      reason,
    });
  };
  await expect(release(holding(failed), ' ')).rejects.toThrow('reason');
  await expect(release(holding({}), 'replaced')).rejects.toThrow('nothing was released');
  expect(written).toEqual([]);
  await release(holding(failed), 'replaced');
  expect(written).toMatchObject([
    { rejection: { code: 'TURN_RELEASED', message: 'replaced' } },
    { kind: 'delete' },
  ]);
});
