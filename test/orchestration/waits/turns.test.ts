import { describe, expect, test } from 'vitest';
import {
  queueFor,
  missingKeys,
  nextToGrant,
  forcedReleaseReason,
  turnAdvice,
  turnQueuesIn,
  holderProblem,
  WaitGraph,
  turnWaitExplanation,
  type TurnParticipant,
  type Waiter,
} from '../../../src/orchestration/waits/index.ts';
import type { Future } from '../../../src/protocol/index.ts';
import {
  readTurnRequest,
  turnAtWorkKey,
  turnGrantedKey,
  turnKey,
  parseTurnKey,
  turnWaitReasonKey,
  writeTurnRequest,
} from '../../../src/protocol/waiting/index.ts';

const future = (
  key: string,
  state: Future['state'],
  revision: number,
  rest: Partial<Future> = {},
): Future => ({
  key,
  state,
  revision,
  generation: 1,
  contentType: '',
  sensitive: false,
  producer: `agents:${key.split('/')[1] ?? ''}`,
  changedAtMs: 0,
  ...rest,
});

/** 'db1' waits, 'DB1' has the turn. The number is how many nodes it allows. */
const line = (...nodes: readonly (readonly [name: string, atMost: number])[]) =>
  queueFor(
    't',
    nodes.flatMap(([name, atMost], at) => {
      const node = name.toLowerCase();
      return [
        future(turnKey(node, 't'), 'resolved', 1, { value: writeTurnRequest({ atMost }) }),
        future(turnGrantedKey(node, 't'), name === node ? 'pending' : 'resolved', 10 + at),
      ];
    }),
  );

const next = (...nodes: readonly (readonly [string, number])[]): readonly string[] =>
  nextToGrant(line(...nodes)).map(({ node }) => node);

describe('the next in line', () => {
  test('come in the order in which they have asked, as many as may', () => {
    expect(next(['a', 1], ['b', 1])).toEqual(['a']);
    expect(next(['a', 2], ['b', 2], ['c', 2])).toEqual(['a', 'b']);
    expect(next(['A', 2], ['b', 2], ['c', 2])).toEqual(['b']);
    expect(next(['A', 1], ['b', 1])).toEqual([]);
    expect(next(['A', 2], ['B', 2], ['c', 2])).toEqual([]);
    expect(next()).toEqual([]);
  });

  test('go by the strictest of those before them, whether these have the turn or wait', () => {
    expect(next(['A', 1], ['b', 5])).toEqual([]);
    expect(next(['A', 5], ['b', 1])).toEqual([]);
    expect(next(['A', 5], ['b', 1], ['c', 5])).toEqual([]);
    expect(next(['A', 3], ['b', 3], ['c', 2])).toEqual(['b']);
  });

  test('a holder counts though it has asked last, because its revision is that of the grant', () => {
    expect(next(['b', 1], ['A', 1])).toEqual([]);
  });

  /** All that a leader can know: the state at some revision not before the last request. */
  // Promise: turns
  test('are never too many, whichever of several leaders grants, from whatever it knows', () => {
    for (let seed = 1; seed <= 300; seed += 1) {
      let random = seed;
      const below = (limit: number): number => {
        random = (random * 48_271) % 2_147_483_647;
        return random % limit;
      };
      const history: (readonly Future[])[] = [[]];
      let futures = new Map<string, Future>();
      const write = (changes: readonly (readonly [string, Future | undefined])[]): void => {
        futures = new Map(futures);
        for (const [key, changed] of changes)
          if (changed === undefined) futures.delete(key);
          else futures.set(key, changed);
        history.push([...futures.values()]);
      };
      for (let step = 0; step < 60; step += 1) {
        const node = `n${below(5)}`;
        const key = turnGrantedKey(node, 't');
        const present = futures.get(key);
        const revision = history.length;
        if (present === undefined) {
          const value = writeTurnRequest({ atMost: 1 + below(3) });
          write([
            [turnKey(node, 't'), future(turnKey(node, 't'), 'resolved', revision, { value })],
            [key, future(key, 'pending', revision)],
          ]);
        } else if (present.state === 'resolved' && below(3) === 0) write([[key, undefined]]);
        else if (present.state === 'pending') {
          // A leader that has known only an old state grants the turn. It had learnt of this request.
          const known = history[present.revision + below(history.length - present.revision)] ?? [];
          const isNext = nextToGrant(queueFor('t', known)).some((one) => one.granted === present);
          if (isNext) write([[key, future(key, 'resolved', revision)]]);
        }
        const having = queueFor('t', futures.values()).filter(({ granted }) => granted.state === 'resolved');
        const allowed = Math.min(...having.map(({ request }) => request.atMost));
        expect(having.length, `seed ${seed}, step ${step}`).toBeLessThanOrEqual(having.length && allowed);
      }
    }
  });
});

test('keys of turns are read as they are written', () => {
  const [node, turn] = ['db1.example.com', 'galera'];
  expect(parseTurnKey(turnKey(node, turn))).toEqual({ kind: 'request', node, turn });
  expect(parseTurnKey(turnGrantedKey(node, turn))).toEqual({ kind: 'granted', node, turn });
  expect(parseTurnKey(turnAtWorkKey(node, turn))).toEqual({ kind: 'at_work', node, turn });
  expect(parseTurnKey(turnWaitReasonKey(node, turn))).toEqual({ kind: 'why', node, turn });
  for (const key of ['nodes/a/turns', 'nodes/a/turns/t/other', 'nodes/a/turns/t/why/x', 'shared/a/turns/t'])
    expect(parseTurnKey(key)).toBeUndefined();
});

