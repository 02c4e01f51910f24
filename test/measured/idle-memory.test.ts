/** The memory that idle requests cost a server, from the decoded frame to the feed. Sockets are not included. */
import { describe, expect, test, vi } from 'vitest';
import type * as feedModule from '../../src/store/feed/index.ts';
import { requestBytes } from '../../src/store/gateway/quotas/held-memory.ts';
import type { Request, RequestBody } from '../../src/protocol/index.ts';
import type { GatewayRequest } from '../../src/store/server/index.ts';
import { FakeSource } from '../store/feed/support/fake-source.ts';
import { ServerCluster } from '../store/server/support/server-cluster.ts';
import { ManyConnections } from '../store/gateway/many-connections.ts';
import { heapBytes } from '../support/heap-bytes.ts';
import { isLong, onlyInLongRuns } from '../support/length.ts';
import { importShipped } from '../support/shipped.ts';

const { Feed } = await importShipped<typeof feedModule>('Feed');

// The gateway without sockets exists only for tests, so it is not in the bundle.
vi.mock(import('../../src/store/server/start.ts'), async () => {
  const shipped = await import('../support/shipped.ts');
  // Other chunks have a `startServer` too.
  return shipped.importShipped<Record<string, never>>('startServer', 'Feed');
});

interface Idle {
  readonly connections: number;
  readonly each: number;
  /** The request that stays open, or that opens a subscription. `id` begins with 1 on each connection. */
  readonly request: (connection: number, id: number) => Request;
}

const requestsOf = ({ each, request }: Idle, connection: number): Request[] =>
  Array.from({ length: each }, (_, at) => request(connection, at + 1));

/** Bytes that the whole server needs for each of them, in addition to their connections. */
const ofServer = async (idle: Idle): Promise<number> => {
  const cluster = await ServerCluster.start({ servers: 1 });
  const many = new ManyConnections((gateway) => cluster.server(1).attachGateway(gateway));
  many.connect(idle.connections);
  await cluster.time.run(1000);
  const before = heapBytes();
  for (let connection = 0; connection < idle.connections; connection += 1)
    many.ask(connection, requestsOf(idle, connection));
  await cluster.time.run(1000);
  const each = (heapBytes() - before) / (idle.connections * idle.each);
  const { waits, subscriptions } = cluster.server(1).status();
  expect(waits + subscriptions).toBe(idle.connections * idle.each);
  expect(many.failures).toBe(0);
  return each;
};

/** The same for a gateway alone, with a server that keeps nothing. */
const ofGateway = (idle: Idle): number => {
  let deliver: (request: GatewayRequest) => void = () => undefined;
  const many = new ManyConnections((gateway) => {
    deliver = ({ connection, request }) => {
      const position = { clusterId: 'c0ffee', epoch: 1, revision: 1 };
      const body = { kind: 'subscribed', position, reset: false } as const;
      gateway.deliver([{ kind: 'answer', connection, request, body }]);
    };
    return {
      submit: (requests) => {
        for (const request of requests) if (request.kind === 'subscribe') deliver(request);
      },
      notify: () => undefined,
      status: {
        identity: { clusterId: 'c0ffee', epoch: 1, serverId: 1, serverName: 'one', endpoints: [] },
        revision: 1,
      },
    };
  });
  many.connect(idle.connections);
  const before = heapBytes();
  for (let connection = 0; connection < idle.connections; connection += 1)
    many.ask(connection, requestsOf(idle, connection));
  const each = (heapBytes() - before) / (idle.connections * idle.each);
  expect(many.failures).toBe(0);
  return each;
};

