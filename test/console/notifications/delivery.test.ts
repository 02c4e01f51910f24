/** Couriers on real servers under virtual time. Only the destinations are played. */
import { describe, expect, test, vi } from 'vitest';
import { declareOperation, deleteOperation, resolveOperation } from '../../../src/client/index.ts';
import type { Condition, ObservedConditions } from '../../../src/console/notifications/conditions.ts';
import { Courier, type DeliveryResult } from '../../../src/console/notifications/courier.ts';
import { notificationId, type Notification } from '../../../src/console/notifications/notification.ts';
import { destinationKey } from '../../../src/console/notifications/outbox.ts';
import type { Destination } from '../../../src/console/notifications/settings.ts';
import { parsePlanKey, planRunsPattern } from '../../../src/protocol/keys/index.ts';
import { ServerCluster } from '../../store/server/support/server-cluster.ts';
import { seedOr, shortOrLong } from '../../support/length.ts';
import { failedRun, settled, VirtualClient } from '../support/virtual-client.ts';

interface Sent {
  readonly notification: Notification;
  readonly atMs: number;
  readonly console: number;
  readonly destination: string;
  readonly signal: AbortSignal;
  readonly served: readonly string[] | undefined;
  isDelivered: boolean;
}

const refused: DeliveryResult = { isDelivered: false, problem: 'HTTP status 503' };
const never = (): Promise<never> => new Promise(() => undefined);

class World {
  readonly cluster: ServerCluster;
  readonly operator: VirtualClient;
  readonly sent: Sent[] = [];
  readonly logged: string[] = [];
  observed: ObservedConditions = { conditions: [], isWhole: true };
  answer: (sent: Sent) => DeliveryResult | Promise<DeliveryResult> = () => ({ isDelivered: true });
  #consoles = 0;

  private constructor(cluster: ServerCluster) {
    this.cluster = cluster;
    this.operator = new VirtualClient(cluster, 'ann');
  }

  static async start(servers = 1, seed = 1): Promise<World> {
    return new World(await ServerCluster.start({ servers, seed }));
  }

