/** POST /v1/turn: the relay takes turns for local programs. The test grants them, as the orchestrator would. */
import { spawn, type ChildProcess } from 'node:child_process';
import { once } from 'node:events';
import { cpSync, rmSync } from 'node:fs';
import { join } from 'node:path';
import process from 'node:process';
import { setTimeout as sleep } from 'node:timers/promises';
import { afterEach, beforeEach, describe, expect, test } from 'vitest';
import { readNodeTurn, takeTurn, type Client } from '../../src/client/index.ts';
import {
  grantTurn,
  holderExitedRejection,
  holderOf,
  revokeTurn,
  type RequestedTurn,
} from '../../src/protocol/waiting/index.ts';
import { LocalProcesses } from '../../src/orchestration/processes/index.ts';
import { turnGrantedKey, turnPlanKey } from '../../src/protocol/keys/index.ts';
import { systemHost } from '../../src/relay/system-host.ts';
import { silentLogger } from '../../src/store/server/index.ts';
import { eventually, Site, type RunningRelay } from './support/site.ts';

let site: Site;
let relay: RunningRelay;
let client: Client;
let warnings: string[];
let children: ChildProcess[];
let systemd: { scheduled: string; isStopping: boolean; bootState?: string | undefined };
let failedUnits: readonly string[];
/** Added to the relay's monotonic clock. */
let skippedMs: number;

const start = async (): Promise<void> => {
  const logger = { ...silentLogger, warn: (_: object, message: string) => void warnings.push(message) };
  const shutdowns = {
    scheduled: () => systemd.scheduled,
    isStopping: () => Promise.resolve(systemd.isStopping),
  };
  relay = await site.replaceRelay({
    logger,
    host: {
      ...systemHost,
      shutdowns,
      boot: {
        unfinishedState: () => Promise.resolve(systemd.bootState),
        jobs: () => Promise.resolve([]),
        failedUnits: () => Promise.resolve(failedUnits),
      },
      monotonicMs: () => performance.now() + skippedMs,
    },
    limits: { turnHoldersMax: 2 },
  });
  await relay.connected();
};

beforeEach(async () => {
  [warnings, children, failedUnits, skippedMs] = [[], [], ['old.service'], 0];
  systemd = { scheduled: '', isStopping: false };
  site = await Site.start();
  client = site.connect();
  await start();
});

afterEach(async () => {
  for (const child of children) child.kill('SIGKILL');
  await site.close();
});

const post = async (action: string, holder?: string, more: object = {}): Promise<unknown> =>
  (await relay.post('/v1/turn', { action, turn: 't', holder, ...more })).body;

const acquire = (holder: string, more: object = {}): Promise<unknown> =>
  post('acquire', holder, { pids: [process.pid], timeout_ms: 0, ...more });

const read = () => readNodeTurn(client, { node: 'web1', turn: 't' });

const queued = async (): Promise<RequestedTurn> => {
  for (;;) {
    const { granted, ...view } = await read();
    if (granted?.state === 'pending') return { ...view, granted };
  }
};

const hold = async (holder: string, more: object = {}): Promise<void> => {
  const answer = acquire(holder, { timeout_ms: undefined, ...more });
  await client.batch(grantTurn(await queued()));
  expect(await answer).toEqual({ state: 'held', grant: 'new', owes: 'nodes/web1/turns/t/at_work' });
};

const stored = async (): Promise<string> => {
  const { granted, atWork } = await read();
  return `${granted?.state ?? 'absent'}, ${atWork?.rejection?.code ?? atWork?.state ?? 'absent'}`;
};

const becomes = (expected: string): Promise<void> => expect.poll(stored).toBe(expected);

const program = (): { readonly pid: number; kill(): Promise<unknown> } => {
  const child = spawn('sleep', ['600']);
  children.push(child);
  return { pid: child.pid ?? 0, kill: () => (child.kill('SIGKILL'), once(child, 'exit')) };
};

