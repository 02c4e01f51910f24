/** The start of an order: at most once, only while it is wanted, and within its window. */
import { spawn } from 'node:child_process';
import { cpSync, renameSync, rmSync, symlinkSync, writeFileSync } from 'node:fs';
import { join } from 'node:path';
import { afterEach, beforeEach, describe, expect, test, vi } from 'vitest';
import type { Client } from '../../src/client/index.ts';
import { orderResultKey } from '../../src/protocol/keys/index.ts';
import { withdrawnResult, type Work } from '../../src/orchestration/plans/model/index.ts';
import { FuturestoreError, type Future, type Operation } from '../../src/protocol/index.ts';
import { forgottenResult } from '../../src/relay/orders/forgotten-orders.ts';
import { possiblyStartedResult } from '../../src/relay/orders/results.ts';
import { classOf, Node } from './support/orders.ts';
import { eventually, Site } from './support/site.ts';

let site: Site;
let node: Node;

beforeEach(async () => {
  site = await Site.start();
  node = new Node(site);
});
afterEach(async () => {
  node.go();
  await node.idle();
  await site.close();
});

type Write = 'claim' | 'start';

const writeOf = (operation: Operation | undefined): Write | undefined => {
  if (operation?.kind !== 'declare' || !operation.key.endsWith('/result')) return undefined;
  return operation.preconditions.ifAbsent === true ? 'claim' : 'start';
};

/** A relay that gets the first answer to this write only after `meanwhile`. */
const relayWithLateAnswer = (write: Write, meanwhile: () => unknown): ReturnType<Site['relay']> => {
  let isFirst = true;
  return site.relay({
    ...node.options,
    makeClient: (options) => {
      const client = site.connect(options);
      const batch = client.batch.bind(client);
      vi.spyOn(client, 'batch').mockImplementation(async (...given: Parameters<Client['batch']>) => {
        const answer = await batch(...given);
        if (isFirst && Array.isArray(given[0]) && writeOf((given[0] as Operation[])[0]) === write) {
          isFirst = false;
          await meanwhile();
        }
        return answer;
      });
      return client;
    },
  });
};

const inWindow = async (work: Work, ms: number): Promise<string> =>
  node.give(work, { windowEndMs: (await site.connect().clock()) + ms });

const claimed = (order: string): Promise<void> =>
  expect.poll(async () => (await site.connect().get(orderResultKey(order)))?.state).toBe('pending');

// Promise: nothing-starts-after-its-window
describe('an order with a window', () => {
  test('runs while the window is open', async () => {
    await site.relay(node.options);
    expect(await node.result(await inWindow(classOf('changes'), 300_000))).toMatchObject({
      outcome: 'changed',
    });
  });

  test.each(['claim', 'start'] as const)(
    'is skipped if the answer to its %s comes after the window',
    async (write) => {
      await relayWithLateAnswer(write, () => site.passes(301_000));
      expect(await node.result(await inWindow(classOf('changes'), 300_000))).toEqual(withdrawnResult);
      expect(node.runs).toEqual([]);
    },
  );

  test('is skipped if the window closes during its preparation', async () => {
    let tell = (): void => undefined;
    const settings = vi.fn<() => Promise<undefined>>(
      () => new Promise<undefined>((resolve) => (tell = () => resolve(undefined))),
    );
    await site.relay(node.with({ puppet: { settings } }));
    const order = await inWindow(classOf('changes'), 300_000);
    await expect.poll(() => settings).toHaveBeenCalled();
    site.passes(301_000);
    tell();
    expect(await node.result(order)).toEqual(withdrawnResult);
    expect(node.runs).toEqual([]);
  });

  test.each([classOf('changes'), { kind: 'agent', tags: [] }] as const)(
    "is skipped if the window closes while it waits for Puppet's lock: $kind",
    async (work) => {
      await (await site.relay(node.options)).connected();
      const program = join(site.directory, 'puppet-run');
      symlinkSync('/bin/sleep', program);
      const other = spawn(program, ['60']);
      writeFileSync(join(site.directory, 'agent.lock'), String(other.pid));
      const result = await node.result(await inWindow(work, 1_500));
      other.kill();
      expect(result).toEqual(withdrawnResult);
      expect(node.runs).toEqual([]);
    },
  );
});

test('an order is not started on an old confirmation, if it has timed out since', async () => {
  const started = vi.spyOn(node.runners, 'start');
  const order = await node.give(classOf('waits'));
  await relayWithLateAnswer('start', async () => {
    site.passes(60_000);
    await site.connect().resolve(orderResultKey(order), { json: { outcome: 'timed_out', runs: [] } });
  });
  await node.result(await node.give(classOf('changes')));
  expect(started).toHaveBeenCalledTimes(1);
});

