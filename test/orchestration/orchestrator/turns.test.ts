/** Orchestrators on whole servers grant turns, whichever server leads. */
import { afterEach, beforeEach, expect, test } from 'vitest';
import type { Future, Operation } from '../../../src/protocol/index.ts';
import type { PolicyDocument } from '../../../src/protocol/scopes/index.ts';
import {
  turnAtWorkKey,
  turnGrantedKey,
  turnKey,
  turnWaitReasonKey,
  verdictKey,
  waitingRecordKey,
  writeTurnRequest,
  writeWaitingRecord,
} from '../../../src/protocol/waiting/index.ts';
import { resolveOperation, ServerCluster, type Agent } from '../../store/server/support/server-cluster.ts';
import { declareOperation } from './support/nodes.ts';
import { orchestrate } from './support/orchestrate.ts';
import { openPolicies, textOf } from './support/plan-cluster.ts';

let cluster: ServerCluster;

const begin = async (policies: PolicyDocument = openPolicies): Promise<Agent> => {
  cluster = await ServerCluster.start({ servers: 3 });
  for (const id of cluster.ids) orchestrate(cluster, id, policies);
  const agent = cluster.agent(cluster.followers[0] ?? 1);
  await cluster.answer(agent, agent.open());
  return agent;
};

let agent: Agent;
beforeEach(async () => {
  agent = await begin();
});
afterEach(() => expect(cluster.fatal).toEqual([]));

const write = async (operations: readonly Operation[], by = agent): Promise<void> => {
  expect(await cluster.answer(by, by.write(operations))).toMatchObject({ kind: 'written' });
};

const futureAt = async (key: string): Promise<Future | undefined> => {
  const answer = await cluster.answer(agent, agent.send({ kind: 'get', key, stale: false }));
  if (answer.kind !== 'got') throw new Error(`get was answered ${JSON.stringify(answer)}`);
  return answer.future;
};

const ask = (node: string, atMost = 1, by = agent, turn = 't'): Promise<void> =>
  write(
    [
      resolveOperation(turnKey(node, turn), textOf(writeTurnRequest({ atMost }))),
      declareOperation(turnAtWorkKey(node, turn), true),
      declareOperation(turnGrantedKey(node, turn), true),
    ],
    by,
  );

const giveBack = (node: string): Promise<void> =>
  write([{ kind: 'delete', key: turnGrantedKey(node, 't'), preconditions: {} }]);

const having = async (...nodes: readonly string[]): Promise<readonly string[]> => {
  await cluster.time.run(1000);
  const futures = await Promise.all(nodes.map((node) => futureAt(turnGrantedKey(node, 't'))));
  return nodes.filter((_, at) => futures[at]?.state === 'resolved');
};

test('one node after the other has its turn, in the order in which they have asked', async () => {
  for (const node of ['c', 'a', 'b']) await ask(node);
  for (const node of ['c', 'a', 'b']) {
    expect(await having('a', 'b', 'c')).toEqual([node]);
    await giveBack(node);
  }
});

test('several nodes can hold a turn, and the next leader knows which', async () => {
  for (const node of ['a', 'b', 'c']) await ask(node, 2);
  expect(await having('a', 'b', 'c')).toEqual(['a', 'b']);
  cluster.crash(cluster.leader ?? 0);
  await cluster.newLeader();
  agent = cluster.agent(cluster.leader ?? 0);
  await cluster.answer(agent, agent.open());
  expect(await having('a', 'b', 'c')).toEqual(['a', 'b']);
  await giveBack('a');
  expect(await having('a', 'b', 'c')).toEqual(['b', 'c']);
});