  console(
    destinations: Readonly<Record<string, Pick<Destination, 'events' | 'plans'> & { type?: 'slack' }>> = {
      chat: {},
    },
  ) {
    const { time } = this.cluster;
    const client = new VirtualClient(this.cluster);
    const stop = new AbortController();
    const number = (this.#consoles += 1);
    const log = (_: object, message: string): void => void this.logged.push(message);
    for (const [name, filter] of Object.entries(destinations))
      void new Courier({
        name,
        destination: { type: 'teams', url: '', use_proxy: false, ...filter },
        client: () => client,
        observe: () => this.observed,
        send: async (notification, signal, served) => {
          const sent = {
            notification,
            atMs: time.nowMs,
            console: number,
            destination: name,
            signal,
            served,
            isDelivered: false,
          };
          this.sent.push(sent);
          const attempt = await this.answer(sent);
          sent.isDelivered = attempt.isDelivered;
          return attempt;
        },
        logger: { info: log, warn: log, error: log },
        now: () => time.nowMs,
        sleep: (ms) => this.sleep(ms),
        random: () => time.random(),
        signal: stop.signal,
      }).run();
    return { client, stop };
  }

  sleep(ms: number): Promise<void> {
    return new Promise((resolve) => void this.cluster.time.after(ms, resolve));
  }

  pass(seconds: number): Promise<void> {
    return this.cluster.time.run(seconds * 1000);
  }

  async fail(...run: Parameters<typeof failedRun>): Promise<void> {
    await settled(this.cluster, this.operator.batch(failedRun(...run)));
  }

  delivered(destination = 'chat'): string[] {
    return this.sent
      .filter((sent) => sent.isDelivered && sent.destination === destination)
      .map(({ notification: { data, title } }) => String(data['run'] ?? title));
  }

  async outbox(destination = 'chat'): Promise<number> {
    const list = new VirtualClient(this.cluster).list(destinationKey(destination, 'outbox/*'), {});
    return (await settled(this.cluster, list)).futures.length;
  }

  async condition(title: string, agoMs = 0): Promise<Condition> {
    const sinceMs = (await settled(this.cluster, this.operator.clock())) - agoMs;
    const notification = {
      id: notificationId(title),
      type: 'turn.stuck',
      atMs: sinceMs,
      title,
      text: '',
      path: '#/',
      data: {},
    };
    return { sinceMs, notification };
  }
}

describe('what is sent', () => {
  // Promise: rewinds-are-noticed
  test('the outbox is read again when the store has gone back, although the claim is the same', async () => {
    const world = await World.start();
    const { client } = world.console();
    await world.pass(3);
    const list = vi.spyOn(client, 'list');
    const outboxReads = (): number =>
      list.mock.calls.filter(([pattern]) => pattern.includes('outbox')).length;
    await world.pass(3);
    expect(outboxReads()).toBe(0);
    Object.assign(client.state, { rewinds: 1 });
    await world.pass(3);
    expect(outboxReads()).toBe(1);
  });

  test('a first start sends nothing of the past, and a later start sends what was missed', async () => {
    const world = await World.start();
    await world.fail('before');
    await world.pass(1);
    const first = world.console();
    // The console has started, but not yet written anything.
    await world.fail('at-once');
    await world.pass(3);
    first.stop.abort();
    await world.pass(2);
    await world.fail('while-down');
    await world.pass(1);
    world.console({ chat: {}, added: {} });
    await world.pass(3);
    expect(world.delivered()).toEqual(['at-once', 'while-down']);
    expect(world.delivered('added')).toEqual([]);
    expect(await world.outbox()).toBe(0);
  });

  // Promise: notifications-without-secrets
  test('a failure names the steps and nodes, but no cause', async () => {
    const world = await World.start();
    world.console();
    await world.fail('r1', 'deploy', 'exit 1: password=hunter2');
    await world.pass(3);
    expect(world.sent[0]?.notification).toMatchObject({
      type: 'run.failed',
      title: 'deploy failed',
      text: 'Run r1, started by agents:ann, failed in step deploy on web1.',
      path: '#/plans/deploy/r1',
      data: { plan: 'deploy', run: 'r1', failed_nodes: ['web1'], failed_node_count: 1 },
    });
    expect(JSON.stringify([world.sent, world.logged])).not.toContain('hunter2');
  });

  test('a destination gets only its events and plans', async () => {
    const world = await World.start();
    world.console({ turns: { events: ['turn.stuck'] }, shop: { plans: ['shop'] } });
    await world.fail('r1', 'shop');
    await world.fail('r2', 'mail');
    world.observed = { conditions: [await world.condition('stuck')], isWhole: true };
    await world.pass(3);
    expect([world.delivered('turns'), world.delivered('shop')]).toEqual([['stuck'], ['r1']]);
  });

  test('a condition is sent once, unless it is older than the first start', async () => {
    const world = await World.start();
    const old = await world.condition('old', 5000);
    world.observed = { conditions: [], isWhole: false };
    const first = world.console();
    await world.pass(70);
    const fresh = await world.condition('new');
    world.observed = { conditions: [old, fresh], isWhole: true };
    await world.pass(62);
    world.observed = { conditions: [], isWhole: true };
    await world.pass(2);
    first.client.kill();
    world.console();
    // A node can be offline for days before anybody waits for it.
    const late = await world.condition('noticed late', 5 * 24 * 3600 * 1000);
    world.observed = { conditions: [old, fresh, late], isWhole: true };
    await world.pass(10);
    expect(world.delivered()).toEqual(['new', 'noticed late']);
  });

  test('more than the outbox holds is delayed, not lost', async () => {
    const world = await World.start();
    const { sinceMs, notification } = await world.condition('', -1000);
    const conditions = Array.from({ length: 1250 }, (_, index) => ({
      sinceMs,
      notification: { ...notification, id: notificationId(index), title: String(index) },
    }));
    world.observed = { conditions, isWhole: true };
    world.answer = () => refused;
    world.console();
    await world.pass(20);
    expect(await world.outbox()).toBe(1000);
    world.answer = () => ({ isDelivered: true });
    await world.pass(60);
    expect(world.delivered().toSorted()).toEqual(
      conditions.map(({ notification: { title } }) => title).sort(),
    );
  });

  test('Slack gets a backlog at one message a second', async () => {
    const world = await World.start();
    world.console({ chat: { type: 'slack' } });
    for (let run = 0; run < 20; run += 1) await world.fail(`r${run}`);
    await world.pass(24);
    expect(world.delivered()).toHaveLength(20);
    const gapsMs = world.sent.slice(1).map(({ atMs }, index) => atMs - (world.sent[index]?.atMs ?? 0));
    expect(Math.min(...gapsMs)).toBeGreaterThanOrEqual(1000);
  });

  test('unreadable records are reported, and stop nothing', async () => {
    const world = await World.start();
    const junk = ['state', 'outbox/x'].map((part) =>
      resolveOperation(destinationKey('chat', part), '{"after":1'),
    );
    await settled(world.cluster, world.operator.batch(junk));
    world.console();
    await world.fail('r1');
    await world.pass(3);
    expect(world.delivered()).toEqual(['r1']);
    expect(world.logged.filter((line) => line.includes('unreadable'))).toHaveLength(2);
  });
});

describe('retries', () => {
  test('wait twice as long each time, keep the id, and hold up no other notification', async () => {
    const world = await World.start();
    world.answer = ({ notification }) =>
      notification.data['run'] === 'bad' ? refused : { isDelivered: true };
    world.console();
    await world.fail('bad');
    await world.fail('good');
    await world.pass(85);
    expect(world.delivered()).toEqual(['good']);
    const tries = world.sent.filter(({ isDelivered }) => !isDelivered);
    expect(new Set(tries.map(({ notification }) => notification.id)).size).toBe(1);
    expect(tries).toHaveLength(5);
    for (const [index, waitMs] of [5000, 10_000, 20_000, 40_000].entries()) {
      const waitedMs = (tries[index + 1]?.atMs ?? 0) - (tries[index]?.atMs ?? 0);
      expect(waitedMs).toBeGreaterThanOrEqual(0.75 * waitMs);
      expect(waitedMs).toBeLessThan(waitMs + 1200);
    }
  });

  test('leave out the recipients that are served, also at another console, and pause nothing', async () => {
    const world = await World.start();
    world.answer = ({ served }) => ({ ...refused, ...(served === undefined && { served: ['dora'] }) });
    const { stop } = world.console();
    for (let run = 0; run < 10; run += 1) await world.fail(`r${run}`);
    await world.pass(3);
    expect(world.sent).toHaveLength(10);
    stop.abort();
    world.console();
    await world.pass(20);
    expect(world.sent.slice(10).map(({ served }) => served)).toEqual(
      Array.from({ length: 20 }, () => ['dora']),
    );
  });

  test('leave out the recipients that an attempt has served while its console was stopping', async () => {
    const world = await World.start();
    const { stop } = world.console();
    world.answer = async () => {
      await world.sleep(2000);
      return { ...refused, served: ['dora'] };
    };
    await world.fail('r1');
    while (world.sent.length === 0) await world.pass(0.5);
    stop.abort();
    await world.pass(3);
    world.console();
    await world.pass(8);
    expect(world.sent.map(({ served }) => served)).toEqual([undefined, ['dora']]);
  });

  test('Retry-After pauses the whole destination', async () => {
    const world = await World.start();
    world.answer = () =>
      world.sent.length === 1 ? { ...refused, retryAfterMs: 20_000 } : { isDelivered: true };
    world.console();
    await world.fail('r1');
    await world.fail('r2');
    await world.pass(19);
    expect(world.sent).toHaveLength(1);
    await world.pass(5);
    expect(world.delivered().toSorted()).toEqual(['r1', 'r2']);
  });

  test('end after three days, with an error', async () => {
    const world = await World.start();
    world.answer = () => refused;
    const { client } = world.console();
    await world.fail('r1');
    await world.pass(2);
    client.aheadMs = 71 * 3600 * 1000;
    await world.pass(2);
    expect(await world.outbox()).toBe(1);
    client.aheadMs = 72 * 3600 * 1000;
    await world.pass(2);
    expect(await world.outbox()).toBe(0);
    expect(world.logged.at(-1)).toBe('gave up a notification after three days: HTTP status 503');
  });

  test('end at once if the destination is gone', async () => {
    const world = await World.start();
    world.answer = () => ({ isDelivered: false, problem: 'HTTP status 410', isFinal: true });
    world.console();
    await world.fail('r1');
    await world.pass(20);
    expect([world.sent.length, await world.outbox()]).toEqual([1, 0]);
    expect(world.logged).toEqual(['gave up a notification: HTTP status 410']);
  });

  test('a destination that never answers holds up no other', async () => {
    const world = await World.start();
    world.answer = ({ destination }) => (destination === 'slow' ? never() : { isDelivered: true });
    world.console({ slow: {}, chat: {} });
    for (const run of ['r1', 'r2']) {
      await world.fail(run);
      await world.pass(1.5);
    }
    expect(world.delivered()).toEqual(['r1', 'r2']);
  });
});

describe('two consoles', () => {
  test('send each notification once while nothing fails', async () => {
    const world = await World.start();
    world.answer = () => world.sleep(14_000).then(() => ({ isDelivered: true }));
    world.console();
    world.console();
    for (const run of ['r1', 'r2', 'r3']) await world.fail(run);
    await world.pass(60);
    expect(world.delivered().toSorted()).toEqual(['r1', 'r2', 'r3']);
  });

  test('send no copy during a delivery of ten minutes, and miss nothing that happens meanwhile', async () => {
    const world = await World.start();
    world.answer = () =>
      world.sleep(world.sent.length === 1 ? 600_000 : 0).then(() => ({ isDelivered: true }));
    world.console();
    world.console();
    await world.fail('r1');
    await world.pass(100);
    world.observed = { conditions: [await world.condition('brief')], isWhole: true };
    await world.pass(10);
    world.observed = { conditions: [], isWhole: true };
    await world.pass(500);
    expect([world.sent.length, world.delivered()]).toEqual([2, ['r1', 'brief']]);
  });

  test.each(['stops', 'loses its claim'])(
    'one that %s interrupts its delivery, which stays queued',
    async (what) => {
      const world = await World.start();
      world.answer = ({ signal }) =>
        new Promise((resolve) => signal.addEventListener('abort', () => resolve(refused)));
      const { stop } = world.console();
      await world.fail('r1');
      await world.pass(3.5);
      const claim = destinationKey('chat', 'claim');
      if (what === 'stops') stop.abort();
      else
        for (const operation of [deleteOperation(claim), declareOperation(claim)])
          await settled(world.cluster, world.operator.batch([operation]));
      await world.pass(3);
      expect(world.sent.map(({ signal }) => signal.aborted)).toEqual([true]);
      expect([await world.outbox(), world.logged]).toEqual([1, []]);
    },
  );

  test.each([
    ['dies', 'kill', 8],
    ['hangs', 'freeze', 33],
  ] as const)(
    'if one %s during a delivery, the other repeats it with the same id',
    async (_, fault, seconds) => {
      const world = await World.start();
      world.answer = (sent) => (sent.console === 1 ? never() : { isDelivered: true });
      const first = world.console();
      await world.fail('r1');
      await world.pass(2);
      world.console();
      await world.pass(2);
      expect(world.sent).toHaveLength(1);
      first.client[fault]();
      await world.pass(seconds);
      expect(world.delivered()).toEqual(['r1']);
      expect(world.sent[1]?.notification).toEqual(world.sent[0]?.notification);
    },
  );

  const seeds = Array.from({ length: shortOrLong(3, 30) }, (_, index) => seedOr(1) + index);

  // Promise: notified-at-least-once
  test.each(seeds)(
    'deliver everything although consoles, servers and the destination fail (seed %i)',
    async (seed) => {
      const world = await World.start(3, seed);
      const { cluster } = world;
      const chance = (share: number): boolean => cluster.time.random() < share;
      let isHealed = false;
      const started = () => {
        const one = world.console();
        one.client.losesResponse = () => !isHealed && chance(0.15);
        return one;
      };
      const consoles = [started(), started()];
      const isStarted = async (): Promise<boolean> =>
        (await settled(cluster, world.operator.get(destinationKey('chat', 'state')))) !== undefined;
      while (!(await isStarted())) await world.pass(1);
      world.answer = async () => {
        await world.sleep(chance(0.5) ? 1500 : 10);
        return !isHealed && chance(0.25) ? refused : { isDelivered: true };
      };
      const conditions: Condition[] = [];
      const { sinceMs, notification } = await world.condition('');
      for (let step = 0; step < 40; step += 1) {
        world.operator.batch(failedRun(`r${step}`)).catch(() => undefined);
        if (chance(0.3))
          conditions.push({
            sinceMs,
            notification: { ...notification, id: notificationId(step), title: `c${step}` },
          });
        world.observed = { conditions: [...conditions], isWhole: true };
        await world.pass(0.2 + 2 * cluster.time.random());
        if (chance(0.15)) {
          const [victim] = consoles.splice(chance(0.5) ? 0 : 1, 1, started());
          victim?.client[chance(0.8) ? 'kill' : 'freeze']();
        }
        const down = cluster.ids.find((id) => !cluster.running.includes(id));
        if (down !== undefined && chance(0.5)) await cluster.start(down);
        else if (down === undefined && chance(0.12)) cluster.crash(cluster.leads ?? 1);
      }
      isHealed = true;
      await world.pass(150);
      const { futures } = await settled(cluster, new VirtualClient(cluster).list(planRunsPattern, {}));
      const expected = [
        ...futures.map(({ key }) => parsePlanKey(key)?.run),
        ...conditions.map(({ notification: { title } }) => title),
      ];
      expect(futures.length).toBeGreaterThan(10);
      expect(new Set(world.delivered())).toEqual(new Set(expected));
      // One id and one content for each, however often it was sent.
      expect(
        new Set(world.sent.map(({ notification: { id, text, data } }) => JSON.stringify([id, text, data])))
          .size,
      ).toBe(expected.length);
      expect(new Set(world.sent.map((sent) => sent.notification.id)).size).toBe(expected.length);
      expect(await world.outbox()).toBe(0);
      expect(cluster.fatal).toEqual([]);
    },
  );
});