test('an ordinary turn leaves nothing in the store, and no warning in the log', async () => {
  expect(await post('status')).toEqual({ state: 'free' });
  expect(await acquire('a')).toMatchObject({ state: 'waiting', awaited: 'nodes/web1/turns/t/granted' });
  await hold('a');
  expect([await acquire('a'), await post('status')]).toMatchObject([{ state: 'held' }, { state: 'busy' }]);
  await post('release', 'a');
  await becomes('absent, absent');
  expect(await post('release', 'a')).toEqual({ state: 'done' });
  expect([(await client.list('nodes/web1/turns/**')).futures, warnings]).toEqual([[], []]);
});

test('a kept turn goes to the next program, and no other holder can end it', async () => {
  await hold('a');
  await post('release', 'b');
  expect(await stored()).toBe('resolved, pending');
  await post('keep', 'a', { reason: 'no quorum' });
  await becomes('resolved, TURN_FAILED');
  expect(await post('status')).toEqual({ state: 'kept' });
  expect(await acquire('b', { timeout_ms: undefined })).toMatchObject({ state: 'held', grant: 'kept' });
  await post('leave', 'b');
  await expect.poll(async () => (await read()).atWork?.rejection?.message).toBe('no quorum');
});

// Promise: turns-survive-restarts
test('a turn lasts until the last process of its program has exited, also across a restart of the relay', async () => {
  const [parent, command] = [program(), program()];
  await hold('a', { pids: [parent.pid, command.pid] });
  await parent.kill();
  await start();
  expect(await acquire('b', { timeout_ms: 1500 })).toMatchObject({ state: 'waiting' });
  await post('leave', 'b');
  expect(await stored()).toBe('resolved, pending');
  await command.kill();
  await becomes('resolved, PRODUCER_LOST');
});

test('a program that exits before it was notified of its grant keeps no turn', async () => {
  const waiter = program();
  await acquire('a', { pids: [waiter.pid] });
  await client.batch(grantTurn(await queued()));
  await waiter.kill();
  await becomes('absent, absent');
});

test('an ending waits on disk for the servers, and needs no state directory to be accepted', async () => {
  await hold('a');
  await site.away();
  await relay.connected(false);
  expect(await post('keep', 'a', { reason: 'broken' })).toEqual({ state: 'queued' });
  expect(await post('status')).toMatchObject({ error: { code: 'UNAVAILABLE' } });
  await relay.close();
  await site.back();
  await start();
  await becomes('resolved, TURN_FAILED');
  expect(await acquire('b', { timeout_ms: undefined })).toMatchObject({ state: 'held' });
  await relay.close();
  rmSync(join(site.directory, 'state'), { recursive: true });
  await start();
  await post('release', 'b');
  await becomes('absent, absent');
});

test('a holder that a lost state directory knew is watched again, and ends with its program', async () => {
  const forgotten = program();
  await hold('a', { pids: [forgotten.pid] });
  await relay.close();
  rmSync(join(site.directory, 'state'), { recursive: true });
  await start();
  expect([await post('status'), await stored()]).toEqual([{ state: 'busy' }, 'resolved, pending']);
  await forgotten.kill();
  await becomes('resolved, PRODUCER_LOST');
});

test('a record from before the grant does not release the turn of a program that died in it', async () => {
  const worker = program();
  const [state, copy] = [join(site.directory, 'state'), join(site.directory, 'copy')];
  await acquire('a', { pids: [worker.pid] });
  await relay.close();
  cpSync(state, copy, { recursive: true });
  await start();
  await hold('a', { pids: [worker.pid] });
  await relay.close();
  await worker.kill();
  rmSync(state, { recursive: true });
  cpSync(copy, state, { recursive: true });
  await start();
  await expect.poll(async () => (await read()).atWork?.rejection).toEqual(holderExitedRejection);
  expect(await stored()).toBe('resolved, PRODUCER_LOST');
});

