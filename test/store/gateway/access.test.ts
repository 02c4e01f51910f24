/** What happens to connections when policies or revocations change. */
import { afterEach, describe, expect, test } from 'vitest';
import type { PolicyDocument, Revocation } from '../../../src/protocol/scopes/index.ts';
import type { GatewayEvent } from '../../../src/store/server/index.ts';
import { decodeAuthor } from '../../../src/protocol/scopes/index.ts';
import { encodeChange, resolveTo } from '../../../src/protocol/index.ts';
import type { Change } from '../../../src/protocol/index.ts';
import { issue } from './certificates.ts';
import { openSession, session, startGateway, subscribe } from './harness.ts';
import type { Rig } from './harness.ts';

let rig: Rig;
afterEach(() => rig.close());

type Rules = PolicyDocument['policies'][string];

const documentOf = (rules: Rules): PolicyDocument => ({
  realms: {
    puppet: { tls: { issuer: rig.world.puppet.pem, identity: 'cn' }, vars: { node: 'cn' } },
  },
  policies: { agent: rules },
  bindings: [{ realm: 'puppet', policies: ['agent'] }],
});

const access = (rules: Rules | undefined, revocations: readonly Revocation[] = []): GatewayEvent => ({
  kind: 'access',
  revision: 50,
  document: rules && documentOf(rules),
  revocations,
});

const nothing: Rules = [{ allow: ['get'], on: 'nothing' }];
const asBefore: Rules = [
  { allow: ['get', 'await', 'list', 'subscribe'], on: ['nodes/${node}/**', 'shared/**'] },
  { allow: ['*'], on: 'nodes/${node}/out/**' },
];
const web1: Revocation = { kind: 'principal', realm: 'puppet', name: 'web1' };

const change = (key: string): Change => ({ kind: 'deleted', revision: 51, key });
const push = (connection: number, subscription: number, ...keys: string[]): GatewayEvent => {
  const changes = keys.map((key) => ({ change: change(key), encoded: encodeChange(change(key)) }));
  const bytes = changes.reduce((sum, { encoded }) => sum + encoded.length, 0);
  return { kind: 'push', connection, subscription, changes, revision: 51, caughtUp: false, bytes };
};
const subscribed = (connection: number, request: number): GatewayEvent => ({
  kind: 'answer',
  connection,
  request,
  body: {
    kind: 'subscribed',
    position: { clusterId: 'c0ffee', epoch: 3, revision: 41 },
    reset: false,
  },
});
const got = (connection: number, request: number): GatewayEvent => ({
  kind: 'answer',
  connection,
  request,
  body: { kind: 'got', revision: 51, future: undefined },
});

/** The socket has reported that everything the agent has read was written. */
const written = async (): Promise<void> => {
  for (let turn = 0; turn < 5; turn += 1) await new Promise((resolve) => setImmediate(resolve));
};

