import { setTimeout as sleep } from 'node:timers/promises';
import { describe, expect, test } from 'vitest';
import type { Future, Operation } from '../../src/protocol/index.ts';
import {
  turnAtWorkKey,
  turnGrantedKey,
  turnKey,
  writeTurnRequest,
} from '../../src/protocol/waiting/index.ts';
import { future, nowMs, runCommand } from './support/command.ts';

const written = {
  revision: 9,
  results: [{ generation: 1, state: 'pending' as const, revision: 9, unchanged: false }],
};

describe('turn', () => {
  /** A cluster in which the node gets its turn after it has looked twice why it waits. */
  const slowly = (why?: string) => {
    const operations: Operation[] = [];
    let looks = 0;
    let granted = (): void => undefined;
    const client = {
      state: { kind: 'connected', server: { serverName: 'server-1', principal: 'puppet:db1.example.com' } },
      clock: () => Promise.resolve(nowMs),
      get: (key: string) => {
        if (!key.endsWith('/why')) return Promise.resolve(undefined);
        looks += 1;
        if (looks === 2) granted();
        return Promise.resolve(why === undefined ? undefined : future(key, { value: Buffer.from(why) }));
      },
      batch: (some: readonly Operation[]) => {
        operations.push(...some);
        return Promise.resolve(written);
      },
      await: () => new Promise<never>((resolve) => (granted = () => resolve({ futures: [] } as never))),
    };
    return { client, operations };
  };

  test('does not wait longer for the first answer of a server than --timeout says', async () => {
    const { calls } = await runCommand(['turn', 'galera', '--timeout', '20s', '--', 'true'], {
      client: slowly().client,
    });
    expect(calls[0]).toEqual(['clock', { timeoutMs: 20_000 }]);
  });

  test('can wait for longer than a timer of Node.js', async () => {
    const { client } = slowly();
    const late = { ...client, get: (key: string) => sleep(20).then(() => client.get(key)) };
    expect(
      (await runCommand(['turn', 'galera', '--timeout', '30d', '--', 'true'], { client: late })).code,
    ).toBe(0);
  });

  test('says once why it waits, runs the command, and gives the turn back', async () => {
    const { client, operations } = slowly('db2 has the turn');
    const { code, stderr } = await runCommand(['turn', 'galera', '--at-most', '2', '--', 'true'], { client });
    expect([code, stderr]).toEqual([
      0,
      'futurestore: db1.example.com waits for its turn of galera: db2 has the turn\n',
    ]);
    const own = (key: string): string => key.replace('nodes/db1.example.com/turns/galera', '…');
    expect(operations.map(({ kind, key }) => `${kind} ${own(key)}`)).toEqual([
      'declare …/at_work',
      'resolve …',
      'declare …/granted',
      'delete …/granted',
      'delete …/why',
      'delete …',
      'delete …/at_work',
    ]);
  });

  test.each([
    [['--', 'sh', '-c', 'exit 7'], 7, 'sh ended with exit code 7'],
    [['--', '/no/such/program'], 127, 'program could not be started (ENOENT)'],
    [
      ['--until', 'exit 3', '--within', '5s', '--', 'true'],
      4,
      'the check has not succeeded within 5s: it ended with exit code 3',
    ],
    [
      ['--until', 'exec sleep 600', '--within', '1s', '--', 'true'],
      4,
      'the check has not succeeded within 1s: it hangs',
    ],
  ])('%j keeps the turn, and says why', async (line, exit, reason) => {
    const { client, operations } = slowly('db2 has the turn');
    const { code, stderr } = await runCommand(['turn', 'galera', ...line], { client });
    expect([code, stderr]).toEqual([exit, expect.stringContaining(`${reason}. So this node keeps its turn`)]);
    expect(operations.at(-1)).toMatchObject({
      kind: 'reject',
      rejection: { code: 'TURN_FAILED', message: reason },
    });
  });

  test('does not wait in silence if no server grants turns', async () => {
    const { stderr } = await runCommand(['turn', 'galera', '--', 'true'], { client: slowly().client });
    expect(stderr).toMatch(
      /no server has answered the request: if the leader is of an older release, upgrade it/,
    );
  });

  test.each([
    [['turn', 'a/b', '--', 'true'], 'not one segment of a key'],
    [['turn', 'a', '--at-most', '0', '--', 'true'], '--at-most'],
    [['turn', 'a'], 'command'],
    [['turns', '--release', 'db1', '--reason', 'x'], '--release needs the name of the turn'],
  ])('%j is refused', async (line, problem) => {
    const { code, stderr } = await runCommand(line, { client: {} });
    expect([code, stderr]).toEqual([2, expect.stringContaining(problem)]);
  });
});

describe('turns', () => {
  const turn = (node: string, state: Future['state'], atWork: Partial<Future>): readonly Future[] => [
    future(turnKey(node, 'galera'), { value: writeTurnRequest({ atMost: 1, what: 'Service[mysql]' }) }),
    future(turnGrantedKey(node, 'galera'), { state }),
    future(turnAtWorkKey(node, 'galera'), atWork),
  ];
  const listing = (...futures: readonly Future[]) => {
    const operations: Operation[] = [];
    return {
      operations,
      client: {
        clock: () => Promise.resolve(nowMs),
        list: (pattern: string) =>
          Promise.resolve({
            futures: futures.filter(({ key }) => key.split('/').length === pattern.split('/').length),
            next: undefined,
          }),
        batch: (some: readonly Operation[]) => {
          operations.push(...some);
          return Promise.resolve(written);
        },
      },
    };
  };
  const failed = {
    state: 'rejected',
    rejection: { code: 'TURN_FAILED', message: 'Exec[ok] failed' },
  } as const;

  test('shows who holds up the others, and what to do', async () => {
    const { client } = listing(
      ...turn('db1', 'resolved', failed),
      ...turn('db2', 'pending', { state: 'pending' }),
    );
    const { stdout } = await runCommand(['turns'], { client });
    expect(stdout.split('\n')).toEqual([
      'TURN    NODE  STATUS          FOR  DETAIL',
      'galera  db1   keeps its turn  1m   Exec[ok] failed',
      'galera  db2   waits           1m   db1 has the turn; Exec[ok] failed',
      expect.stringMatching(/^To do: Repair db1 .*futurestore turns galera --release db1 --reason TEXT$/),
      '',
    ]);
    const json = JSON.parse((await runCommand(['turns', '--json'], { client })).stdout) as object;
    expect(json).toMatchObject({
      turns: [
        { node: 'db1', status: 'keeps its turn' },
        { node: 'db2', atMost: 1 },
      ],
    });
  });

  test('releases a node only with a reason, and one that is at work only with --force', async () => {
    const { client, operations } = listing(...turn('db1', 'resolved', { state: 'pending' }));
    const release = ['turns', 'galera', '--release', 'db1'];
    expect((await runCommand(release, { client })).stderr).toContain('--reason');
    expect((await runCommand([...release, '--reason', 'gone'], { client })).stderr).toContain('--force');
    expect(operations).toEqual([]);
    await runCommand([...release, '--reason', 'gone', '--force'], { client });
    expect(operations).toMatchObject([
      {
        kind: 'reject',
        key: turnGrantedKey('db1', 'galera'),
        supersede: true,
        rejection: { message: 'gone' },
      },
    ]);
    const other = await runCommand(['turns', 'galera', '--release', 'db9', '--reason', 'x'], { client });
    expect([other.code, other.stderr]).toEqual([8, expect.stringContaining('db9 has no turn of galera')]);
  });
});
