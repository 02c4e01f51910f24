import { beforeEach, describe, expect, test } from 'vitest';
import { Store, type CommandBody, type CommandResult } from '../../../src/store/state/index.ts';
import { ClusterOfOne, alice, bob, command, op, recordsOf, sessionId } from './support/cluster-of-one.ts';

let cluster: ClusterOfOne;
beforeEach(() => {
  cluster = new ClusterOfOne();
});

const add = (name: string, more: { least?: number; replaces?: number; host?: string } = {}): CommandResult =>
  cluster.one({
    kind: 'member_add',
    least: more.least ?? 4,
    name,
    peersAddress: `${more.host ?? name}:7422`,
    agentsUrl: `wss://${more.host ?? name}:7421`,
    replaces: more.replaces ?? 0,
  });
const promote = (member: number): CommandResult => cluster.one({ kind: 'member_promote', member });
const remove = (member: number): CommandResult => cluster.one({ kind: 'member_remove', member });

/** The wanted members, each as '4 north learner'. */
const wishes = (store: Store = cluster.store): string[] =>
  store.members.map(({ member, name, wanted }) => `${member} ${name || '-'} ${wanted}`);
const refused = (why: RegExp) => ({
  kind: 'failed',
  failure: { code: 'MEMBERSHIP_REFUSED', message: expect.stringMatching(why) },
});
const member = (id: number) => ({ kind: 'member', member: id });

describe('a new member', () => {
  test('gets the next id, begins as a learner, and can be promoted', () => {
    expect(add('north')).toEqual(member(4));
    expect(add('south')).toEqual(member(5));
    expect(wishes()).toEqual(['4 north learner', '5 south learner']);
    expect(cluster.store.members[0]).toEqual({
      member: 4,
      name: 'north',
      peersAddress: 'north:7422',
      agentsUrl: 'wss://north:7421',
      wanted: 'learner',
    });
    expect(promote(4)).toEqual(member(4));
    expect(wishes()).toEqual(['4 north voter', '5 south learner']);
    expect(cluster.store.lastMember).toBe(5);
  });

  test('that is added again keeps its id, unless it was removed', () => {
    add('north');
    expect(add('north')).toEqual(member(4));
    promote(4);
    expect(add('north')).toEqual(member(4));
    expect(wishes()).toEqual(['4 north voter']);
    remove(4);
    expect(add('north')).toEqual(member(5));
  });

  test('with the name of an existing member but other addresses is refused', () => {
    add('north');
    expect(add('north', { host: 'elsewhere' })).toEqual(refused(/member 4 already has the name north/));
    expect(wishes()).toEqual(['4 north learner']);
  });

  test('gets an id that is at least the given minimum, and higher than all earlier ones', () => {
    expect(add('north', { least: 9 })).toEqual(member(9));
    cluster.store.applyConfiguration([1, 2, 3, 9, 12]);
    expect(add('south', { least: 1 })).toEqual(member(13));
    expect(add('west', { least: Number.MAX_SAFE_INTEGER })).toEqual(member(Number.MAX_SAFE_INTEGER));
    expect(add('east')).toEqual(refused(/too large/));
  });

  test('that replaces another one becomes a voter, and the other one is removed', () => {
    expect(add('north', { replaces: 3 })).toEqual(member(4));
    expect(wishes()).toEqual(['3 - removed', '4 north voter']);
    expect(add('north', { replaces: 3 })).toEqual(member(4));
    cluster.store.applyConfiguration([1, 2, 4]);
    expect(wishes()).toEqual(['4 north voter']);
    expect(add('north', { replaces: 3 })).toEqual(member(4));
    expect(wishes()).toEqual(['4 north voter']);
  });

  test('can have the name and addresses of the member that it replaces', () => {
    add('north', { replaces: 3 });
    expect(add('north', { replaces: 4 })).toEqual(member(5));
    expect(add('north', { replaces: 4 })).toEqual(member(5));
    expect(wishes()).toEqual(['3 - removed', '4 north removed', '5 north voter']);
  });

  test('cannot replace one that is already being removed, or that is not a member', () => {
    add('north', { replaces: 3 });
    expect(add('south', { replaces: 3 })).toEqual(refused(/cannot replace member 3, which is being removed/));
    cluster.store.applyConfiguration([1, 2, 4]);
    expect(add('south', { replaces: 3 })).toEqual(
      refused(/cannot replace member 3, which is not in the cluster/),
    );
    expect(wishes()).toEqual(['4 north voter']);
  });

  test('is refused if there are 100 members', () => {
    for (let number = 1; number <= 100; number++) add(`server-${number}`);
    expect(add('north')).toEqual(refused(/100 members/));
    expect(add('server-7')).toEqual(member(10));
  });
});