test('after a lost session, a holder is the holder again and a waiter is queued again', async () => {
  await hold('a');
  await acquire('b', { turn: 'other' });
  await eventually(
    'b is queued',
    async () => (await client.get('nodes/web1/turns/other/granted')) !== undefined,
  );
  await site.away();
  await site.sessionsEnd();
  await site.back();
  await becomes('resolved, pending');
  await expect.poll(() => client.get('nodes/web1/turns/other/granted')).toMatchObject({ state: 'pending' });
});

// Promise: turns-survive-restarts
test('a turn that ends after a reboot is in use until the next boot', async () => {
  const rebooting = program();
  await hold('a', { pids: [rebooting.pid] });
  expect(await post('release', 'a', { after_reboot: true })).toEqual({ state: 'queued' });
  await rebooting.kill();
  await start();
  expect([await post('status'), await stored()]).toEqual([{ state: 'busy' }, 'resolved, pending']);
  site.machine.bootId = 'boot-2';
  await start();
  await becomes('absent, absent');
});

const boot = async (bootState?: string): Promise<void> => {
  site.machine.bootId += '+';
  systemd = { scheduled: '', isStopping: false, bootState };
  await start();
};

/** The program announces a reboot, and is killed. */
const killedInReboot = async (announcement: object = {}): Promise<void> => {
  const rebooting = program();
  await hold('a', { pids: [rebooting.pid] });
  expect(await post('reboot', 'a', announcement)).toEqual({ state: 'done' });
  await rebooting.kill();
  await becomes('resolved, PRODUCER_LOST');
  await expect.poll(() => post('status')).toEqual({ state: 'kept' });
};

test('the boot releases the turn of a program that its announced reboot has killed, and a restart of the relay does not', async () => {
  await killedInReboot();
  await start();
  await expect.poll(() => post('status')).toEqual({ state: 'kept' });
  await boot();
  await becomes('absent, absent');
});

test('after the boot, the node keeps its turn for the reason in the announcement', async () => {
  await killedInReboot({ reason: 'check me' });
  await boot();
  await expect.poll(async () => (await read()).atWork?.rejection?.message).toBe('check me');
  expect(await post('status')).toEqual({ state: 'kept' });
});

test('if an announced reboot does not come, the next program takes over, and no boot clears its failure', async () => {
  await killedInReboot();
  expect(await acquire('b', { timeout_ms: undefined })).toMatchObject({ state: 'held', grant: 'kept' });
  await post('keep', 'b', { reason: 'broken' });
  await boot();
  await post('leave', 'a');
  expect(await stored()).toBe('resolved, TURN_FAILED');
});

test('a program that takes over cannot release the turn before the reboot that the killed one has scheduled', async () => {
  await killedInReboot();
  systemd.scheduled = 'by a';
  await acquire('b', { timeout_ms: undefined });
  expect(await post('release', 'b')).toEqual({ state: 'queued', rebooting: true });
});

test.each([{ scheduled: 'in the turn' }, { isStopping: true }])(
  'a turn that is released while the machine is going down lasts until the boot: %j',
  async (change) => {
    await hold('a');
    Object.assign(systemd, change);
    expect(await post('release', 'a')).toEqual({ state: 'queued', rebooting: true });
    expect([await post('status'), await stored()]).toEqual([{ state: 'busy' }, 'resolved, pending']);
    await boot();
    await becomes('absent, absent');
  },
);

test('neither an earlier scheduled shutdown nor an announcement without a reboot delays a release', async () => {
  systemd.scheduled = 'tonight';
  await hold('a');
  await post('reboot', 'a');
  expect([await post('release', 'a'), await stored()]).toEqual([{ state: 'done' }, 'absent, absent']);
});

