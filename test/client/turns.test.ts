/** How a program takes a turn, from a store that can fail at each request. */
import { describe, expect, test } from 'vitest';
import { declareOperation, deleteOperation, resolveOperation, takeTurn } from '../../src/client/index.ts';
import { FuturestoreError } from '../../src/protocol/index.ts';
import {
  dequeueDisconnectedNode,
  requestTurnForPlan,
  assignGrantToPlan,
  revokeTurn,
  grantTurn,
} from '../../src/protocol/waiting/index.ts';
import { keys, TurnStore } from '../support/turn-store.ts';

const request = { node: 'da1', turn: 't', atMost: 1 };
const step = { atMost: 1, run: 'r1', step: 's' };

describe.each([
  ['a port with batches', true],
  ['a port that writes one key at a time', false],
])('with %s, a turn', (_, batches) => {
  const take = (store: TurnStore, session = 'a', more = {}) =>
    takeTurn({ ...request, ...more }, store.port(session, { batches }));

  test('is acquired and released, and nothing is left of it', async () => {
    const store = new TurnStore();
    const turn = await take(store);
    expect([turn.isLeftOver, store.keys]).toEqual([false, [keys.request, keys.atWork, keys.granted]]);
    await turn.giveBack();
    expect(store.keys).toEqual([]);
  });

  test('is acquired although the store goes back while the program waits', async () => {
    const store = new TurnStore();
    store.trouble = (what) => {
      if (!what.startsWith('await')) return;
      store.trouble = () => undefined;
      throw new FuturestoreError('PRECONDITION_FAILED', 'the store has gone back');
    };
    expect((await take(store)).isLeftOver).toBe(false);
  });

  test('is kept with its reason after a failure, and the next program continues with it', async () => {
    const store = new TurnStore();
    await (await take(store)).keep('mysql does not start');
    expect(store.view.atWork?.rejection).toEqual({ code: 'TURN_FAILED', message: 'mysql does not start' });
    const next = await take(store, 'b');
    expect(next.isLeftOver).toBe(true);
    await next.giveBack();
    expect(store.keys).toEqual([]);
  });

  test('is free after work that never started, unless it was kept from before', async () => {
    const store = new TurnStore();
    await (await take(store)).leave();
    expect(store.keys).toEqual([]);
    await (await take(store)).keep('broken');
    await (await take(store, 'b')).leave();
    expect([store.view.granted.state, store.view.atWork?.rejection?.message]).toEqual(['resolved', 'broken']);
  });

  test.each([false, true])(
    'is taken once if each request fails once (after it has happened: %s)',
    async (isDone) => {
      const store = new TurnStore();
      const failed = new Set<string>();
      store.trouble = (what, done) => {
        if (done !== isDone || failed.has(what)) return;
        failed.add(what);
        throw new FuturestoreError('UNAVAILABLE', what);
      };
      const turn = await take(store);
      expect(turn.isLeftOver).toBe(false);
      await turn.giveBack();
      expect(store.keys).toEqual([]);
    },
  );

  test('of another program is not adopted after a write without an answer', async () => {
    const store = new TurnStore();
    let first: ReturnType<typeof take> | undefined;
    store.trouble = (what) => {
      if (!what.includes(`declare ${keys.atWork}`) || first !== undefined) return;
      first = take(store);
      throw new FuturestoreError('OUTCOME_UNKNOWN', what);
    };
    await expect(take(store, 'b')).rejects.toThrow('enough');
    expect([store.view.granted.state, store.map.sessionOf(keys.atWork)]).toEqual(['resolved', 'a']);
  });

  test.each([
    ['has missed it', (store: TurnStore) => store.apply(dequeueDisconnectedNode(store.view))],
    ['has lost its session', (store: TurnStore) => void (store.map = store.map.withoutSession('a'))],
    ['was forgotten', (store: TurnStore) => store.apply(store.keys.map((key) => deleteOperation(key)))],
  ])('is requested again by a node that %s', async (_name, lose) => {
    const store = new TurnStore();
    const { onWait } = store;
    store.onWait = () => {
      lose(store);
      store.onWait = onWait;
    };
    expect((await take(store)).isLeftOver).toBe(false);
  });

  test('is refused with the reason of an operator who removes the request', async () => {
    const store = new TurnStore();
    store.onWait = () => store.apply(revokeTurn(store.view, 'not tonight'));
    await expect(take(store)).rejects.toThrow('not tonight');
    expect(store.keys).toEqual([keys.granted]);
  });

  test('of a plan is shared, and only the plan releases it', async () => {
    const store = new TurnStore();
    store.onWait = () => {
      store.apply(requestTurnForPlan(store.view, step));
      store.apply(grantTurn(store.view));
      store.apply(assignGrantToPlan(store.view, step));
    };
    const turn = await take(store);
    expect([turn.isLeftOver, store.view.atWork?.state]).toEqual([false, 'pending']);
    await turn.giveBack();
    expect(store.keys).toEqual([keys.granted, keys.plan]);
  });

  test('is not shared with another program of the node, as long as that is running', async () => {
    const store = new TurnStore();
    const first = await take(store);
    const waits: string[] = [];
    const onWait = (why: string): unknown => waits.push(why);
    await expect(take(store, 'b', { onWait })).rejects.toThrow('enough');
    store.map = store.map.withoutSession('a');
    store.pauses = 0;
    await expect(take(store, 'b', { onWait, isRunning: () => true })).rejects.toThrow('enough');
    expect(new Set(waits)).toEqual(new Set(['busy']));
    await first.giveBack();
    expect(store.keys).toEqual([]);
  });

  test('cannot be released by a program from which another has taken it over', async () => {
    const store = new TurnStore();
    const first = await take(store);
    expect((await take(store, 'b', { isRunning: () => false })).isLeftOver).toBe(true);
    await first.giveBack();
    expect([store.view.granted.state, store.map.sessionOf(keys.atWork)]).toEqual(['resolved', 'b']);
  });

  test('that was kept and has passed to a plan is not repaired while a cancelled order still runs', async () => {
    const store = new TurnStore();
    await (await take(store)).keep('cancelled');
    store.apply(assignGrantToPlan(store.view, step));
    const leftover = (isOwn: boolean) => ({ leftoverOrders: () => Promise.resolve([{ order: 'o', isOwn }]) });
    await (await take(store, 'b', leftover(true))).giveBack();
    expect(store.view.atWork?.rejection?.message).toBe('cancelled');
    await expect(take(store, 'c', leftover(false))).rejects.toThrow('enough');
  });

  test('whose stored request names no holder is waited for, and is taken over when that has failed', async () => {
    const store = new TurnStore();
    const asked = resolveOperation(keys.request, '{"at_most":1}', { supersede: true });
    store.apply([declareOperation(keys.atWork), asked, declareOperation(keys.granted)], 'old');
    store.apply(grantTurn(store.view));
    await expect(take(store, 'b', { isRunning: () => false })).rejects.toThrow('enough');
    store.map = store.map.withoutSession('old');
    expect((await take(store, 'b')).isLeftOver).toBe(true);
  });

  test('is not released by a lost program after a writer that names no holder has taken it over', async () => {
    const store = new TurnStore();
    const lost = await take(store);
    store.map = store.map.withoutSession('a');
    store.apply([declareOperation(keys.atWork, { renew: true })], 'old');
    store.map = store.map.withoutSession('old');
    await lost.giveBack();
    expect(store.view.granted.state).toBe('resolved');
  });

  test('is no longer waited for after an error', async () => {
    const store = new TurnStore();
    store.onWait = () => {
      throw new FuturestoreError('CANCELLED', 'interrupted');
    };
    await expect(take(store)).rejects.toThrow('interrupted');
    expect(store.keys).toEqual([]);
  });
});