/** The same for a feed alone, without the texts, which it shares with its caller. */
const ofFeed = (idle: Idle): number => {
  const feed = new Feed({ source: new FakeSource() });
  const all = Array.from({ length: idle.connections }, (_, connection) => requestsOf(idle, connection));
  const before = heapBytes();
  for (const [connection, requests] of all.entries()) {
    for (const { id: request, body } of requests) {
      const ids = { gateway: 0, connection, request };
      if (body.kind === 'subscribe') feed.subscribe({ ...ids, patterns: body.patterns, start: body.start });
      else if (body.kind === 'await') feed.await({ ...ids, alternatives: body.alternatives }, 0);
    }
    while (feed.pending) feed.take(0);
  }
  const each = (heapBytes() - before) / (idle.connections * idle.each);
  expect(feed.counts.waits + feed.counts.subscriptions).toBe(idle.connections * idle.each);
  expect(all).toHaveLength(idle.connections);
  return each;
};

const measure = async (what: string, idle: Idle): Promise<number> => {
  const [feed, gateway, server] = [ofFeed(idle), ofGateway(idle), await ofServer(idle)];
  const rest = server - feed - gateway;
  const modules = { feed, gateway, 'server and the rest': rest, together: server };
  const shown = Object.entries(modules).map(([module, bytes]) => `${module} ${Math.round(bytes)}`);
  console.log(`${what}, bytes each: ${shown.join(', ')}`);
  return server;
};

const start = { kind: 'present_state' } as const;
const awaitOf = (id: number, key: string): Request => ({
  id,
  timeoutMs: 3_600_000,
  body: { kind: 'await', alternatives: [[key]] },
});

describe('on a whole server, behind the sockets', () => {
  test('an idle subscription takes at most 400 bytes, with its pattern', async ({ skip }) => {
    skip(!isLong, onlyInLongRuns);
    const each = await measure('subscription, one on each of 100,000 connections', {
      connections: 100_000,
      each: 1,
      request: (connection, id) => ({
        id,
        body: { kind: 'subscribe', patterns: [`nodes/agent${connection}/**`], start },
      }),
    });
    expect(each).toBeLessThanOrEqual(400);
  });

  test('a waiting key takes at most 300 bytes, with its name and its timeout', async ({ skip }) => {
    skip(!isLong, onlyInLongRuns);
    const many = await measure('awaited key, 100 on each of 1,000 connections', {
      connections: 1000,
      each: 100,
      request: (connection, id) => awaitOf(id, `nodes/web${connection}/out/certificate-${id}`),
    });
    const lone = await measure('awaited key, one on each of 100,000 connections', {
      connections: 100_000,
      each: 1,
      request: (connection, id) => awaitOf(id, `nodes/web${connection}/out/certificate`),
    });
    const shared = await measure('one key awaited on 10,000 connections', {
      connections: 10_000,
      each: 1,
      request: (_connection, id) => awaitOf(id, `shared/database/certificate`),
    });
    expect(many).toBeLessThanOrEqual(300);
    expect(lone).toBeLessThanOrEqual(300);
    expect(shared).toBeLessThanOrEqual(300);
  });

  test('long keys and patterns take no more memory than is counted for their principal', async () => {
    const long = (text: string): string =>
      Array.from({ length: 16 }, (_, part) => `${part}-${text}`.padEnd(31, 'x')).join('/');
    const bodies = (connection: number, id: number): Record<string, RequestBody> => ({
      'subscription to 64 long patterns': {
        kind: 'subscribe',
        patterns: Array.from({ length: 64 }, (_, at) => long(`${connection}-${id}-${at}`)),
        start,
      },
      'await of 64 long keys': {
        kind: 'await',
        alternatives: [Array.from({ length: 64 }, (_, at) => long(`${connection}-${id}-${at}`))],
      },
    });
    for (const [what, body] of Object.entries(bodies(1, 1))) {
      const request = (connection: number, id: number): Request => {
        const own = bodies(connection, id)[what];
        if (own === undefined) throw new Error(`there is no ${what}`);
        return { id, body: own };
      };
      const each = await measure(what, { connections: 10, each: 20, request });
      expect(each).toBeLessThanOrEqual(1.1 * requestBytes(body));
      expect(each).toBeGreaterThanOrEqual(0.5 * requestBytes(body));
    }
  });
});
