/** Policies and revocations on whole servers, across elections, restarts and snapshots. */
import { describe, expect, test } from 'vitest';
import type { AnswerBody, Operation } from '../../../src/protocol/index.ts';
import { canonicalJson, type PolicyDocument, type Revocation } from '../../../src/protocol/scopes/index.ts';
import type { Subject } from '../../../src/store/server/index.ts';
import { ServerCluster, type Agent } from './support/server-cluster.ts';

const documentOf = (on: string): PolicyDocument => ({
  realms: { agents: { tls: { issuer: 'PEM', identity: 'cn' }, vars: { node: 'cn' } } },
  policies: { all: [{ allow: ['*'], on }, { allow: ['acl.change', 'acl.get'] }] },
  bindings: [{ realm: 'agents', policies: ['all'] }],
});

const root: Subject = {
  principal: { realm: 'agents', name: 'root' },
  credential: { realm: 'agents', name: 'root' },
};
const theTest: Revocation = { kind: 'principal', realm: 'agents', name: 'test' };

const resolve = (key: string, value: string): Operation => ({
  kind: 'resolve',
  key,
  preconditions: {},
  value: Buffer.from(value),
  contentType: 'text/plain',
  sensitive: false,
  supersede: true,
});

const apply = async (cluster: ServerCluster, at: number, document: PolicyDocument): Promise<number> => {
  const agent = cluster.agent(at);
  const bytes = Buffer.from(canonicalJson(document));
  const body = await cluster.answer(agent, agent.send({ kind: 'acl_apply', by: root, document: bytes }));
  if (body.kind !== 'access_changed') throw new Error(`the policies were answered ${JSON.stringify(body)}`);
  return body.revision;
};

const revoke = async (cluster: ServerCluster, at: number, revocation = theTest): Promise<number> => {
  const agent = cluster.agent(at);
  const body = await cluster.answer(agent, agent.send({ kind: 'acl_revoke', by: root, revocation }));
  if (body.kind !== 'access_changed') throw new Error(`the revocation was answered ${JSON.stringify(body)}`);
  return body.revision;
};

/** Repeats the request until the answer is not UNAVAILABLE, as a client does. */
const write = async (
  cluster: ServerCluster,
  agent: Agent,
  key: string,
  sequence: number,
): Promise<string> => {
  for (;;) {
    const body = await cluster.answer(agent, agent.write([resolve(key, 'v')], sequence));
    if (body.kind !== 'failed') return body.kind;
    if (body.failure.code !== 'UNAVAILABLE') return body.failure.code;
    await cluster.time.run(50);
  }
};

const opened = async (cluster: ServerCluster, at: number): Promise<Agent> => {
  const agent = cluster.agent(at);
  await cluster.answer(agent, agent.open());
  return agent;
};

describe('the author of a plan run', () => {
  const key = 'plans/p/runs/r1';
  const authorsAfterWrite = async (cluster: ServerCluster): Promise<readonly unknown[]> => {
    const agent = await opened(cluster, 1);
    agent.author = 'ann';
    await cluster.answer(agent, agent.write([resolve(key, 'v'), resolve('other', 'v')]));
    await cluster.time.run(500);
    expect(cluster.server(1).inspect().store.get('other')).not.toHaveProperty('author');
    return cluster.ids.map((id) => cluster.server(id).inspect().store.get(key)?.author);
  };

  test('is kept on all servers', async () => {
    expect(await authorsAfterWrite(await ServerCluster.start({ servers: 3 }))).toEqual(['ann', 'ann', 'ann']);
  });
});

