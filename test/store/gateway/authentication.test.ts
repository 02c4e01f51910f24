import { X509Certificate } from 'node:crypto';
import { once } from 'node:events';
import { connect as connectTls } from 'node:tls';
import type { ConnectionOptions, TLSSocket } from 'node:tls';
import { afterEach, beforeAll, describe, expect, test } from 'vitest';
import { WebSocket } from 'ws';
import { connect } from '../../../src/client/index.ts';
import type { GatewayLimits, GatewayOptions } from '../../../src/store/gateway/index.ts';
import { jsonCodec, protobufCodec } from '../../../src/protocol/index.ts';
import type { PolicyDocument } from '../../../src/protocol/scopes/index.ts';
import { issue, makeAuthority, makeRevocationList } from './certificates.ts';
import { hello, startGateway, theWorld } from './harness.ts';
import type { Rig } from './harness.ts';
import { token, tokenKey, tokenRealm } from './token-issuer.ts';
import type { TokenKey } from './token-issuer.ts';

const rigs: Rig[] = [];
let key: TokenKey;
let ci: PolicyDocument['realms'];

beforeAll(async () => {
  key = await tokenKey();
  ci = { ci: { ...tokenRealm([key.jwk]), vars: { node: 'cn' } } };
});

const start = async (
  realms: PolicyDocument['realms'] = ci,
  limits: Partial<GatewayLimits> = {},
  more: Partial<GatewayOptions> = {},
): Promise<Rig> => {
  const rig = await startGateway(limits, more, realms);
  rigs.push(rig);
  return rig;
};

afterEach(async () => {
  await Promise.all(rigs.splice(0).map((rig) => rig.close()));
});

/** For `ci:build-7`, by the clock of the gateway. */
const tokenFor = (rig: Rig, expiresIn = 600, claims: Readonly<Record<string, unknown>> = {}) =>
  token({ key: key.key, expiresIn, claims, nowMs: rig.clock.wallMs() });

describe('a token in hello', () => {
  test.each([protobufCodec, jsonCodec])(
    'makes its bearer a principal without a certificate, $subprotocol',
    async (codec) => {
      const rig = await start();
      const agent = await rig.greeted({ credentials: 'none', token: await tokenFor(rig), codec });
      expect(agent.frames[0]?.welcome?.principal).toBe('ci:build-7');
      const mine = agent.request({ kind: 'get', key: 'nodes/build-7/x', stale: false });
      const other = agent.request({ kind: 'get', key: 'nodes/web1/x', stale: false });
      expect((await agent.failure(other)).code).toBe('PERMISSION_DENIED');
      expect(rig.port.requests).toMatchObject([{ kind: 'get', request: mine }]);
    },
  );

  test('gives its bearer variables, which clients of level 6 receive', async () => {
    const rig = await start({ ci: { ...tokenRealm([key.jwk]), vars: { role: 'claim:role' } } });
    const told = [];
    for (const level of [5, 6]) {
      const offers = [`futurestore.v1.level.${level}`];
      const text = await tokenFor(rig, 600, { role: 'web' });
      const agent = await rig.greeted({ credentials: 'none', token: text, offers });
      told.push(agent.frames[0]?.welcome?.variables);
    }
    expect(told).toEqual([undefined, { role: 'web' }]);
  });

  test('holds up the requests that come with it, and keeps their order', async () => {
    const rig = await start();
    const agent = await rig.agent({ credentials: 'none' });
    const get = { kind: 'get', key: 'nodes/build-7/x', stale: false } as const;
    agent.send({ hello: { ...hello, token: await tokenFor(rig) }, requests: [{ id: 1, body: get }] });
    agent.send({ requests: [{ id: 2, body: get }] });
    await rig.port.until(({ requests }) => requests.length === 2);
    expect(rig.port.requests.map(({ request }) => request)).toEqual([1, 2]);
  });

  test('ends the connection if it is refused, and is never logged', async () => {
    const rig = await start();
    const text = await tokenFor(rig, 600, { aud: 'other' });
    const agent = await rig.agent({ credentials: 'none' });
    agent.send({ hello: { ...hello, token: text }, requests: [] });
    expect(await agent.closed).toMatchObject({
      code: 4501,
      reason: expect.stringContaining('no realm accepts'),
    });
    const expired = await rig.agent({ credentials: 'none' });
    expired.send({ hello: { ...hello, token: await tokenFor(rig, -100) }, requests: [] });
    expect((await expired.closed).code).toBe(4001);
    expect(JSON.stringify(rig.log.lines)).not.toContain(text);
    expect(rig.counts.all).toContain('turned away identity');
  });

  test('must be for the same principal as the certificate', async () => {
    const { puppet } = await theWorld();
    const both = {
      puppet: { tls: { issuer: puppet.pem, identity: 'cn' as const }, ...tokenRealm([key.jwk]) },
    };
    const rig = await start(both);
    const agreed = await rig.greeted({ token: await tokenFor(rig, 600, { sub: 'web1' }) });
    expect(agreed.frames[0]?.welcome?.principal).toBe('puppet:web1');
    const forged = await rig.agent();
    forged.send({ hello: { ...hello, token: await tokenFor(rig, 600, { sub: 'admin' }) }, requests: [] });
    expect(await forged.closed).toMatchObject({ code: 4501, reason: expect.stringContaining('puppet:web1') });
  });

  test('is required without a certificate; a certificate is required if no realm accepts tokens', async () => {
    const rig = await start();
    const nobody = await rig.agent({ credentials: 'none' });
    nobody.send({ hello, requests: [] });
    expect(await nobody.closed).toMatchObject({ code: 4501, reason: expect.stringContaining('no token') });
    const closed = await start({});
    await expect(closed.agent({ credentials: 'none' })).rejects.toThrow(/401/);
  });

  test('identifies its connection, which otherwise counts as unidentified', async () => {
    const rig = await start(ci, { unauthenticatedMax: 1 });
    const known = await rig.greeted({ credentials: 'none', token: await tokenFor(rig) });
    const unknown = await rig.agent({ credentials: 'none' });
    await rig.agent({ credentials: 'none' });
    expect((await unknown.closed).code).toBe(1006);
    const id = known.request({ kind: 'get', key: 'nodes/web1/x', stale: false });
    expect((await known.failure(id)).code).toBe('PERMISSION_DENIED');
  });
});

