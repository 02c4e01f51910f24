import { crc32 } from 'node:zlib';
import { describe, expect, test } from 'vitest';
import { protocolLevel } from '../../src/protocol/index.ts';
import type { AnswerBody, MemberList, Request, SnapshotReadPart } from '../../src/protocol/index.ts';
import { World, failed, watch, welcome } from './support/world.ts';

const newMember = { name: 'server-4', peersAddress: 'fs4:7431', agentsUrl: 'wss://fs4:7421' };

const list: MemberList = {
  members: [
    {
      id: 1,
      name: 'server-1',
      peersAddress: 'fs1:7431',
      agentsUrl: 'wss://fs1:7421',
      standing: 'voter',
      wanted: 'voter',
      reachable: true,
      lag: 0,
      joined: true,
    },
  ],
  changePending: false,
  leader: 1,
};

describe('members', () => {
  test('are listed and changed, and the caller gets the answers', async () => {
    const world = new World();
    const server = world.server('wss://a');
    server.handle = ({ body }): AnswerBody => {
      if (body.kind === 'member_list') return { kind: 'members', list };
      if (body.kind === 'transfer_leader') return { kind: 'leader_transferred', member: body.member ?? 3 };
      return { kind: 'member_changed', member: 'member' in body ? body.member : 4 };
    };
    const client = world.client();
    const given = [
      client.members(),
      client.addMember(newMember),
      client.addMember({ ...newMember, replaces: 2 }),
      client.promoteMember(4),
      client.removeMember(2),
      client.transferLeader(),
      client.transferLeader({ to: 1 }),
    ].map((promise) => watch<unknown>(promise));
    await world.settle();
    expect(given.map(({ value }) => value)).toEqual([list, 4, 4, undefined, undefined, 3, 1]);
    expect(server.connection.requests.map(({ body }) => body)).toEqual([
      { kind: 'member_list' },
      { kind: 'member_add', ...newMember },
      { kind: 'member_add', ...newMember, replaces: 2 },
      { kind: 'member_promote', member: 4 },
      { kind: 'member_remove', member: 2 },
      { kind: 'transfer_leader' },
      { kind: 'transfer_leader', member: 1 },
    ]);
  });

  test('a refused change fails at once, with the reason', async () => {
    const world = new World();
    world.server('wss://a').handle = () => failed('MEMBERSHIP_REFUSED', 'server 4 is 5000 entries behind');
    const promoted = watch(world.client().promoteMember(4));
    await world.settle();
    expect(promoted).toMatchObject({ state: 'rejected', error: { code: 'MEMBERSHIP_REFUSED' } });
  });

  test('a change that times out says that it may still happen; a read does not', async () => {
    const world = new World();
    world.server('wss://a');
    const client = world.client();
    const removed = watch(client.removeMember(2, { timeoutMs: 1_000 }));
    const drained = watch(client.drainServer(2, { timeoutMs: 1_000 }));
    const asked = watch(client.members({ timeoutMs: 1_000 }));
    await world.advance(1_000);
    expect(removed.error).toMatchObject({ code: 'TIMED_OUT', mayHaveHappened: true });
    expect(String(removed.error)).toContain('removing a server (server 2) was not answered');
    expect(drained.error).toMatchObject({ code: 'TIMED_OUT', mayHaveHappened: true });
    expect(asked.error).toMatchObject({ code: 'TIMED_OUT', mayHaveHappened: false });
  });

  test('invalid arguments are refused before they are sent', async () => {
    const world = new World();
    const server = world.server('wss://a');
    const client = world.client();
    const bad = [
      client.addMember({ ...newMember, peersAddress: 'fs4' }),
      client.addMember({ ...newMember, agentsUrl: 'https://fs4:7421' }),
      client.removeMember(0),
      client.transferLeader({ to: 1.5 }),
    ].map((promise) => watch<unknown>(promise));
    await world.settle();
    for (const one of bad)
      expect(one).toMatchObject({ state: 'rejected', error: { code: 'INVALID_ARGUMENT' } });
    expect(server.connection.requests).toEqual([]);
  });

  test('an unanswered change is sent again over the next connection', async () => {
    const world = new World();
    const server = world.server('wss://a');
    const client = world.client();
    const removed = watch(client.removeMember(2));
    await world.settle();
    server.connection.break();
    server.handle = () => ({ kind: 'member_changed', member: 2 });
    await world.advance(1_000);
    expect(removed.state).toBe('fulfilled');
  });
});

const partOf = (number: number, more: Partial<SnapshotReadPart> = {}): SnapshotReadPart => {
  const records = Buffer.from(`records of part ${number}`);
  return {
    snapshot: 77,
    part: number,
    records: new Uint8Array(records),
    checksum: crc32(records),
    last: number === 2,
    recordsTotal: number === 2 ? 9 : 0,
    clusterId: 'c1',
    epoch: 1,
    revision: 40,
    index: 50,
    term: 3,
    ...more,
  };
};

