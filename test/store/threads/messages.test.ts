import * as fc from 'fast-check';
import { describe, expect, test } from 'vitest';
import type { Request, SharedPush } from '../../../src/protocol/index.ts';
import type {
  GatewayEvent,
  GatewayNotice,
  GatewayRequest,
  Subject,
} from '../../../src/store/server/index.ts';
import { RemoteGateway, RemoteServer, type Item, type ThreadPort } from '../../../src/store/threads/index.ts';
import { asSent, clientFrame, serverFrame } from '../../protocol/arbitraries.ts';

/** The two ends of a link. Each one's items are copied on their way to the other, as between threads. */
const linked = () => {
  const ends = [0, 1].map(() => {
    const listeners: ((items: readonly Item[]) => void)[] = [];
    return { listeners, sent: [] as (readonly Item[])[] };
  });
  const portOf = (own: number): ThreadPort => ({
    postMessage: (items) => {
      ends[own]?.sent.push(structuredClone(items));
    },
    on: (_event, listener) => ends[own]?.listeners.push(listener),
  });
  const heard: (GatewayRequest | GatewayNotice | GatewayEvent)[] = [];
  const hear = (said: readonly (GatewayRequest | GatewayNotice | GatewayEvent)[]): void => {
    heard.push(...said);
  };
  const other = (): void => {
    throw new Error('an item has an unknown tag');
  };
  const gateway = new RemoteGateway(portOf(0), { submit: hear, notify: hear }, other);
  const server = new RemoteServer(portOf(1));
  server.listen(hear, other);
  /** What the other end has heard by the end of the turn. */
  const carried = async (): Promise<typeof heard> => {
    await new Promise((resolve) => setImmediate(resolve));
    for (const [from, to] of [
      [0, 1],
      [1, 0],
    ] as const)
      for (const items of ends[from]?.sent.splice(0) ?? [])
        for (const listener of ends[to]?.listeners ?? []) listener(items);
    return heard.splice(0);
  };
  return { gateway, server, carried };
};

const subject: Subject = {
  principal: { realm: 'puppet', name: 'web1', variables: { role: 'db' } },
  credential: { realm: 'puppet', name: 'web1', certificate: { serial: 'ab', issuedAtMs: 5 } },
};

/** What a connection makes of a client's request. */
const asked = (connection: number, { id, body, timeoutMs }: Request): GatewayRequest | undefined => {
  const base = { connection, request: id, ...(timeoutMs !== undefined && { timeoutMs }) };
  const session = '00112233445566778899aabbccddeeff';
  const principal = 'puppet:web1';
  switch (body.kind) {
    case 'cancel':
    case 'authenticate':
    case 'rights':
    case 'rights_of':
      return undefined;
    case 'open_session':
      return { ...base, ...body, kind: 'session_open', principal, subject };
    case 'close_session':
      return { ...base, kind: 'session_close', session, principal };
    case 'write':
      return { ...base, ...body, session, principal };
    case 'acl_apply': {
      const { force: _force, ...rest } = body;
      return { ...base, ...rest, by: subject };
    }
    case 'acl_revoke':
    case 'acl_restore':
    case 'member_add':
    case 'member_promote':
    case 'member_remove':
      return { ...base, ...body, by: subject };
    default:
      return { ...base, ...body };
  }
};

/** Makes buffers and byte arrays comparable. */
const plain = (value: unknown): unknown => {
  if (value instanceof Uint8Array) return Array.from(value);
  if (Array.isArray(value)) return value.map(plain);
  if (typeof value !== 'object' || value === null) return value;
  return Object.fromEntries(
    Object.entries(value)
      .filter(([, inner]) => inner !== undefined)
      .map(([name, inner]) => [name, plain(inner)]),
  );
};

