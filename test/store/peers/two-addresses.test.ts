/** Servers listen on IPv4 by default, so the first address of a dual-stack name refuses connections. */
import dns from 'node:dns/promises';
import { syncBuiltinESMExports } from 'node:module';
import { crc32 } from 'node:zlib';
import { beforeEach, expect, test, vi } from 'vitest';
import type { PeerAddress } from '../../../src/store/peers/index.ts';
import { asLogIndex, asTerm } from '../../../src/store/raft/index.ts';
import { batchOf, heartbeat, nameOf, one, Ports, startPeer, two } from './cluster.ts';

const addresses = [
  { address: '::1', family: 6 },
  { address: '127.0.0.1', family: 4 },
];

// Test files share their modules, so `vi.mock` could come too late.
beforeEach(() => {
  const lookUp = async (host: string) => (host === 'slow.test' ? new Promise(() => undefined) : addresses);
  const spy = vi.spyOn(dns, 'lookup').mockImplementation(lookUp as typeof dns.lookup);
  syncBuiltinESMExports();
  return () => {
    spy.mockRestore();
    syncBuiltinESMExports();
  };
});

const membersNamed = (host: string, ports: Ports): PeerAddress[] =>
  [one, two].map((id) => ({
    id,
    name: nameOf(id),
    get address() {
      return `${host}:${ports.get(id)}`;
    },
  }));

test('a peer gets messages and snapshots at its second address, also after each of its restarts', async () => {
  const ports = new Ports();
  const members = membersNamed('dual.test', ports);
  const first = await startPeer(1, ports, { members });
  const configuration = {
    voters: [one, two],
    votersOutgoing: [],
    learners: [],
    learnersNext: [],
    autoLeave: false,
  };
  const point = { index: asLogIndex(40), term: asTerm(2), configuration };
  const records = Buffer.from('records');
  const part = { number: 0, records, checksum: crc32(records), last: true, recordsTotal: 1 };
  for (const incarnation of [1, 2, 3]) {
    const second = await startPeer(2, ports, { members, incarnation });
    await first.signal.until(() => first.up.has(two));
    first.transport.send(two, batchOf(heartbeat(one, two, 1)));
    await second.signal.until(() => second.heard.length === 1);
    await first.transport.sendSnapshot(two, asTerm(5), { point, next: async () => part });
    expect(second.parts).toHaveLength(1);
    await second.transport.close();
    await first.signal.until(() => !first.up.has(two));
  }
});

test('if all addresses refuse, the log names each', async () => {
  const ports = new Ports();
  const first = await startPeer(1, ports, { members: membersNamed('dual.test', ports) });
  await expect.poll(() => first.warnings[0]?.reason).toMatch(/::1:9.*ECONNREFUSED 127\.0\.0\.1:9/);
});

test('an attempt that does not get as far as TLS is given up and repeated', async () => {
  const ports = new Ports();
  const random = vi.fn(() => 0);
  const members = membersNamed('slow.test', ports);
  const first = await startPeer(1, ports, { members, random, times: { helloMax: 10 } });
  await expect.poll(() => random.mock.calls.length).toBeGreaterThan(2);
  expect(first.warnings.map(({ reason }) => reason)).toEqual(['no answer within 10 ms']);
});