describe('new policies', () => {
  const document = Buffer.from(canonicalJson(documentOf('**')));
  const ask = async (
    cluster: ServerCluster,
    more: { readonly byServer?: true; readonly document?: Uint8Array } = {},
  ): Promise<AnswerBody | undefined> => {
    const agent = cluster.agent(1);
    const asked = agent.send({ kind: 'acl_apply', by: root, document, ...more });
    await cluster.time.run(25_000);
    return agent.answer(asked);
  };

  test.each([1, 3])('are refused if server %d cannot use them', async (without) => {
    const cluster = await ServerCluster.start({
      servers: 3,
      tryPolicies: (id, done) => done(id === without ? 'a list is missing' : undefined),
    });
    expect(await ask(cluster)).toMatchObject({
      failure: {
        code: 'ACCESS_REFUSED',
        message: `the policies were not applied, because on server-${without} a list is missing`,
      },
    });
    expect(cluster.status(2).policies).toBeUndefined();
  });

  test('are refused if a running server does not answer', async () => {
    const cluster = await ServerCluster.start({
      servers: 3,
      tryPolicies: (id, done) => (id === 3 ? undefined : done(undefined)),
    });
    expect(await ask(cluster)).toMatchObject({
      failure: { message: expect.stringContaining('server-3 did not confirm them') as string },
    });
  });

  test('are not applied later on the word of one server that was alone', async () => {
    const cluster = await ServerCluster.start({
      servers: 3,
      tryPolicies: (id, done) => done(id === 1 ? undefined : 'a list is missing'),
    });
    for (const id of [2, 3]) cluster.crash(id);
    await cluster.time.run(5000);
    const agent = cluster.agent(1);
    const asked = agent.send({ kind: 'acl_apply', by: root, document });
    await cluster.time.run(1000);
    await cluster.start(2);
    expect(await cluster.answer(agent, asked)).toMatchObject({ failure: { code: 'ACCESS_REFUSED' } });
  });

  test('are applied while a server is down', async () => {
    const cluster = await ServerCluster.start({ servers: 3 });
    cluster.crash(3);
    expect(await ask(cluster)).toMatchObject({ kind: 'access_changed' });
  });

  test.each([
    ['0.5.2', 'list:realm_access.roles', 'failed'],
    ['0.5.2', 'list:groups', 'access_changed'],
    ['0.5.2', 'list:https://example.com/roles', 'access_changed'],
    ['0.5.2', 'list:https://example.com/claims.roles', 'failed'],
    ['0.6.0', 'list:realm_access.roles', 'access_changed'],
  ])('beside a server of %s, with the variable %s, end as %s', async (release, source, kind) => {
    const cluster = await ServerCluster.start({ servers: 3, releases: { 3: release } });
    await cluster.time.run(2000);
    const plain = documentOf('**');
    const jwt = { issuer: 'https://sso', audience: 'a', algorithms: ['ES256'], keys: '{}', identity: 'sub' };
    const realms = { ...plain.realms, sso: { jwt, vars: { roles: source } } };
    const answer = await ask(cluster, { document: Buffer.from(canonicalJson({ ...plain, realms })) });
    expect(answer?.kind).toBe(kind);
    expect(JSON.stringify(answer).includes('upgrade all servers first')).toBe(kind === 'failed');
  });

  test("from a server's own shell need no permission", async () => {
    const cluster = await ServerCluster.start({ servers: 3 });
    await apply(cluster, 1, { ...documentOf('**'), bindings: [] });
    expect(await ask(cluster)).toMatchObject({ failure: { code: 'PERMISSION_DENIED' } });
    expect(await ask(cluster, { byServer: true })).toMatchObject({ kind: 'access_changed' });
    expect(cluster.status(3).policies).toEqual(documentOf('**'));
  });
});

