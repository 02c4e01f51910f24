/** The form of a plan, and what the pages say of turns. */
import { expect, test } from 'vitest';
import { parametersOf } from '../../src/dashboard/page/state/plan-form.ts';
import { noRights } from '../../src/dashboard/server/actions/rights.ts';
import { turnsView } from '../../src/dashboard/server/views/turns.ts';
import { parameterInput } from '../../src/orchestration/plans/analysis/index.ts';
import { turnGrantedKey } from '../../src/protocol/waiting/index.ts';
import { allRights, FakeFacts, future, snapshotOf } from './support/fake-facts.ts';

test.for([
  ["Enum['a', 'b']", '1', 'choice', 'b'],
  ['Optional[Boolean]', '0', 'choice', false],
  ['Integer[1, 3]', '2', 'choice', 3],
  ['Integer[0]', '9007199254740993', 'number', '9007199254740993'],
  ['String[1]', ' a b ', 'text', ' a b '],
  ['Any', '[1]', 'text', '[1]'],
  ['Array[String]', 'a\r\n\n b ', 'lines', ['a', 'b']],
  ['TargetSpec', 'web*', 'lines', ['web*']],
  ['Array[Integer]', '[1]', 'json', '[1]'],
  ['Array[Array[String]]', '[["a"]]', 'json', '[["a"]]'],
  ['Struct[{ a => String }]', '{"a": "b"}\n', 'json', '{"a": "b"}'],
  ['String', '', 'text', undefined],
] as const)('the field for %s', ([type, typed, kind, value]) => {
  const input = parameterInput(type);
  expect([input.kind, parametersOf([{ name: 'x', input }], new Map([['x', typed]]))['x']]).toEqual([
    kind,
    value,
  ]);
});

test('only a kept turn can be released, and only by those who may', () => {
  const facts = new FakeFacts();
  const futures = [
    future(turnGrantedKey('db2', 'galera'), 'db2', { revision: 2 }),
    future(turnGrantedKey('db1', 'galera'), 'db1', { state: 'resolved' }),
  ];
  for (const one of futures) facts.plans.turns.queues.set(one.key, one);
  const rows = (rights: typeof allRights) =>
    turnsView(snapshotOf(facts, rights), { window: { from: 0, count: 9 } }).turns.rows;
  expect(rows(allRights)).toMatchObject([
    { node: 'db1', status: 'keeps its turn', actions: [{ request: { name: 'release', turn: 'galera' } }] },
    { node: 'db2', status: 'waits', detail: expect.stringContaining('db1 has the turn'), actions: [] },
  ]);
  expect(rows(noRights).flatMap(({ actions }) => actions)).toEqual([]);
});
