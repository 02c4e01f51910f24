import { once } from 'node:events';
import { connect as connectTcp, createServer as createTcpServer } from 'node:net';
import type { AddressInfo, Socket } from 'node:net';
import { Duplex } from 'node:stream';
import { setImmediate } from 'node:timers/promises';
import { connect as connectTls } from 'node:tls';
import { describe, expect, onTestFinished, test, vi } from 'vitest';
import { asLogIndex, asMemberId, asTerm } from '../../../src/store/raft/index.ts';
import type { PeerRefusal } from '../../../src/store/peers/index.ts';
import { applicationProtocols } from '../../../src/store/peers/versions.ts';
import { encodeFrame } from '../../../src/store/peers/peer-codec.ts';
import { issue, makeCa } from '../../support/certificates.ts';
import {
  batchOf,
  certificateOf,
  heartbeat,
  membersAt,
  nameOf,
  one,
  optionsFor,
  peersCa,
  Ports,
  startPair,
  startPeer,
  TestPeer,
  three,
  two,
} from './cluster.ts';
import { closed, framesUntilClosed, hello, RawListener, rawClient } from './raw.ts';

describe('messages', () => {
  test('a large batch that arrives in time is no transfer', async () => {
    const [first, second] = await startPair({}, { times: { progressEvery: 60_000 } });
    await first.signal.until(() => first.up.has(two));
    first.transport.send(two, { raft: [], forward: [Buffer.alloc(2 ** 20)], forwardTerm: 1 });
    await second.signal.until(() => second.heard.length > 0);
    expect([...second.transfers]).toEqual([]);
  });

  test('both ends hear of the progress of a batch that takes longer, but not of pings', async () => {
    const times = { pingEvery: 60_000, silenceMax: 120_000, progressEvery: 1 };
    const [first, second] = await startPair({ times }, { times });
    await first.signal.until(() => first.up.has(two));
    first.transport.send(two, batchOf(heartbeat(one, two, 1)));
    await first.signal.until(() => first.roundTrips.length > 0);
    expect([...first.transfers, ...second.transfers]).toEqual([]);
    first.transport.send(two, { raft: [], forward: [Buffer.alloc(2 ** 23)], forwardTerm: 1 });
    await first.signal.until(() => first.transfers.has('out 2'));
    expect([...second.transfers]).toEqual(['in 1']);
  });

  test('batches arrive in order, in both directions', async () => {
    const [first, second] = await startPair({ incarnation: 7 });
    await first.signal.until(() => first.up.has(two));
    await second.signal.until(() => second.up.has(one));
    for (let round = 1; round <= 50; round += 1) {
      expect(first.transport.send(two, batchOf(heartbeat(one, two, round)))).toBe(true);
    }
    expect(
      second.transport.send(one, {
        raft: [],
        forward: [Buffer.from('command')],
        forwardTerm: 3,
        clusterTimeMs: 99,
        transferTo: two,
      }),
    ).toBe(true);
    await second.signal.until(() => second.heard.length === 50);
    await first.signal.until(() => first.heard.length === 1);
    const rounds = second.heard.flatMap(({ batch }) =>
      batch.raft.map((message) => (message.kind === 'heartbeat_request' ? message.readRound : 0)),
    );
    expect(rounds).toEqual(Array.from({ length: 50 }, (_, at) => at + 1));
    expect(second.heard.every(({ from, incarnation }) => from === one && incarnation === 7)).toBe(true);
    const [heard] = first.heard;
    expect(heard?.batch).toMatchObject({ forwardTerm: 3, clusterTimeMs: 99, transferTo: two, raft: [] });
    expect(Buffer.from(heard?.batch.forward[0] ?? []).toString()).toBe('command');
  });

  test('a ping goes with the first batch, so that it does not wake the peer by itself', async () => {
    const [first] = await startPair({ times: { pingEvery: 60_000, silenceMax: 600_000 } });
    await first.signal.until(() => first.up.has(two));
    expect(first.roundTrips).toEqual([]);
    first.transport.send(two, batchOf(heartbeat(one, two, 1)));
    await first.signal.until(() => first.roundTrips.length === 1);
  });

  test('raft messages are written to the socket at once, together with earlier batches', async () => {
    const [first, second] = await startPair();
    await first.signal.until(() => first.up.has(two));
    const write = vi.spyOn(Duplex.prototype, 'write');
    onTestFinished(() => write.mockRestore());
    const isHeldBack = (): boolean => (write.mock.contexts.at(-1) as Duplex).writableCorked > 0;
    first.transport.send(two, { raft: [], forward: [Buffer.from('command')], forwardTerm: 3 });
    expect(isHeldBack()).toBe(true);
    first.transport.send(two, batchOf(heartbeat(one, two, 1)));
    expect(isHeldBack()).toBe(false);
    first.transport.send(two, batchOf(heartbeat(one, two, 2)));
    expect(isHeldBack()).toBe(false);
    // A batch without raft messages is written at the end of the turn, even if other batches were written before.
    first.transport.send(two, { raft: [], forward: [Buffer.from('another')], forwardTerm: 3 });
    expect(isHeldBack()).toBe(true);
    await second.signal.until(() => second.heard.length === 4);
    expect(second.heard.map(({ batch }) => batch.forward.length)).toEqual([1, 0, 0, 1]);
  });

  test('an entry of 12 MiB arrives', async () => {
    const [first, second] = await startPair();
    await first.signal.until(() => first.up.has(two));
    const payload = Buffer.alloc(12 * 1024 * 1024, 7);
    first.transport.send(
      two,
      batchOf({
        from: one,
        to: two,
        term: asTerm(1),
        kind: 'append_request',
        previousIndex: asLogIndex(0),
        previousTerm: asTerm(0),
        commit: asLogIndex(0),
        entries: [{ term: asTerm(1), index: asLogIndex(1), kind: 'commands', payload }],
      }),
    );
    await second.signal.until(() => second.heard.length === 1);
    const message = second.heard[0]?.batch.raft[0];
    expect(
      message?.kind === 'append_request' && payload.equals(message.entries[0]?.payload ?? Buffer.alloc(0)),
    ).toBe(true);
  });

  test('round trips are measured', async () => {
    const [first] = await startPair();
    await first.signal.until(() => first.roundTrips.length >= 2);
    expect(first.roundTrips.every((ms) => ms >= 0 && ms < 5_000)).toBe(true);
  });

  test('sending returns false if there is no link, and the batch is dropped', async () => {
    const ports = new Ports();
    const alone = await startPeer(1, ports);
    expect(alone.transport.send(two, batchOf(heartbeat(one, two, 1)))).toBe(false);
    expect(alone.transport.send(asMemberId(9), batchOf())).toBe(false);
  });

  test('sending to a peer that does not read returns false before memory runs out', async () => {
    const ports = new Ports();
    const peer = await startPeer(1, ports);
    const { createServer } = await import('node:tls');
    const deaf = createServer(
      {
        ca: (await peersCa()).cert,
        ...(await certificateOf(nameOf(2))),
        requestCert: true,
        ALPNProtocols: [...applicationProtocols],
      },
      (socket) => {
        socket.on('error', () => undefined);
        socket.once('data', () => {
          socket.write(encodeFrame({ kind: 'empty' }));
          socket.pause();
        });
        onTestFinished(() => void socket.destroy());
      },
    );
    onTestFinished(() => void deaf.close());
    await new Promise<void>((resolve) => void deaf.listen(0, '127.0.0.1', resolve));
    const address = deaf.address();
    ports.set(2, typeof address === 'object' && address !== null ? address.port : 0);
    await peer.signal.until(() => peer.up.has(two));
    const forward = [Buffer.alloc(1024 * 1024)];
    let sent = 0;
    while (sent < 1000 && peer.transport.send(two, { raft: [], forward, forwardTerm: 1 })) sent += 1;
    expect(sent).toBeGreaterThan(32);
    expect(sent).toBeLessThan(100);
  });

  test('a reset discards the batches that the kernel still holds, and the link is opened again', async () => {
    const ports = new Ports();
    const times = { pingEvery: 60_000, silenceMax: 120_000, progressEvery: 60_000 };
    const second = await startPeer(2, ports, { times });
    const fromFirst: Socket[] = [];
    const proxy = createTcpServer((socket) => {
      const toSecond = connectTcp(second.transport.port, '127.0.0.1');
      fromFirst.push(socket);
      socket.on('error', () => toSecond.end()).on('data', (chunk) => toSecond.write(chunk));
      // An answer to a closed socket would reset it too.
      toSecond.on('error', () => undefined).on('data', (chunk) => socket.isPaused() || socket.write(chunk));
      onTestFinished(() => void toSecond.destroy());
    });
    onTestFinished(() => void proxy.close());
    await once(proxy.listen(0, '127.0.0.1'), 'listening');
    ports.set(2, (proxy.address() as AddressInfo).port);
    const first = await startPeer(1, ports, { times });
    await first.signal.until(() => first.up.has(two));

    const [narrow] = fromFirst as [Socket];
    narrow.pause();
    const sentBytes = 2 ** 20;
    first.transport.send(two, { ...batchOf(heartbeat(one, two, 1)), forward: [Buffer.alloc(sentBytes)] });
    await setImmediate();
    first.transport.resetLinks();
    await first.signal.until(() => first.connects === 2);
    await closed(narrow.resume());
    expect(narrow.bytesRead).toBeLessThan(sentBytes / 2);

    first.transport.send(two, batchOf(heartbeat(one, two, 2)));
    await second.signal.until(() => second.heard.length > 0);
    expect(second.heard.map(({ batch }) => batch.raft)).toEqual([[heartbeat(one, two, 2)]]);
  });

  test('a link is opened again after the peer restarts', async () => {
    const ports = new Ports();
    const first = await startPeer(1, ports);
    let second = await startPeer(2, ports);
    for (let incarnation = 2; incarnation <= 3; incarnation += 1) {
      await first.signal.until(() => first.up.has(two));
      await second.transport.close();
      await first.signal.until(() => !first.up.has(two));
      expect(first.transport.send(two, batchOf(heartbeat(one, two, 1)))).toBe(false);
      second = await startPeer(2, ports, { incarnation });
      await first.signal.until(() => first.up.has(two));
      await second.signal.until(() => second.up.has(one));
      first.heard.length = 0;
      second.transport.send(one, batchOf(heartbeat(two, one, 5)));
      await first.signal.until(() => first.heard.length === 1);
      expect(first.heard[0]?.incarnation).toBe(incarnation);
    }
    expect([first.connects, first.disconnects]).toEqual([3, 2]);
  });
});