describe('applied policies', () => {
  test('reach the gateways of all servers with the same revision, and apply to writes through every server', async () => {
    const cluster = await ServerCluster.start({ servers: 3 });
    const agents = [];
    for (const id of cluster.ids) agents.push(await opened(cluster, id));
    const revision = await apply(cluster, 2, documentOf('out/**'));
    for (const [index, agent] of agents.entries()) {
      expect(await write(cluster, agent, 'in/x', 1)).toBe('PERMISSION_DENIED');
      expect(await write(cluster, agent, `out/${index}`, 2)).toBe('written');
    }
    for (const id of cluster.ids) {
      expect(cluster.access(id)).toMatchObject([
        { revision, document: documentOf('out/**'), revocations: [] },
      ]);
    }
    const digests = cluster.ids.map((id) => cluster.server(id).stateDigest());
    await cluster.time.run(1000);
    expect(new Set(cluster.ids.map((id) => cluster.server(id).stateDigest())).size, digests.join()).toBe(1);
    const answer = await cluster.answer(agents[0] as Agent, (agents[0] as Agent).send({ kind: 'acl_get' }));
    expect(answer).toMatchObject({ kind: 'access', access: { revision, revocations: [] } });
  });

  test('reach a gateway before any later change, even if the server applies both in one turn', async () => {
    const cluster = await ServerCluster.start({ servers: 3 });
    const follower = cluster.ids.find((id) => id !== cluster.leader) ?? 1;
    const reader = cluster.agent(follower);
    const id = reader.send({ kind: 'subscribe', patterns: ['**'], start: { kind: 'present_state' } });
    await cluster.answer(reader, id);
    const writer = await opened(cluster, cluster.leader ?? 1);
    // The follower gets all entries at once.
    cluster.network.isolate(follower, cluster.ids);
    const revision = await apply(cluster, cluster.leader ?? 1, documentOf('**'));
    for (let number = 1; number <= 5; number += 1) await write(cluster, writer, 'k/v', number);
    cluster.network.heal();
    await cluster.time.until('the follower has it', () =>
      reader.pushes.some((push) => push.revision > revision),
    );
    const told = reader.accessAt[0] ?? Infinity;
    const later = reader.log.findIndex((event) => event.kind === 'push' && event.revision > revision);
    expect(told).toBeLessThanOrEqual(later);
  });

  // Promise: cluster-wide-policies
  test('survive restarts, elections and snapshots, and are the first thing that a gateway receives', async () => {
    const cluster = await ServerCluster.start({ servers: 3, logRetainBytes: 16 * 1024 });
    const away = cluster.ids.find((id) => id !== cluster.leader) ?? 1;
    cluster.crash(away);
    const at = cluster.leader ?? 1;
    const writer = await opened(cluster, at);
    await apply(cluster, at, documentOf('k/**'));
    await revoke(cluster, at, { ...theTest, name: 'eve' });
    for (let number = 1; number <= 60; number += 1) {
      const big = { ...resolve('k/v', 'x'.repeat(100_000)) };
      await cluster.answer(writer, writer.write([big], number + 10));
    }
    await cluster.start(away);
    await cluster.time.until('it has caught up', () => cluster.access(away).length > 0, 60_000);
    expect(cluster.access(away).at(-1)).toMatchObject({
      document: documentOf('k/**'),
      revocations: [{ kind: 'principal', name: 'eve' }],
    });
    await cluster.stop(away);
    await cluster.start(away);
    await cluster.time.run(2000);
    expect(cluster.access(away)[0]).toMatchObject({ document: documentOf('k/**') });
    const agent = await opened(cluster, away);
    expect(await write(cluster, agent, 'other/x', 1)).toBe('PERMISSION_DENIED');
    expect(await write(cluster, agent, 'k/y', 2)).toBe('written');
  });

  test('apply to a session that was being opened at the same time', async () => {
    const cluster = await ServerCluster.start({ servers: 3 });
    const leader = cluster.leader ?? 1;
    const follower = cluster.ids.find((id) => id !== leader) ?? 1;
    const agent = cluster.agent(follower);
    const operator = cluster.agent(leader);
    const document = Buffer.from(canonicalJson(documentOf('out/**')));
    // The command that opens the session is lost and sent again later. Before that, the server applies the policies, and
    // attaches all its sessions again.
    cluster.network.loseNextForward(follower, leader);
    const opening = agent.open();
    operator.send({ kind: 'acl_apply', by: root, document });
    await cluster.time.until('the policies are applied', () => cluster.access(follower).length > 0);
    expect(agent.answer(opening)).toBeUndefined();
    expect(await cluster.answer(agent, opening, 10_000)).toMatchObject({ kind: 'session_opened' });
    await cluster.time.run(1000);
    const write = agent.write([resolve('out/x', 'v')]);
    expect(await cluster.answer(agent, write)).toMatchObject({ kind: 'written' });
  });
});