describe('while the boot has not finished', () => {
  const heldForBoot = async (): Promise<void> => {
    await expect.poll(async () => holderOf(await read())?.processes?.untilBooted).toBe(true);
    expect(await stored()).toBe('resolved, pending');
  };
  const rebootInTurn = async (): Promise<void> => {
    await hold('a');
    await post('release', 'a', { after_reboot: true });
    await boot('starting');
    await heldForBoot();
  };
  const finishBoot = (): Promise<void> => {
    systemd.bootState = undefined;
    return becomes('absent, absent');
  };

  // Promise: turns-survive-restarts
  test('the turn stays in use, also across a restart of the relay that loses its state directory', async () => {
    await killedInReboot();
    await boot('starting');
    await heldForBoot();
    await relay.close();
    rmSync(join(site.directory, 'state'), { recursive: true });
    await start();
    expect([await post('status'), await stored()]).toEqual([{ state: 'free' }, 'resolved, pending']);
    await finishBoot();
  });

  test('programs of the boot work in the turn at once, and none of them releases it', async () => {
    await rebootInTurn();
    for (const [holder, ending] of [
      ['b', 'release'],
      ['c', 'leave'],
      ['d', 'release'],
    ] as const) {
      expect(await post('status')).toEqual({ state: 'free' });
      // Polled, because the replaced holder counts towards the limit until it has ended.
      await expect.poll(() => acquire(holder)).toMatchObject({ state: 'held', grant: 'new' });
      expect(await post('status')).toEqual({ state: 'busy' });
      expect(await post(ending, holder)).toEqual({ state: 'queued' });
      await heldForBoot();
    }
    await start();
    expect(await post('release', 'd')).toEqual({ state: 'queued' });
    await finishBoot();
  });

  test('a failure of such a program outlasts the boot', async () => {
    await rebootInTurn();
    await acquire('b', { timeout_ms: undefined });
    await post('keep', 'b', { reason: 'broken' });
    systemd.bootState = undefined;
    await start();
    await post('release', 'a');
    expect([await post('status'), await stored()]).toEqual([{ state: 'kept' }, 'resolved, TURN_FAILED']);
  });

  const keptForUnit = async (): Promise<void> => {
    failedUnits = ['old.service', 'shop.service'];
    systemd.bootState = undefined;
    await becomes('resolved, TURN_FAILED');
    expect((await read()).atWork?.rejection?.message).toContain('since the reboot: shop.service.');
    await expect.poll(() => post('status')).toEqual({ state: 'kept' });
  };

  test('a unit that newly fails keeps the turn, also through a second reboot, until it is repaired', async () => {
    await killedInReboot();
    await boot('starting');
    await keptForUnit();
    const rebootAgain = async (holder: string): Promise<void> => {
      expect(await acquire(holder, { timeout_ms: undefined })).toMatchObject({ grant: 'kept' });
      await post('release', holder, { after_reboot: true });
      await boot('starting');
      await heldForBoot();
    };
    await rebootAgain('b');
    await keptForUnit();
    await rebootAgain('c');
    failedUnits = ['old.service'];
    await finishBoot();
  });

  test('a program of the boot does not clear a newly failed unit, and a later one releases the turn', async () => {
    await rebootInTurn();
    await acquire('b', { timeout_ms: undefined });
    await post('release', 'b');
    await keptForUnit();
    await acquire('c', { timeout_ms: undefined });
    expect([await post('release', 'c'), await stored()]).toEqual([{ state: 'done' }, 'absent, absent']);
  });

  test('a unit that has failed between two reboots is not new', async () => {
    await rebootInTurn();
    await finishBoot();
    failedUnits = ['later.service'];
    await rebootInTurn();
    await finishBoot();
  });

  test('a unit that has failed since a turn that did not reboot after all is not new', async () => {
    await hold('b');
    await post('reboot', 'b');
    await post('release', 'b');
    await becomes('absent, absent');
    await boot();
    failedUnits = ['later.service'];
    await rebootInTurn();
    await finishBoot();
  });

  test('a reboot that is called off in another turn does not hide a newly failed unit', async () => {
    await killedInReboot();
    await post('reboot', 'b', { turn: 'other' });
    await post('release', 'b', { turn: 'other' });
    await boot('starting');
    await keptForUnit();
    await acquire('c', { timeout_ms: undefined });
    await post('release', 'c', { after_reboot: true });
    await boot('starting');
    await heldForBoot();
    await keptForUnit();
  });

  test('a look at the boot before the reboot does not make the relay forget which units had failed', async () => {
    await killedInReboot();
    await client.resolve(turnPlanKey('web1', 'other'), '{}');
    expect(await post('status', undefined, { turn: 'other' })).toEqual({ state: 'busy' });
    await boot('starting');
    await keptForUnit();
  });

  test('a check decides without the boot', async () => {
    await killedInReboot({ reason: 'check me' });
    await boot('starting');
    await expect.poll(() => post('status')).toEqual({ state: 'kept' });
    expect(await acquire('b', { timeout_ms: undefined })).toMatchObject({ grant: 'kept' });
    expect([await post('release', 'b'), await stored()]).toEqual([{ state: 'done' }, 'absent, absent']);
  });

  test('a wait for another turn ends after five minutes, but only while the node holds one for the boot', async () => {
    await rebootInTurn();
    const other = (): Promise<unknown> => acquire('b', { turn: 'other' });
    await other();
    await expect.poll(() => client.get(turnGrantedKey('web1', 'other'))).toBeDefined();
    skippedMs = 240_000;
    expect(await other()).toMatchObject({ state: 'waiting' });
    skippedMs = 300_000;
    const message = expect.stringContaining('until whose end web1 holds turn t') as string;
    await expect.poll(other).toMatchObject({ error: { code: 'CIRCULAR_WAIT', message } });
    await expect.poll(() => warnings).toEqual(['the boot has not finished, so it releases no turn yet']);
    skippedMs = 310_000;
    await finishBoot();
    expect(await other()).toMatchObject({ state: 'waiting' });
  });

  test("a plan's turn does not look busy, because its reboot may wait for the program that asks", async () => {
    await client.resolve(turnPlanKey('web1', 't'), '{}');
    await boot('starting');
    expect(await post('status')).toEqual({ state: 'free' });
    systemd.bootState = undefined;
    expect(await post('status')).toEqual({ state: 'busy' });
  });

  test('the relay ends the turn of a command that has rebooted the machine while the relay was down', async () => {
    await relay.close();
    const processes = new LocalProcesses(site.machine.bootId).recordOfPids([process.pid]);
    const taking = takeTurn(
      { node: 'web1', turn: 't', atMost: 1, processes },
      {
        get: (key) => client.get(key),
        batch: (operations) => client.batch(operations),
        write: () => Promise.reject(new Error('unused')),
        settled: (key, leastGeneration) => client.await(key, { leastGeneration }),
        pause: () => sleep(20),
      },
    );
    await client.batch(grantTurn(await queued()));
    await (await taking).keep('rebooting', { untilReboot: true, untilBooted: true });
    await start();
    expect([await post('status'), await stored()]).toEqual([{ state: 'busy' }, 'resolved, TURN_FAILED']);
    await boot('starting');
    await becomes('resolved, pending');
    await finishBoot();
  });
});

test('a waiter learns that an operator has removed its request', async () => {
  const answer = acquire('a', { timeout_ms: undefined });
  await client.batch(revokeTurn(await queued(), 'not tonight'));
  expect(await answer).toMatchObject({
    error: { code: 'FUTURE_REJECTED', details: { code: 'TURN_RELEASED' } },
  });
});

test.each([
  [{ pids: [] }, 'pass a lifeline, or pids'],
  [{ pid_namespace: 'pid:[1]' }, 'pass a lifeline, or pids'],
  [{ turn: 'a/b' }, 'one segment of a key'],
  [{ at_most: 0 }, 'at least 1'],
  [{ action: 'grab' }, 'action'],
])('%j is refused', async (wrong, problem) => {
  const error = { code: 'INVALID_ARGUMENT', message: expect.stringContaining(problem) as string };
  expect(await acquire('a', wrong)).toMatchObject({ error });
});

test('holders beyond the limit are refused', async () => {
  for (const holder of ['a', 'b']) expect(await acquire(holder)).toMatchObject({ state: 'waiting' });
  expect(await acquire('c')).toMatchObject({ error: { code: 'TOO_MANY_REQUESTS' } });
});