describe('a member', () => {
  test('from the configuration files gets a record with the first command about it', () => {
    expect(promote(3)).toEqual(member(3));
    expect(remove(2)).toEqual(member(2));
    expect(wishes()).toEqual(['2 - removed', '3 - voter']);
  });

  test('that is being removed cannot be promoted', () => {
    add('north');
    expect(remove(4)).toEqual(member(4));
    expect(remove(4)).toEqual(member(4));
    expect(promote(4)).toEqual(refused(/4 is being removed/));
    expect(wishes()).toEqual(['4 north removed']);
  });

  test('cannot have the id 0', () => {
    expect(promote(0)).toEqual(refused(/0 is not a member/));
    expect(remove(0)).toEqual(refused(/0 is not a member/));
  });

  // Promise: removal-is-permanent
  test('that has left never comes back, and its id is never used again', () => {
    add('north');
    cluster.store.applyConfiguration([1, 2, 3, 4]);
    remove(4);
    expect(wishes()).toEqual(['4 north removed']);
    // During the change, the joint configuration still contains the member.
    cluster.store.applyConfiguration([1, 2, 3, 4]);
    expect(wishes()).toEqual(['4 north removed']);
    cluster.store.applyConfiguration([1, 2, 3]);
    expect(wishes()).toEqual([]);
    expect(promote(4)).toEqual(refused(/4 is not a member/));
    expect(remove(4)).toEqual(refused(/4 is not a member/));
    expect(add('south', { replaces: 4 })).toEqual(
      refused(/cannot replace member 4, which is not in the cluster/),
    );
    expect(add('north', { least: 1 })).toEqual(member(5));
  });

  test('that leaves loses the record of its server, and the grace period of its sessions begins', () => {
    cluster.one({ kind: 'server_started', member: 4, incarnation: 1, diskId: new Uint8Array(16) }, 4);
    cluster.one(
      {
        kind: 'session_open',
        session: sessionId(9),
        principal: bob,
        graceMs: 50,
        resume: false,
        connection: 1,
      },
      4,
    );
    remove(4);
    cluster.store.applyConfiguration([1, 2, 3, 4]);
    expect(cluster.store.announcedIncarnationOf(4)).toBeDefined();
    expect(cluster.store.due(cluster.nowMs + 50, 9).sessions).toEqual([]);
    cluster.store.applyConfiguration([1, 2, 3]);
    expect(cluster.store.announcedIncarnationOf(4)).toBeUndefined();
    expect(cluster.store.due(cluster.nowMs + 50, 9).sessions).toEqual([
      { session: sessionId(9), atMs: cluster.nowMs + 50 },
    ]);
  });

  test('that has left without knowing it cannot attach sessions, since nobody would ever detach them', () => {
    remove(3);
    cluster.store.applyConfiguration([1, 2]);
    cluster.one({ kind: 'server_started', member: 3, incarnation: 7, diskId: new Uint8Array(16) }, 3, 7);
    expect(cluster.store.announcedIncarnationOf(3)).toBeUndefined();
    const opened = { session: sessionId(9), principal: bob, graceMs: 50, resume: false, connection: 1 };
    expect(cluster.one({ kind: 'session_open', ...opened }, 3, 7)).toEqual({ kind: 'done' });
    expect(cluster.store.isAttachedTo(sessionId(9), { member: 3, incarnation: 7, connection: 1 })).toBe(
      false,
    );
    expect(cluster.store.due(cluster.nowMs + 50, 9).sessions).toHaveLength(1);
  });

  test('that was just added can report its start before a configuration contains it', () => {
    cluster.store.applyConfiguration([1, 2, 3]);
    add('north');
    cluster.one({ kind: 'server_started', member: 4, incarnation: 1, diskId: new Uint8Array(16) }, 4);
    expect(cluster.store.announcedIncarnationOf(4)).toMatchObject({ incarnation: 1 });
  });
});

