import { describe, expect, test } from 'vitest';
import { asMemberId } from '../../../src/store/raft/index.ts';
import {
  describeMember,
  resolveOperation,
  ServerCluster,
  type StartOptions,
} from './support/server-cluster.ts';

const three = [1, 2, 3];
const untold: StartOptions = { foundWith: 'all', file: three };
const told: StartOptions = { file: three };

const write = async (cluster: ServerCluster, at: number, key: string): Promise<void> => {
  const agent = cluster.agent(at);
  await cluster.answer(agent, agent.open());
  const answer = await cluster.answer(agent, agent.write([resolveOperation(key, 'kept')]));
  expect(answer.kind).toBe('written');
};

/** Server 1 has run alone, and has a value. */
const trial = async (sharesCaWithClients = false): Promise<ServerCluster> => {
  const cluster = await ServerCluster.start({ servers: 1, sharesCaWithClients });
  await write(cluster, 1, 'first');
  await cluster.time.run(2000);
  return cluster;
};

const relist = (cluster: ServerCluster, id: number, file: readonly number[]): void =>
  cluster.server(id).listChanged(file.map((member) => describeMember(member)));
const warningsOf = (cluster: ServerCluster, id: number): string =>
  cluster.status(id).warnings?.join('\n') ?? '';
const configurationOf = (cluster: ServerCluster, id: number) =>
  cluster.server(id).inspect().raft.status().configuration;
const foundingOf = (cluster: ServerCluster, id: number) => cluster.server(id).inspect().store.foundingId;

const expectNoElection = async (cluster: ServerCluster, ids: readonly number[]): Promise<void> => {
  await cluster.time.run(30_000);
  expect(ids.map((id) => cluster.status(id).term)).toEqual(ids.map(() => 0));
};

const expectVoters = async (cluster: ServerCluster, voters: readonly number[]): Promise<void> => {
  await cluster.time.run(15_000);
  await cluster.converged();
  for (const id of cluster.running) {
    expect(configurationOf(cluster, id)).toMatchObject({ voters, votersOutgoing: [], learners: [] });
    expect(warningsOf(cluster, id)).toBe('');
  }
  expect(cluster.fatal).toEqual([]);
};

// Promise: one-cluster
describe('an empty server', () => {
  test.each([false, true])(
    'never founds beside a listed peer with a history, not even after a restart while that peer is down (shared CA: %s)',
    async (sharesCa) => {
      const cluster = await trial(sharesCa);
      for (const id of [2, 3]) await cluster.start(id, told);
      await expectNoElection(cluster, [2, 3]);
      expect(warningsOf(cluster, 2)).toMatch(/server-1 already belongs to a cluster.*member add server-2/);
      for (const id of three) await cluster.stop(id);
      for (const id of [2, 3]) await cluster.start(id, told);
      await expectNoElection(cluster, [2, 3]);
    },
  );

  test('waits for a peer that was too old, also after a restart while that peer is down, until it has answered', async () => {
    const cluster = new ServerCluster({ servers: 3 });
    cluster.network.tooOld.add(1);
    await cluster.start(1, untold);
    for (const id of [2, 3]) await cluster.start(id, told);
    await expectNoElection(cluster, [2, 3]);
    for (const id of three) await cluster.stop(id);
    for (const id of [2, 3]) await cluster.start(id, told);
    await expectNoElection(cluster, [2, 3]);
    expect(cluster.server(2).readiness().reasons).toEqual([
      expect.stringMatching(/^server-1 runs a release before/),
    ]);

    // That peer turns out to be empty too.
    cluster.network.tooOld.clear();
    await cluster.start(1, untold);
    await expectVoters(cluster, three);
  });

  test('that is too old to be added is named by the leader', async () => {
    const cluster = await trial();
    cluster.network.tooOld.add(2);
    await cluster.start(2, { file: [1, 2] });
    relist(cluster, 1, [1, 2]);
    await cluster.time.run(10_000);
    expect(warningsOf(cluster, 1)).toMatch(/^server-2 runs a release before 0.5[^\n]*$/);
  });

  test('waits for a peer that cannot be asked, and says how to found without it', async () => {
    const cluster = new ServerCluster({ servers: 3 });
    for (const id of [2, 3]) await cluster.start(id, untold);
    await expectNoElection(cluster, [2, 3]);
    const message = /waiting for server-1 before founding.*s1:7422.*found_with: majority/;
    expect(warningsOf(cluster, 2)).toMatch(message);
    expect(cluster.server(3).readiness().reasons.join()).toMatch(message);
    await cluster.start(1, untold);
    await expectVoters(cluster, three);
  });

  test('names every peer that it waits for', async () => {
    const cluster = new ServerCluster({ servers: 3 });
    await cluster.start(2, untold);
    await expectNoElection(cluster, [2]);
    expect(warningsOf(cluster, 2)).toMatch(
      /waiting for server-1, server-3 before founding.*s1:7422, s3:7422.*Start every/,
    );
  });

  test('founds without a peer that cannot be asked if it is told to, and that peer can vote later', async () => {
    const cluster = new ServerCluster({ servers: 3 });
    for (const id of [2, 3]) await cluster.start(id, told);
    await write(cluster, await cluster.newLeader(), 'first');
    // The founders come from the leader, not from the file.
    await cluster.start(1, { ...untold, file: [1, 2, 3, 4, 5] });
    await expectVoters(cluster, three);
    await cluster.stop(1);
    await cluster.start(1, { file: [1, 2, 3, 4, 5] });
    await expectVoters(cluster, three);
  });

  test('does not vote for a founder that was told to, unless it was told too', async () => {
    const cluster = new ServerCluster({ servers: 3 });
    await cluster.start(2, told);
    await cluster.start(3, untold);
    await expectNoElection(cluster, [2, 3]);
  });

  test('does not found with peers that have another list', async () => {
    const cluster = new ServerCluster({ servers: 3 });
    const five = [1, 2, 3, 4, 5];
    for (const id of five) await cluster.start(id, { foundWith: 'all', file: id <= 2 ? three : five });
    await expectNoElection(cluster, five);
    expect(warningsOf(cluster, 1)).toContain('server-3 before founding a cluster: it lists other members');
    for (const id of [1, 2]) relist(cluster, id, five);
    await expectVoters(cluster, five);
  });

  test('that was reinstalled with its neighbour does not found beside the survivor, although that one refuses it', async () => {
    const cluster = await ServerCluster.start({ servers: 3 });
    await cluster.time.run(3000);
    for (const id of [2, 3]) {
      cluster.crash(id);
      cluster.disks.delete(id);
    }
    for (const id of [2, 3]) await cluster.start(id);
    await cluster.time.run(30_000);
    expect([cluster.leads, cluster.running]).toEqual([undefined, [1]]);
  });
});

