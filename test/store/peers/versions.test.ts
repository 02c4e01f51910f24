import { readFileSync } from 'node:fs';
import { describe, expect, test } from 'vitest';
import { peerProtocolVersion, type PeerPresence } from '../../../src/store/peers/index.ts';
import { encodeFrame } from '../../../src/store/peers/peer-codec.ts';
import type { PeerFrame, PeerHello } from '../../../src/store/peers/peer-codec.ts';
import { batchOf, heartbeat, nameOf, one, Ports, startPair, startPeer, two } from './cluster.ts';
import { answersTo, hello, letIn, RawListener } from './raw.ts';

test('a series has one peer protocol, so a new protocol needs a new minor version', () => {
  const protocols: Record<string, number> = { '0.5.0': 15, '0.6.0': 15 };
  const { version } = JSON.parse(readFileSync('package.json', 'utf8')) as { version: string };
  expect(peerProtocolVersion).toBe(protocols[version]);
});

describe('two servers of this version', () => {
  test('use the newest version, and tell each other the position of their disk and its earlier runs', async () => {
    const presences: PeerPresence[] = [];
    const [first, second] = await startPair(
      { status: () => ({ term: 11, lastIndex: 0 }), lineage: [5, 6] },
      {
        acceptPeer: (_, presence) => {
          presences.push(presence);
          return undefined;
        },
      },
    );
    await first.signal.until(() => first.up.has(two));
    await second.signal.until(() => second.up.has(one));
    expect([first.versions, second.versions]).toEqual([[15], [15]]);
    expect(presences[0]).toMatchObject({ status: { term: 11, lastIndex: 0 }, lineage: [5, 6] });
  });

  test('can tell each other the longest possible list of runs', async () => {
    const ports = new Ports();
    const lineage = Array.from({ length: 4096 }, (_, at) => Number.MAX_SAFE_INTEGER - at);
    const told: unknown[] = [];
    const first = await startPeer(1, ports, { lineage });
    await startPeer(2, ports, { acceptPeer: (_, presence) => void told.push(presence.lineage) });
    await first.signal.until(() => first.up.has(two));
    expect(told[0]).toEqual(lineage);
  });
});

/** The protocol names that the first release offers in the TLS handshake. */
const firstRelease = [7, 6, 5, 4, 3, 2].map((version) => `futurestore-peer/${version}`);

describe('a server of the first release', () => {
  test('gets messages in its own version, without fields that it does not know', async () => {
    const ports = new Ports();
    const hellos: PeerHello[] = [];
    const batches: PeerFrame[] = [];
    const listener = await RawListener.start(
      2,
      (frame, socket) => {
        if (frame.kind === 'hello') hellos.push(frame.hello);
        if (frame.kind === 'batch') batches.push(frame);
        socket.write(encodeFrame({ kind: 'empty' }));
      },
      firstRelease,
    );
    ports.set(2, listener.port);
    const first = await startPeer(1, ports);
    await first.signal.until(() => first.up.has(two));
    expect([first.versions, hellos.map(({ version }) => version)]).toEqual([[7], [7]]);
    const batch = { ...batchOf(heartbeat(one, two, 1)), clusterTimeMs: 5 };
    const waitsQuestion = { id: 1, pattern: '**', after: '', limit: 1 };
    const waitsAnswer = { id: 1, awaits: [], next: undefined };
    const status = {
      name: 'server-1',
      role: 'leader',
      term: 1,
      commitIndex: 2,
      appliedIndex: 2,
      keys: 3,
      connections: 4,
      version: '0.1.0',
    };
    first.transport.send(two, {
      ...batch,
      raft: batch.raft.map((message) => ({ ...message, needsNoAnswer: true })),
      wallTimeMs: 9,
      waitsQuestion,
      waitsAnswer,
      policyQuestion: { id: 1, document: new Uint8Array(1) },
      policyAnswer: { id: 1, problem: undefined },
      status: {
        ...status,
        wallTimeMs: 9,
        warnings: ['a certificate ends'],
        backupAtMs: 9,
        storeBytesMax: 9,
        policyDigest: 'a',
        holdsSessions: true,
        graceClock: { term: 1, ranAtMs: 9, pauses: [] },
        health: { serves: true, hears: [2], reaches: [2], delayMs: 1 },
        listed: [1, 2],
      },
    });
    await first.signal.until(() => first.roundTrips.length > 0);
    expect(batches).toEqual([{ kind: 'batch', batch: { ...batch, forward: [], status } }]);
  });

  test('is accepted', async () => {
    const peer = await startPeer(1, new Ports());
    const socket = await letIn(peer.transport.port, nameOf(2), hello({ version: 7, incarnation: 6 }));
    socket.write(encodeFrame({ kind: 'batch', batch: batchOf(heartbeat(two, one, 3)) }));
    await peer.signal.until(() => peer.heard.length === 1);
    expect(peer.heard[0]).toMatchObject({ from: two, incarnation: 6 });
  });
});

describe('a server without a common protocol version', () => {
  test('gets no hello, and the log says why', async () => {
    const ports = new Ports();
    const heard: PeerFrame[] = [];
    const listener = await RawListener.start(2, (frame) => heard.push(frame), []);
    ports.set(2, listener.port);
    const first = await startPeer(1, ports);
    await first.signal.until(() => first.warnings.length > 0);
    expect(first.warnings[0]?.reason).toBe('the peer supports none of the protocol versions 7 to 15');
    expect(heard).toEqual([]);
  });

  test.each([6, 16])('is refused, and receives the supported versions: %d', async (version) => {
    const peer = await startPeer(1, new Ports());
    expect(await answersTo(peer.transport.port, nameOf(2), hello({ version }))).toEqual([
      {
        kind: 'hello_refused',
        reason: `this server supports protocol versions 7 to 15, not ${version}`,
        removed: false,
      },
    ]);
  });
});