describe.each([false, true])('if the outcome of a write is unknown (applied: %s)', (isApplied) => {
  const relayThatLoses = (kind: Operation['kind']): ReturnType<Site['relay']> => {
    let isFirst = true;
    return site.relay({
      ...node.options,
      makeClient: (options) => {
        const client = site.connect(options);
        const batch = client.batch.bind(client);
        vi.spyOn(client, 'batch').mockImplementation(async (...given: Parameters<Client['batch']>) => {
          const [operation] = Array.isArray(given[0]) ? (given[0] as Operation[]) : [];
          if (!isFirst || operation?.kind !== kind || !operation.key.endsWith('/result'))
            return batch(...given);
          isFirst = false;
          if (isApplied) await batch(...given);
          throw new FuturestoreError('OUTCOME_UNKNOWN', 'the session ended');
        });
        return client;
      },
    });
  };

  test.each(['declare', 'resolve'] as const)(
    'an order still runs once and gets its result: %s',
    async (kind) => {
      await relayThatLoses(kind);
      expect(await node.result(await node.give(classOf('changes')))).toMatchObject({ outcome: 'changed' });
      expect(node.runs).toHaveLength(1);
    },
  );

  test('a refused order still gets its result', async () => {
    await relayThatLoses('resolve');
    const order = await node.give(classOf('changes'), { beginByMs: 1 });
    expect(await node.result(order)).toMatchObject({ outcome: 'timed_out' });
    expect(node.runs).toEqual([]);
  });
});

// Promise: orders-run-at-most-once
describe('a relay whose directory is restored while an order runs', () => {
  test.each(['claim', 'start', 'spawn'] as const)(
    'does not repeat it: the copy is from its %s',
    async (moment) => {
      const [state, copy] = [join(site.directory, 'state'), join(site.directory, 'copy')];
      const makeCopy = (): void => cpSync(state, copy, { recursive: true });
      const start = node.runners.start.bind(node.runners);
      const started = vi.spyOn(node.runners, 'start').mockImplementation((directory, onExit) => {
        if (moment === 'spawn' && started.mock.calls.length === 1) makeCopy();
        start(directory, onExit);
      });
      const relay = await (moment === 'spawn'
        ? site.relay(node.options)
        : relayWithLateAnswer(moment, makeCopy));
      const order = await node.give(classOf('waits'));
      await claimed(order);
      await expect.poll(() => node.runs.length).toBe(1);
      await relay.close();
      node.runners.endAll();
      await node.idle();
      rmSync(state, { recursive: true });
      renameSync(copy, state);
      node.go();
      await site.relay(node.options);
      expect(await node.result(order)).toEqual(possiblyStartedResult);
      expect(await node.result(await node.give(classOf('changes')))).toMatchObject({ outcome: 'changed' });
      expect(node.runs).toHaveLength(2);
    },
  );
});

// Promise: forgotten-orders-end
describe('an order that the relay has no record of', () => {
  /** Longer than a claim's owner gets to reconnect. */
  const awayMs = 15_000;

  test.each(['lost', 'restored from a copy'])(
    'ends as lost when its work has stopped, if the state directory was %s',
    async (fate) => {
      const [state, copy] = [join(site.directory, 'state'), join(site.directory, 'copy')];
      const first = await site.relay(node.options);
      await node.result(await node.give(classOf('changes')));
      await first.close();
      cpSync(state, copy, { recursive: true });
      const second = await site.relay(node.options);
      const order = await node.give(classOf('waits'));
      await eventually('it runs', () => node.runs.length === 2);
      await second.close();
      rmSync(state, { recursive: true });
      if (fate !== 'lost') renameSync(copy, state);

      const processes = vi.spyOn(node.runners, 'list').mockReturnValue([{ order }]);
      await site.relay(node.options);
      const client = site.connect();
      const claim = (): Promise<Future | undefined> => client.get(orderResultKey(order));
      await eventually(
        'the old session is gone',
        async () => (await claim())?.producerGoneSinceMs !== undefined,
      );
      processes.mockClear();
      site.passes(awayMs);
      await eventually('the relay has looked twice', () => processes.mock.calls.length >= 2);
      expect((await claim())?.state).toBe('pending');

      processes.mockReturnValue([]);
      expect(await node.result(order)).toEqual(forgottenResult);
      expect(node.runs).toHaveLength(2);
    },
  );

  test('is left to another relay with the same certificate, while that one is connected', async () => {
    await site.relay(node.options);
    const order = await node.give(classOf('waits'));
    await eventually('it runs', () => node.runs.length === 1);
    site.passes(awayMs);
    let looks = 0;
    const second = join(site.directory, 'second');
    await site.relay({
      ...node.options,
      socket: `${second}.sock`,
      readOnlySocket: `${second}-read-only.sock`,
      stateDirectory: second,
      makeClient: (options) => {
        const client = site.connect(options);
        const get = client.get.bind(client);
        vi.spyOn(client, 'get').mockImplementation((key, ...rest) => {
          if (key === orderResultKey(order)) looks += 1;
          return get(key, ...rest);
        });
        return client;
      },
    });
    await eventually('the second relay has looked twice', () => looks >= 2);
    node.go();
    expect(await node.result(order)).toMatchObject({ outcome: 'changed' });
  });
});