describe('a longer list', () => {
  const orders = ['123', '132', '213', '231', '312', '321'].map((order) => Array.from(order, Number));

  test.each(orders)(
    'grows one server to three in the order %i, %i, %i, with never two voters',
    async (...order) => {
      const cluster = await trial();
      for (const id of order) {
        expect(configurationOf(cluster, 1).voters).toEqual([1]);
        if (id === 1) relist(cluster, 1, three);
        else await cluster.start(id, untold);
        await cluster.time.run(10_000);
        await write(cluster, 1, `after/${id}`);
      }
      await expectVoters(cluster, three);
      expect(new Set(three.map((id) => foundingOf(cluster, id)))).toEqual(new Set([expect.any(String)]));
      cluster.crash(1);
      await cluster.time.until('there is a new leader', () => cluster.leads !== undefined);
      await write(cluster, 2, 'last');
      expect(cluster.status(2).keys).toBe(5);
    },
  );

  test('grows the cluster when its only server returns', async () => {
    const cluster = await trial();
    cluster.crash(1, true);
    for (const id of [2, 3]) await cluster.start(id, untold);
    await expectNoElection(cluster, [2, 3]);
    await cluster.start(1, untold);
    await expectVoters(cluster, three);
    expect(cluster.status(3).keys).toBe(1);
  });

  test('makes the leader name a server that holds up another, which may return with a new disk', async () => {
    const cluster = await trial();
    relist(cluster, 1, three);
    await cluster.start(3, untold);
    await cluster.time.run(10_000);
    expect(warningsOf(cluster, 1)).toContain('waiting for server-2 before server-3 can vote');
    cluster.crash(3);
    cluster.disks.delete(3);
    for (const id of [2, 3]) await cluster.start(id, untold);
    await expectVoters(cluster, three);
  });

  test('leaves a server with join to the operator', async () => {
    const cluster = await trial();
    relist(cluster, 1, [1, 2]);
    await cluster.start(2, { join: true });
    await cluster.time.run(10_000);
    expect(configurationOf(cluster, 1).learners).toEqual([]);
    await cluster.add(1, 2);
    await cluster.time.run(10_000);
    expect(configurationOf(cluster, 1).learners).toEqual([2]);
  });

  test('is not undone by a shorter one', async () => {
    const cluster = await trial();
    relist(cluster, 1, three);
    for (const id of [2, 3]) await cluster.start(id, untold);
    await expectVoters(cluster, three);
    relist(cluster, 1, [1]);
    await expectVoters(cluster, three);
  });
});