describe('a command that is sent again', () => {
  const north: CommandBody = {
    kind: 'member_add',
    least: 4,
    name: 'north',
    peersAddress: 'north:7422',
    agentsUrl: 'wss://north:7421',
    replaces: 0,
  };
  const send = (
    body: CommandBody,
    request: number,
    from = 2,
    incarnation = 5,
    store = cluster.store,
  ): CommandResult => {
    const entry = { timeMs: cluster.nowMs, commands: [command(body, from, incarnation, request)] };
    cluster.index += 1;
    const result = store.apply(entry, cluster.index).results[0];
    if (result === undefined) throw new Error('a command has no result');
    return result;
  };
  const start = (incarnation: number): CommandResult =>
    cluster.one({ kind: 'server_started', member: 2, incarnation, diskId: new Uint8Array(16).fill(2) });
  const leave = (): void => {
    send({ kind: 'member_remove', member: 4 }, 1, 1, 1);
    cluster.store.applyConfiguration([1, 2, 3]);
  };

  test('has no effect and gets its first answer, even if the member has left since', () => {
    start(5);
    expect(send(north, 7)).toEqual(member(4));
    cluster.store.applyConfiguration([1, 2, 3, 4]);
    leave();
    const digest = cluster.store.digest();
    expect(send(north, 7)).toEqual(member(4));
    expect(cluster.store.digest()).toBe(digest);
    expect(wishes()).toEqual([]);
    expect(send(north, 8)).toEqual(member(5));
  });

  test('is refused again if it was refused at first, even if it would be possible now', () => {
    start(5);
    cluster.store.applyConfiguration([1, 2, 3]);
    const promotion: CommandBody = { kind: 'member_promote', member: 4 };
    expect(send(promotion, 7)).toEqual(refused(/4 is not a member/));
    expect(send(north, 1, 1, 1)).toEqual(member(4));
    expect(send(promotion, 7)).toEqual(refused(/was already processed/));
    expect(wishes()).toEqual(['4 north learner']);
  });

  test('is refused if the same server has sent a later change', () => {
    start(5);
    send(north, 7);
    send({ kind: 'member_remove', member: 3 }, 9);
    expect(send(north, 7)).toEqual(refused(/was already processed/));
    expect(send({ kind: 'member_promote', member: 4 }, 8)).toEqual(refused(/already processed/));
    expect(wishes()).toEqual(['3 - removed', '4 north learner']);
  });

  test('is recognised after a restart, and even if the start of its server is announced later', () => {
    expect(send(north, 7)).toEqual(member(4));
    expect(cluster.store.announcedIncarnationOf(2)).toBeUndefined();
    start(5);
    expect(cluster.store.announcedIncarnationOf(2)).toMatchObject({
      incarnation: 5,
      diskId: new Uint8Array(16).fill(2),
    });
    leave();
    const copy = cluster.copy();
    expect(copy.digest()).toBe(cluster.store.digest());
    expect(send(north, 7, 2, 5, copy)).toEqual(member(4));
    expect(wishes(copy)).toEqual([]);
  });

  test('is refused if its server has restarted or left since', () => {
    start(5);
    start(6);
    expect(send(north, 7)).toEqual(refused(/member 2, which received the request, has left or restarted/));
    expect(send(north, 1, 2, 6)).toEqual(member(4));
    cluster.store.applyConfiguration([1, 2, 3, 4]);
    send({ kind: 'member_remove', member: 2 }, 1, 1, 1);
    cluster.store.applyConfiguration([1, 3, 4]);
    const digest = cluster.store.digest();
    expect(send({ ...north, name: 'south' }, 9, 2, 6)).toEqual(
      refused(/member 2, which received the request, has left/),
    );
    expect(cluster.store.digest()).toBe(digest);
  });
});