test('a waiting node learns why, and nothing is written after it has left', async () => {
  for (const node of ['a', 'b']) await ask(node);
  await cluster.time.run(3000);
  expect(textOf((await futureAt(turnWaitReasonKey('b', 't')))?.value)).toBe('a has the turn');
  await write([
    {
      kind: 'reject',
      key: turnAtWorkKey('a', 't'),
      preconditions: {},
      supersede: false,
      rejection: { code: 'TURN_FAILED', message: 'mysql does not start' },
    },
  ]);
  await cluster.time.run(31_000);
  expect(textOf((await futureAt(turnWaitReasonKey('b', 't')))?.value)).toBe(
    'a has the turn; mysql does not start',
  );
  for (const key of [turnGrantedKey('b', 't'), turnWaitReasonKey('b', 't')])
    await write([{ kind: 'delete', key, preconditions: {} }]);
  await cluster.time.run(31_000);
  expect(await futureAt(turnWaitReasonKey('b', 't'))).toBeUndefined();
});

test('a node that joins a queue later learns why as soon as the first one did', async () => {
  await ask('a');
  for (const node of ['b', 'c', 'd']) {
    await ask(node);
    await cluster.time.run(4500);
    expect(textOf((await futureAt(turnWaitReasonKey(node, 't')))?.value), node).toContain('a has the turn');
  }
});

/** Each node has the first turn, and its run waits for the second one with the first one still to be given back. */
const crossing = async (
  turns: Readonly<Record<string, readonly [has: string, wants: string]>>,
): Promise<void> => {
  const runs = new Map<string, Agent>();
  for (const [node, [has]] of Object.entries(turns)) {
    const run = cluster.agent(cluster.leader ?? 1);
    const principal = { realm: 'agents', name: node };
    run.subject = { principal, credential: principal };
    await cluster.answer(run, run.open());
    runs.set(node, run);
    await ask(node, 1, run, has);
    await cluster.time.run(500);
  }
  for (const [node, [has, wants]] of Object.entries(turns)) {
    const run = runs.get(node);
    await ask(node, 1, run, wants);
    const record = waitingRecordKey(node, 'r1');
    const value = writeWaitingRecord({
      waits: [{ kind: 'sets', sets: [[turnGrantedKey(node, wants)]], what: `Futurestore_turn[${wants}]` }],
      owes: [{ key: turnAtWorkKey(node, has), after: [0], what: `Futurestore_turn[${has}]` }],
    });
    await write([resolveOperation(record, textOf(value)), declareOperation(verdictKey(record))], run);
    await cluster.time.run(500);
  }
};

const verdictOn = async (node: string): Promise<string> =>
  textOf((await futureAt(verdictKey(waitingRecordKey(node, 'r1'))))?.value);

test('nodes that take the same turns in different orders are deadlocked, and one of their waits fails', async () => {
  await crossing({ a: ['t', 'u'], b: ['u', 't'] });
  await cluster.time.run(1000);
  expect([await verdictOn('a'), JSON.parse(await verdictOn('b'))]).toEqual([
    '',
    {
      wait: 0,
      code: 'CIRCULAR_WAIT',
      message:
        'these wait for each other: b waits at Futurestore_turn[t] for turn t, which a releases after Futurestore_turn[u], which waits for turn u, which b releases after Futurestore_turn[t]',
    },
  ]);
});

test('nodes that take turns in the same order are left alone, however long it takes', async () => {
  await crossing({ a: ['t', 'u'], b: ['u', 'v'], c: ['v', 'w'] });
  await cluster.time.run(5000);
  expect([await verdictOn('a'), await verdictOn('b'), await verdictOn('c')]).toEqual(['', '', '']);
});

test('a node without a connection loses its place when its turn comes, and nobody overtakes it before', async () => {
  const other = cluster.agent(cluster.leader ?? 1);
  const { session, subject } = other;
  const principal = `${subject.principal.realm}:${subject.principal.name}`;
  const opening = { kind: 'session_open', session, subject, principal, resume: false } as const;
  await cluster.answer(other, other.send({ ...opening, graceMs: 60_000 }));
  await ask('a');
  await ask('b', 1, other);
  await ask('c');
  other.close();
  await giveBack('a');
  await cluster.time.run(9000);
  expect(await having('b', 'c')).toEqual([]);
  await cluster.time.run(9000);
  expect(await having('b', 'c')).toEqual(['c']);
  expect((await futureAt(turnGrantedKey('b', 't')))?.rejection?.code).toBe('TURN_MISSED');
});
