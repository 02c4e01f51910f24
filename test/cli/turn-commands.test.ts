import { setTimeout as sleep } from 'node:timers/promises';
import { describe, expect, onTestFinished, test, vi } from 'vitest';
import { exitCodes } from '../../src/cli/command/exit-codes.ts';
import { SocketError } from '../../src/cli/command/relay-http.ts';
import { declareOperation, resolveOperation } from '../../src/client/index.ts';
import type { Future, Operation } from '../../src/protocol/index.ts';
import {
  turnAtWorkKey,
  turnGrantedKey,
  turnKey,
  writeTurnRequest,
} from '../../src/protocol/waiting/index.ts';
import { keys, TurnStore } from '../support/turn-store.ts';
import { future, nowMs, runCommand } from './support/command.ts';

const written = {
  revision: 9,
  results: [{ generation: 1, state: 'pending' as const, revision: 9, unchanged: false }],
};

describe('turn', () => {
  /** A cluster in which the node gets its turn after it has looked a few times why it waits. */
  const slowly = (why?: string, looksBeforeGrant = 2) => {
    const store = new TurnStore();
    const port = store.port('a');
    let looks = 0;
    const client = {
      state: { kind: 'connected', server: { serverName: 'server-1', principal: 'puppet:da1' } },
      clock: () => Promise.resolve(nowMs),
      get: (key: string) => {
        if (!key.endsWith('/why')) return port.get(key);
        looks += 1;
        if (looks === looksBeforeGrant) store.onWait();
        return Promise.resolve(why === undefined ? undefined : future(key, { value: Buffer.from(why) }));
      },
      batch: async (operations: readonly Operation[]) => {
        await port.batch?.(operations);
        return written;
      },
      await: () => new Promise<never>(() => undefined),
    };
    return { client, store };
  };

  test('does not wait longer for the first answer of a server than --timeout says', async () => {
    const { calls } = await runCommand(['turn', 't', '--timeout', '20s', '--', 'true'], {
      client: slowly().client,
    });
    expect(calls[0]).toEqual(['clock', { timeoutMs: 20_000 }]);
  });

  test('can wait for longer than a timer of Node.js', async () => {
    const { client } = slowly();
    const late = { ...client, get: (key: string) => sleep(20).then(() => client.get(key)) };
    expect((await runCommand(['turn', 't', '--timeout', '30d', '--', 'true'], { client: late })).code).toBe(
      0,
    );
  });

  test('says once why it waits, runs the command, and gives the turn back', async () => {
    const { client, store } = slowly('db2 has the turn');
    const { code, stderr } = await runCommand(['turn', 't', '--at-most', '2', '--', 'true'], { client });
    expect([code, stderr]).toEqual([0, 'futurestore: da1 waits for its turn of t: db2 has the turn\n']);
    expect(store.keys).toEqual([]);
  });

  test('prints how the turn has ended with --json', async () => {
    const { code, stdout } = await runCommand(['turn', 't', '--json', '--', 'false'], {
      client: slowly().client,
    });
    expect([code, JSON.parse(stdout)]).toEqual([1, { turn: 't', node: 'da1', status: 'kept', exitCode: 1 }]);
  });

  test('keeps no turn for a command that cannot be started', async () => {
    const { client, store } = slowly();
    const { code, stderr } = await runCommand(['turn', 't', '--', '/no/such/program'], { client });
    expect([code, stderr]).toEqual([127, expect.stringContaining('program could not be started (ENOENT)')]);
    expect(store.keys).toEqual([]);
  });

  test('passes on its arguments and variables as they are, also those that a shell would drop', async () => {
    vi.stubEnv('odd.name', 'a b');
    onTestFinished(() => void vi.unstubAllEnvs());
    const script = 'process.exit(process.env["odd.name"] === "a b" && process.argv[1] === "$x;y" ? 0 : 1)';
    const line = ['turn', 't', '--', process.execPath, '-e', script, '$x;y'];
    expect((await runCommand(line, { client: slowly().client })).code).toBe(0);
  });

  test('holds the turn across a reboot without running the check, which --if-kept does after the boot', async () => {
    const { client, store } = slowly();
    const resume = ['turn', 't', '--if-kept', '--until', 'true', '--timeout', '200ms', '--', 'true'];
    expect([(await runCommand([...resume.slice(0, -1), 'false'], { client })).code, store.keys]).toEqual([
      0,
      [],
    ]);
    const rebooting = await runCommand(['turn', 't', '--reboot', '--until', 'true', '--', 'true'], {
      client,
    });
    expect([rebooting.code, store.view.granted.state]).toEqual([0, 'resolved']);
    const waiting = { ...client, get: (key: string) => sleep(1).then(() => client.get(key)) };
    expect((await runCommand(resume, { client: waiting })).code).toBe(4);
    const afterBoot = Buffer.from(store.view.request?.value ?? [])
      .toString()
      .replace('"scope":"', '"scope":"old');
    store.apply([resolveOperation(keys.request, afterBoot, { supersede: true })]);
    expect([(await runCommand(resume.toSpliced(5, 2), { client })).code, store.keys]).toEqual([0, []]);
  });

  test('without the relay, waits only five minutes for a turn that the relay holds until the boot has finished', async () => {
    const { client, store } = slowly();
    const processes = { scope: 'an earlier boot', ids: [], isRelayed: true, untilBooted: true };
    store.apply([
      declareOperation(keys.atWork),
      resolveOperation(keys.granted, ''),
      resolveOperation(
        keys.request,
        writeTurnRequest({ atMost: 1 }, { id: 'a', phase: 'started', processes }),
      ),
    ]);
    expect((await runCommand(['turn', 't', '--if-kept', '--', 'false'], { client })).code).toBe(0);
    const { code, stderr } = await runCommand(['turn', 't', '--', 'true'], { client, msPerLook: 60_000 });
    expect([code, stderr.split('\n').at(-2)]).toEqual([
      exitCodes.rejected,
      expect.stringMatching(/until the boot has finished, .* 5m .* without --profile$/),
    ]);
    expect(store.view.granted.state).toBe('resolved');
  });

  test('fails when its relay has not answered for --relay-patience, and says so', async () => {
    const client = {
      identify: () => Promise.resolve('puppet:da1'),
      turn: () => Promise.reject(new SocketError('UNAVAILABLE', 'the relay cannot be reached')),
    };
    const { code, stderr } = await runCommand(['turn', 't', '--relay-patience', '30s', '--', 'true'], {
      client,
    });
    expect([code, stderr]).toEqual([
      exitCodes.unavailable,
      expect.stringContaining('has not responded for 30s'),
    ]);
  });

  test.each([
    [['--', 'sh', '-c', 'exit 7'], 7, 'sh exited with code 7'],
    [
      ['--until', 'exit 3', '--within', '5s', '--', 'true'],
      4,
      'the check did not succeed within 5s: it exited with code 3',
    ],
    [
      ['--until', 'exec sleep 600', '--within', '1s', '--', 'true'],
      4,
      'the check did not succeed within 1s: it hangs',
    ],
  ])('%j keeps the turn, and says why', async (line, exit, reason) => {
    const { client, store } = slowly('db2 has the turn');
    const { code, stderr } = await runCommand(['turn', 't', ...line], { client });
    expect([code, stderr]).toEqual([exit, expect.stringContaining(`${reason}. This node keeps turn`)]);
    expect(store.view.atWork?.rejection).toEqual({ code: 'TURN_FAILED', message: reason });
  });

  test('does not wait in silence if no server grants turns', async () => {
    const { stderr } = await runCommand(['turn', 't', '--', 'true'], { client: slowly(undefined, 6).client });
    expect(stderr.split('\n')[0]).toBe('futurestore: da1 waits for its turn of t: the request is queued');
    expect(stderr).toMatch(/no server has answered the request: check the leader with futurestore status/);
  });

  test.each([
    [['turn', 'a/b', '--', 'true'], 'not a valid turn name'],
    [['turn', 'a', '--at-most', '0', '--', 'true'], '--at-most'],
    [['turn', 'a'], 'command'],
    [['turns', '--release', 'da1', '--reason', 'x'], '--release requires the name of the turn'],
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
      ...turn('da1', 'resolved', failed),
      ...turn('db2', 'pending', { state: 'pending' }),
    );
    const { stdout } = await runCommand(['turns'], { client });
    expect(stdout.split('\n')).toEqual([
      'TURN    NODE  STATUS          FOR  DETAIL',
      'galera  da1   keeps its turn  1m   Exec[ok] failed',
      'galera  db2   waits           1m   da1 has the turn; Exec[ok] failed',
      expect.stringMatching(/^To do: Fix da1 .*futurestore turns galera --release da1 --reason TEXT$/),
      '',
    ]);
    const json = JSON.parse((await runCommand(['turns', '--json'], { client })).stdout) as object;
    expect(json).toMatchObject({
      turns: [
        { node: 'da1', status: 'keeps its turn' },
        { node: 'db2', atMost: 1 },
      ],
    });
  });

  test('releases a node only with a reason, and one that is using its turn only with --force', async () => {
    const { client, operations } = listing(...turn('da1', 'resolved', { state: 'pending' }));
    const release = ['turns', 'galera', '--release', 'da1'];
    expect((await runCommand(release, { client })).stderr).toContain('--reason');
    expect((await runCommand([...release, '--reason', 'gone'], { client })).stderr).toContain('--force');
    expect(operations).toEqual([]);
    await runCommand([...release, '--reason', 'gone', '--force'], { client });
    expect(operations).toMatchObject([
      {
        kind: 'reject',
        key: turnGrantedKey('da1', 'galera'),
        supersede: true,
        rejection: { message: 'gone' },
      },
      { kind: 'delete', key: turnAtWorkKey('da1', 'galera') },
    ]);
    const other = await runCommand(['turns', 'galera', '--release', 'db9', '--reason', 'x'], { client });
    expect([other.code, other.stderr]).toEqual([
      8,
      expect.stringContaining('db9 is not holding or waiting for turn galera'),
    ]);
  });
});
