/** Programs that hold a connection to the relay: what they have begun ends with them. */
import { spawn, spawnSync } from 'node:child_process';
import { once } from 'node:events';
import { request as httpRequest, ServerResponse } from 'node:http';
import type { IncomingMessage } from 'node:http';
import { afterEach, beforeEach, describe, expect, test, vi } from 'vitest';
import type { Client } from '../../src/client/index.ts';
import { Leases } from '../../src/relay/leases.ts';
import { LeaseRecords } from '../../src/relay/lease-records.ts';
import { StateDirectory } from '../../src/relay/state-directory.ts';
import { readFileIfThere } from '../../src/relay/orders/task.ts';
import { eventually, Site, type RunningRelay } from './support/site.ts';
import { systemHost } from '../../src/relay/system-host.ts';

let site: Site;
let relay: RunningRelay;

beforeEach(async () => {
  site = await Site.start();
  relay = await site.relay();
  await relay.connected();
});
afterEach(() => site.close());

const areMissing = (...programs: readonly string[]): boolean => {
  const missing = programs.filter((name) => spawnSync('sh', ['-c', `command -v ${name}`]).status !== 0);
  if (missing.length > 0) console.warn(`SKIPPED: this machine has no ${missing.join(' and no ')}`);
  return missing.length > 0;
};

interface Program {
  readonly lifeline: string;
  /** Ends it in whatever way: the relay only sees that the connection is closed. */
  readonly die: () => void;
}

const startProgram = async (): Promise<Program> => {
  const request = httpRequest({
    socketPath: relay.socket,
    path: '/v1/lifeline',
    method: 'POST',
    agent: false,
  });
  request.on('error', () => undefined);
  request.end('{}');
  const [response] = (await once(request, 'response')) as [IncomingMessage];
  const [line] = (await once(response, 'data')) as [Buffer];
  const { lifeline } = JSON.parse(line.toString()) as { readonly lifeline: string };
  return { lifeline, die: () => request.destroy() };
};

const stateOf = async (key: string): Promise<string> => {
  const { status, body } = await relay.ask(`/v1/futures/${key}`);
  if (status === 404) return 'absent';
  const { state, rejection } = (body as { future: { state: string; rejection?: { code: string } } }).future;
  return rejection?.code ?? state;
};

/** The disk is so slow with the request's write that the relay sees the program die first. */
const dyingDuringSync = async (die: () => void, request: () => Promise<unknown>): Promise<void> => {
  const closed = vi.spyOn(Leases.prototype, 'close');
  const synced = vi.spyOn(StateDirectory.prototype, 'synced');
  let slow: Promise<void> | undefined;
  synced.mockImplementation(() => {
    die();
    slow ??= eventually('the death is seen', () => closed.mock.calls.length > 0);
    return slow;
  });
  await request();
  synced.mockRestore();
  closed.mockRestore();
};

