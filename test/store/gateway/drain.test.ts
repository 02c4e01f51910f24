import { createServer } from 'node:net';
import { setImmediate as turn } from 'node:timers/promises';
import { afterEach, beforeEach, describe, expect, test } from 'vitest';
import {
  jsonCodec,
  offeredProtocolLevel,
  levelSubprotocol,
  protobufCodec,
  protocolLevel,
} from '../../../src/protocol/index.ts';
import type { AnswerBody, ClusterStatus, MemberList } from '../../../src/protocol/index.ts';
import { chooseMoves } from '../../../src/store/gateway/balancing/rebalance-choice.ts';
import { issue } from './certificates.ts';
import { answerForLevel } from '../../../src/store/gateway/connection/client-levels.ts';
import { startGateway } from './harness.ts';
import type { Rig, TestAgent } from './harness.ts';

let rig: Rig;
beforeEach(async () => {
  rig = await startGateway();
});
afterEach(() => rig.close());

const isGoaway = ({ goaway }: { readonly goaway?: unknown }): boolean => goaway !== undefined;
const told = ({ frames }: TestAgent) => frames.flatMap(({ goaway }) => goaway ?? []);
const untilTold = (agent: TestAgent) => agent.until((frames) => frames.some(isGoaway));
/** The gateway hears only later that an agent has closed its connection. */
const connectionsAre = async (count: number): Promise<void> => {
  while (rig.gateway.connections !== count) await turn();
};
const newer = { offers: [levelSubprotocol] };

describe('a drained gateway', () => {
  test('refuses connections at once, and accepts them on the same port after the drain', async () => {
    for (let round = 0; round < 2; round += 1) {
      const agent = await rig.greeted();
      const drained = rig.gateway.drain(1000);
      await untilTold(agent);
      await expect(rig.agent()).rejects.toThrow(/ECONNREFUSED/);
      rig.clock.advance(1000);
      await drained;
      expect(rig.gateway.connections).toBe(0);
      await rig.gateway.admit();
      const again = await rig.greeted();
      expect(rig.gateway.connections).toBe(1);
      again.ws.close();
      await connectionsAre(0);
    }
  });

  test('closes no more connections once the drain is cancelled', async () => {
    const agents = await Promise.all(Array.from({ length: 10 }, () => rig.greeted()));
    const drained = rig.gateway.drain(10_000);
    rig.clock.advance(3000);
    await rig.gateway.admit();
    await drained;
    rig.clock.advance(10_000);
    await Promise.all(agents.slice(0, 3).map((agent) => agent.closed));
    expect(rig.gateway.connections).toBe(7);
    await rig.gateway.admit();
    await rig.greeted();
  });

  test('gives the remaining agents a new grace period when it is drained again', async () => {
    await Promise.all(Array.from({ length: 10 }, () => rig.greeted()));
    const first = rig.gateway.drain(100_000);
    rig.clock.advance(10_000);
    expect(rig.gateway.connections).toBe(9);
    const second = rig.gateway.drain(9000);
    rig.clock.advance(1000);
    expect(rig.gateway.connections).toBe(8);
    rig.clock.advance(8000);
    await Promise.all([first, second]);
    expect(rig.gateway.connections).toBe(0);
  });

  test('stays drained as long as something else uses its port', async () => {
    await rig.gateway.drain(0);
    const thief = createServer();
    await new Promise<void>((resolve) => thief.listen(rig.tcpPort, '127.0.0.1', resolve));
    await expect(rig.gateway.admit()).rejects.toThrow(/EADDRINUSE/);
    await new Promise((resolve) => thief.close(resolve));
    await rig.gateway.admit();
    await rig.greeted();
  });
});