describe('a token that expires', () => {
  // Promise: authentication
  test('is announced in time and can be renewed; otherwise the connection ends with 4001', async () => {
    // The gateway's clock jumps, so it would miss the answers to its pings.
    const rig = await start(ci, { silenceMs: Infinity });
    const renewing = await rig.greeted({ credentials: 'none', token: await tokenFor(rig) });
    const idle = await rig.greeted({ credentials: 'none', token: await tokenFor(rig) });
    rig.clock.advance(470_000);
    expect(renewing.frames).toHaveLength(1);
    rig.clock.advance(60_000);
    await renewing.until((frames) => frames.some(({ authExpiring }) => authExpiring !== undefined));
    const told = renewing.frames.find(({ authExpiring }) => authExpiring !== undefined)?.authExpiring;
    expect(told?.remainingMs).toBeGreaterThan(60_000);
    expect(told?.remainingMs).toBeLessThanOrEqual(160_000);
    const id = renewing.request({ kind: 'authenticate', token: await tokenFor(rig, 600, { jti: 't2' }) });
    expect(await renewing.answer(id)).toMatchObject({ kind: 'authenticated' });
    rig.clock.advance(130_000);
    expect(await idle.closed).toMatchObject({ code: 4001, reason: expect.stringContaining('expired') });
    const other = renewing.request({ kind: 'get', key: 'nodes/web1/x', stale: false });
    expect((await renewing.failure(other)).code).toBe('PERMISSION_DENIED');
  });

  test('can only be renewed by a token for the same principal, and stays valid otherwise', async () => {
    const rig = await start();
    const agent = await rig.greeted({ credentials: 'none', token: await tokenFor(rig) });
    rig.clock.advance(1_000);
    const id = agent.request({ kind: 'authenticate', token: await tokenFor(rig, 600, { sub: 'admin' }) });
    expect(await agent.failure(id)).toMatchObject({
      code: 'UNAUTHENTICATED',
      message: expect.stringContaining('ci:admin'),
    });
    const get = agent.request({ kind: 'get', key: 'nodes/admin/x', stale: false });
    expect((await agent.failure(get)).message).toContain('ci:build-7 may not get');
  });

  test('can be renewed once a second at most, because verifying is slow', async () => {
    const rig = await start();
    const agent = await rig.greeted({ credentials: 'none', token: await tokenFor(rig) });
    const text = await tokenFor(rig);
    const first = agent.request({ kind: 'authenticate', token: text });
    const second = agent.request({ kind: 'authenticate', token: text });
    expect((await agent.failure(second)).code).toBe('TOO_MANY_REQUESTS');
    // The token in the hello was verified less than a second ago.
    expect((await agent.failure(first)).code).toBe('TOO_MANY_REQUESTS');
    rig.clock.advance(1_000);
    const third = agent.request({ kind: 'authenticate', token: text });
    expect(await agent.answer(third)).toMatchObject({ kind: 'authenticated' });
  });
});