describe('a revocation', () => {
  // Promise: revocation
  test('closes the connections of the revoked agent with 4503, and sends it nothing more', async () => {
    rig = await startGateway();
    const agent = await rig.greeted();
    const other = await rig.greeted({
      credentials: await issue(rig.world.puppet, { subject: 'CN=web2' }),
    });
    const get = agent.request({ kind: 'get', key: 'nodes/web1/a', stale: false });
    const theirs = other.request({ kind: 'get', key: 'nodes/web2/a', stale: false });
    await rig.port.until(({ requests }) => requests.length === 2);
    const before = agent.frames.length;
    rig.gateway.deliver([access(undefined, [web1]), got(1, get), got(2, theirs)]);
    expect(await agent.closed).toMatchObject({ code: 4503 });
    expect(agent.frames).toHaveLength(before);
    expect(await other.answer(theirs)).toMatchObject({ kind: 'got' });
    expect(rig.port.notices).toContainEqual({ kind: 'closed', connection: 1, session: undefined });
    expect(rig.log.lines).toContainEqual(
      expect.objectContaining({
        fields: expect.objectContaining({ audit: 'revoked', principal: 'puppet:web1' }),
      }),
    );
  });

  test('refuses new connections of the agent with 4503, until the revocation is taken back', async () => {
    rig = await startGateway();
    rig.gateway.deliver([access(undefined, [web1])]);
    const refused = await rig.agent();
    expect(await refused.closed).toMatchObject({ code: 4503, reason: 'the name is revoked' });
    rig.gateway.deliver([access(undefined, [{ kind: 'issued_before', realm: 'puppet', atMs: 9e12 }])]);
    expect(await (await rig.agent()).closed).toMatchObject({
      code: 4503,
      reason: 'the credential is revoked',
    });
    rig.gateway.deliver([access(undefined, [])]);
    await rig.greeted();
  });

  test.each<[string, GatewayEvent]>([
    ['was lifted meanwhile', access(undefined, [])],
    [
      'cannot be confirmed in time',
      {
        kind: 'answer',
        connection: 1,
        request: 0,
        body: { kind: 'failed', failure: { code: 'TIMED_OUT', message: 'no leader' } },
      },
    ],
  ])('that %s lets the agent try again, and serves it nothing', async (_, event) => {
    rig = await startGateway();
    rig.port.isCurrent = false;
    rig.gateway.deliver([access(undefined, [web1])]);
    const agent = await rig.agent();
    await rig.port.until(({ requests }) => requests.length === 1);
    rig.gateway.deliver([event]);
    expect(await agent.closed).toMatchObject({ code: 4013 });
    expect(agent.frames).toEqual([]);
  });

  test('that a lagging server applies is final only for connections that are older than it', async () => {
    rig = await startGateway();
    const before = await rig.greeted();
    rig.clock.advance(2_000);
    const after = await rig.greeted();
    const late = { kind: 'access', revision: 50, document: undefined, agoMs: 1_000 } as const;
    rig.gateway.deliver([{ ...late, revocations: [web1] }]);
    expect(await before.closed).toMatchObject({ code: 4503 });
    expect(await after.closed).toMatchObject({ code: 4013 });
  });

  // Promise: revocation
  test("that has ended by cluster time, but not by the server's clock, refuses the agent only for now", async () => {
    rig = await startGateway();
    const before = await rig.greeted();
    const revived = { kind: 'access', revision: 50, document: undefined, endedCount: 1 } as const;
    rig.gateway.deliver([{ ...revived, revocations: [web1] }]);
    const after = await rig.agent();
    for (const agent of [before, after]) expect(await agent.closed).toMatchObject({ code: 4501 });
    expect(after.frames).toEqual([]);
    rig.gateway.deliver([{ ...revived, revocations: [web1, web1] }]);
    expect(await (await rig.agent()).closed).toMatchObject({ code: 4503 });
  });

  test('of one serial number leaves another certificate of the same name alone', async () => {
    rig = await startGateway();
    const agent = await rig.greeted();
    const opened = agent.request(openSession);
    await rig.port.until(({ requests }) => requests.length === 1);
    const asked = rig.port.requests[0];
    if (asked?.kind !== 'session_open') throw new Error(`request ${opened} is the first`);
    const { serial = '' } = asked.subject.credential.certificate ?? {};
    const renewed = await rig.greeted({ credentials: await issue(rig.world.puppet, { subject: 'CN=web1' }) });
    rig.gateway.deliver([access(undefined, [{ kind: 'certificate', realm: 'puppet', serial }])]);
    expect(await agent.closed).toMatchObject({ code: 4503 });
    const get = renewed.request({ kind: 'get', key: 'nodes/web1/a', stale: false });
    await rig.port.until(({ requests }) => requests.length === 2);
    rig.gateway.deliver([got(2, get)]);
    expect(await renewed.answer(get)).toMatchObject({ kind: 'got' });
  });
});

