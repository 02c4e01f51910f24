import { describe, expect, test } from 'vitest';
import {
  patchBetween,
  type PageMessage,
  type ServerMessage,
  type WaitsView,
} from '../../../src/dashboard/models/index.ts';
import { LiveClient } from '../../../src/dashboard/page/state/live.ts';

const window = { from: 0, count: 50 };
const topic = { kind: 'waits', filter: '', window } as const;
const viewWith = (stuck: number): WaitsView => ({
  kind: 'waits',
  missing: { total: 0, from: 0, rows: [] },
  stalled: stuck,
  unseen: [],
});
const welcome: ServerMessage = {
  kind: 'welcome',
  session: 's1',
  principal: 'operators:ada',
  clusterName: 'Shop',
  restart: 'futurestore dashboard --port 7470',
  version: '1',
};

/** A page whose frames and time are in the hands of the test. */
const startPage = () => {
  const sent: PageMessage[] = [];
  const frames: (() => void)[] = [];
  const sessions: string[] = [];
  const time = { ms: 1000 };
  const reloads: number[] = [];
  const live = new LiveClient({
    clock: () => time.ms,
    nextFrame: (callback) => frames.push(callback),
    after: () => () => undefined,
    keepSession: (session) => sessions.push(session),
    reload: () => reloads.push(time.ms),
  });
  const open = (): void => live.onSocketOpen((message) => sent.push(message), { kind: 'hello', link: 'l1' });
  const drawFrame = (): number => {
    const due = frames.splice(0);
    for (const callback of due) callback();
    return due.length;
  };
  return { live, sent, sessions, reloads, time, open, drawFrame };
};

/** The same, with a topic that is shown. */
const startWithView = () => {
  const page = startPage();
  let draws = 0;
  const id = page.live.follow(topic, () => (draws += 1));
  page.open();
  page.live.receive(welcome);
  page.live.receive({ kind: 'view', id, nowMs: 5000, view: viewWith(0) });
  page.drawFrame();
  return { ...page, id, draws: () => draws };
};

const stuckOf = (live: LiveClient, id: number): number | undefined => {
  const shown = live.topicStateOf(id, 'waits');
  return shown.kind === 'view' ? shown.view.stalled : undefined;
};

describe('what the page knows', () => {
  test('follows its topics as soon as it is let in, and again after a new connection', () => {
    const { live, sent, sessions, open } = startPage();
    const id = live.follow(topic, () => undefined);
    open();
    expect(sent).toEqual([{ kind: 'hello', link: 'l1' }]);
    live.receive(welcome);
    expect(sent.slice(1)).toEqual([{ kind: 'follow', id, topic }]);
    expect(sessions).toEqual(['s1']);
    live.onSocketClose();
    open();
    live.receive(welcome);
    expect(sent.slice(3)).toEqual([{ kind: 'follow', id, topic }]);
  });

  test('is loaded again if the dashboard was updated in the meantime', () => {
    const { live, reloads, open } = startPage();
    for (const version of ['1', '1', '2']) {
      open();
      live.receive({ ...welcome, version });
      live.onSocketClose();
    }
    expect(reloads).toHaveLength(1);
    expect(live.restartCommand).toBe('futurestore dashboard --port 7470');
  });

  test('asks for the page itself before what is around it', () => {
    const { live, sent, open } = startPage();
    live.follow({ kind: 'now', window }, () => undefined);
    const id = live.follow(topic, () => undefined);
    open();
    live.receive(welcome);
    expect(sent[1]).toEqual({ kind: 'follow', id, topic });
    expect(sent).toHaveLength(3);
  });

  test('is drawn once a frame, however many changes arrive', () => {
    const { live, id, draws, drawFrame } = startWithView();
    const before = draws();
    for (let stuck = 1; stuck <= 100; stuck += 1) {
      const patch = patchBetween(viewWith(stuck - 1), viewWith(stuck));
      if (patch !== undefined) live.receive({ kind: 'changes', id, nowMs: 5000, patch });
    }
    expect(drawFrame()).toBe(1);
    expect(draws()).toBe(before + 1);
    expect(stuckOf(live, id)).toBe(100);
  });

  test('asks for the whole view if a change does not fit', () => {
    const { live, sent, id } = startWithView();
    live.receive({ kind: 'changes', id, nowMs: 5000, patch: { patches: [] } });
    expect(sent.slice(-2)).toEqual([
      { kind: 'leave', id },
      { kind: 'follow', id, topic },
    ]);
    expect(stuckOf(live, id)).toBe(0);
  });

  test('says why a console cannot check its session', () => {
    const { live } = startPage();
    live.receive({ kind: 'unavailable', reason: 'No servers.' });
    live.onSocketClose();
    expect(live.outage).toEqual({ problem: 'No servers.' });
  });

  test('is loaded again after another login', () => {
    const { live, reloads } = startPage();
    for (const login of ['a', 'a', 'b']) live.receive({ ...welcome, login });
    expect(reloads).toHaveLength(1);
  });

  test('stays while the line is cut, and says since when', () => {
    const { live, id, time } = startWithView();
    live.receive({ kind: 'line', nowMs: 5000, line: { confirmedAtMs: 4000 } });
    time.ms += 2000;
    live.onSocketClose();
    time.ms += 3000;
    live.onSocketClose();
    expect(live.outage).toEqual({ confirmedAtMs: 4000 });
    expect(live.nowMs()).toBe(10_000);
    expect(stuckOf(live, id)).toBe(0);
  });

  test('forgets a topic that is left, also if its answer comes later', () => {
    const { live, sent, id, draws, drawFrame } = startWithView();
    const before = draws();
    live.leave(id);
    live.receive({ kind: 'view', id, nowMs: 5000, view: viewWith(1) });
    drawFrame();
    expect(draws()).toBe(before);
    expect(sent.at(-1)).toEqual({ kind: 'leave', id });
  });
});

describe('an action', () => {
  const request = { name: 'rerun', node: 'web1', run: 'r1', step: 'web' } as const;

  test('ends with the answer of the server', async () => {
    const { live, sent } = startWithView();
    const result = live.act(request);
    const asked = sent.at(-1);
    expect(asked).toMatchObject({ kind: 'act', request });
    live.receive({ kind: 'done', id: asked?.kind === 'act' ? asked.id : -1, text: 'ordered' });
    expect(await result).toMatchObject({ kind: 'done', text: 'ordered' });
  });

  test('is not done without a connection, and says so', async () => {
    const { live, sent } = startWithView();
    live.onSocketClose();
    const count = sent.length;
    expect(await live.act(request)).toMatchObject({
      kind: 'failed',
      reason: expect.stringContaining('Nothing was done'),
    });
    expect(sent.length).toBe(count);
  });

  test('whose answer is lost may have been done, and says so', async () => {
    const { live } = startWithView();
    const result = live.act(request);
    live.onSocketClose();
    expect(await result).toMatchObject({
      kind: 'failed',
      reason: expect.stringContaining('Check whether the action took effect'),
    });
  });
});
