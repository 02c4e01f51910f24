import { readFileSync } from 'node:fs';
import { describe, expect, test } from 'vitest';
import { peerProtocolVersion, type PeerPresence } from '../../../src/store/peers/index.ts';
import type { PeerFrame } from '../../../src/store/peers/peer-codec.ts';
import { nameOf, one, Ports, startPair, startPeer, two } from './cluster.ts';
import { answersTo, hello, RawListener } from './raw.ts';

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

describe('a server of a release before 0.5', () => {
  const reason = expect.stringContaining('upgrade all servers to 0.5 first') as string;
  const report = { by: two, reason, removed: false, isTooOld: true };

  test('gets no hello, and counts as running', async () => {
    const ports = new Ports();
    const heard: PeerFrame[] = [];
    const listener = await RawListener.start(2, (frame) => heard.push(frame), firstRelease);
    ports.set(2, listener.port);
    const first = await startPeer(1, ports);
    await first.signal.until(() => first.warnings.length > 0);
    expect([first.warnings[0]?.reason, heard]).toEqual([reason, []]);
    expect(first.refusals[0]).toEqual(report);
  });

  test.each([7, 14])(
    'is refused with advice, and reported although it cannot be dialled: %d',
    async (version) => {
      const peer = await startPeer(1, new Ports());
      const answers = await answersTo(peer.transport.port, nameOf(2), hello({ version }));
      expect(answers).toEqual([{ kind: 'hello_refused', reason, removed: false }]);
      expect(peer.refusals).toEqual([report]);
    },
  );
});

describe('a server without a common protocol version', () => {
  test('gets no hello, and the log says why', async () => {
    const ports = new Ports();
    const heard: PeerFrame[] = [];
    const listener = await RawListener.start(2, (frame) => heard.push(frame), []);
    ports.set(2, listener.port);
    const first = await startPeer(1, ports);
    await first.signal.until(() => first.warnings.length > 0);
    expect(first.warnings[0]?.reason).toBe('the peer supports none of the protocol versions 15 to 15');
    expect(heard).toEqual([]);
  });

  test.each([16])('is refused, and receives the supported versions: %d', async (version) => {
    const peer = await startPeer(1, new Ports());
    expect(await answersTo(peer.transport.port, nameOf(2), hello({ version }))).toEqual([
      {
        kind: 'hello_refused',
        reason: `this server supports protocol versions 15 to 15, not ${version}`,
        removed: false,
      },
    ]);
  });
});