describe('narrower policies', () => {
  // Promise: cluster-wide-policies
  test('refuse requests in flight that are no longer allowed, and drop their answers', async () => {
    rig = await startGateway();
    const agent = await rig.greeted();
    const get = agent.request({ kind: 'get', key: 'nodes/web1/a', stale: false });
    const waits = agent.request({ kind: 'await', alternatives: [['shared/x']] });
    await rig.port.until(({ requests }) => requests.length === 2);
    rig.gateway.deliver([access(nothing), got(1, get)]);
    expect(await agent.failure(get)).toMatchObject({ code: 'PERMISSION_DENIED' });
    expect(await agent.failure(waits)).toMatchObject({ code: 'PERMISSION_DENIED' });
    expect(rig.port.notices).toContainEqual({ kind: 'cancel', connection: 1, request: waits });
    rig.gateway.deliver([got(1, get)]);
    const again = agent.request({ kind: 'get', key: 'nodes/web1/a', stale: false });
    expect(await agent.failure(again)).toMatchObject({ code: 'PERMISSION_DENIED' });
  });

  test('take effect with a heartbeat if nothing else happens on the connection', async () => {
    rig = await startGateway();
    const agent = await rig.greeted();
    const waits = agent.request({ kind: 'await', alternatives: [['shared/x']] });
    const follows = agent.request(subscribe('shared/open/**'));
    await rig.port.until(({ requests }) => requests.length === 2);
    rig.gateway.deliver([subscribed(1, follows)]);
    await agent.answer(follows);
    // The connection's heartbeat comes with the sixteenth tick, before the gradual review reaches it.
    rig.clock.advance(15_999);
    await written();
    rig.gateway.deliver([access(nothing)]);
    rig.clock.advance(1);
    expect(await agent.failure(waits)).toMatchObject({ code: 'PERMISSION_DENIED' });
    await agent.until((frames) =>
      frames.some(({ pushes }) => pushes.some(({ ended }) => ended !== undefined)),
    );
  });

  test('also refuse a request whose answer was not sent yet', async () => {
    rig = await startGateway();
    const agent = await rig.greeted();
    const get = agent.request({ kind: 'get', key: 'nodes/web1/a', stale: false });
    await rig.port.until(({ requests }) => requests.length === 1);
    await written();
    rig.gateway.deliver([got(1, get), access(nothing)]);
    expect(await agent.failure(get)).toMatchObject({ code: 'PERMISSION_DENIED' });
  });

  test('end subscriptions that are no longer allowed, and drop their later pushes', async () => {
    rig = await startGateway();
    const agent = await rig.greeted();
    const gone = agent.request(subscribe('shared/open/**'));
    const kept = agent.request(subscribe('nodes/web1/**'));
    await rig.port.until(({ requests }) => requests.length === 2);
    rig.gateway.deliver([subscribed(1, gone), subscribed(1, kept)]);
    await agent.answer(kept);
    await written();
    const late = push(1, gone, 'shared/open/x');
    rig.gateway.deliver([
      access([{ allow: ['subscribe'], on: 'nodes/${node}/**' }]),
      late,
      push(1, kept, 'nodes/web1/a'),
    ]);
    const pushes = () => agent.frames.flatMap((frame) => frame.pushes);
    await agent.until(() => pushes().length >= 2);
    expect(pushes()).toMatchObject([
      { subscription: gone, changes: [], ended: { code: 'PERMISSION_DENIED' } },
      { subscription: kept, changes: [change('nodes/web1/a')] },
    ]);
    expect(rig.port.notices).toContainEqual({ kind: 'cancel', connection: 1, request: gone });
    if (late.kind === 'push') expect(rig.port.delivered(1)).toBeGreaterThanOrEqual(late.bytes);
  });

  test('end a subscription only once if its first answer was not sent yet', async () => {
    rig = await startGateway();
    const agent = await rig.greeted();
    const id = agent.request(subscribe('shared/open/**'));
    await rig.port.until(({ requests }) => requests.length === 1);
    await written();
    rig.gateway.deliver([subscribed(1, id), push(1, id, 'shared/open/x'), access(nothing)]);
    expect(await agent.answer(id)).toMatchObject({ kind: 'subscribed' });
    await agent.until(() => agent.frames.some(({ pushes }) => pushes.length > 0));
    expect(agent.frames.flatMap(({ pushes }) => pushes)).toMatchObject([
      { subscription: id, changes: [], ended: { code: 'PERMISSION_DENIED' } },
    ]);
    const again = agent.request({ kind: 'get', key: 'nothing', stale: false });
    await rig.port.until(({ requests }) => requests.length === 2);
    rig.gateway.deliver([got(1, again)]);
    expect(await agent.answer(again)).toMatchObject({ kind: 'got' });
  });

  test('drop what waits for a slow reader, and cut its connection if the socket holds data', async () => {
    rig = await startGateway();
    const agent = await rig.greeted();
    const id = agent.request(subscribe('shared/open/**'));
    await rig.port.until(({ requests }) => requests.length === 1);
    rig.gateway.deliver([subscribed(1, id)]);
    await agent.answer(id);
    agent.ws.pause();
    const large = `shared/open/${Array.from({ length: 3 }, () => 'x'.repeat(120)).join('/')}`;
    const many = Array.from({ length: 40_000 }, () => large);
    rig.gateway.deliver([push(1, id, ...many), push(1, id, 'shared/open/to-come')]);
    rig.gateway.deliver([access(nothing)]);
    agent.ws.resume();
    const { code } = await agent.closed;
    expect(code).toBe(1006);
    const keys = agent.frames.flatMap((frame) =>
      frame.pushes.flatMap((one) => one.changes.map(({ key }) => key)),
    );
    expect(keys).not.toContain('shared/open/to-come');
  });

  test('reach idle connections, a few at a time', async () => {
    rig = await startGateway();
    const agent = await rig.greeted();
    const waits = agent.request({ kind: 'await', alternatives: [['shared/x']] });
    await rig.port.until(({ requests }) => requests.length === 1);
    rig.gateway.deliver([access(nothing)]);
    rig.clock.advance(10);
    expect(await agent.failure(waits)).toMatchObject({ code: 'PERMISSION_DENIED' });
  });
});