describe('agents that are moved to other servers', () => {
  test('receive their new server, and are not closed', async () => {
    const agents = await Promise.all(Array.from({ length: 6 }, () => rig.greeted(newer)));
    const moves = [
      { endpoint: 'wss://one:7421', agents: 2 },
      { endpoint: 'wss://three:7421', agents: 1 },
    ];
    expect(await rig.gateway.sendAway(moves, 4000)).toBe(3);
    await Promise.all(agents.slice(3).map(untilTold));
    const all = agents.flatMap(told);
    expect(all.map(({ endpoints }) => endpoints?.[0] ?? '').toSorted((a, b) => a.localeCompare(b))).toEqual([
      'wss://one:7421',
      'wss://one:7421',
      'wss://three:7421',
    ]);
    expect(all[0]).toMatchObject({ graceMs: 4000, reason: expect.stringContaining('more agents') as string });
    rig.clock.advance(10_000);
    expect(rig.gateway.connections).toBe(6);
  });

  test('do not include the client that waits for the answer to its rebalance', async () => {
    const agent = await rig.greeted(newer);
    const credentials = await issue(rig.world.puppet, { subject: 'CN=admin' });
    const admin = await rig.greeted({ ...newer, credentials });
    admin.request({ kind: 'rebalance' });
    await rig.port.until(({ requests }) => requests.some(({ kind }) => kind === 'rebalance'));
    expect(await rig.gateway.sendAway([{ endpoint: '', agents: 2 }], 4000)).toBe(1);
    await untilTold(agent);
  });

  test('count towards a second request within their grace period', async () => {
    const agents = await Promise.all(Array.from({ length: 6 }, () => rig.greeted(newer)));
    const moves = [{ endpoint: 'wss://one:7421', agents: 3 }];
    expect(await rig.gateway.sendAway(moves, 4000)).toBe(3);
    expect(await rig.gateway.sendAway(moves, 4000)).toBe(3);
    await Promise.all(agents.slice(3).map(untilTold));
    agents[5]?.ws.close();
    await connectionsAre(5);
    expect(await rig.gateway.sendAway([{ endpoint: '', agents: 2 }], 4000)).toBe(2);
    expect(agents.flatMap(told)).toHaveLength(3);
  });

  test.each([protobufCodec, jsonCodec])(
    'hear of endpoints only over a connection of level 2, over $subprotocol',
    async (codec) => {
      const older = await rig.greeted({ codec });
      const late = await rig.greeted({ ...newer, codec });
      await rig.gateway.sendAway([{ endpoint: 'wss://one:7421', agents: 2 }], 4000);
      await Promise.all([older, late].map(untilTold));
      expect([told(older)[0]?.endpoints, told(late)[0]?.endpoints]).toEqual([undefined, ['wss://one:7421']]);
    },
  );

  test('are clients that understand an endpoint first, and the newest of them', () => {
    const agent = (name: string, level: number, sentAway = false) => ({
      name,
      level,
      sentAway,
      asksToRebalance: false,
    });
    const there = [agent('a', 2), agent('b', 1), agent('c', 2), agent('d', 2, true), agent('e', 1)];
    const order = (count: number, leaving: number) =>
      chooseMoves(there, leaving, [{ endpoint: 'x', agents: count }]).map(
        ({ connection }) => connection.name,
      );
    expect(order(9, 0)).toEqual(['c', 'a', 'e', 'b']);
    expect(order(3, 1)).toEqual(['c', 'a']);
    expect(order(1, 2)).toEqual([]);
    expect(chooseMoves(there, 0, [{ endpoint: 'x', agents: Number.MAX_SAFE_INTEGER }])).toHaveLength(4);
  });
});