describe('a change of access while a server is offline', () => {
  const stopOne = async (cluster: ServerCluster): Promise<number> => {
    const away = cluster.ids.find((id) => id !== cluster.leader) ?? 1;
    await cluster.stop(away);
    return away;
  };
  const asked = async (cluster: ServerCluster) => {
    const agent = cluster.agent(cluster.leader ?? 1);
    return await cluster.answer(agent, agent.send({ kind: 'acl_revoke', by: root, revocation: theTest }));
  };

  test('takes effect, and the server learns of it when it is back', async () => {
    const cluster = await ServerCluster.start({ servers: 3 });
    const away = await stopOne(cluster);
    expect(await asked(cluster)).toMatchObject({ kind: 'access_changed' });
    await cluster.start(away);
    await cluster.time.until('it knows the change', () => cluster.access(away).length > 0);
    expect(cluster.access(away).at(-1)?.revocations).toEqual([theTest]);
  });
});

describe('policies with a limit of keys', () => {
  const limiting: PolicyDocument = {
    ...documentOf('**'),
    policies: { all: [{ allow: ['*'], on: '**' }, { allow: ['acl.change'] }, { limit: { keys: 2 } }] },
  };
  const asked = async (cluster: ServerCluster, document: PolicyDocument) => {
    const agent = cluster.agent(cluster.leader ?? 1);
    const bytes = Buffer.from(canonicalJson(document));
    return await cluster.answer(agent, agent.send({ kind: 'acl_apply', by: root, document: bytes }));
  };

  test('apply on all servers, and can be changed while one is offline', async () => {
    const cluster = await ServerCluster.start({ servers: 3 });
    expect(await asked(cluster, limiting)).toMatchObject({ kind: 'access_changed' });
    const away = cluster.ids.find((id) => id !== cluster.leader) ?? 1;
    const agent = await opened(cluster, away);
    for (const [index, told] of ['written', 'written', 'QUOTA_EXCEEDED'].entries())
      expect(await write(cluster, agent, `k/${index}`, index + 1)).toBe(told);
    await cluster.stop(away);
    const more = {
      ...limiting,
      policies: { all: [...(limiting.policies['all'] ?? []), { limit: { keys: 3 } }] },
    };
    expect(await asked(cluster, more)).toMatchObject({ kind: 'access_changed' });
  });
});

describe('quotas', () => {
  const limiting = (stored: string): PolicyDocument => ({
    ...documentOf('**'),
    policies: { all: [{ allow: ['*'], on: '**' }, { allow: ['acl.change'] }, { limit: { stored } }] },
  });
  const declare: Operation = { kind: 'declare', key: 'k/1', preconditions: {}, renew: true, tied: false };

  /** Lets an agent exceed its limit of bytes, and then declare a key again that has a value. Returns the answer. */
  const beyond = async (cluster: ServerCluster, at: number): Promise<string> => {
    await apply(cluster, at, limiting('1KiB'));
    const agent = await opened(cluster, at);
    for (const [index, key] of ['k/1', 'k/2'].entries())
      expect(await cluster.answer(agent, agent.write([resolve(key, 'some bytes')], index + 1))).toMatchObject(
        {
          kind: 'written',
        },
      );
    await apply(cluster, at, limiting('5B'));
    const body = await cluster.answer(agent, agent.write([declare], 3));
    expect(new Set(cluster.ids.map((id) => cluster.server(id).stateDigest())).size).toBe(1);
    return body.kind === 'failed' ? body.failure.code : body.kind;
  };

  test('are strict: a principal beyond its limit cannot replace a value by a new declaration', async () => {
    const cluster = await ServerCluster.start({ servers: 3 });
    expect(await beyond(cluster, cluster.leader ?? 1)).toBe('QUOTA_EXCEEDED');
  });
});