describe('a client of the library', () => {
  test('connects with a token alone, and brings another before it expires', async () => {
    const rig = await start(ci, { silenceMs: Infinity });
    const made: string[] = [];
    const client = connect({
      endpoints: [`wss://127.0.0.1:${rig.tcpPort}`],
      ca: rig.world.serverAuthority.pem,
      token: async () => {
        const text = await tokenFor(rig);
        made.push(text);
        return text;
      },
    });
    await rig.log.until((lines) => lines.some(({ message }) => message === 'an agent connected'));
    rig.clock.advance(560_000);
    await rig.log.until((lines) => lines.some(({ message }) => message === 'a token was renewed'));
    rig.clock.advance(300_000);
    expect(client.state.kind).toBe('connected');
    expect(made).toHaveLength(2);
    for (const text of made) expect(JSON.stringify(rig.log.lines)).not.toContain(text);
    await client.close();
  });
});

describe('a running gateway', () => {
  const crl = '/puppet.crl';

  test('applies a new revocation list to connected agents within a second', async () => {
    const { puppet, web1 } = await theWorld();
    const revoked = [new X509Certificate(web1.cert).serialNumber];
    const file = { text: await makeRevocationList(puppet, { from: -0.9 }), version: '1' };
    const files = { version: () => file.version, read: () => file.text };
    const realms = { puppet: { tls: { issuer: puppet.pem, identity: 'cn' as const, crl } } };
    const rig = await start(realms, {}, { files });
    const stolen = await rig.greeted();
    const other = await rig.greeted({ credentials: await issue(puppet, { subject: 'CN=web2' }) });
    file.text = await makeRevocationList(puppet, { from: -0.5, revoked });
    file.version = '2';
    rig.clock.advance(5_000);
    await rig.log.until((lines) => lines.filter(({ fields }) => fields['file'] === crl).length === 2);
    rig.clock.advance(1_000);
    expect(await stolen.closed).toMatchObject({ code: 4503, reason: expect.stringContaining('revoked') });
    const again = await rig.agent();
    expect((await again.closed).code).toBe(4503);
    const id = other.request({ kind: 'get', key: 'nodes/web1/x', stale: false });
    expect((await other.failure(id)).code).toBe('PERMISSION_DENIED');
  });

  test('applies new authorities: it closes connections with old certificates and accepts new ones', async () => {
    const rig = await start({});
    const old = await rig.greeted();
    const next = await makeAuthority('CN=Puppet CA');
    await rig.gateway.replaceFileRealms({ puppet: { tls: { issuer: next.pem, identity: 'cn' } } });
    const renewed = await rig.greeted({ credentials: await issue(next, { subject: 'CN=web1' }) });
    expect(renewed.frames[0]?.welcome?.principal).toBe('puppet:web1');
    rig.clock.advance(1_000);
    expect(await old.closed).toMatchObject({
      code: 4501,
      reason: expect.stringContaining('no longer trusts the CA'),
    });
    await expect(
      rig.gateway.replaceFileRealms({ puppet: { tls: { issuer: 'x', identity: 'cn' } } }),
    ).rejects.toThrow(/no PEM certificate/);
    await rig.greeted({ credentials: await issue(next, { subject: 'CN=web3' }) });
  });

  test('shows its new certificate to new connections, and keeps the old one if the new one cannot be used', async () => {
    const rig = await start({});
    const { serverAuthority } = rig.world;
    const serialSeen = async (): Promise<string | undefined> => {
      const agent = await rig.agent();
      const socket = Reflect.get(agent.ws, '_socket') as TLSSocket;
      return socket.getPeerX509Certificate()?.serialNumber;
    };
    const next = await issue(serverAuthority, { subject: 'CN=server-2', server: true });
    rig.gateway.replaceCertificate(next);
    expect(await serialSeen()).toBe(new X509Certificate(next.cert).serialNumber);
    const unfit = await issue(serverAuthority, { subject: 'CN=server-2', server: true });
    expect(() => rig.gateway.replaceCertificate({ cert: unfit.cert, key: next.key })).toThrow(
      /cannot be used/,
    );
    expect(() => rig.gateway.replaceCertificate({ cert: 'x', key: 'y' })).toThrow(/cannot be used/);
    expect(await serialSeen()).toBe(new X509Certificate(next.cert).serialNumber);
  });
});