const serving =
  (change: (number: number) => Partial<SnapshotReadPart> = () => ({})) =>
  ({ body }: Request): AnswerBody => {
    if (body.kind !== 'snapshot_read') throw new Error(`a ${body.kind} came`);
    return { kind: 'snapshot_part', part: partOf(body.part, change(body.part)) };
  };

const readAll = async (parts: AsyncIterable<SnapshotReadPart>): Promise<number[]> => {
  const numbers: number[] = [];
  for await (const { part } of parts) numbers.push(part);
  return numbers;
};

const currentServer = (world: World): ReturnType<World['server']> =>
  Object.assign(world.server('wss://a'), { welcome: { ...welcome, level: protocolLevel } });

describe('a snapshot', () => {
  test('is read part by part: each one is requested when the one before was taken', async () => {
    const world = new World();
    const server = currentServer(world);
    server.handle = serving();
    const parts = world.client().readSnapshot();
    const first = watch(parts.next());
    await world.advance(10);
    expect(first.value).toEqual({ done: false, value: partOf(0) });
    expect(server.connection.requests.map(({ body }) => body)).toEqual([{ kind: 'snapshot_read', part: 0 }]);
    const rest = watch(readAll(parts));
    await world.advance(10);
    expect(rest.value).toEqual([1, 2]);
    expect(server.connection.requests.map(({ body }) => body)).toEqual([
      { kind: 'snapshot_read', part: 0 },
      { kind: 'snapshot_read', snapshot: 77, part: 1 },
      { kind: 'snapshot_read', snapshot: 77, part: 2 },
    ]);
  });

  test.each<[string, (number: number) => Partial<SnapshotReadPart>, string]>([
    ['a flipped bit', (number) => (number === 1 ? { checksum: 1 } : {}), 'DATA_DAMAGED'],
    ['a part of another snapshot', (number) => (number === 1 ? { snapshot: 78 } : {}), 'PROTOCOL_ERROR'],
    ['a part as of another revision', (number) => (number === 1 ? { revision: 41 } : {}), 'PROTOCOL_ERROR'],
    ['a part of another cluster', (number) => (number === 1 ? { clusterId: 'c2' } : {}), 'PROTOCOL_ERROR'],
    ['a part out of turn', (number) => (number === 1 ? { part: 2 } : {}), 'PROTOCOL_ERROR'],
  ])('with %s is refused', async (_what, change, code) => {
    const world = new World();
    currentServer(world).handle = serving(change);
    const read = watch(readAll(world.client().readSnapshot()));
    await world.advance(10);
    expect(read).toMatchObject({ state: 'rejected', error: { code } });
  });

  test('fails as retryable if its server no longer knows it', async () => {
    const world = new World();
    currentServer(world).handle = (request) =>
      request.body.kind === 'snapshot_read' && request.body.part === 1
        ? failed('INVALID_ARGUMENT', 'snapshot 77 is not open on this server')
        : serving()(request);
    const read = watch(readAll(world.client().readSnapshot()));
    await world.advance(10);
    expect(read).toMatchObject({ state: 'rejected', error: { code: 'UNAVAILABLE' } });
  });
});

// Promise: consistent-snapshots
describe('a snapshot from a server that would send a stale one unasked', () => {
  const olderServer = (world: World): ReturnType<World['server']> =>
    Object.assign(world.server('wss://a'), { welcome: { ...welcome, level: 15 } });
  const time: AnswerBody = { kind: 'clock', clusterTimeMs: 1 };

  test('fails without a majority, unless it may be stale', async () => {
    const world = new World();
    const server = olderServer(world);
    server.handle = (request) =>
      request.body.kind === 'clock' ? failed('UNAVAILABLE', 'no leader') : serving()(request);
    const client = world.client();
    const refused = watch(readAll(client.readSnapshot({ timeoutMs: 1000 })));
    const stale = watch(readAll(client.readSnapshot({ stale: true })));
    await world.advance(2000);
    expect(refused.error).toMatchObject({
      code: 'UNAVAILABLE',
      message: expect.stringContaining('--stale') as string,
    });
    expect(stale.value).toEqual([0, 1, 2]);
    expect(server.connection.requests.filter(({ body }) => 'stale' in body)).toEqual([]);
  });

  test.each([
    { reconnects: false, outcome: { value: [0, 1, 2] } },
    { reconnects: true, outcome: { error: { code: 'UNAVAILABLE' } } },
  ])('counts only on the connection that a majority has confirmed: %o', async ({ reconnects, outcome }) => {
    const world = new World();
    const server = olderServer(world);
    server.handle = (request) => {
      if (request.body.kind === 'clock') return time;
      return reconnects ? undefined : serving()(request);
    };
    const read = watch(readAll(world.client().readSnapshot()));
    await world.advance(10);
    server.handle = serving();
    if (reconnects) server.connection.break();
    await world.advance(10_000);
    expect(read).toMatchObject(outcome);
  });
});