describe('messages between threads', () => {
  test('reach the server unchanged and in order', async () => {
    const said = fc.array(fc.tuple(fc.nat(), clientFrame), { maxLength: 4 });
    await fc.assert(
      fc.property(said, async (frames) => {
        const { server, carried } = linked();
        const told: (GatewayRequest | GatewayNotice)[] = [];
        for (const [connection, frame] of frames) {
          const requests = frame.requests.flatMap((each) => asked(connection, each) ?? []);
          const notices: GatewayNotice[] = [
            { kind: 'delivered', connection, bytes: 7 },
            { kind: 'identified', connection, subject },
            { kind: 'closed', connection, session: undefined },
            { kind: 'progress_wanted', connections: [connection, 1] },
            {
              kind: 'named',
              question: 3,
              agents: [{ connection, principal: 'puppet:web1', clientName: 'a' }],
            },
          ];
          server.submit(requests);
          server.notify(notices);
          told.push(...requests, ...notices);
        }
        expect(plain(await carried())).toEqual(plain(told));
      }),
    );
  });

  test('reach the gateway unchanged and in order', async () => {
    await fc.assert(
      fc.property(fc.nat(), serverFrame, async (connection, received) => {
        const { answers, pushes } = asSent(received);
        const events: GatewayEvent[] = [
          ...answers.map(({ id, body }) => ({ kind: 'answer' as const, connection, request: id, body })),
          ...pushes.map((push) => pushEvent(connection, push)),
          { kind: 'ticket_keys', keys: new Uint8Array(48).fill(3) },
          { kind: 'ended', connection, subscription: 4, failure: { code: 'TIMED_OUT', message: 'ö\u2028' } },
          { kind: 'progress', connections: [1, 2], revision: 9 },
          { kind: 'names_wanted', question: 3, connections: [1, 2] },
          {
            kind: 'access',
            revision: 5,
            document: { realms: {}, policies: { p: [{ allow: ['get'], on: '**' }] }, bindings: [] },
            revocations: [{ principal: 'puppet:web1' }] as never,
          },
        ];
        const { gateway, carried } = linked();
        gateway.deliver(events);
        expect(plain(await carried())).toEqual(plain(events));
      }),
    );
  });

  const future = {
    key: 'shared/a',
    generation: 1,
    state: 'resolved' as const,
    revision: 7,
    value: new Uint8Array(new SharedArrayBuffer(1_000_000), 5000, 40),
    contentType: 'text/plain',
    sensitive: false,
    producer: 'puppet:web1',
    changedAtMs: 1,
  };

  test('have a change only once, for any number of subscriptions', async () => {
    const change = { kind: 'future' as const, revision: 7, key: future.key, future };
    const shared = asSent({
      answers: [],
      pushes: [{ subscription: 1, changes: [change], revision: 7, caughtUp: false }],
    }).pushes[0] as SharedPush;
    const { gateway, carried } = linked();
    gateway.deliver(Array.from({ length: 50 }, (_, connection) => pushEvent(connection, shared)));
    const changes = (await carried()).flatMap((event) => (event.kind === 'push' ? event.changes : []));
    expect([changes.length, new Set(changes).size]).toEqual([50, 1]);
    expect(changes[0]?.encoded.buffer.byteLength).toBe(shared.changes[0]?.encoded.length);
  });

  test('say whether a push is in the middle of a catch-up', async () => {
    const push = { subscription: 1, changes: [], revision: 7, caughtUp: false };
    const events = [{ ...pushEvent(1, push), catchingUpTo: 9 }, pushEvent(2, push)];
    const { gateway, carried } = linked();
    gateway.deliver(events);
    expect(await carried()).toStrictEqual(events);
  });

  test('do not bring the memory around a value', async () => {
    const { gateway, carried } = linked();
    const bodies = [
      { kind: 'got', revision: 7, future },
      { kind: 'awaited', revision: 7, alternative: 0, futures: [future] },
      { kind: 'listed', revision: 7, futures: [future], next: undefined },
    ] as const;
    gateway.deliver(
      bodies.map((body, request) => ({ kind: 'answer', connection: 1, request, body: body as never })),
    );
    const found = (await carried()).flatMap((event) => {
      if (event.kind !== 'answer') return [];
      if (event.body.kind === 'got') return [event.body.future?.value];
      return 'futures' in event.body ? event.body.futures.map(({ value }) => value) : [];
    });
    expect(found.map((value) => value?.buffer.byteLength)).toEqual([40, 40, 40]);
  });
});

const pushEvent = (connection: number, push: SharedPush): GatewayEvent => ({
  kind: 'push',
  connection,
  subscription: push.subscription,
  changes: push.changes,
  revision: push.revision,
  caughtUp: push.caughtUp,
  bytes: push.changes.reduce((sum, { encoded }) => sum + encoded.length, 0),
});
