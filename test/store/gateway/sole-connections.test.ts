/** Which connection stays if a principal may have only one. */
import { afterEach, describe, expect, test } from 'vitest';
import type { PolicyDocument } from '../../../src/protocol/scopes/index.ts';
import type { GatewayEvent } from '../../../src/store/server/index.ts';
import { issue } from './certificates.ts';
import { session, startGateway } from './harness.ts';
import type { Rig, TestAgent } from './harness.ts';

let rig: Rig;
afterEach(() => rig.close());

const policies = (connections: number): GatewayEvent => {
  const document: PolicyDocument = {
    realms: {
      puppet: { tls: { issuer: rig.world.puppet.pem, identity: 'cn' }, vars: { node: 'cn' } },
    },
    policies: { agent: [{ allow: ['*'], on: '**' }, { limit: { connections } }] },
    bindings: [{ realm: 'puppet', policies: ['agent'] }],
  };
  return { kind: 'access', revision: 50, document, revocations: [] };
};

const start = async (connections = 1): Promise<void> => {
  rig = await startGateway({ silenceMs: 1_000_000 });
  rig.gateway.deliver([policies(connections)]);
};

const opened = (id: string, agoMs = 0, principal = 'puppet:web1'): GatewayEvent => ({
  kind: 'sessions_opened',
  sessions: [{ session: id, principal, agoMs }],
});

const other = 'f'.repeat(32);

const replaced = {
  code: 4509,
  reason: 'puppet:web1 may have only one connection, and a newer one replaced this one',
};

/** Whether the agent is still connected and gets answers. */
const isServed = async (agent: TestAgent): Promise<boolean> => {
  const asked = agent.request({ kind: 'get', key: 'nodes/web1/x', stale: true });
  const came = rig.port.until(({ requests }) =>
    requests.some(({ kind, request }) => kind === 'get' && request === asked),
  );
  return Promise.race([came.then(() => true), agent.closed.then(() => false)]);
};

/** An agent whose session is being opened. */
const asking = async (resume = false): Promise<TestAgent> => {
  const agent = await rig.greeted();
  agent.request({ kind: 'open_session', session, graceMs: 5_000, resume });
  await rig.port.until(({ requests }) => requests.some(({ kind }) => kind === 'session_open'));
  return agent;
};

const answerOpening = (): void => {
  const asked = rig.port.requests.find(({ kind }) => kind === 'session_open');
  if (asked === undefined) throw new Error('no session was asked for');
  const { connection, request } = asked;
  rig.gateway.deliver([
    opened(session),
    { kind: 'answer', connection, request, body: { kind: 'session_opened' } },
  ]);
};