describe('a revocation', () => {
  // Promise: revocation
  test('blocks writes of the revoked principal on every server', async () => {
    const cluster = await ServerCluster.start({ servers: 3 });
    const agents = [];
    for (const id of cluster.ids) agents.push(await opened(cluster, id));
    await revoke(cluster, 1);
    for (const agent of agents) expect(await write(cluster, agent, 'a', 1)).toBe('PERMISSION_DENIED');
    for (const id of cluster.ids) expect(cluster.access(id).at(-1)).toMatchObject({ revocations: [theTest] });
  });

  // Promise: revocation
  test.each([1, 3])('lasts until its date, although %d servers have booted a year ahead', async (servers) => {
    const dayMs = 24 * 3_600_000;
    const cluster = await ServerCluster.start({ servers });
    const ask = (request: Parameters<Agent['send']>[0]): Promise<AnswerBody> => {
      const agent = cluster.agent(1);
      return cluster.answer(agent, agent.send(request));
    };
    const setClocks = async (days: number): Promise<void> => {
      for (const clock of cluster.clocks.values()) clock.wallOffsetMs = days * dayMs;
      await cluster.time.run(1000);
    };
    const restartOnDay = async (days: number): Promise<void> => {
      for (const id of cluster.ids) await cluster.stop(id);
      await setClocks(days);
      for (const id of cluster.ids) await cluster.start(id);
      await cluster.newLeader();
      await cluster.converged();
    };
    const expectEnforced = (...revocations: Revocation[]): void => {
      for (const id of cluster.ids) expect(cluster.access(id).at(-1)?.revocations).toEqual(revocations);
    };
    const [brief, undone] = [
      { ...theTest, name: 'brief' },
      { ...theTest, name: 'undone' },
    ];
    const nowMs = cluster.server(1).inspect().clusterMs();
    for (const [revocation, days] of [
      [brief, 10],
      [theTest, 200],
      [undone, 100],
    ] as const)
      await ask({ kind: 'acl_revoke', by: root, revocation, untilMs: nowMs + days * dayMs });

    await restartOnDay(365);
    expectEnforced();
    await setClocks(0);
    expectEnforced(theTest, undone, brief);
    expect(cluster.access(1).at(-1)).toMatchObject({ endedCount: 3 });
    for (const unchanged of [false, true])
      expect(await ask({ kind: 'acl_restore', by: root, revocation: undone })).toMatchObject({ unchanged });
    await restartOnDay(1);
    expectEnforced(theTest, brief);
    await setClocks(11);
    expectEnforced(theTest);
    expect(await ask({ kind: 'acl_get' })).toMatchObject({
      access: { revocations: [{ revocation: theTest }] },
    });
    await setClocks(201);
    expectEnforced();
  });

  test('also blocks a change of members that was requested before it, but comes later in the log', async () => {
    const cluster = await ServerCluster.start({ servers: 3 });
    await revoke(cluster, 1, { ...theTest, name: 'somebody-else' });
    const behind = cluster.ids.find((id) => id !== cluster.leader) ?? 1;
    const elsewhere = cluster.ids.find((id) => id !== behind) ?? 1;
    cluster.network.isolate(behind, cluster.ids);
    const by: Subject = {
      principal: { realm: 'agents', name: 'test' },
      credential: { realm: 'agents', name: 'test' },
    };
    const operator = cluster.agent(behind);
    const address = { peersAddress: 'north:7422', agentsUrl: 'wss://north:7421' };
    const request = operator.send({ kind: 'member_add', name: 'north', ...address, by });
    await revoke(cluster, elsewhere);
    cluster.network.heal();
    expect(await cluster.answer(operator, request)).toMatchObject({ failure: { code: 'PERMISSION_DENIED' } });
    expect(cluster.server(elsewhere).inspect().store.members).toEqual([]);
  });

  test('takes a revision without a change of a key, and subscriptions continue after it', async () => {
    const cluster = await ServerCluster.start({ servers: 1 });
    const reader = cluster.agent(1);
    await cluster.answer(
      reader,
      reader.send({ kind: 'subscribe', patterns: ['**'], start: { kind: 'only_new' } }),
    );
    const revision = await revoke(cluster, 1, { ...theTest, name: 'eve' });
    const late = cluster.agent(1);
    await cluster.answer(
      late,
      late.send({ kind: 'subscribe', patterns: ['**'], start: { kind: 'present_state' } }),
    );
    const writer = await opened(cluster, 1);
    expect(await write(cluster, writer, 'a', 1)).toBe('written');
    for (const agent of [reader, late]) {
      await cluster.time.until('it is told', () => agent.pushes.some((push) => push.changes.length > 0));
      const seen = agent.pushes.flatMap((push) => push.changes.map(({ change }) => change.revision));
      expect(seen).toEqual([revision + 1]);
    }
  });
});