const resumed = async (rig: Rig, session: Buffer | undefined, withCertificate = true) => {
  const options: ConnectionOptions = {
    host: '127.0.0.1',
    port: rig.tcpPort,
    ca: rig.world.serverAuthority.pem,
    ...(withCertificate ? rig.world.web1 : {}),
    ...(session && { session }),
  };
  const ws = new WebSocket(`wss://127.0.0.1:${rig.tcpPort}`, [protobufCodec.subprotocol], options);
  let socket: TLSSocket | undefined;
  ws.on('upgrade', (response) => (socket = response.socket as TLSSocket));
  ws.on('error', () => undefined);
  const closed = new Promise<number>((resolve) => ws.once('close', resolve));
  await Promise.race([new Promise((resolve) => ws.once('open', resolve)), closed]);
  return { ws, closed, reused: socket?.isSessionReused() ?? false };
};

const ticketOf = async (rig: Rig, withCertificate = true): Promise<Buffer> => {
  const socket = connectTls({
    host: '127.0.0.1',
    port: rig.tcpPort,
    ca: rig.world.serverAuthority.pem,
    ...(withCertificate ? rig.world.web1 : {}),
  });
  const [ticket] = (await once(socket, 'session')) as [Buffer];
  socket.destroy();
  return ticket;
};

describe('a resumed TLS session', () => {
  test('can be resumed on another server with the same ticket keys, and its certificate is judged again', async () => {
    const keys = new Uint8Array(48).fill(7);
    const [first, second] = [await start({}), await start({})];
    const ticket = await ticketOf(first);
    expect((await resumed(second, ticket)).reused).toBe(false);
    for (const rig of [first, second]) rig.gateway.deliver([{ kind: 'ticket_keys', keys }]);
    const shared = await ticketOf(first);
    const taken = await resumed(second, shared);
    expect(taken.reused).toBe(true);
    taken.ws.send(protobufCodec.encodeClientFrame({ hello, requests: [] }));
    const [data] = (await once(taken.ws, 'message')) as [Buffer];
    expect(protobufCodec.decodeServerFrame(data).welcome?.principal).toBe('puppet:web1');
    taken.ws.terminate();
    await second.gateway.replaceFileRealms({});
    expect(await (await resumed(second, shared)).closed).toBe(1006);
  });

  test('can be resumed after the server got a new certificate', async () => {
    const rig = await start({});
    rig.gateway.deliver([{ kind: 'ticket_keys', keys: new Uint8Array(48).fill(7) }]);
    const ticket = await ticketOf(rig);
    rig.gateway.replaceCertificate(
      await issue(rig.world.serverAuthority, { subject: 'CN=server-2', server: true }),
    );
    const taken = await resumed(rig, ticket);
    expect(taken.reused).toBe(true);
    taken.ws.terminate();
  });

  test('of another cluster cannot be resumed, even with the same keys', async () => {
    const keys = new Uint8Array(48).fill(7);
    const [first, second] = [await start({}), await start({})];
    for (const rig of [first, second]) rig.gateway.deliver([{ kind: 'ticket_keys', keys }]);
    Reflect.set(second.port.identity, 'clusterId', 'another');
    second.gateway.replaceCertificate(second.world.server);
    const taken = await resumed(second, await ticketOf(first));
    expect(taken.reused).toBe(false);
    taken.ws.terminate();
  });

  test('without a certificate identifies nobody', async () => {
    const rig = await start({});
    const ticket = await ticketOf(rig, false);
    expect(await (await resumed(rig, ticket)).closed).toBe(1006);
  });

  test('is refused if its certificate has expired in the meantime', async () => {
    const rig = await start({});
    const ticket = await ticketOf(rig);
    rig.clock.wallAheadMs =
      Date.parse(new X509Certificate(rig.world.web1.cert).validTo) + 3_600_000 - Date.now();
    const taken = await resumed(rig, ticket);
    expect([taken.reused, await taken.closed]).toEqual([true, 4501]);
  });

  test('is refused if its certificate was revoked in the meantime', async () => {
    const { puppet, web1 } = await theWorld();
    const revoked = [new X509Certificate(web1.cert).serialNumber];
    const file = { text: await makeRevocationList(puppet, { from: -0.9 }), version: '1' };
    const files = { version: () => file.version, read: () => file.text };
    const realms = {
      puppet: { tls: { issuer: puppet.pem, identity: 'cn' as const, crl: '/puppet.crl' } },
    };
    const rig = await start(realms, {}, { files });
    const ticket = await ticketOf(rig);
    file.text = await makeRevocationList(puppet, { from: -0.5, revoked });
    file.version = '2';
    await rig.gateway.lookForLists();
    const taken = await resumed(rig, ticket);
    expect(taken.reused).toBe(true);
    expect(await taken.closed).toBe(4503);
  });
});
