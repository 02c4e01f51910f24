import { expect, test } from 'vitest';
import type { AcceptPeer, PeerEvents, PeerTransport } from '../../src/store/peers/index.ts';
import { asMemberId, asTerm, type Message } from '../../src/store/raft/index.ts';
import { Life, VirtualTime } from './clock.ts';
import { PeerNetwork } from './peer-network.ts';
import { Random } from './random.ts';
import { Counts } from './statistics.ts';
import { Trace } from './trace.ts';

const networkOf = (time: VirtualTime, reordering = 0): PeerNetwork =>
  new PeerNetwork({
    time,
    random: new Random(1, 'peer network'),
    trace: new Trace(() => time.nowMs),
    counts: new Counts(),
    conditions: {
      latencyMs: 1,
      jitterMs: 0,
      loss: 0,
      duplication: 0,
      reordering,
      reorderMs: 1000,
    },
    encodes: false,
    onSent: () => undefined,
    loses: () => false,
    onReceived: () => undefined,
    onRefused: () => undefined,
  });

const memberOf = (id: number) => ({
  id: asMemberId(id),
  name: `server-${id}`,
  address: PeerNetwork.addressOf(id),
});

interface Started {
  readonly life: Life;
  readonly transport: PeerTransport;
  /** Whom it has reached so far. */
  readonly reached: number[];
  /** From which runs it has heard. */
  readonly heardOf: number[];
  /** Who has ended, as reported. */
  readonly gone: number[];
}

const letsIn: AcceptPeer = () => undefined;

/** A server of the two. */
const start = (network: PeerNetwork, id: number, accept = letsIn): Started => {
  const life = new Life(`server ${id}`);
  const reached: number[] = [];
  const heardOf: number[] = [];
  const gone: number[] = [];
  const events: PeerEvents = {
    received: (_from, incarnation) => heardOf.push(incarnation),
    connected: (peer) => reached.push(peer),
    refused: () => undefined,
    disconnected: () => undefined,
    ended: (peer) => gone.push(peer),
    snapshotPart: () => Promise.resolve(),
    streamPacket: () => undefined,
    transferring: () => undefined,
    streamsLost: () => undefined,
  };
  const transport = network.transport({
    ...memberOf(id),
    life,
    accept,
    presence: {
      incarnation: 1,
      diskId: new Uint8Array(16),
      status: { term: 0, lastIndex: 0 },
      lineage: [],
      introduction: { name: memberOf(id).name, address: memberOf(id).address },
    },
  });
  transport.setMembers([memberOf(1), memberOf(2)]);
  void transport.start(events);
  return { life, transport, reached, heardOf, gone };
};

test('a server that was dialed while it was paused, and then ended, is dialed again', () => {
  // Whenever it is: the handshake is under way in some of these milliseconds.
  for (let stopAtMs = 1; stopAtMs <= 8; stopAtMs += 1) {
    const time = new VirtualTime();
    const network = networkOf(time);
    const { reached } = start(network, 1);
    const ended = start(network, 2);
    time.at(stopAtMs, time.world, 'input', () => time.stop(ended.life));
    // Longer than a dialer waits.
    time.at(3000, time.world, 'input', () => {
      ended.life.alive = false;
      network.gone(2, false);
      start(network, 2);
    });
    while (time.runNext(3000));
    reached.length = 0;
    while (time.runNext(6000));
    expect(reached, `it stood still at ${stopAtMs} ms`).toEqual([2]);
  }
});

test('a port refuses connections if the process has ended, but not if the machine is down; peers are notified once', () => {
  for (const silently of [false, true]) {
    const time = new VirtualTime();
    const network = networkOf(time);
    const { gone } = start(network, 1);
    const ended = start(network, 2);
    while (time.runNext(500));
    expect(gone).toEqual([]);
    ended.life.alive = false;
    network.gone(2, silently);
    while (time.runNext(10_000));
    expect(gone).toEqual(silently ? [] : [2]);
  }
});

test('delayed messages also reach a restarted receiver, but only after it has accepted the sender', () => {
  const message: Message = {
    kind: 'heartbeat_response',
    from: asMemberId(1),
    to: asMemberId(2),
    term: asTerm(1),
    readRound: 1,
  };
  const later = (accept: AcceptPeer): readonly number[] => {
    const time = new VirtualTime();
    const network = networkOf(time, 1);
    const { transport } = start(network, 1);
    const earlier = start(network, 2);
    while (time.runNext(500));
    for (let count = 0; count < 20; count += 1)
      transport.send(asMemberId(2), { raft: [message], forward: [], forwardTerm: 1 });
    earlier.life.alive = false;
    network.gone(2, false);
    const { heardOf } = start(network, 2, accept);
    while (time.runNext(2500));
    // The batches themselves were lost with the link.
    return heardOf;
  };
  expect(later(letsIn).length).toBeGreaterThan(0);
  expect(later(() => ({ reason: 'it is an older copy', removed: false }))).toEqual([]);
});