test('an unreadable request is treated as the strictest kind', () => {
  const read = (text: string) => readTurnRequest(new TextEncoder().encode(text));
  expect(read('{"at_most":3,"what":"mysql","more":[]}')).toEqual({ atMost: 3, what: 'mysql' });
  for (const text of [
    '',
    '[]',
    '{"at_most":0}',
    '{"at_most":"x"}',
    '{"at_most":1.5}',
    '{"at_most":null,"what":7}',
  ])
    expect(read(text)).toEqual({ atMost: 1 });
  expect(readTurnRequest(undefined)).toEqual({ atMost: 1 });
});

describe('descriptions', () => {
  const nowMs = 1_000_000;
  const knows = (): boolean => true;
  const futures = (atWork?: Future): readonly Future[] => [
    future(turnGrantedKey('db1', 't'), 'resolved', 5),
    future(turnGrantedKey('db2', 't'), 'pending', 6),
    ...(atWork === undefined ? [] : [atWork]),
  ];
  const whyWith = (atWork?: Future, mayKnow: () => boolean = knows): string => {
    const present = queueFor('t', futures(atWork));
    const waiting = present.at(-1);
    return waiting === undefined ? '' : turnWaitExplanation(present, waiting, mayKnow);
  };
  const key = turnAtWorkKey('db1', 't');

  test('a node learns who has the turn, and what blocks the holder', () => {
    expect(whyWith(future(key, 'pending', 5))).toBe('db1 has the turn');
    expect(whyWith(future(key, 'pending', 5, { producerGoneSinceMs: 1 }))).toBe(
      'db1 has the turn; it is offline',
    );
    const failed = future(key, 'rejected', 7, {
      rejection: { code: 'TURN_FAILED', message: 'Exec[ok] failed' },
    });
    expect(whyWith(failed)).toBe('db1 has the turn; Exec[ok] failed');
    expect(whyWith(failed, () => false)).toBe('db1 has the turn; it is not making progress');
    expect(whyWith()).toBe('db1 has the turn; the program exited without releasing its turn');
  });

  test('a killed run is distinguished from a failed one, and a released turn has a reason', () => {
    const [holder] = queueFor(
      't',
      futures(future(key, 'rejected', 7, { rejection: { code: 'PRODUCER_LOST', message: '' } })),
    );
    expect(holder && holderProblem(holder)).toBe('its process was killed or lost its connection');
    const rejection = { code: 'TURN_RELEASED', message: 'the disk is gone' };
    const [released] =
      turnQueuesIn([future(turnGrantedKey('db1', 't'), 'rejected', 9, { rejection })]).get('t') ?? [];
    expect(released && forcedReleaseReason(released)).toBe('the disk is gone');
  });

  test('all waits for the turn of a broken node share one cause, with advice', () => {
    const rejection = { code: 'TURN_FAILED', message: 'Exec[ok] failed' };
    const all = [
      ...futures(future(key, 'rejected', 7, { rejection, changedAtMs: nowMs - 5000 })),
      future(turnGrantedKey('db3', 't'), 'pending', 8),
    ];
    const graph = new WaitGraph();
    const waiters = ['db2', 'db3'].map((node): Waiter => {
      const wait = { kind: 'sets', sets: [[turnGrantedKey(node, 't')]] } as const;
      const principal = `agents:${node}`;
      graph.setRecord({ key: node, revision: 1, principal, record: { waits: [wait], owes: [] } });
      return { principal, sinceMs: nowMs - 60_000, wait, hidden: 0, record: node, index: 0 };
    });
    const told = missingKeys({
      waiters,
      context: {
        graph,
        nodes: { stateOf: () => undefined, nowMs },
        futureOf: (name) => all.find((one) => one.key === name),
        queueOfTurn: () => queueFor('t', all),
      },
      reader: { canSeeKey: (name) => name.startsWith('nodes/db2/') || name.startsWith('nodes/db3/'), nowMs },
      futuresOf: () => [],
    });
    expect(told).toMatchObject([
      {
        key: 'nodes/*/turns/t/granted',
        cause: 'turn',
        explanation: 't: db1 has the turn; Exec[ok] failed',
        isStalled: true,
        node: 'db1',
        troubleSinceMs: nowMs - 5000,
        waiters: [{ principal: 'agents:db2' }, { principal: 'agents:db3' }],
      },
    ]);
    expect(told[0]?.advice).toContain('Fix db1 and run it again');
  });
});

test.each([
  ['20261224-0200-x41c0d', 'run futurestore plan resume 20261224-0200-x41c0d:'],
  ['x\u001B[2J; reboot', 'run it again:'],
])('the advice names the run %j of a node only if it can be one', (run, advice) => {
  const seeker = { turn: 'etcd', node: 'db1', request: { atMost: 1, run, step: 'patch' } } as TurnParticipant;
  expect(turnAdvice(seeker)).toContain(`Fix db1 and ${advice}`);
});
