import { once } from 'node:events';
import { mkdirSync, writeFileSync } from 'node:fs';
import { request, type IncomingHttpHeaders } from 'node:http';
import { connect } from 'node:net';
import { join } from 'node:path';
import { afterEach, beforeEach, describe, expect, test } from 'vitest';
import { WebSocket } from 'ws';
import type { ServerMessage, View } from '../../src/dashboard/models/index.ts';
import { startServer, type DashboardServer } from '../../src/dashboard/server/server.ts';
import type { Source } from '../../src/dashboard/server/source.ts';
import { temporaryDirectory } from '../cli/support/command.ts';

const view = (revision: number, name = ''): View => ({
  kind: 'cluster',
  name,
  clusterId: String(revision),
  actions: [],
  servers: [],
  leaders: [],
  changes: [],
  unseen: [],
});

/** A cluster of which only the revision changes. */
class FakeSource implements Source {
  readonly principal = 'operators:ann';
  readonly clusterName = 'Shop';
  readonly connectionStatus = {};
  shown = view(1);
  followed = 0;
  readonly #watchers = new Set<() => void>();

  nowMs = (): number => 5;
  act = (): Promise<never> => Promise.reject(new Error('no rights'));

  follow(): { view: () => View; close: () => void } {
    this.followed += 1;
    return { view: () => this.shown, close: () => (this.followed -= 1) };
  }

  watch(changed: () => void): () => void {
    this.#watchers.add(changed);
    return () => this.#watchers.delete(changed);
  }