describe('the records about members', () => {
  test('restore the wanted members, the last id and the current members', () => {
    add('north');
    add('south', { replaces: 3 });
    cluster.store.applyConfiguration([1, 2, 4, 5]);
    const copy = cluster.copy();
    expect(wishes(copy)).toEqual(['4 north learner', '5 south voter']);
    expect(copy.lastMember).toBe(5);
    expect(copy.digest()).toBe(cluster.store.digest());
    const late = { timeMs: cluster.nowMs, commands: [command({ kind: 'member_promote', member: 3 }, 2)] };
    expect(copy.apply(late, 99).results).toEqual([refused(/3 is not a member/)]);
  });

  test('are written once for each change, and removed with the member', () => {
    cluster.flush();
    add('north');
    promote(4);
    expect(cluster.store.takeStateWrites().map(({ key }) => key)).toEqual(['state', 'm/1', 'w/4']);
    expect(cluster.store.takeStateWrites()).toEqual([]);
    promote(4);
    expect(cluster.store.takeStateWrites().map(({ key }) => key)).toEqual(['state', 'm/1']);
    remove(4);
    cluster.store.applyConfiguration([1]);
    expect(cluster.store.takeStateWrites().map(({ key, value }) => [key, value !== undefined])).toEqual([
      ['state', true],
      ['m/1', true],
      ['w/4', false],
    ]);
  });

  test('are updated by each new configuration', () => {
    cluster.flush();
    cluster.store.applyConfiguration([3, 1, 2]);
    expect(cluster.store.takeStateWrites().map(({ key }) => key)).toEqual(['state']);
    expect(cluster.store.lastMember).toBe(3);
  });

  test('that contradict each other are refused', () => {
    add('north');
    const records = recordsOf(cluster);
    const load = (changed: typeof records): (() => void) => {
      const store = new Store({ clusterId: 'test' });
      return () => {
        store.load(changed);
        store.finishLoad();
      };
    };
    const wish = records.find(({ key }) => key === 'w/4');
    if (wish === undefined) throw new Error('no record of the member');
    const before = recordsOf(new ClusterOfOne());
    expect(load([...before, wish])).toThrow(/state record "w\/4" has an id above the last one assigned, 0/);
    expect(load([...records, wish])).toThrow(/"w\/4" is there twice/);
    expect(load([wish])).toThrow(/"state" is missing/);
    expect(load([...records, { key: 'w/5', value: wish.value }])).toThrow(/holds the content of "w\/4"/);
  });

  test('change the digest of the state', () => {
    const before = cluster.store.digest();
    cluster.store.applyConfiguration([1, 2, 3]);
    const configured = cluster.store.digest();
    add('north');
    const added = cluster.store.digest();
    promote(4);
    expect(new Set([before, configured, added, cluster.store.digest()]).size).toBe(4);
  });

  test('do not exist in a cluster whose members have never changed', () => {
    cluster.one({ kind: 'server_started', member: 1, incarnation: 1, diskId: new Uint8Array(16).fill(7) });
    cluster.write([op.declare('a', { tied: true }), op.resolve('b', 'v', { ttlMs: 50 })]);
    cluster.write(op.delete('b'));
    cluster.detach(2);
    expect(cluster.store.digest()).toBe('72833dca2544816c');
    expect(recordsOf(cluster).map(({ key }) => key)).toEqual([
      'f/a',
      'f/b',
      'm/1',
      `s/${sessionId(1)}`,
      `s/${sessionId(2)}`,
      'state',
    ]);
  });
});