describe('a principal that may have only one connection', () => {
  // Promise: quotas
  test('keeps the newer one, and the older client is told not to come back', async () => {
    await start();
    const first = await rig.greeted();
    const second = await rig.greeted();
    expect(await first.closed).toEqual(replaced);
    const third = await rig.greeted();
    expect(await second.closed).toEqual(replaced);
    expect(rig.gateway.connections).toBe(1);
    expect(await isServed(third)).toBe(true);
  });

  test('does not affect other principals', async () => {
    await start();
    const another = await rig.greeted({ credentials: await issue(rig.world.puppet, { subject: 'CN=web2' }) });
    const first = await rig.greeted();
    expect(rig.gateway.connections).toBe(2);
    rig.gateway.deliver([policies(2)]);
    await rig.greeted();
    rig.gateway.deliver([opened(other)]);
    expect(rig.gateway.connections).toBe(3);
    expect(await isServed(first)).toBe(true);
    const refused = await rig.agent();
    expect(await refused.closed).toMatchObject({ code: 4031 });
    another.ws.close();
  });

  test('keeps a connection that is newer than the one at another gateway', async () => {
    await start();
    await rig.greeted();
    rig.clock.advance(100);
    const second = await rig.greeted();
    rig.clock.advance(20);
    // The message was about the first connection, which is 120 ms old.
    rig.gateway.closeIfReplaced('puppet:web1', 80);
    expect(await isServed(second)).toBe(true);
    rig.gateway.closeIfReplaced('puppet:web1', 10);
    expect(await second.closed).toEqual(replaced);
  });

  test('keeps only the newest one when its policies change', async () => {
    await start(3);
    const [first, second, third] = [await rig.greeted(), await rig.greeted(), await rig.greeted()];
    rig.gateway.deliver([policies(1)]);
    rig.clock.advance(100);
    expect(await first.closed).toEqual(replaced);
    expect(await second.closed).toEqual(replaced);
    expect(await isServed(third)).toBe(true);
    expect(rig.gateway.connections).toBe(1);
  });

  test('loses its connection to one that opens a session at another server', async () => {
    await start();
    const agent = await asking();
    answerOpening();
    rig.gateway.deliver([opened(other, 0, 'puppet:web2')]);
    expect(await isServed(agent)).toBe(true);
    rig.gateway.deliver([opened(other)]);
    expect(await agent.closed).toEqual(replaced);
  });

  test.each([
    ['was requested before this connection began', 6_000],
    ['a server has merely attached again', Infinity],
  ])('is only asked to reconnect by a session that %s', async (_, agoMs) => {
    await start();
    const agent = await asking();
    answerOpening();
    rig.clock.advance(5_000);
    rig.gateway.deliver([opened(other, agoMs)]);
    expect(await agent.closed).toMatchObject({ code: 4013 });
  });

  test('does not lose its connection to its own session', async () => {
    await start();
    const agent = await asking();
    answerOpening();
    rig.gateway.deliver([opened(session)]);
    expect(await isServed(agent)).toBe(true);
  });

  test('keeps a connection whose session is still being opened, because that comes later in the log', async () => {
    await start();
    const agent = await asking();
    rig.gateway.deliver([opened(other)]);
    expect(await isServed(agent)).toBe(true);
    answerOpening();
    expect(await isServed(agent)).toBe(true);
  });

  test('keeps a connection that resumes a session, until that is done', async () => {
    await start();
    const agent = await asking(true);
    rig.gateway.deliver([opened(other)]);
    expect(await isServed(agent)).toBe(true);
    const { connection, request } = rig.port.requests.find(({ kind }) => kind === 'session_open') ?? {};
    if (connection === undefined || request === undefined) throw new Error('no session was asked for');
    rig.gateway.deliver([{ kind: 'answer', connection, request, body: { kind: 'session_opened' } }]);
    rig.gateway.deliver([opened(other)]);
    expect(await agent.closed).toEqual(replaced);
  });

  test('is asked to reconnect if its session was detached, unless it is still opening it', async () => {
    await start();
    const agent = await asking();
    const connection = rig.port.requests.find(({ kind }) => kind === 'session_open')?.connection ?? 0;
    rig.gateway.deliver([{ kind: 'session_detached', connection, session }]);
    expect(await isServed(agent)).toBe(true);
    answerOpening();
    rig.gateway.deliver([{ kind: 'session_detached', connection, session: other }]);
    expect(await isServed(agent)).toBe(true);
    rig.gateway.deliver([{ kind: 'session_detached', connection, session }]);
    expect(await agent.closed).toMatchObject({ code: 4012 });
  });

  test('loses its connection later, too, but only while it has the session that was replaced', async () => {
    await start();
    const agent = await asking();
    const told = (newerThan: string): GatewayEvent => ({
      kind: 'sessions_opened',
      sessions: [{ session: other, principal: 'puppet:web1', agoMs: 0, newerThan }],
    });
    rig.gateway.deliver([told(session)]);
    expect(await isServed(agent)).toBe(true);
    answerOpening();
    rig.gateway.deliver([told('e'.repeat(32))]);
    expect(await isServed(agent)).toBe(true);
    rig.gateway.deliver([told(session)]);
    expect(await agent.closed).toEqual(replaced);
  });

  test('loses a connection without a session if that is older than the other session', async () => {
    await start();
    const agent = await rig.greeted();
    rig.clock.advance(5_000);
    rig.gateway.deliver([opened(other, 6_000)]);
    expect(await isServed(agent)).toBe(true);
    rig.gateway.deliver([opened(other, 4_000)]);
    expect(await agent.closed).toEqual(replaced);
  });
});
