import process from 'node:process';
import { describe, expect, onTestFinished, test, vi } from 'vitest';
import {
  textOf,
  type Client,
  type Mirror,
  type MirrorOptions,
  type MirrorState,
} from '../../src/client/index.ts';
import { protocolLevel, type Change, type Push } from '../../src/protocol/index.ts';
import { World, change, futureOf, watch, welcome, type Server } from './support/world.ts';

/** Cluster time has nothing to do with the client's clock. */
const clusterAheadMs = 7_000_000;

class Rig {
  readonly world = new World();
  readonly server: Server = this.world.server('wss://a');
  readonly client: Client;
  readonly mirror: Mirror;
  readonly states: string[] = [];
  end: unknown;
  #id = 0;

  constructor({ level = protocolLevel, ...options }: { level?: number } & MirrorOptions = {}) {
    this.server.welcome = { ...welcome, level };
    this.server.handle = ({ body }) =>
      body.kind === 'clock' ? { kind: 'clock', clusterTimeMs: this.clusterMs } : undefined;
    this.client = this.world.client();
    this.mirror = this.client.mirror('k/**', options);
  }

  get clusterMs(): number {
    return this.world.now() + clusterAheadMs;
  }

  async consume(): Promise<void> {
    try {
      for await (const state of this.mirror) this.states.push(shown(state));
      this.end = 'done';
    } catch (error) {
      this.end = error;
    }
  }