describe('a program with a lease', () => {
  test('loses what it has announced and not settled when it dies', async () => {
    const { lifeline, die } = await startProgram();
    for (const key of ['nodes/a', 'nodes/b']) await relay.post('/v1/declare', { key, lifeline });
    await relay.post('/v1/declare', { key: 'nodes/other' });
    await relay.post('/v1/resolve', { key: 'nodes/a', value: 'v' });
    die();
    await eventually('b is rejected', async () => (await stateOf('nodes/b')) === 'PRODUCER_LOST');
    expect([await stateOf('nodes/a'), await stateOf('nodes/other')]).toEqual(['resolved', 'pending']);
    expect(await relay.post('/v1/declare', { key: 'nodes/c', lifeline })).toMatchObject({ status: 404 });
    expect(await stateOf('nodes/c')).toBe('absent');
  });

  test('still owes a value after a write of it was refused', async () => {
    const { lifeline, die } = await startProgram();
    await relay.post('/v1/declare', { key: 'nodes/a', lifeline });
    const refused = await relay.post('/v1/resolve', { key: 'nodes/a', value: 'v', if_absent: true });
    expect(refused).toMatchObject({ status: 409 });
    die();
    await eventually('a is rejected', async () => (await stateOf('nodes/a')) === 'PRODUCER_LOST');
  });

  test('still owes a value whose queued write is refused after its death', async () => {
    const { lifeline, die } = await startProgram();
    for (const key of ['nodes/a', 'nodes/b', 'nodes/c']) await relay.post('/v1/declare', { key, lifeline });
    await site.away();
    await relay.connected(false);
    await relay.post('/v1/reject', { key: 'nodes/a', code: 'OWN', wait: 'queued' });
    await relay.post('/v1/resolve', { key: 'nodes/b', value: 'v', if_absent: true, wait: 'queued' });
    die();
    await eventually('c will be rejected', async () => (await relay.status()).queue.entries === 3);
    await site.back();
    await eventually('b is rejected', async () => (await stateOf('nodes/b')) === 'PRODUCER_LOST');
    expect(await stateOf('nodes/a')).toBe('OWN');
  });

  test('takes nothing with it that is not its own', async () => {
    const { lifeline, die } = await startProgram();
    const other = site.connect(await site.certificateOf('web2'));
    await other.declare('nodes/taken');
    const refused = await relay.post('/v1/declare', { key: 'nodes/taken', lifeline, if_absent: true });
    expect(refused).toMatchObject({ status: 409 });
    const keys = ['nodes/deleted', 'nodes/renewed', 'nodes/own'];
    for (const key of keys) await relay.post('/v1/declare', { key, lifeline });
    await other.delete('nodes/deleted');
    await other.resolve('nodes/renewed', 'v');
    await other.declare('nodes/renewed', { renew: true });
    die();
    await eventually('its own is rejected', async () => (await stateOf('nodes/own')) === 'PRODUCER_LOST');
    const states = await Promise.all(['nodes/taken', 'nodes/deleted', 'nodes/renewed'].map(stateOf));
    expect(states).toEqual(['pending', 'absent', 'pending']);
  });

  test('leaves a rejection alone that was there before it has announced the key', async () => {
    const { lifeline, die } = await startProgram();
    await relay.post('/v1/reject', { key: 'nodes/a', code: 'OWN' });
    for (const key of ['nodes/a', 'nodes/b']) await relay.post('/v1/declare', { key, lifeline });
    die();
    await eventually('b is rejected', async () => (await stateOf('nodes/b')) === 'PRODUCER_LOST');
    expect(await stateOf('nodes/a')).toBe('OWN');
  });

  test('loses what it announces in the moment of its death', async () => {
    const { lifeline, die } = await startProgram();
    await dyingDuringSync(die, () => relay.post('/v1/declare', { key: 'nodes/a', lifeline }));
    await eventually('a is rejected', async () => (await stateOf('nodes/a')) === 'PRODUCER_LOST');
  });

  test('leaves no record of a wait that it starts as it dies', async () => {
    const { lifeline, die } = await startProgram();
    const waiting = { lifeline, id: 'one', waits: [{ sets: [['nodes/x']] }] };
    await dyingDuringSync(die, () => relay.post('/v1/waiting', waiting));
    await relay.post('/v1/resolve', { key: 'nodes/later', value: 'v' });
    expect(await stateOf('nodes/web1/waiting/relay-one')).toBe('absent');
  });

  test('loses what it has announced also if the queue is full when it dies', async () => {
    await relay.close();
    relay = await site.relay({ limits: { queueEntriesMax: 1 } });
    const { lifeline, die } = await startProgram();
    await relay.post('/v1/declare', { key: 'nodes/a', lifeline });
    await site.away();
    await relay.connected(false);
    await relay.post('/v1/resolve', { key: 'nodes/b', value: 'v', wait: 'queued' });
    die();
    await eventually('a will be rejected', async () => (await relay.status()).queue.entries === 2);
    await site.back();
    await eventually('a is rejected', async () => (await stateOf('nodes/a')) === 'PRODUCER_LOST');
  });

  test('leaves no record behind if the queue is full when it dies', async () => {
    await relay.close();
    relay = await site.relay({ limits: { queueEntriesMax: 2 } });
    await relay.connected();
    const { lifeline, die } = await startProgram();
    await relay.post('/v1/waiting', { lifeline, id: 'one', waits: [{ sets: [['nodes/x']] }] });
    await site.away();
    await relay.connected(false);
    for (const key of ['nodes/a', 'nodes/b'])
      await relay.post('/v1/resolve', { key, value: 'v', wait: 'queued' });
    die();
    await eventually('the record will be deleted', async () => (await relay.status()).queue.entries === 4);
    await site.back();
    await eventually('all is sent', async () => (await relay.status()).queue.entries === 0);
    expect(await stateOf('nodes/web1/waiting/relay-one')).toBe('absent');
  });

  test('leaves nothing of a record that the queue has no room for', async () => {
    await relay.close();
    relay = await site.relay({ limits: { queueEntriesMax: 1 } });
    await relay.connected();
    const { lifeline, die } = await startProgram();
    const refused = await relay.post('/v1/waiting', {
      lifeline,
      id: 'one',
      waits: [{ sets: [['nodes/x']] }],
    });
    expect(refused).toMatchObject({ body: { error: { code: 'QUEUE_FULL' } } });
    await eventually('all is sent', async () => (await relay.status()).queue.entries === 0);
    expect(await stateOf('nodes/web1/waiting/relay-one/verdict')).toBe('absent');
    await relay.post('/v1/declare', { key: 'nodes/a', lifeline });
    await site.away();
    await relay.connected(false);
    die();
    await eventually('only a rejection is queued', async () => (await relay.status()).queue.entries === 1);
  });

  test('can leave it pending when it ends in order', async () => {
    const { lifeline, die } = await startProgram();
    const { lifeline: second, die: dieToo } = await startProgram();
    await relay.post('/v1/declare', { key: 'nodes/a', lifeline });
    await relay.post('/v1/declare', { key: 'nodes/b', lifeline: second });
    expect(await relay.post('/v1/release', { lifeline })).toMatchObject({ status: 200 });
    die();
    dieToo();
    await eventually('b is rejected', async () => (await stateOf('nodes/b')) === 'PRODUCER_LOST');
    expect(await stateOf('nodes/a')).toBe('pending');
  });

  test('has a wait record until it continues or dies', async () => {
    const { lifeline, die } = await startProgram();
    const waiting = {
      lifeline,
      waits: [{ sets: [['nodes/x']], what: 'File[/a]' }],
      owes: [{ key: 'nodes/y' }],
    };
    const { body } = await relay.post('/v1/waiting', { ...waiting, id: 'one' });
    expect(body).toEqual({
      key: 'nodes/web1/waiting/relay-one',
      verdict: 'nodes/web1/waiting/relay-one/verdict',
    });
    expect(await stateOf('nodes/web1/waiting/relay-one')).toBe('resolved');
    expect(await stateOf('nodes/web1/waiting/relay-one/verdict')).toBe('pending');
    expect(await relay.post('/v1/withdraw', { lifeline, id: 'one' })).toMatchObject({ status: 200 });
    expect(await stateOf('nodes/web1/waiting/relay-one')).toBe('absent');
    await relay.post('/v1/waiting', { ...waiting, id: 'two' });
    die();
    await eventually(
      'the record is gone',
      async () => (await stateOf('nodes/web1/waiting/relay-two')) === 'absent',
    );
  });

  test('keeps what it has announced when the relay is restarted', async () => {
    const { lifeline } = await startProgram();
    await relay.post('/v1/declare', { key: 'nodes/a', lifeline });
    await relay.post('/v1/waiting', { lifeline, id: 'one', waits: [{ sets: [['nodes/x']] }] });
    await relay.close();
    relay = await site.relay();
    await relay.connected();
    await relay.post('/v1/resolve', { key: 'nodes/later', value: 'v' });
    // But nobody could withdraw the record any more.
    await eventually(
      'the record is gone',
      async () => (await stateOf('nodes/web1/waiting/relay-one')) === 'absent',
    );
    expect(await stateOf('nodes/a')).toBe('pending');
  });

  test('leaves no record behind when the relay was killed', async () => {
    const record = 'nodes/web1/waiting/relay-old';
    for (const [kind, key] of [
      ['resolve', record],
      ['declare', `${record}/verdict`],
      ['resolve', 'nodes/web1/waiting/other'],
    ])
      await relay.post(`/v1/${kind}`, { key, ...(kind === 'resolve' && { value: '{}' }) });
    await relay.close();
    relay = await site.relay();
    await eventually('the record is gone', async () => (await stateOf(record)) === 'absent');
    expect(await stateOf('nodes/web1/waiting/other')).toBe('resolved');
  });

  test("keeps a record that is not the relay's, also on a node whose name begins like those", async () => {
    const certificate = await site.certificateOf('relay-1');
    const program = site.connect(certificate);
    for (const id of ['own', 'relay-old']) await program.resolve(`nodes/relay-1/waiting/${id}`, '{}');
    relay = await site.replaceRelay({
      stateDirectory: `${site.directory}/other`,
      makeClient: (options) => site.connect({ ...options, ...certificate }),
    });
    await eventually(
      'the old record is gone',
      async () => (await stateOf('nodes/relay-1/waiting/relay-old')) === 'absent',
    );
    expect(await stateOf('nodes/relay-1/waiting/own')).toBe('resolved');
  });

  test('keeps the record that it writes while those of an earlier process are looked for', async () => {
    const written: string[] = [];
    const lifelines = new Leases(
      (operations) => {
        written.push(...operations.map(({ kind, key }) => `${kind} ${key}`));
        return Promise.resolve();
      },
      new LeaseRecords({ put: () => undefined } as unknown as StateDirectory, 'boot', systemHost),
      systemHost,
    );
    const record = { waits: [{ kind: 'sets', sets: [['a']], atLeast: 1 } as const], owes: [] };
    const { signal } = new AbortController();
    const announce = () =>
      lifelines.publishWaitingRecord(lifelines.open(), 'agents:web1', 'new', record, signal);
    await lifelines.deleteStaleWaitingRecords({
      clock: () => Promise.resolve(0),
      state: { kind: 'connected', server: { principal: 'agents:web1' } },
      async *listAll() {
        yield { key: 'nodes/web1/waiting/relay-old' };
        yield { key: await announce() };
      },
    } as unknown as Client);
    expect(written.filter((write) => write.startsWith('delete'))).toEqual([
      'delete nodes/web1/waiting/relay-old',
      'delete nodes/web1/waiting/relay-old/verdict',
    ]);
  });

  const holding = (file = 'line'): string =>
    `curl -sN --unix-socket ${relay.socket} http://relay/v1/lifeline -d '{}' > ${site.directory}/${file}`;
  /** Declares a key with the lifeline whose name `curl` has written into the file. */
  const promise = async (key: string, file = 'line'): Promise<void> => {
    const line = (): string => readFileIfThere(site.directory, file) ?? '';
    await eventually('there is a lifeline', () => line() !== '');
    const { lifeline } = JSON.parse(line()) as { readonly lifeline: string };
    await relay.post('/v1/declare', { key, lifeline });
    expect(await stateOf(key)).toBe('pending');
  };

  test.each([
    ['sh', 'a job', () => `${holding()} & wait`],
    ['sh', 'a job of several commands', () => `{ ${holding()}; true; } & wait`],
    ['bash', 'an open file', () => `exec 4< <(${holding()}; true); read x <&4`],
    ['zsh', 'a job', () => `${holding()} & wait`],
    ['fish', 'a job', () => `${holding()} &\nwait`],
  ])('can be a script for %s that holds it with curl as %s', async (shell, _how, script) => {
    if (areMissing('curl', shell)) return;
    const program = spawn(shell, ['-c', script()], { stdio: 'ignore' });
    await promise('nodes/a');
    program.kill('SIGKILL');
    await eventually('a is rejected', async () => (await stateOf('nodes/a')) === 'PRODUCER_LOST');
  });

  test('can leave it to a curl of its own', async () => {
    if (areMissing('curl', 'setsid')) return;
    const script = `setsid ${holding('own')} & ${holding()} & wait`;
    const program = spawn('sh', ['-c', script], { stdio: 'ignore' });
    await promise('nodes/a', 'own');
    await promise('nodes/b');
    program.kill('SIGKILL');
    await eventually('b is rejected', async () => (await stateOf('nodes/b')) === 'PRODUCER_LOST');
    expect(await stateOf('nodes/a')).toBe('pending');
  });

  test('loses what it has announced if it dies while no relay runs, or after the relay was started again', async () => {
    if (areMissing('curl')) return;
    const script = (file: string): string => `${holding(file)} & while :; do sleep 0.1; done`;
    const [first, second] = ['first', 'second'].map((file) =>
      spawn('sh', ['-c', script(file)], { stdio: 'ignore' }),
    );
    await promise('nodes/a', 'first');
    await promise('nodes/b', 'second');
    await relay.close();
    first?.kill('SIGKILL');
    relay = await site.relay();
    await eventually('a is rejected', async () => (await stateOf('nodes/a')) === 'PRODUCER_LOST');
    expect(await stateOf('nodes/b')).toBe('pending');
    second?.kill('SIGKILL');
    await eventually('b is rejected', async () => (await stateOf('nodes/b')) === 'PRODUCER_LOST');
  });

  test('is known to the relay before it can announce anything, since the relay may be killed right after that', async () => {
    if (areMissing('perl')) return;
    const recordHolder = vi.spyOn(Leases.prototype, 'recordHolder');
    // However busy the machine is, the relay does not stop waiting for perl.
    const host = { ...systemHost, sleep: () => new Promise<void>(() => undefined) };
    await relay.close();
    relay = await site.relay({ host });
    const { lifeline } = await startProgram();
    expect(recordHolder).toHaveBeenCalledWith(lifeline, expect.objectContaining({ pid: process.pid }));
  });

  test('gets its lease after 4 s if it is not identified yet, and is identified later', async () => {
    if (areMissing('perl')) return;
    const sleep: typeof systemHost.sleep = (ms, signal) =>
      ms === 4_000 ? Promise.resolve() : systemHost.sleep(ms, signal);
    await relay.close();
    relay = await site.relay({ host: { ...systemHost, sleep } });
    const answered = vi.spyOn(ServerResponse.prototype, 'writeHead');
    const recordHolder = vi.spyOn(Leases.prototype, 'recordHolder');
    await startProgram();
    await eventually('it is identified', () => recordHolder.mock.calls.length > 0);
    expect(answered).toHaveBeenCalledBefore(recordHolder);
  });

  describe('that has died with its machine', () => {
    const reboot = async (): Promise<void> => {
      await relay.close();
      site.machine.bootId = 'boot-2';
      relay = await site.relay();
    };

    test('loses also what still waited in the queue', async () => {
      const { lifeline } = await startProgram();
      await site.away();
      await relay.connected(false);
      for (let n = 0; n < 20; n++)
        await relay.post('/v1/resolve', { key: `nodes/${n}`, value: 'v', wait: 'queued' });
      await relay.post('/v1/declare', { key: 'nodes/a', lifeline, wait: 'queued' });
      await reboot();
      await site.back();
      await eventually('a is rejected', async () => (await stateOf('nodes/a')) === 'PRODUCER_LOST');
    });

    test('does not take with it what the next program has announced before a server was reached', async () => {
      const { lifeline } = await startProgram();
      for (const key of ['nodes/a', 'nodes/b']) await relay.post('/v1/declare', { key, lifeline });
      await site.away();
      await reboot();
      const { lifeline: next } = await startProgram();
      await relay.post('/v1/declare', { key: 'nodes/a', lifeline: next, wait: 'queued' });
      await site.back();
      await eventually('b is rejected', async () => (await stateOf('nodes/b')) === 'PRODUCER_LOST');
      expect(await stateOf('nodes/a')).toBe('pending');
    });

    test('loses a key that the next program has failed to announce', async () => {
      const { lifeline } = await startProgram();
      await relay.post('/v1/declare', { key: 'nodes/a', lifeline });
      await site.away();
      await reboot();
      const { lifeline: next } = await startProgram();
      await relay.post('/v1/declare', { key: 'nodes/a', lifeline: next, if_absent: true, wait: 'queued' });
      await site.back();
      await eventually('a is rejected', async () => (await stateOf('nodes/a')) === 'PRODUCER_LOST');
    });

    test('loses the other keys too, if one that must not be read has got a value meanwhile', async () => {
      const { lifeline } = await startProgram();
      for (const key of ['nodes/web1/runs/1', 'nodes/z']) await relay.post('/v1/declare', { key, lifeline });
      await site.connect().resolve('nodes/web1/runs/1', 'done');
      await reboot();
      await eventually('z is rejected', async () => (await stateOf('nodes/z')) === 'PRODUCER_LOST');
    });

    test('loses the other keys too, if one must not be read or rejected', async () => {
      const { lifeline } = await startProgram();
      for (const key of ['awaited/a', 'nodes/web1/runs/1', 'nodes/z'])
        await relay.post('/v1/declare', { key, lifeline });
      await reboot();
      await eventually('z is rejected', async () => (await stateOf('nodes/z')) === 'PRODUCER_LOST');
      expect(await relay.post('/v1/await', { keys: ['nodes/web1/runs/1'] })).toMatchObject({
        body: { error: { details: { code: 'PRODUCER_LOST' } } },
      });
    });
  });

  test('has died if the machine was started again', async () => {
    const { lifeline } = await startProgram();
    for (const key of ['nodes/a', 'nodes/b', 'nodes/c']) await relay.post('/v1/declare', { key, lifeline });
    await relay.post('/v1/resolve', { key: 'nodes/b', value: 'v' });
    await relay.close();
    // Somebody else has it now.
    const other = site.connect(await site.certificateOf('web2'));
    await other.reject('nodes/c');
    await other.declare('nodes/c', { renew: true });
    site.machine.bootId = 'boot-2';
    relay = await site.relay();
    await eventually('a is rejected', async () => (await stateOf('nodes/a')) === 'PRODUCER_LOST');
    expect([await stateOf('nodes/b'), await stateOf('nodes/c')]).toEqual(['resolved', 'pending']);
  });

  test('gets an error that explains an invalid message', async () => {
    const { lifeline } = await startProgram();
    const refusal = async (body: object): Promise<unknown> => {
      const { status, body: said } = await relay.post('/v1/waiting', { lifeline, id: 'one', ...body });
      return [status, (said as { error: { message: string } }).error.message];
    };
    expect(await refusal({})).toEqual([400, expect.stringContaining('waits')]);
    expect(await refusal({ waits: [{ sets: [['a//b']] }] })).toEqual([
      400,
      expect.stringContaining('waits[0].sets[0][0]'),
    ]);
    expect(await refusal({ waits: [{ sets: [['a']] }], lifeline: 'gone' })).toEqual([
      404,
      expect.stringContaining('no lease (lifeline) gone'),
    ]);
  });
});
