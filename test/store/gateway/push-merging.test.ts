/** Compares what the feed sends to the subscriptions of one connection with what arrives through the frames. */
import * as fc from 'fast-check';
import { expect, test } from 'vitest';
import { Feed } from '../../../src/store/feed/index.ts';
import { PushesOfFrame } from '../../../src/store/gateway/connection/push-merging.ts';
import { decodeChange, protobufCodec } from '../../../src/protocol/index.ts';
import type { Push, SharedPush, SubscriptionStart } from '../../../src/protocol/index.ts';
import { FakeSource } from '../feed/support/fake-source.ts';

const keys = ['a/1', 'a/2', 'b/1'];
const patterns = ['a/1', 'a/*', '**', 'b/1'];

const step = fc.oneof(
  {
    weight: 4,
    arbitrary: fc.record({
      kind: fc.constant('write' as const),
      edits: fc.uniqueArray(fc.constantFrom(...keys), { minLength: 1, maxLength: 2 }),
      deleted: fc.boolean(),
    }),
  },
  {
    weight: 3,
    arbitrary: fc.record({
      kind: fc.constant('subscribe' as const),
      pattern: fc.constantFrom(...patterns),
      /** How many revisions back the subscription begins. */
      back: fc.option(fc.nat(4), { nil: undefined }),
    }),
  },
  // Several turns may share a frame, because the socket may have had no room before.
  { weight: 3, arbitrary: fc.record({ kind: fc.constantFrom('turn' as const, 'frame' as const) }) },
);

/** The changes that each subscription got, in order. */
const told = (pushes: readonly Push[]): Map<number, unknown[]> => {
  const each = new Map<number, unknown[]>();
  for (const { subscription, ...what } of pushes)
    each.set(subscription, [...(each.get(subscription) ?? []), what]);
  return each;
};

const unshared = ({ subscription, changes, revision, caughtUp, catchingUpTo }: SharedPush): Push => ({
  subscription,
  changes: changes.map(({ encoded }) => decodeChange(encoded)),
  revision,
  caughtUp,
  ...(catchingUpTo !== undefined && { catchingUpTo }),
});

test('each subscription gets its own changes in order', async () => {
  let shared = 0;
  await fc.assert(
    fc.property(fc.array(step, { maxLength: 40, size: 'max' }), (steps) => {
      const source = new FakeSource();
      const feed = new Feed({ source, windowBytes: 300 });
      const given: Push[] = [];
      const received: Push[] = [];
      let pushes = new PushesOfFrame(true);
      const turn = (): void => {
        while (feed.pending) {
          for (const event of feed.take(0)) {
            if (event.kind !== 'push') continue;
            given.push(unshared(event));
            pushes.add(event);
            feed.delivered(event.gateway, event.connection, event.bytes);
          }
        }
      };
      const frame = (): void => {
        turn();
        if (pushes.all.length === 0) return;
        const bytes = protobufCodec.encodeServerFrame({ answers: [], pushes: pushes.all });
        const { pushes: arrived } = protobufCodec.decodeServerFrame(bytes);
        shared += arrived.length - pushes.all.length;
        received.push(...arrived);
        pushes = new PushesOfFrame(true);
      };
      for (const [at, next] of steps.entries()) {
        if (next.kind === 'write') {
          const kind = next.deleted ? 'delete' : 'resolved';
          feed.changed(source.commit(...next.edits.map((key) => ({ key, kind }) as const)), 0);
        } else if (next.kind === 'subscribe') {
          const revision = Math.max(0, source.revision - (next.back ?? 0));
          const position = { clusterId: source.clusterId, epoch: source.epoch, revision };
          const start: SubscriptionStart =
            next.back === undefined ? { kind: 'present_state' } : { kind: 'after', position };
          feed.subscribe({ gateway: 1, connection: 1, request: at + 1, patterns: [next.pattern], start });
        } else if (next.kind === 'turn') turn();
        else frame();
      }
      frame();
      expect(told(received)).toEqual(told(given));
    }),
    { numRuns: 300 },
  );
  expect(shared).toBeGreaterThan(0);
});

test('only equal pushes that follow each other are merged', () => {
  const push = (subscription: number, revision: number, caughtUp = false): SharedPush => ({
    subscription,
    changes: [],
    revision,
    caughtUp,
  });
  const pushes = new PushesOfFrame(true);
  for (const each of [push(1, 5), push(2, 5), push(3, 6), push(4, 6, true), push(5, 5)]) pushes.add(each);
  expect(pushes.all.map(({ subscription, also = [] }) => [subscription, ...also])).toEqual([
    [1, 2],
    [3],
    [4],
    [5],
  ]);
});