  async accept({ revision = 0, reset = false, clusterId = 'c1' } = {}): Promise<void> {
    await this.world.settle();
    this.#id = this.server.connection.of('subscribe').at(-1)?.id ?? 0;
    const position = { clusterId, epoch: 1, revision };
    this.server.connection.answer(this.#id, { kind: 'subscribed', position, reset });
    await this.world.settle();
  }

  async push(revision: number, changes: Change[], more: Partial<Push> = {}): Promise<void> {
    this.server.connection.push({ subscription: this.#id, revision, changes, ...more });
    await this.world.settle();
  }

  expiring(key: string, revision: number, ttlMs: number): Change {
    const times = { changedAtMs: this.clusterMs, expiresAtMs: this.clusterMs + ttlMs };
    return { kind: 'future', key, revision, future: { ...futureOf(key, revision), ...times } };
  }

  async outage(durationMs: number, accepted: Parameters<Rig['accept']>[0]): Promise<void> {
    this.server.silent = true;
    this.server.connection.break();
    await this.world.advance(durationMs);
    this.server.silent = false;
    while (this.client.state.kind !== 'connected') await this.world.advance(100);
    await this.accept(accepted);
  }

  /** With the heartbeats that keep a connection. */
  async idle(seconds: number, revision: number): Promise<void> {
    for (let second = 0; second < seconds; second += 1) {
      await this.world.advance(1000);
      if (second % 10 === 0) this.server.connection.sendFrame({ revision });
    }
  }
}

const shown = (state: MirrorState | undefined): string => {
  if (state === undefined) return 'none';
  const values = [...state.values].map(([key, future]) => `${key}=${textOf(future)}`).toSorted();
  return `@${state.position.revision} ${values.join(' ')}${state.isCurrent ? '' : ' (outdated)'}`;
};

const pair = (revision: number): Change[] => [change('k/cert', revision), change('k/key', revision)];

const expired = (key: string, revision: number): Change => {
  const { value: _value, ...rest } = futureOf(key, revision);
  return { kind: 'future', key, revision, future: { ...rest, state: 'expired' } };
};

const following = async (options?: ConstructorParameters<typeof Rig>[0]): Promise<Rig> => {
  const rig = new Rig(options);
  void rig.consume();
  await rig.accept();
  await rig.push(1, pair(1), { caughtUp: true });
  return rig;
};

describe('a mirror', () => {
  // Promise: mirrors
  test('is not current while it stays with a server that has sent it away', async () => {
    const rig = await following();
    rig.server.silent = true;
    rig.server.connection.sendFrame({ goaway: { graceMs: 500, reason: 'no majority' } });
    await rig.world.advance(4_000);
    expect([rig.client.state.kind, rig.mirror.state?.isCurrent]).toEqual(['connected', false]);
    const { connection } = rig.server;
    connection.answer(connection.of('clock')[0]?.id ?? 0, { kind: 'clock', clusterTimeMs: 1 });
    await rig.accept({ revision: 1 });
    await rig.push(1, [], { caughtUp: true });
    expect(rig.mirror.state?.isCurrent).toBe(true);
  });

  // Promise: mirrors
  test('shows nothing of a catch-up or of a split batch until it is complete', async () => {
    const rig = new Rig();
    void rig.consume();
    await rig.accept();
    await rig.push(1, [change('k/cert', 1)], { catchingUpTo: 2 });
    expect(rig.mirror.state).toBeUndefined();
    await rig.push(2, [change('k/key', 2)], { caughtUp: true });
    await rig.push(2, [change('k/cert', 3)], { catchingUpTo: 3 });
    await rig.push(3, [change('k/key', 3)]);
    await rig.push(5, [{ kind: 'deleted', key: 'k/cert', revision: 5 }], { catchingUpTo: 9 });
    await rig.push(9, []);
    expect(rig.states).toEqual([
      '@2 k/cert=v1 k/key=v2',
      '@2 k/cert=v1 k/key=v2 (outdated)',
      '@3 k/cert=v3 k/key=v3',
      '@3 k/cert=v3 k/key=v3 (outdated)',
      '@9 k/key=v3',
    ]);
  });

  // Promise: mirrors
  test('keeps its last state through an outage and a reset, and then replaces it whole', async () => {
    const rig = await following();
    rig.server.connection.break();
    await rig.world.advance(1000);
    await rig.accept({ reset: true, clusterId: 'c2' });
    await rig.push(1, [change('k/cert', 1, 'restored')], { catchingUpTo: 4 });
    expect(shown(rig.mirror.state)).toBe('@1 k/cert=v1 k/key=v1 (outdated)');
    await rig.push(4, [], { caughtUp: true });
    expect(rig.states).toEqual([
      '@1 k/cert=v1 k/key=v1',
      '@1 k/cert=v1 k/key=v1 (outdated)',
      '@4 k/cert=restored',
    ]);
    expect(rig.mirror.state?.position.clusterId).toBe('c2');
  });

  // Promise: no-expired-values
  test('drops a value when its TTL ends, also without a connection', async () => {
    const rig = await following();
    await rig.push(2, [rig.expiring('k/lease', 2, 5000)]);
    rig.server.silent = true;
    rig.server.connection.break();
    await rig.world.advance(4999);
    expect(rig.states.at(-1)).toBe('@2 k/cert=v1 k/key=v1 k/lease=v2 (outdated)');
    await rig.world.advance(1);
    expect(rig.states.at(-1)).toBe('@2 k/cert=v1 k/key=v1 (outdated)');
  });

  test('does not start without a live key whose TTL ended during the transfer', async () => {
    const rig = new Rig();
    void rig.consume();
    await rig.accept();
    await rig.push(1, [rig.expiring('k/lease', 1, 1000)], { catchingUpTo: 2 });
    await rig.world.advance(2000);
    await rig.push(2, [change('k/cert', 2)], { caughtUp: true });
    await rig.push(3, [rig.expiring('k/lease', 3, 1000)]);
    expect(rig.states).toEqual(['@3 k/cert=v2 k/lease=v3']);
  });

  test('shows no state that has some values of a later revision', async () => {
    const rig = new Rig();
    await rig.accept();
    await rig.push(1, pair(1), { caughtUp: true, catchingUpTo: 1 });
    expect(rig.mirror.state).toBeUndefined();
  });

  // Promise: synced-files
  test('without local expiry, keeps a value until the servers report its expiry', async () => {
    const rig = await following({ localExpiry: false });
    await rig.push(2, [rig.expiring('k/lease', 2, 5000)]);
    await rig.world.advance(6000);
    expect(rig.states.at(-1)).toBe('@2 k/cert=v1 k/key=v1 k/lease=v2');
    await rig.push(3, [expired('k/lease', 3)]);
    expect(rig.states.at(-1)).toBe('@3 k/cert=v1 k/key=v1');
  });

  // Promise: mirrors
  test.each([
    { reset: false, hasLoop: true },
    { reset: true, hasLoop: true },
    { reset: false, hasLoop: false },
  ])('without local expiry, loses only a dead producer to an outage: %o', async ({ reset, hasLoop }) => {
    const rig = new Rig({ localExpiry: false });
    const latest = (): string | undefined => (hasLoop ? rig.states.at(-1) : shown(rig.mirror.state));
    if (hasLoop) void rig.consume();
    await rig.accept();
    await rig.push(1, [rig.expiring('k/dead', 1, 9000), rig.expiring('k/live', 1, 9000)], { caughtUp: true });
    await rig.outage(30_000, { revision: reset ? 0 : 1, reset });
    await rig.push(2, [expired('k/dead', 2), expired('k/live', 2)], { caughtUp: true });
    expect(latest()).toBe('@2 k/dead=v1 k/live=v1');
    await rig.idle(10, 2);
    await rig.push(3, [rig.expiring('k/live', 3, 60_000)]);
    await rig.idle(13, 3);
    expect(latest()).toBe('@3 k/dead=v1 k/live=v3');
    await rig.idle(1, 3);
    expect(latest()).toBe('@3 k/live=v3');
    expect(rig.states.filter((state) => !state.includes('k/live'))).toEqual([]);
  });

  test.each(['behind pushes', 'for a leader'])(
    'drops a value on time although its question for the time has waited %s',
    async (where) => {
      const rig = new Rig();
      let isFirst = true;
      rig.server.handle = ({ id, body }, connection) => {
        if (body.kind !== 'clock') return undefined;
        const askedMs = rig.clusterMs;
        const answer = (): void =>
          connection.answer(id, {
            kind: 'clock',
            clusterTimeMs: where === 'behind pushes' ? askedMs : rig.clusterMs,
          });
        rig.world.setTimer(isFirst || where === 'behind pushes' ? 1000 : 0, answer);
        isFirst = false;
        return undefined;
      };
      await rig.accept();
      await rig.push(1, [rig.expiring('k/lease', 1, 5000)], { caughtUp: true });
      await rig.world.advance(4999);
      expect(rig.mirror.state?.values.has('k/lease')).toBe(true);
      await rig.world.advance(1);
      expect(rig.mirror.state?.values.has('k/lease')).toBe(false);
    },
  );

  test('follows cluster time when it drifts from the local clock', async () => {
    const rig = await following();
    const behindMs = 2000;
    rig.server.handle = () => ({ kind: 'clock', clusterTimeMs: rig.clusterMs - behindMs });
    await rig.world.advance(60_000);
    await rig.push(2, [rig.expiring('k/lease', 2, 5000)]);
    await rig.world.advance(5000 + behindMs - 1);
    expect(rig.mirror.state?.values.has('k/lease')).toBe(true);
    await rig.world.advance(1);
    expect(rig.mirror.state?.values.has('k/lease')).toBe(false);
  });

  test('has only resolved futures, and yields nothing while they stay the same', async () => {
    const rig = await following();
    const { value: _value, ...rest } = futureOf('k/later', 2);
    await rig.push(2, [
      { kind: 'future', key: 'k/later', revision: 2, future: { ...rest, state: 'pending' } },
    ]);
    rig.server.connection.sendFrame({ revision: 30 });
    await rig.world.settle();
    expect(rig.states).toEqual(['@1 k/cert=v1 k/key=v1']);
  });

  test('merges changes for a slow consumer, and leaves its earlier state as it was', async () => {
    const rig = new Rig();
    await rig.accept();
    await rig.push(1, pair(1), { caughtUp: true });
    const first = await rig.mirror.next();
    for (let revision = 2; revision <= 50; revision += 1) await rig.push(revision, pair(revision));
    expect(shown((await rig.mirror.next()).value)).toBe('@50 k/cert=v50 k/key=v50');
    expect(shown(first.value)).toBe('@1 k/cert=v1 k/key=v1');
  });
});

const spyOnWarnings = (): (() => unknown[]) => {
  const spy = vi.spyOn(process, 'emitWarning').mockImplementation(() => undefined);
  onTestFinished(() => spy.mockRestore());
  return () => spy.mock.calls.map(([message]) => message);
};

describe('a mirror ends', () => {
  // Promise: recovery-of-readers
  test.each([true, false])('with the reason, and warns unless a loop gets it (loop: %s)', async (hasLoop) => {
    const warnings = spyOnWarnings();
    const rig = new Rig();
    if (hasLoop) void rig.consume();
    await rig.accept();
    await rig.push(1, pair(1), { caughtUp: true });
    expect(rig.mirror.error).toBeUndefined();
    await rig.push(1, [], { ended: { code: 'PERMISSION_DENIED', message: 'no policy allows it' } });
    expect(rig.mirror.error).toMatchObject({ code: 'PERMISSION_DENIED' });
    expect(warnings()).toEqual(
      hasLoop ? [] : [expect.stringMatching(/mirror has ended.*no policy allows it/)],
    );
  });

  test('without a warning if its program has ended it', async () => {
    const warnings = spyOnWarnings();
    const controller = new AbortController();
    const [aborted, closed] = [new Rig({ signal: controller.signal }), new Rig()];
    controller.abort();
    void closed.client.close();
    await Promise.all([aborted.world.settle(), closed.world.settle()]);
    expect(warnings()).toEqual([]);
  });

  test('with the error of a refusal, and takes nothing from the unfinished catch-up before it', async () => {
    const rig = await following();
    await rig.push(2, [change('k/cert', 2)], { catchingUpTo: 3 });
    await rig.push(2, [], { ended: { code: 'PERMISSION_DENIED', message: 'revoked' } });
    expect(rig.end).toMatchObject({ code: 'PERMISSION_DENIED' });
    expect(shown(rig.mirror.state)).toBe('@1 k/cert=v1 k/key=v1 (outdated)');
  });

  test('by its signal', async () => {
    const controller = new AbortController();
    const rig = await following({ signal: controller.signal });
    controller.abort();
    await rig.world.settle();
    expect(rig.end).toMatchObject({ code: 'CANCELLED' });
  });

  test('by return, which cancels its subscription', async () => {
    const rig = await following();
    const returned = watch(rig.mirror.return());
    await rig.world.settle();
    expect([returned.state, rig.end]).toEqual(['fulfilled', 'done']);
    expect(rig.server.connection.of('cancel')).toHaveLength(1);
  });

  test('with its client, at once and without a timer left, even while it waits for cluster time', async () => {
    const rig = new Rig();
    rig.server.handle = () => undefined;
    void rig.consume();
    await rig.accept();
    await rig.push(1, pair(1), { caughtUp: true });
    const closed = watch(rig.client.close());
    await rig.world.settle();
    expect([closed.state, rig.end, rig.states, rig.world.timerCount]).toEqual(['fulfilled', 'done', [], 0]);
  });
});