  change(shown: View): void {
    this.shown = shown;
    for (const changed of this.#watchers) changed();
  }
}

const advice = 'run it again';
let files: ReturnType<typeof temporaryDirectory>;
let source: FakeSource;
let server: DashboardServer;
let sockets: WebSocket[];

beforeEach(async () => {
  files = temporaryDirectory();
  for (const name of ['page', 'models']) mkdirSync(join(files.path, name));
  writeFileSync(join(files.path, 'page', 'page.html'), '<!doctype html>');
  writeFileSync(join(files.path, 'page', 'main.js'), "import { h } from 'preact';\nimport './x.js';\n");
  writeFileSync(join(files.path, 'page', 'main.js.map'), '{}');
  writeFileSync(join(files.path, 'secret.txt'), 'not part of the page');
  source = new FakeSource();
  sockets = [];
  server = await startServer({ source, port: 0, advice, restart: () => 'again', files: files.path });
});
afterEach(async () => {
  for (const socket of sockets) socket.terminate();
  await server.close();
  files.remove();
});

interface Answer {
  readonly status: number | undefined;
  readonly headers: IncomingHttpHeaders;
  readonly text: string;
}

const get = (path: string, headers: Record<string, string> = {}, method = 'GET'): Promise<Answer> =>
  new Promise((resolve, reject) => {
    const asked = request({ host: '127.0.0.1', port: server.port, path, headers, method }, (response) => {
      let text = '';
      response.setEncoding('utf8').on('data', (part: string) => (text += part));
      response.on('end', () => resolve({ status: response.statusCode, headers: response.headers, text }));
    });
    asked.on('error', reject).end();
  });

const secretOf = (link: string): string => link.split('#link=')[1] ?? '';

/** A tab of a browser. `messages` are those that it has got, and at the end how the socket was closed. */
const openTab = (headers: Record<string, string> = { origin: `http://127.0.0.1:${server.port}` }) => {
  const socket = new WebSocket(`ws://127.0.0.1:${server.port}/live`, { headers });
  sockets.push(socket);
  const messages: (ServerMessage | { readonly kind: 'closed' | 'no entry'; readonly code: number })[] = [];
  socket.on('message', (data: Buffer) => messages.push(JSON.parse(data.toString()) as ServerMessage));
  socket.on('close', (code) => messages.push({ kind: 'closed', code }));
  socket.on('error', () => undefined);
  socket.on('unexpected-response', (_, { statusCode = 0 }) => {
    messages.push({ kind: 'no entry', code: statusCode });
    socket.terminate();
  });
  const send = (message: unknown): void => {
    const text = typeof message === 'string' ? message : JSON.stringify(message);
    if (socket.readyState === WebSocket.OPEN) socket.send(text);
    else socket.once('open', () => socket.send(text));
  };
  return { messages, send, socket };
};

const kindsOf = (tab: ReturnType<typeof openTab>): string[] => tab.messages.map(({ kind }) => kind);

describe('the files of the page', () => {
  test('come with headers that forbid everything else', async () => {
    const { status, headers, text } = await get('/');
    expect([status, text]).toEqual([200, '<!doctype html>']);
    const policy = headers['content-security-policy'];
    expect(policy).toContain("default-src 'none'; script-src 'self'; style-src 'self'");
    expect(policy).toContain("frame-ancestors 'none'");
    expect(policy).not.toContain('unsafe');
    expect(headers).toMatchObject({
      'x-content-type-options': 'nosniff',
      'x-frame-options': 'DENY',
      'referrer-policy': 'no-referrer',
      'cross-origin-resource-policy': 'same-origin',
      'cache-control': 'no-store',
    });
  });

  test('import packages by address, and every address has a module', async () => {
    const { text } = await get('/page/main.js');
    expect(text).toBe("import { h } from '/packages/preact.js';\nimport './x.js';\n");
    const hooks = await get('/packages/preact/hooks.js');
    expect(hooks.headers['content-type']).toContain('text/javascript');
    expect(hooks.text).toContain('/packages/preact.js');
    expect(hooks.text).not.toMatch(/from\s*["']preact/);
  });

  test.each(['/secret.txt', '/page/../secret.txt', '/page/%2e%2e/secret.txt', '/page/main.js.map', '/page'])(
    'are no others: %s',
    async (path) => {
      expect((await get(path)).status).toBe(404);
    },
  );

  test('are only read', async () => {
    expect((await get('/', {}, 'POST')).status).toBe(405);
    expect(await get('/', {}, 'HEAD')).toMatchObject({ status: 200, text: '' });
  });

  test('are not for a page whose name was made to point here', async () => {
    const answer = await get('/', { host: `attacker.example:${server.port}` });
    expect(answer.status).toBe(403);
    expect(answer.text).toContain(`http://127.0.0.1:${server.port}`);
  });

  test('are not for other pages in the same browser, but a link to them works', async () => {
    const elsewhere = { 'sec-fetch-site': 'cross-site' };
    const script = { ...elsewhere, 'sec-fetch-mode': 'no-cors', 'sec-fetch-dest': 'script' };
    expect((await get('/page/main.js', script)).status).toBe(403);
    const frame = { ...elsewhere, 'sec-fetch-mode': 'navigate', 'sec-fetch-dest': 'iframe' };
    expect((await get('/', frame)).status).toBe(403);
    const followed = { ...elsewhere, 'sec-fetch-mode': 'navigate', 'sec-fetch-dest': 'document' };
    expect((await get('/', followed)).status).toBe(200);
  });
});

describe('a tab', () => {
  test('gets in by a link, once, and again by what it got then', async () => {
    const link = server.newLink();
    const first = openTab();
    first.send({ kind: 'hello', link: secretOf(link) });
    await expect.poll(() => kindsOf(first)).toEqual(['welcome', 'line']);
    const [welcome] = first.messages;
    expect(welcome).toMatchObject({ principal: 'operators:ann', clusterName: 'Shop' });

    const second = openTab();
    second.send({ kind: 'hello', link: secretOf(link) });
    await expect.poll(() => kindsOf(second)).toEqual(['refused', 'closed']);
    expect(second.messages[0]).toMatchObject({ reason: expect.stringContaining('only once'), advice });

    const session = welcome?.kind === 'welcome' ? welcome.session : '';
    const third = openTab();
    third.send({ kind: 'hello', session });
    await expect.poll(() => kindsOf(third)).toEqual(['welcome', 'line']);
    const fourth = openTab();
    fourth.send({ kind: 'hello', link: secretOf(link), session });
    await expect.poll(() => kindsOf(fourth)).toEqual(['welcome', 'line']);
  });

  test.each([
    { kind: 'hello', link: 'guessed' },
    { kind: 'hello', session: 'guessed' },
    { kind: 'hello', session: '' },
  ])('without one is told what to do: %j', async (hello) => {
    const tab = openTab();
    tab.send(hello);
    await expect.poll(() => kindsOf(tab)).toEqual(['refused', 'closed']);
    expect(tab.messages[0]).toMatchObject({ advice });
  });

  test.each([
    { kind: 'follow', id: 1, topic: { kind: 'cluster' } },
    { kind: 'act', id: 1, request: { name: 'drain', server: 1 } },
    'no JSON',
  ])('gets nothing before that: %j', async (message) => {
    const tab = openTab();
    tab.send(message);
    await expect.poll(() => tab.messages).toEqual([{ kind: 'closed', code: 1008 }]);
    expect(source.followed).toBe(0);
  });

  test('of another page, or of no page, does not get in', async () => {
    const tabs = [{ origin: 'https://attacker.example' }, { origin: 'null' }, {}].map((one) => openTab(one));
    for (const tab of tabs) await expect.poll(() => tab.messages[0]).toEqual({ kind: 'no entry', code: 403 });
  });

  test('that is refused neither ends the server by breaking off, nor keeps it from ending', async () => {
    const refused = async () => {
      const socket = connect({ host: '127.0.0.1', port: server.port, allowHalfOpen: true });
      socket.write(
        'GET /live HTTP/1.1\r\nHost: localhost\r\nConnection: Upgrade\r\nUpgrade: websocket\r\n\r\n',
      );
      expect(String(await once(socket, 'data'))).toContain('403');
      return socket;
    };
    (await refused()).resetAndDestroy();
    const idle = await refused();
    let isClosed = false;
    void server.close().then(() => (isClosed = true));
    try {
      await expect.poll(() => isClosed).toBe(true);
    } finally {
      idle.destroy();
    }
  });

  const enter = async (): Promise<ReturnType<typeof openTab>> => {
    const tab = openTab();
    tab.send({ kind: 'hello', link: secretOf(server.newLink()) });
    await expect.poll(() => kindsOf(tab)).toEqual(['welcome', 'line']);
    tab.messages.length = 0;
    return tab;
  };

  test('gets the whole view, then changes, and few messages however many changes there are', async () => {
    const tab = await enter();
    tab.send({ kind: 'follow', id: 7, topic: { kind: 'cluster' } });
    await expect.poll(() => tab.messages).toEqual([{ kind: 'view', id: 7, nowMs: 5, view: view(1) }]);
    for (let revision = 2; revision <= 1000; revision += 1) source.change(view(revision));
    const last = { kind: 'changes', id: 7, nowMs: 5, patch: { fields: { clusterId: { put: '1000' } } } };
    await expect.poll(() => tab.messages.at(-1)).toEqual(last);
    expect(tab.messages.length).toBe(2);
    tab.send({ kind: 'leave', id: 7 });
    await expect.poll(() => source.followed).toBe(0);
  });

  test('follows nothing any more when it is closed', async () => {
    const tab = await enter();
    tab.send({ kind: 'follow', id: 1, topic: { kind: 'cluster' } });
    await expect.poll(() => source.followed).toBe(1);
    tab.socket.close();
    await expect.poll(() => source.followed).toBe(0);
  });

  test('is told why an action was refused', async () => {
    const tab = await enter();
    tab.send({ kind: 'act', id: 3, request: { name: 'drain', server: 1 } });
    await expect.poll(() => tab.messages).toEqual([{ kind: 'failed', id: 3, reason: 'no rights' }]);
  });

  test('gets no text that hides or turns another one', async () => {
    source.shown = view(1, 'a\u202Eb\u0000c\u200B<b>\ud800');
    const tab = await enter();
    tab.send({ kind: 'follow', id: 1, topic: { kind: 'cluster' } });
    await expect.poll(() => kindsOf(tab)).toEqual(['view']);
    expect(tab.messages[0]).toMatchObject({
      view: { name: 'a\\u{202e}b\\u{0}c\\u{200b}<b>\\u{d800}' },
    });
  });

  test('gets no such text as the name of a field either', async () => {
    const counts = { 'o\u202Ek': { tone: 'bad', count: 1 } } as const;
    source.shown = { kind: 'nodes', nodes: { total: 0, from: 0, rows: [] }, counts };
    const tab = await enter();
    tab.send({ kind: 'follow', id: 1, topic: { kind: 'cluster' } });
    await expect.poll(() => kindsOf(tab)).toEqual(['view']);
    expect(tab.messages[0]).toMatchObject({ view: { counts: { 'o\\u{202e}k': { count: 1 } } } });
  });

  test.each([
    { kind: 'future', key: 'nodes//x', window: { from: 0, count: 1 } },
    { kind: 'node', node: 'a/b' },
    { kind: 'plan-run', plan: 'release', run: '', window: { from: 0, count: 1 } },
  ])('with a mistyped address is told what is wrong: %j', async (topic) => {
    const tab = await enter();
    tab.send({ kind: 'follow', id: 1, topic });
    await expect.poll(() => kindsOf(tab)).toEqual(['not-shown']);
    expect(tab.messages[0]).toMatchObject({
      id: 1,
      reason: expect.stringMatching(/is not a valid (key|name): ./),
    });
    expect(source.followed).toBe(0);
  });

  test.each([
    [
      'a list of 900 nodes as its filter',
      { kind: 'nodes', filter: 'web1,'.repeat(900), window: { from: 0, count: 1 } },
    ],
    ['a time before 1970', { kind: 'incident', cluster: 'c1', id: 'a1', atMs: -1 }],
  ])('stays open with %s', async (_, topic) => {
    const tab = await enter();
    tab.send({ kind: 'follow', id: 1, topic });
    await expect.poll(() => kindsOf(tab)).toEqual(['view']);
  });

  test('is closed after a message that no page sends', async () => {
    const tab = await enter();
    tab.send({ kind: 'follow', id: 1, topic: { kind: 'now', window: { from: 0, count: 1e9 } } });
    await expect.poll(() => tab.messages).toEqual([{ kind: 'closed', code: 1008 }]);
  });
});