describe('with a CA that also signs clients', () => {
  test('a server that missed an addition refuses the new leader, which hands over to one that it knows', async () => {
    const cluster = await ServerCluster.start({ servers: 3, sharesCaWithClients: true });
    await cluster.time.run(3000);
    await cluster.stop(3);
    await cluster.start(4, { file: [1, 2, 3, 4] });
    for (const id of [1, 2]) relist(cluster, id, [1, 2, 3, 4]);
    await cluster.time.run(15_000);
    const transfer = { raft: [], forward: [], forwardTerm: 0, transferTo: asMemberId(4) };
    cluster.network.inject(4, await cluster.newLeader(), transfer);
    await cluster.time.run(5000);
    expect(cluster.leads).toBe(4);
    await cluster.start(3, { file: three });
    await cluster.time.run(2500);
    expect(cluster.status(3).leader).toBeUndefined();
    expect(cluster.network.refusals.at(-1)).toMatch(
      /member 4 is unknown to server-3.*add it to cluster.members there/,
    );
    await cluster.time.run(5000);
    expect(cluster.status(3).leader).toBeOneOf([1, 2]);
    await expectVoters(cluster, [1, 2, 3, 4]);
  });
});

// Promise: one-cluster
describe('the founding id', () => {
  test('survives restarts and new ticket keys', async () => {
    const cluster = await trial();
    const id = foundingOf(cluster, 1);
    await cluster.stop(1);
    cluster.clocks.set(1, { wallOffsetMs: 13 * 3600_000, stoppedUntilMs: 0 });
    await cluster.start(1);
    await cluster.time.run(5000);
    await cluster.stop(1);
    await cluster.start(1);
    expect(cluster.server(1).inspect().store.ticketKeys?.number).toBe(2);
    expect(cluster.localStatus(1).identity.foundingId).toBe(id);
  });

  test('keeps a second cluster apart from the first, and both warn', async () => {
    const cluster = await trial();
    await cluster.stop(1);
    for (const id of [2, 3]) await cluster.start(id, told);
    await cluster.time.run(15_000);
    await write(cluster, 2, 'second');
    for (const id of [2, 3]) await cluster.stop(id);
    for (const id of three) await cluster.start(id, id === 1 ? {} : told);
    await cluster.time.run(15_000);
    expect(foundingOf(cluster, 1)).not.toBe(foundingOf(cluster, 2));
    expect(warningsOf(cluster, 1)).toMatch(/a second cluster .* on server-2, server-3,/);
    expect(warningsOf(cluster, 2)).toMatch(/a second cluster .* on server-1,/);
    const has = (id: number, key: string): boolean =>
      cluster.server(id).inspect().store.get(key) !== undefined;
    expect([has(1, 'first'), has(1, 'second'), has(2, 'first'), cluster.fatal]).toEqual([
      true,
      false,
      false,
      [],
    ]);
    for (const id of [2, 3]) await cluster.stop(id);
    await cluster.time.run(20_000);
    expect(warningsOf(cluster, 1)).toBe('');
  });
});

// Promise: one-cluster
describe('two names appended to the list of a server whose peer port is filtered', () => {
  const appended = async (options: StartOptions): Promise<ServerCluster> => {
    const cluster = await trial();
    cluster.network.isolate(1, [2, 3]);
    relist(cluster, 1, three);
    for (const id of [2, 3]) await cluster.start(id, options);
    return cluster;
  };

  test('found nothing with found_with: all, and join once the port is open', async () => {
    const cluster = await appended(untold);
    await expectNoElection(cluster, [2, 3]);
    cluster.network.heal();
    await expectVoters(cluster, three);
  });

  test('otherwise cause a warning on both sides, which outlasts restarts', async () => {
    const cluster = await appended(told);
    await cluster.time.run(20_000);
    const message = expect.stringContaining('server-1 has never been reached at s1:7422');
    expect(cluster.loggedWarnings.filter(({ id }) => id === 2)).toEqual([{ id: 2, message }]);
    for (const id of three) await cluster.stop(id);
    for (const id of three) await cluster.start(id, told);
    await cluster.time.run(60_000);
    expect(warningsOf(cluster, 1)).toContain('no answer from server-2, server-3');
    for (const id of [2, 3])
      expect(cluster.status(id)).toMatchObject({ warnings: [message], unreachedFounders: 1 });
  });
});

test('a founder that has taken part causes no warning when it is down', async () => {
  const cluster = await ServerCluster.start({ servers: 3 });
  await cluster.time.run(3000);
  for (const id of three) await cluster.stop(id);
  for (const id of [2, 3]) await cluster.start(id);
  await cluster.time.run(20_000);
  expect([warningsOf(cluster, 2), warningsOf(cluster, 3)]).toEqual(['', '']);
});