describe('access to the peer port', () => {
  // Promise: authentication
  test("pitfall 55: an agent's certificate is refused, even with the name of a member", async () => {
    const ports = new Ports();
    const peer = await startPeer(1, ports);
    const agentsCa = await makeCa('agents');
    const agent = await issue(agentsCa, { cn: nameOf(2), client: true });
    const socket = await rawClient(peer.transport.port, '', agent);
    socket.on('secureConnect', () => socket.write(encodeFrame(hello())));
    expect(await framesUntilClosed(socket)).toEqual([]);
    await peer.signal.until(() =>
      peer.warnings.some(
        ({ message }) => message === 'refused a connection to the peer port: the client is not a peer',
      ),
    );
    expect(peer.heard).toEqual([]);
  });

  test('a connection without a certificate is refused', async () => {
    const peer = await startPeer(1, new Ports());
    const socket = connectTls({
      host: '127.0.0.1',
      port: peer.transport.port,
      ca: (await peersCa()).cert,
      checkServerIdentity: () => undefined,
    });
    socket.on('error', () => undefined);
    socket.on('secureConnect', () => socket.write(encodeFrame(hello())));
    expect(await framesUntilClosed(socket)).toEqual([]);
  });

  test('a certificate from the right CA is refused if its name is not that of a member', async () => {
    const peer = await startPeer(1, new Ports());
    const socket = await rawClient(peer.transport.port, 'server9.test');
    socket.on('secureConnect', () => socket.write(encodeFrame(hello())));
    expect(await framesUntilClosed(socket)).toEqual([]);
  });

  test('a certificate that is not valid yet points to the clocks, on both sides of the link', async () => {
    const ports = new Ports();
    const early = await issue(await peersCa(), { cn: nameOf(2), fromDays: 1 });
    const first = await startPeer(1, ports);
    await startPeer(2, ports, early);
    const reasons = (): string[] => first.warnings.map(({ reason }) => reason);
    const both = [
      'CERT_NOT_YET_VALID: check the clocks of both servers',
      'certificate is not yet valid: check the clocks of both servers',
    ];
    await first.signal.until(() => both.every((reason) => reasons().includes(reason)));
    expect(reasons()).toEqual(expect.arrayContaining(both));
  });

  test.each([
    [
      'the id of another member',
      { from: three },
      /certificate belongs to "server2.test", which is member 2, not 3/,
    ],
    ['the name of another cluster', { clusterId: 'other' }, /this is cluster "test", not "other"/],
    ['another receiver', { to: three }, /this is member 1 \("server1.test"\), not 3/],
  ] as const)('a hello with %s is refused with the reason', async (_, changes, reason) => {
    const peer = await startPeer(1, new Ports());
    const socket = await rawClient(peer.transport.port, nameOf(2));
    socket.on('secureConnect', () => socket.write(encodeFrame(hello(changes))));
    const [frame, ...rest] = await framesUntilClosed(socket);
    expect(frame?.kind === 'hello_refused' && frame.reason).toMatch(reason);
    expect(frame?.kind === 'hello_refused' && frame.removed).toBe(false);
    expect(rest).toEqual([]);
  });

  test('pitfall 31: a peer that acceptPeer refuses receives the reason, and is accepted when the problem is solved', async () => {
    let problem: PeerRefusal | undefined = { reason: 'its disk was wiped', removed: false };
    const asked: unknown[] = [];
    const ports = new Ports();
    await startPeer(1, ports, {
      acceptPeer: (member, { incarnation, diskId, status }) => {
        asked.push([member, incarnation, [...diskId], status]);
        return problem;
      },
    });
    let lastIndex = 7;
    const status = (): { term: number; lastIndex: number } => ({ term: 5, lastIndex: (lastIndex += 1) });
    const second = await startPeer(2, ports, { incarnation: 4, status });
    await second.signal.until(() => second.refusals.length >= 2);
    expect(second.refusals[0]).toEqual({ by: one, reason: 'its disk was wiped', removed: false });
    const diskId = Array.from({ length: 16 }, () => 2);
    expect(asked.slice(0, 2)).toEqual([
      [two, 4, diskId, { term: 5, lastIndex: 8 }],
      [two, 4, diskId, { term: 5, lastIndex: 9 }],
    ]);
    expect(second.up.has(one)).toBe(false);
    problem = undefined;
    await second.signal.until(() => second.up.has(one));
  });

  test("a server gets no messages if it listens at another member's address", async () => {
    const ports = new Ports();
    const impostor = await startPeer(2, ports, { ...(await certificateOf(nameOf(3))) });
    const first = await startPeer(1, ports);
    await first.signal.until(() =>
      first.warnings.some(({ reason }) =>
        /certificate of "server3.test" instead of "server2.test"/.test(reason),
      ),
    );
    expect(impostor.heard).toEqual([]);
    expect(first.connects).toBe(0);
  });

  test('pitfall 35: a message in the name of another member closes the link', async () => {
    const [first, second] = await startPair();
    await second.signal.until(() => second.up.has(one));
    second.transport.send(one, batchOf(heartbeat(three, one, 1)));
    await first.signal.until(() =>
      first.warnings.some(({ reason }) => reason.includes('sent a message from 3 to 1')),
    );
    expect(first.heard).toEqual([]);
  });

  test.each([
    ['garbage', Buffer.from('GET / HTTP/1.1\r\n\r\n'), /exceeds the limit/],
    ['a length beyond the limit', Buffer.from([0x7f, 0xff, 0xff, 0xff]), /exceeds the limit/],
    ['an invalid frame', Buffer.from([0, 0, 0, 2, 0xff, 0xff]), /not valid/],
    [
      'a message before the hello',
      encodeFrame({ kind: 'batch', batch: batchOf(heartbeat(two, one, 1)) }),
      /before the hello/,
    ],
  ])('%s instead of a hello closes the link', async (_, bytes, reason) => {
    const peer = await startPeer(1, new Ports());
    const socket = await rawClient(peer.transport.port, nameOf(2));
    socket.on('secureConnect', () => socket.write(bytes));
    expect(await framesUntilClosed(socket)).toEqual([]);
    expect(peer.warnings.at(-1)?.reason).toMatch(reason);
  });

  test('a frame beyond the limit after the hello closes the link', async () => {
    const peer = await startPeer(1, new Ports());
    const socket = await rawClient(peer.transport.port, nameOf(2));
    socket.on('secureConnect', () =>
      socket.write(Buffer.concat([encodeFrame(hello()), Buffer.from([0x01, 0x00, 0x00, 0x01])])),
    );
    expect(await framesUntilClosed(socket)).toEqual([{ kind: 'empty' }]);
    expect(peer.warnings.at(-1)?.reason).toMatch(/16777217 bytes exceeds the limit/);
  });

  test('pitfall 52: a connection is closed if its hello or its TLS handshake does not come in time', async () => {
    const peer = await startPeer(1, new Ports(), { times: { helloMax: 100 } });
    // The same time limit applies to the handshake. A busy machine may not finish the handshake in time, so try again then.
    do {
      const silent = await rawClient(peer.transport.port, nameOf(2));
      expect(await framesUntilClosed(silent)).toEqual([]);
    } while (peer.warnings.at(-1)?.reason === 'TLS handshake timeout');
    expect(peer.warnings.at(-1)?.reason).toBe('the peer sent no hello in time');
    const plain = connectTcp({ host: '127.0.0.1', port: peer.transport.port });
    plain.on('error', () => undefined);
    plain.resume();
    await closed(plain);
  });

  test('pitfall 52: connections before the handshake are limited, and members can still connect', async () => {
    const ports = new Ports();
    const peer = await startPeer(1, ports, { times: { helloMax: 60_000 } });
    const sockets = Array.from({ length: 80 }, () =>
      connectTcp({ host: '127.0.0.1', port: peer.transport.port }),
    );
    let closedOnes = 0;
    await new Promise<void>((resolve) => {
      for (const socket of sockets) {
        socket.on('error', () => undefined);
        socket.on('close', () => {
          closedOnes += 1;
          if (closedOnes === 16) resolve();
        });
        socket.resume();
      }
    });
    const second = await startPeer(2, ports);
    await second.signal.until(() => second.up.has(one));
    expect(closedOnes).toBeLessThan(sockets.length);
    for (const socket of sockets) socket.destroy();
  });

  test('a server connects to a peer as soon as the peer connects to it, whatever its retry delay', async () => {
    const ports = new Ports();
    const times = { reconnectMin: 60_000, reconnectMax: 60_000 };
    const first = await startPeer(1, ports, { times });
    await first.signal.until(() => first.warnings.length > 0);
    await startPeer(2, ports);
    await first.signal.until(() => first.up.has(two));
  });

  test('the link to a silent peer is closed', async () => {
    const peer = await startPeer(1, new Ports(), { times: { silenceMax: 40 } });
    const socket = await rawClient(peer.transport.port, nameOf(2));
    socket.on('secureConnect', () => socket.write(encodeFrame(hello())));
    expect(await framesUntilClosed(socket)).toEqual([{ kind: 'empty' }]);
    expect(peer.warnings.at(-1)?.reason).toMatch(/nothing received for/);
  });

  test('the link to a peer that answers no ping is closed, whether it is used or not', async () => {
    for (const isUsed of [false, true]) {
      const ports = new Ports();
      let pings = 0;
      const listener = await RawListener.start(2, (frame, socket) => {
        if (frame.kind === 'hello') socket.write(encodeFrame({ kind: 'empty' }));
        if (frame.kind === 'empty') pings += 1;
      });
      ports.set(2, listener.port);
      const first = await startPeer(1, ports, { times: { silenceMax: 100 } });
      await first.signal.until(() => first.up.has(two));
      if (isUsed) first.transport.send(two, batchOf(heartbeat(one, two, 1)));
      await first.signal.until(() => first.disconnects > 0);
      expect(first.warnings[0]?.reason).toBe('no answer to pings in 5 rounds');
      expect(pings).toBeGreaterThan(0);
    }
  });

  test('a port that is in use is a configuration error', async () => {
    const ports = new Ports();
    const first = await startPeer(1, ports);
    const options = await optionsFor(2, ports, { listen: { host: '127.0.0.1', port: first.transport.port } });
    const second = new TestPeer(options);
    await expect(second.transport.start(second)).rejects.toMatchObject({ code: 'CONFIGURATION_INVALID' });
  });
});

