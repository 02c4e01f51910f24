import { afterEach, beforeEach, expect, test } from 'vitest';
import { FuturestoreError, type Future, type SubscriptionEvent } from '../../src/client/index.ts';
import { FollowedKeys, type SubscribeClient } from '../../src/dashboard/server/facts/followed-keys.ts';
import { FollowedSelectorFacts } from '../../src/dashboard/server/facts/selector-facts.ts';
import { future } from './support/fake-facts.ts';

const position = { clusterId: 'c1', epoch: 1, revision: 1 };
const changed = (key: string): SubscriptionEvent => ({
  kind: 'future',
  key,
  revision: 1,
  future: future(key, 'web1'),
});

let end: AbortController;
beforeEach(() => {
  end = new AbortController();
});
afterEach(() => end.abort());

/** Has these events for each pattern, and then continues. All other patterns are denied. */
const clientOf = (events: Readonly<Record<string, readonly SubscriptionEvent[]>>): SubscribeClient => ({
  async *subscribe([pattern = '']) {
    const known = events[pattern];
    if (known === undefined) throw new FuturestoreError('PERMISSION_DENIED', `${pattern} is denied`);
    yield* known;
    await new Promise((resolve) => end.signal.addEventListener('abort', resolve));
  },
});

const follow = (client: SubscribeClient) => {
  const known = new Set<string>();
  const keys = new FollowedKeys({
    client,
    patterns: ['nodes/*/runs/*', 'nodes/web1/runs/*'],
    read: (future) => (future.key.endsWith('/odd') ? undefined : future),
    put: (key, future) => (future === undefined ? known.delete(key) : known.add(key)),
    changed: () => undefined,
    signal: end.signal,
  });
  return { known, keys };
};

test('who may not follow all nodes follows its own', async () => {
  const own = [changed('nodes/web1/runs/r1'), { kind: 'caught_up', position }] as const;
  const { known, keys } = follow(clientOf({ 'nodes/web1/runs/*': own }));
  await expect.poll(() => keys.isComplete).toBe(true);
  expect([...known]).toEqual(['nodes/web1/runs/r1']);
  expect(keys.pattern).toBe('nodes/web1/runs/*');
});

test('a viewer who may follow nothing gets a warning', async () => {
  const { keys } = follow(clientOf({}));
  await expect.poll(() => keys.isComplete).toBe(true);
  expect(keys.pattern).toBeUndefined();
});

test('after a reset, only what comes then is there', async () => {
  const events = [
    changed('nodes/a/runs/r1'),
    changed('nodes/a/runs/odd'),
    { kind: 'reset', position },
    changed('nodes/b/runs/r1'),
    { kind: 'deleted', key: 'nodes/c/runs/r1', revision: 2 },
    { kind: 'caught_up', position },
  ] as const;
  const { known, keys } = follow(clientOf({ 'nodes/*/runs/*': events }));
  await expect.poll(() => keys.isComplete).toBe(true);
  expect([...known]).toEqual(['nodes/b/runs/r1']);
});

test('what was known stays when a subscription fails, but it does not count as complete', async () => {
  let hasFailed = false;
  const { known, keys } = follow({
    async *subscribe() {
      yield* [changed('nodes/a/runs/r1'), { kind: 'caught_up', position } as const];
      await Promise.resolve();
      setImmediate(() => (hasFailed = true));
      throw new FuturestoreError('CONNECTION_CLOSED', 'the client is closed');
    },
  });
  await expect.poll(() => hasFailed).toBe(true);
  expect([[...known], keys.isComplete]).toEqual([['nodes/a/runs/r1'], false]);
});

test('after a reset, nothing is complete until everything has come again', async () => {
  const events = [
    { kind: 'caught_up', position },
    { kind: 'reset', position },
    changed('nodes/b/runs/r1'),
  ] as const;
  const { known, keys } = follow(clientOf({ 'nodes/*/runs/*': events }));
  await expect.poll(() => known.size).toBe(1);
  expect(keys.isComplete).toBe(false);
});

test('a sensitive value is read by no view, whatever its key is', async () => {
  const secret = future('nodes/a/runs/r1', 'a', { sensitive: true, value: Buffer.from('hunter2') });
  const event = { kind: 'future', key: secret.key, revision: 1, future: secret } as const;
  const read: Future[] = [];
  const keys = new FollowedKeys({
    client: clientOf({ '**': [event, { kind: 'caught_up', position }] }),
    patterns: ['**'],
    read: (one) => read.push(one),
    put: () => undefined,
    changed: () => undefined,
    signal: end.signal,
  });
  await expect.poll(() => keys.isComplete).toBe(true);
  expect(read.map(({ sensitive, value }) => [sensitive, value])).toEqual([[true, undefined]]);
});

test('groups and classes are followed from their first use', async () => {
  const asked: string[] = [];
  const group = { ...future('groups/canary', 'admin'), value: Buffer.from('{"nodes":["web1"]}') };
  const events = [
    { kind: 'future', key: group.key, revision: 1, future: group },
    { kind: 'caught_up', position },
  ] as const;
  const client = clientOf({ 'groups/*': events });
  const further = new FollowedSelectorFacts({
    client: {
      subscribe: (patterns, options) => {
        asked.push(...patterns);
        return client.subscribe(patterns, options);
      },
    },
    changed: () => undefined,
    signal: end.signal,
  });
  expect(further.groups).toBeUndefined();
  await expect.poll(() => further.groups).toEqual(new Map([['canary', ['web1']]]));
  expect(asked).toEqual(['groups/*']);
});