describe('levels', () => {
  test('a client has the level that it offers, or else the first', () => {
    expect(offeredProtocolLevel([])).toBe(1);
    expect(
      offeredProtocolLevel(['futurestore.v1.protobuf', 'futurestore.v1.level.x', 'futurestore.v1.level.0']),
    ).toBe(1);
    expect(offeredProtocolLevel(['futurestore.v1.protobuf', 'futurestore.v1.level.7'])).toBe(7);
    expect(offeredProtocolLevel([levelSubprotocol])).toBe(protocolLevel);
  });

  test.each([protobufCodec, jsonCodec])(
    'only clients of level 5 receive the level of the server, over $subprotocol',
    async (codec) => {
      const levels = [];
      for (const offers of [[], ['futurestore.v1.level.4'], ['futurestore.v1.level.5']]) {
        const agent = await rig.greeted({ codec, offers });
        levels.push(agent.frames[0]?.welcome?.level);
      }
      expect(levels).toEqual([undefined, undefined, protocolLevel]);
    },
  );

  test('clients below level 5 are not notified that a producer is gone, because they would disconnect', () => {
    const future = {
      key: 'k',
      generation: 1,
      state: 'pending',
      revision: 1,
      contentType: '',
      sensitive: false,
      producer: 'puppet:db1',
      changedAtMs: 1,
    } as const;
    const gone = { ...future, producerGoneSinceMs: 2, producerLostAtMs: 3 };
    const got = { kind: 'got', revision: 1, future: gone } as const;
    const listed = { kind: 'listed', revision: 1, futures: [gone, future], next: undefined } as const;
    expect([answerForLevel(got, 5), answerForLevel(listed, 5)]).toEqual([got, listed]);
    expect([answerForLevel(got, 4), answerForLevel(listed, 4)]).toEqual([
      { ...got, future },
      { ...listed, futures: [future, future] },
    ]);
  });

  test.each([4, 5, 7, 8])(
    'clients of level %d get warnings from level 5 on, backups from 8',
    async (level) => {
      const member = {
        id: 1,
        name: 'server-1',
        agentsUrl: 'wss://one:7421',
        lag: 0,
        role: 'follower',
        term: 1,
        commitIndex: 1,
        appliedIndex: 1,
        keys: 0,
        connections: 0,
        version: '1',
        heardMsAgo: 0,
        draining: true as const,
        warnings: ['a certificate ends'],
        backupAtMs: 9,
      };
      const status: ClusterStatus = {
        clusterId: 'c0ffee',
        epoch: 3,
        revision: 1,
        serverId: 1,
        members: [member],
      };
      rig.port.onSubmit = ([request]) => {
        if (request !== undefined)
          rig.gateway.deliver([{ ...request, kind: 'answer', body: { kind: 'status', status } }]);
      };
      const credentials = await issue(rig.world.puppet, { subject: 'CN=admin' });
      const agent = await rig.greeted({ credentials, offers: [`futurestore.v1.level.${level}`] });
      agent.request({ kind: 'status' }, 1);
      const body = await agent.answer(1);
      const { warnings, backupAtMs, ...known } = member;
      expect(body).toEqual({
        kind: 'status',
        status: {
          ...status,
          members: [{ ...known, ...(level >= 5 && { warnings }), ...(level >= 8 && { backupAtMs }) }],
        },
      });
    },
  );

  test.each([10, 11])("the server's policy file is sent from level 11 on: level %i", (level) => {
    const access = {
      revision: 0,
      document: new Uint8Array(),
      fileDocument: Uint8Array.of(1),
      revocations: [],
    };
    const answer = answerForLevel({ kind: 'access', access }, level);
    expect(answer.kind === 'access' && 'fileDocument' in answer.access).toBe(level === 11);
  });

  test('clients below level 2 are not notified which members are draining, because they would disconnect', async () => {
    const member = { id: 1, name: 'server-1', agentsUrl: 'wss://one:7421', lag: 0 };
    const status: ClusterStatus = {
      clusterId: 'c0ffee',
      epoch: 3,
      revision: 1,
      serverId: 1,
      members: [
        {
          ...member,
          role: 'follower',
          term: 1,
          commitIndex: 1,
          appliedIndex: 1,
          keys: 0,
          connections: 0,
          version: '1',
          heardMsAgo: 0,
          draining: true,
        },
      ],
    };
    const list: MemberList = {
      members: [
        {
          ...member,
          peersAddress: 'one:7431',
          standing: 'voter',
          wanted: 'voter',
          reachable: true,
          joined: true,
          draining: true,
        },
      ],
      changePending: false,
      leader: 1,
    };
    const bodies: AnswerBody[] = [
      { kind: 'status', status },
      { kind: 'members', list },
    ];
    rig.port.onSubmit = ([first]) => {
      const body = bodies[first?.kind === 'status' ? 0 : 1];
      if (first !== undefined && body !== undefined)
        rig.gateway.deliver([{ ...first, kind: 'answer', body }]);
    };
    const drainingFor = async (agent: TestAgent): Promise<unknown[]> => {
      agent.request({ kind: 'status' }, 1);
      agent.request({ kind: 'member_list' }, 2);
      const [first, second] = [await agent.answer(1), await agent.answer(2)];
      if (first.kind !== 'status' || second.kind !== 'members') throw new Error('other answers');
      return [first.status.members[0]?.draining, second.list.members[0]?.draining];
    };
    const credentials = await issue(rig.world.puppet, { subject: 'CN=admin' });
    expect(await drainingFor(await rig.greeted({ credentials }))).toEqual([undefined, undefined]);
    expect(await drainingFor(await rig.greeted({ ...newer, credentials }))).toEqual([true, true]);
  });
});