describe('the policies of the cluster', () => {
  test('replace the policy file from the first event on, and the log says so', async () => {
    rig = await startGateway();
    const agent = await rig.greeted();
    rig.gateway.deliver([access([{ allow: ['get'], on: 'elsewhere/**' }])]);
    expect(rig.log.lines.map(({ message }) => message)).toContain(
      "the cluster's policies are in effect, and the policy file is ignored",
    );
    const get = agent.request({ kind: 'get', key: 'elsewhere/a', stale: false });
    await rig.port.until(({ requests }) => requests.length === 1);
    rig.gateway.deliver([got(1, get)]);
    expect(await agent.answer(get)).toMatchObject({ kind: 'got' });
    const refused = agent.request({ kind: 'get', key: 'nodes/web1/a', stale: false });
    expect(await agent.failure(refused)).toMatchObject({ code: 'PERMISSION_DENIED' });
    const other = await rig.greeted({ credentials: await issue(rig.world.puppet, { subject: 'CN=web3' }) });
    const theirs = other.request({ kind: 'get', key: 'nodes/web3/a', stale: false });
    expect(await other.failure(theirs)).toMatchObject({ code: 'PERMISSION_DENIED' });
  });

  test('disturb nobody if they allow the same as before', async () => {
    rig = await startGateway();
    const agent = await rig.greeted();
    const get = agent.request({ kind: 'get', key: 'nodes/web1/a', stale: false });
    await rig.port.until(({ requests }) => requests.length === 1);
    rig.gateway.deliver([access(asBefore), got(1, get)]);
    expect(await agent.answer(get)).toMatchObject({ kind: 'got' });
  });

  // Promise: quotas
  test('set limits of one principal: requests a second, in flight, subscriptions, connections', async () => {
    rig = await startGateway();
    rig.gateway.deliver([
      access([
        ...asBefore,
        { limit: { requests_per_second: 3, requests_in_flight: 2, subscriptions: 1, connections: 2 } },
      ]),
    ]);
    const agent = await rig.greeted();
    expect(agent.frames[0]?.welcome?.limits).toMatchObject({ requestsInFlightMax: 2, subscriptionsMax: 1 });
    const first = agent.request(subscribe('nodes/web1/**'));
    await rig.port.until(({ requests }) => requests.length === 1);
    const second = agent.request(subscribe('nodes/web1/**'));
    expect(await agent.failure(second)).toMatchObject({ code: 'LIMIT_EXCEEDED' });
    agent.request({ kind: 'get', key: 'nodes/web1/a', stale: false });
    await rig.port.until(({ requests }) => requests.length === 2);
    const third = agent.request({ kind: 'get', key: 'nodes/web1/a', stale: false });
    expect(await agent.failure(third)).toMatchObject({ code: 'TOO_MANY_REQUESTS' });
    rig.gateway.deliver([subscribed(1, first)]);
    await agent.answer(first);
    const other = await rig.greeted();
    const limited = other.request({ kind: 'get', key: 'nodes/web1/a', stale: false });
    expect(await other.failure(limited)).toMatchObject({ code: 'RATE_LIMITED', retryAfterMs: 334 });
    rig.clock.advance(334);
    other.request({ kind: 'get', key: 'nodes/web1/a', stale: false });
    await rig.port.until(({ requests }) => requests.length === 3);
    const tooMany = await rig.agent();
    expect(await tooMany.closed).toMatchObject({ code: 4031 });
  });

  test('a write after a session that must be opened later may be repeated later, too', async () => {
    rig = await startGateway();
    rig.gateway.deliver([access([...asBefore, { limit: { requests_per_second: 1 } }])]);
    const agent = await rig.greeted();
    agent.request({ kind: 'get', key: 'nodes/web1/a', stale: false });
    const opening = agent.request(openSession);
    expect(await agent.failure(opening)).toMatchObject({ code: 'RATE_LIMITED' });
    rig.clock.advance(1_000);
    const operations = [{ kind: 'delete', key: 'nodes/web1/out/a', preconditions: {} }] as const;
    const behind = agent.request({ kind: 'write', sequence: 1, answeredBelow: 1, operations });
    expect(await agent.failure(behind)).toMatchObject({
      code: 'UNAVAILABLE',
      message: expect.stringContaining('open_session') as string,
    });
  });

  test('the server receives everything about a session that policies depend on', async () => {
    rig = await startGateway();
    const agent = await rig.greeted();
    agent.request(openSession);
    await rig.port.until(({ requests }) => requests.length === 1);
    expect(rig.port.requests[0]).toMatchObject({
      kind: 'session_open',
      session,
      subject: {
        principal: { realm: 'puppet', name: 'web1' },
        credential: { realm: 'puppet', name: 'web1', certificate: { serial: expect.any(String) } },
      },
    });
  });
});