describe('a list', () => {
  test('continues by itself if many keys do not match, and does not reveal them', async () => {
    const cluster = await ServerCluster.start({ servers: 1 });
    const writer = await opened(cluster, 1);
    for (let number = 1; number <= 90; number += 1) {
      const keys = Array.from({ length: 250 }, (_, index) => resolve(`n/${number}-${index}/private`, 'v'));
      await cluster.answer(writer, writer.write(keys, number));
    }
    await cluster.answer(writer, writer.write([resolve('n/zz/out', 'v')], 91));
    const list = {
      kind: 'list',
      pattern: 'n/*/out',
      after: '',
      limit: 10,
      values: false,
      stale: false,
    } as const;
    const body = await cluster.answer(writer, writer.send(list));
    expect(body).toMatchObject({ kind: 'listed', futures: [{ key: 'n/zz/out' }], next: undefined });
  });
});

// Promise: cluster-wide-policies
describe('servers with different policy files', () => {
  const [usual, edited] = [documentOf('shared/**'), documentOf('public/**')];
  const namedBy = async (cluster: ServerCluster): Promise<readonly unknown[]> => {
    await cluster.time.run(7000);
    return cluster.running.map(
      (id) => /differ from those of (.*), so/.exec(cluster.status(id).warnings?.join() ?? '')?.[1],
    );
  };
  const disagreeing = async (): Promise<ServerCluster> => {
    const cluster = new ServerCluster({ servers: 3 });
    for (const id of cluster.ids)
      await cluster.start(id, { filePolicies: () => (id === 3 ? edited : usual) });
    expect(await namedBy(cluster)).toEqual(['server-3', 'server-3', 'server-1, server-2']);
    return cluster;
  };

  test('name each other, and log it once, until policies are applied', async () => {
    const cluster = await disagreeing();
    await revoke(cluster, 1);
    await cluster.time.run(7000);
    expect(cluster.ids.map((id) => cluster.status(id).serversWithOtherPolicies)).toEqual([1, 1, 2]);
    expect(cluster.loggedWarnings.filter(({ id }) => id === 1)).toEqual([
      { id: 1, message: expect.stringContaining('policies differ') },
    ]);
    await apply(cluster, 1, edited);
    expect(await namedBy(cluster)).toEqual([undefined, undefined, undefined]);
  });

  test('agree once the odd one has stopped, and after it returns with the same file', async () => {
    const cluster = await disagreeing();
    await cluster.stop(3);
    expect(await namedBy(cluster)).toEqual([undefined, undefined]);
    await cluster.start(3, { filePolicies: () => usual });
    expect(await namedBy(cluster)).toEqual([undefined, undefined, undefined]);
  });

  test('report a digest that later releases must keep, and do not suspect a server that reports none', async () => {
    const cluster = new ServerCluster({ servers: 2 });
    await cluster.start(1, { filePolicies: () => usual });
    await cluster.start(2);
    expect(await namedBy(cluster)).toEqual([undefined, undefined]);
    expect(cluster.status(1).policyDigest).toBe('2Yz09z17J2BtGh7OyCA6ooAY3GhbrJBc-pCistW3aZM');
  });
});