describe('replaced certificates', () => {
  test('apply to new links in both directions, and do not close existing ones', async () => {
    const ports = new Ports();
    const [first, second] = [await startPeer(1, ports), await startPeer(2, ports)];
    await first.signal.until(() => first.up.has(two));
    await second.signal.until(() => second.up.has(one));
    const next = await makeCa('peers of tomorrow');
    const of = async (id: number) => ({ ca: next.cert, ...(await issue(next, { cn: nameOf(id) })) });
    first.transport.replaceCertificates(await of(1));
    expect(first.transport.send(two, batchOf(heartbeat(one, two, 1)))).toBe(true);
    await second.signal.until(() => second.heard.length === 1);
    second.transport.replaceCertificates(await of(2));
    for (const peer of [first, second]) peer.transport.setMembers([]);
    await first.signal.until(() => !first.up.has(two));
    await second.signal.until(() => !second.up.has(one));
    for (const peer of [first, second]) peer.transport.setMembers(membersAt(ports, 1, 2));
    await first.signal.until(() => first.connects === 2);
    await second.signal.until(() => second.connects === 2);
    const old = await startPeer(3, ports);
    await old.signal.until(() => old.warnings.length > 0);
    expect(old.up.size).toBe(0);
  });

  test('are refused if TLS cannot use them, and the old ones stay in use', async () => {
    const ports = new Ports();
    const first = await startPeer(1, ports);
    const { key } = await certificateOf('somebody');
    const { cert } = await certificateOf(nameOf(1));
    const ca = (await peersCa()).cert;
    expect(() => first.transport.replaceCertificates({ ca, cert, key })).toThrow(/cannot be used/);
    expect(() => first.transport.replaceCertificates({ ca, cert: 'x', key })).toThrow(/cannot be used/);
    await startPeer(2, ports);
    await first.signal.until(() => first.up.has(two));
  });
});