describe('a state that is restored', () => {
  const restored = (): Store => {
    const store = cluster.copy();
    store.prepareRestored({ keepAccess: true });
    return store;
  };

  test('begins the next epoch, and keeps its futures, revision and time', () => {
    cluster.write([op.declare('a'), op.resolve('b', 'v', { ttlMs: 50 })]);
    const store = restored();
    expect([store.epoch, store.revision, store.timeMs]).toEqual([
      cluster.store.epoch + 1,
      cluster.store.revision,
      cluster.store.timeMs,
    ]);
    for (const key of ['a', 'b']) expect(store.get(key)).toEqual(cluster.store.get(key));
    expect(store.due(cluster.nowMs + 50, 9).futures.map(({ key }) => key)).toEqual(['b']);
  });

  test('forgets all servers and members, also those that have left', () => {
    cluster.one({ kind: 'server_started', member: 1, incarnation: 1, diskId: new Uint8Array(16) });
    add('north');
    remove(3);
    cluster.store.applyConfiguration([1, 2, 4]);
    const store = restored();
    expect([store.members, store.lastMember, store.announcedIncarnationOf(1)]).toEqual([[], 0, undefined]);
    const commands = [command({ kind: 'renumber' }), command({ kind: 'member_promote', member: 3 })];
    expect(store.apply({ timeMs: cluster.nowMs, commands }, 1).results[1]).toEqual(member(3));
  });

  test('remembers answers, and starts the grace period of every attached session', () => {
    const write = cluster.nextWrite([op.resolve('a', 'v')]);
    const first = cluster.one(write);
    cluster.detach(2);
    cluster.later(5);
    cluster.apply();
    const store = restored();
    const { sessions } = store.due(cluster.nowMs + 10_000, 9);
    expect(sessions.sort((a, b) => a.atMs - b.atMs)).toEqual([
      { session: sessionId(2), atMs: cluster.nowMs + 9995 },
      { session: sessionId(1), atMs: cluster.nowMs + 10_000 },
    ]);
    const resume = { session: sessionId(1), principal: alice, graceMs: 10_000, connection: 8 };
    store.apply({ timeMs: cluster.nowMs, commands: [command({ kind: 'renumber' })] }, 1);
    const { revision } = store;
    const { results } = store.apply(
      {
        timeMs: cluster.nowMs + 100,
        commands: [command({ kind: 'session_open', resume: true, ...resume }, 2), command(write, 2)],
      },
      2,
    );
    expect(results).toEqual([{ kind: 'done' }, first]);
    expect(store.revision).toBe(revision);
  });

  test('writes all its differences from the loaded records', () => {
    cluster.one({ kind: 'server_started', member: 1, incarnation: 1, diskId: new Uint8Array(16) });
    cluster.write(op.declare('a', { tied: true }));
    add('north');
    cluster.detach(2);
    const records = new Map(recordsOf(cluster).map(({ key, value }) => [key, value]));
    const store = restored();
    const writes = store.takeStateWrites();
    expect(writes.map(({ key }) => key).sort()).toEqual([
      'm/1',
      'restored-by-a-newer-release',
      `s/${sessionId(1)}`,
      'state',
      'w/4',
    ]);
    for (const { key, value } of writes) {
      if (value === undefined) records.delete(key);
      else records.set(key, value);
    }
    const again = new Store({ clusterId: 'other' });
    again.load([...records].map(([key, value]) => ({ key, value })));
    again.finishLoad();
    expect(again.digest()).toBe(store.digest());
  });

  test('cannot be one that is already in use', () => {
    expect(() => cluster.store.prepareRestored({ keepAccess: true })).toThrow(/in use/);
  });
});