test('every agent receives its own permissions, and none of other agents', async () => {
  rig = await startGateway();
  const agent = await rig.greeted();
  rig.gateway.deliver([
    access([
      { allow: ['get', 'await'], on: 'nodes/${node}/**' },
      { deny: ['get'], on: 'x' },
    ]),
  ]);
  const answer = await agent.answer(agent.request({ kind: 'rights' }));
  if (answer.kind !== 'access') throw new Error(`it was answered with ${answer.kind}`);
  expect(JSON.parse(Buffer.from(answer.access.document).toString())).toEqual({
    roles: ['agent'],
    realms: { puppet: {} },
    policies: {
      own: [
        { allow: ['get', 'await'], on: ['nodes/web1/**'] },
        { deny: ['get'], on: ['x'] },
      ],
    },
    bindings: [{ realm: 'puppet', principal: 'web1', policies: ['own'] }],
  });
  expect(answer.access.revocations).toEqual([]);
  expect(rig.port.requests).toEqual([]);
});

describe('an agent that changes access', () => {
  const admin = async () => {
    rig = await startGateway();
    rig.gateway.deliver([access([{ allow: ['acl.change', 'acl.get'] }])]);
    return rig.greeted();
  };
  const bytesOf = (document: unknown): Uint8Array => Buffer.from(JSON.stringify(document));

  test('needs verbs that no wildcard includes', async () => {
    rig = await startGateway();
    const agent = await rig.greeted({
      credentials: await issue(rig.world.puppet, { subject: 'CN=onlooker' }),
    });
    const bodies = [
      { kind: 'acl_get' } as const,
      { kind: 'acl_apply', document: bytesOf({}), force: false } as const,
      { kind: 'acl_revoke', revocation: web1 } as const,
      { kind: 'acl_restore', revocation: web1 } as const,
    ];
    for (const body of bodies)
      expect(await agent.failure(agent.request(body))).toMatchObject({ code: 'PERMISSION_DENIED' });
    expect(rig.port.requests).toEqual([]);
  });

  // Promise: cluster-wide-policies
  test('receives every problem of a document, and the document does not reach the cluster', async () => {
    const agent = await admin();
    const good = documentOf([{ allow: ['acl.change'] }]);
    const bad: readonly (readonly [unknown, RegExp])[] = [
      [{ ...good, bindings: [{ realm: 'nowhere', policies: ['agent'] }] }, /nowhere/],
      [{ ...good, surprises: [] }, /surprises/],
      [
        { ...good, bindings: [{ realm: 'puppet', principal: 'puppet:web1', policies: ['agent'] }] },
        /use only the name, 'web1'/,
      ],
      [
        { ...good, realms: { puppet: { tls: { issuer: 'ca.pem', identity: 'cn' } } } },
        /PEM|vars|certificate/,
      ],
    ];
    for (const [document, why] of bad) {
      const id = agent.request({ kind: 'acl_apply', document: bytesOf(document), force: true });
      const { code, message } = await agent.failure(id);
      expect(code).toBe('CONFIGURATION_INVALID');
      expect(message).toMatch(why);
    }
    expect(rig.port.requests).toEqual([]);
  });

  // Promise: cluster-wide-policies
  test('may not give a member of the document twice, because only one of them would count', async () => {
    const agent = await admin();
    const text = JSON.stringify(documentOf([{ allow: ['acl.change'] }]));
    const document = Buffer.from(text.replace('{', '{"bindings":[],'));
    const id = agent.request({ kind: 'acl_apply', document, force: true });
    expect(await agent.failure(id)).toMatchObject({
      code: 'CONFIGURATION_INVALID',
      message: expect.stringContaining('repeated member') as string,
    });
    expect(rig.port.requests).toEqual([]);
  });

  test.each<Revocation>([
    { kind: 'principal', realm: 'puppet', name: 'web1' },
    { kind: 'issued_before', realm: 'puppet', atMs: 9_000_000_000_000 },
    { kind: 'issued_before', realm: 'puppet', name: 'web1', atMs: 9_000_000_000_000 },
  ])('cannot revoke its own credential by %j', async (revocation) => {
    const agent = await admin();
    const id = agent.request({ kind: 'acl_revoke', revocation });
    expect(await agent.failure(id)).toMatchObject({ code: 'ACCESS_REFUSED' });
    agent.request({ kind: 'acl_restore', revocation });
    agent.request({ kind: 'acl_revoke', revocation: { kind: 'issued_before', realm: 'puppet', atMs: 1e12 } });
    await rig.port.until(({ requests }) => requests.length === 2);
    expect(rig.port.requests).toMatchObject([{ kind: 'acl_restore' }, { kind: 'acl_revoke' }]);
  });

  test('cannot revoke in an unknown realm, but can undo such a revocation', async () => {
    const agent = await admin();
    const revocation = { kind: 'principal', realm: 'agents', name: 'alice' } as const;
    expect(await agent.failure(agent.request({ kind: 'acl_revoke', revocation }))).toMatchObject({
      code: 'INVALID_ARGUMENT',
      message: 'nothing was revoked: there is no realm agents: use one of puppet',
    });
    agent.request({ kind: 'acl_restore', revocation });
    await rig.port.until(({ requests }) => requests.length === 1);
    expect(rig.port.requests).toMatchObject([{ kind: 'acl_restore' }]);
  });

  test('cannot lock itself out, except by force', async () => {
    const agent = await admin();
    const document = bytesOf(documentOf(asBefore));
    const id = agent.request({ kind: 'acl_apply', document, force: false });
    expect(await agent.failure(id)).toMatchObject({ code: 'ACCESS_REFUSED' });
    const otherCa = { puppet: { tls: { issuer: rig.world.lab.pem, identity: 'cn' }, vars: { node: 'cn' } } };
    const moved = bytesOf({ ...documentOf([{ allow: ['acl.change'] }]), realms: otherCa });
    const elsewhere = agent.request({ kind: 'acl_apply', document: moved, force: false });
    expect(await agent.failure(elsewhere)).toMatchObject({ code: 'ACCESS_REFUSED' });
    agent.request({ kind: 'acl_apply', document, force: true });
    await rig.port.until(({ requests }) => requests.length === 1);
    expect(rig.port.requests[0]).toMatchObject({ kind: 'acl_apply', by: { principal: { name: 'web1' } } });
    expect(rig.log.lines).toContainEqual(
      expect.objectContaining({ fields: expect.objectContaining({ audit: 'asked', request: 'acl_apply' }) }),
    );
  });
});

test.each([
  ['schedules/nightly', true],
  ['plans/release/runs/r1', true],
  ['plans/release/published', false],
  ['reruns/settings', false],
])('the author of %s includes the credential: %s', async (key, hasCredential) => {
  rig = await startGateway();
  rig.gateway.deliver([access([{ allow: ['*'], on: '**' }])]);
  const agent = await rig.greeted();
  agent.request(openSession);
  const operations = [resolveTo(key, Buffer.from('{}'), { contentType: 'application/json' })];
  agent.request({ kind: 'write', sequence: 1, answeredBelow: 1, operations });
  await rig.port.until(({ requests }) => requests.at(-1)?.kind === 'write');
  const write = rig.port.requests.at(-1);
  const { credential } = decodeAuthor((write?.kind === 'write' && write.author) || '');
  const certificate = { serial: expect.any(String) as string, issuedAtMs: expect.any(Number) as number };
  expect(credential).toEqual(hasCredential ? { certificate } : undefined);
});
