import { crc32 } from 'node:zlib';
import * as fc from 'fast-check';
import { expect, test } from 'vitest';
import type { Change } from '../../../src/protocol/index.ts';
import {
  Store,
  decodeLogEntry,
  encodeLogEntry,
  type Applied,
  type Command,
  type CommandResult,
  type LogEntry,
} from '../../../src/store/state/index.ts';
import { command, pattern, sessionId, alice, bob } from './support/cluster-of-one.ts';
import { Leader, history, smallWorld, type Turn } from './support/histories.ts';
import { Model } from './support/model.ts';
import { shortOrLong } from '../../support/length.ts';

const everything = pattern('**');
const runs = { numRuns: shortOrLong(60, 600) };

/** Opens sessions first, because most later commands are writes. */
const beginning: LogEntry = {
  timeMs: 1000,
  commands: [1, 2, 3].map((number) =>
    command({
      kind: 'session_open',
      session: sessionId(number),
      principal: number % 2 === 0 ? bob : alice,
      graceMs: 60,
      resume: false,
      connection: 1,
    }),
  ),
};

interface LogItem {
  readonly entry: Uint8Array;
  /** The members of the configuration entry that follows, if there is one. */
  readonly members: readonly number[] | undefined;
}

const applyItem = (store: Store, { entry, members }: LogItem, index: number): Applied => {
  const applied = store.apply(decodeLogEntry(entry), index);
  if (members !== undefined) store.applyConfiguration(members);
  return applied;
};

/** Applies a history, calls `applied` after every entry, and returns the log. */
const play = (
  store: Store,
  turns: readonly Turn[],
  applied: (
    entry: LogEntry,
    results: readonly CommandResult[],
    changes: readonly Change[],
    members: readonly number[] | undefined,
  ) => void = () => undefined,
): LogItem[] => {
  const leader = new Leader();
  const log: LogItem[] = [];
  const apply = (entry: LogEntry, members?: readonly number[]): void => {
    const item = { entry: encodeLogEntry(entry), members };
    log.push(item);
    const outcome = applyItem(store, item, log.length);
    applied(entry, outcome.results, outcome.changes, members);
  };
  apply(beginning);
  for (const turn of turns) {
    const entry = leader.entry(turn, store);
    apply(entry, leader.configuration(turn, store));
  }
  return log;
};

const short = (result: CommandResult): unknown => {
  if (result.kind === 'done') return 'done';
  if (result.kind === 'written') return result.result;
  if (result.kind === 'member') return { member: result.member };
  if (result.kind === 'access') return { access: result.revision };
  const { code, operation } = result.failure;
  return operation === undefined ? code : `${code}@${operation}`;
};

const changesOf = (store: Store, revision: number, limit: number, visitMax: number): string[] => {
  const seen: string[] = [];
  for (let from = revision; from < store.revision;) {
    const page = store.changesAfter({
      revision: from,
      patterns: [everything],
      limit,
      bytesMax: 1e6,
      visitMax,
    });
    expect(page.upTo).toBeGreaterThan(from);
    for (const change of page.changes) {
      expect(change.revision).toBeGreaterThan(from);
      expect(change.revision).toBeLessThanOrEqual(page.upTo);
      seen.push(`${change.kind === 'deleted' ? '-' : ''}${change.key}@${change.revision}`);
    }
    from = page.upTo;
  }
  return seen;
};

const futuresOf = (store: Store): unknown[] =>
  store
    .list({ pattern: everything, after: '', limit: 1000, bytesMax: 1e6, values: false, nowMs: 0 })
    .futures.map(({ key }) => {
      const { value, rejection, ...rest } = store.get(key) ?? { value: undefined, rejection: undefined };
      return {
        ...rest,
        ...(value && { value: String(value) }),
        ...(rejection && { rejection: rejection.code }),
      };
    });

const membersOf = (store: Store): unknown =>
  Object.fromEntries(
    store.members.map(({ member, name, peersAddress, agentsUrl, wanted }) => [
      member,
      { name, addresses: `${peersAddress} ${agentsUrl}`, wanted },
    ]),
  );

test('the store has the same results, futures, members and changes as the model', async () => {
  let settled = 0;
  await fc.assert(
    fc.property(
      history,
      fc.integer({ min: 1, max: 4 }),
      fc.integer({ min: 1, max: 4 }),
      fc.integer({ min: 1, max: 5 }),
      (turns, limit, visitMax, writtenEvery) => {
        const store = new Store(smallWorld);
        const model = new Model(smallWorld);
        let entries = 0;
        play(store, turns, (entry, results, _changes, members) => {
          expect(results.map(short)).toEqual(model.apply(entry));
          if (members !== undefined) model.configure(members);
          expect(membersOf(store)).toEqual(model.s.members);
          expect(store.lastMember).toBe(model.s.lastMember);
          expect(store.ticketKeys?.number ?? 0).toBe(model.s.ticketKeys);
          expect(store.revision).toBe(model.s.revision);
          expect(store.timeMs).toBe(model.s.timeMs);
          expect(store.forgottenUpTo).toBe(model.s.forgottenUpTo);
          expect(store.sessions).toBe(Object.keys(model.s.sessions).length);
          expect(store.tombstones).toBe(Object.keys(model.s.deleted).length);
          settled += results.filter(({ kind }) => kind === 'written').length;
          // From then on, most futures are no longer objects, but records in memory.
          entries += 1;
          if (entries % writtenEvery === 0) store.takeStateWrites(1);
        });
        const futures = Object.entries(model.s.futures).sort(([a], [b]) => (a < b ? -1 : 1));
        expect(futuresOf(store)).toEqual(
          futures.map(([key, { tied: _tied, ...future }]) => ({ key, ...future })),
        );
        for (let revision = 0; revision <= store.revision; revision += 3) {
          expect(changesOf(store, revision, limit, visitMax).sort()).toEqual(
            model.changesAfter(revision).sort(),
          );
        }
      },
    ),
    runs,
  );
  // The test is useful only if enough writes succeed.
  expect(settled).toBeGreaterThan(runs.numRuns * 12);
});

// Promise: total-order
test('two stores that apply the same log have the same state', async () => {
  await fc.assert(
    fc.property(history, (turns) => {
      const leader = new Store(smallWorld);
      const log = play(leader, turns);
      const follower = new Store(smallWorld);
      for (const [at, item] of log.entries()) {
        applyItem(follower, item, at + 1);
        if (at % 3 === 0) follower.takeStateWrites(1);
      }
      expect(follower.digest()).toBe(leader.digest());
    }),
    runs,
  );
});

test('a snapshot from any point of the log, followed by the rest of the log, leads to the same state', async () => {
  await fc.assert(
    fc.property(history, fc.nat(), fc.nat({ max: 2 }), (turns, cut, deferredMax) => {
      const whole = new Store(smallWorld);
      const disk = new Map<string, Uint8Array>();
      const write = (store: Store): void => {
        for (const { key, value } of store.takeStateWrites(deferredMax)) {
          if (value === undefined) disk.delete(key);
          else disk.set(key, value);
        }
      };
      const fromDisk = (): Store => {
        const store = new Store(smallWorld);
        for (const [key, value] of disk) store.load([{ key, value }]);
        store.finishLoad();
        return store;
      };
      const outcomes: unknown[] = [];
      const at = 1 + (cut % turns.length);
      let entries = 0;
      const log = play(whole, turns, (_, results, changes) => {
        outcomes.push({
          results,
          changes: [...changes].sort((a, b) => a.revision - b.revision || (a.key < b.key ? -1 : 1)),
        });
        // Write to the disk after every third entry, and at the point of the snapshot.
        if (++entries > at || (entries !== at && entries % 3 !== 0)) return;
        write(whole);
      });
      const loaded = fromDisk();
      for (const [number, item] of log.entries()) {
        if (number < at) continue;
        const { results, changes } = applyItem(loaded, item, number + 1);
        const sorted = [...changes].sort((a, b) => a.revision - b.revision || (a.key < b.key ? -1 : 1));
        expect({ results, changes: sorted }).toEqual(outcomes[number]);
        if (number % 2 === 0) write(loaded);
      }
      expect(loaded.digest()).toBe(whole.digest());
      // The loaded store's own writes, added to the records it was loaded from, must also give a complete state.
      write(loaded);
      expect(fromDisk().digest()).toBe(whole.digest());
      whole.resetDue();
      const due = (store: Store) => {
        const { futures, sessions } = store.due(1e9, 1000);
        return [...futures.map(({ key }) => key), ...sessions.map(({ session }) => session)].sort();
      };
      expect(due(loaded)).toEqual(due(whole));
    }),
    runs,
  );
});

/** Adds up records as someone would who has only the disk. */
const totalOf = (disk: ReadonlyMap<string, Uint8Array>): Store['writtenTotal'] => {
  const checksums = [...disk].map(([key, value]) => crc32(Buffer.concat([Buffer.from(key), value])));
  return { count: disk.size, sum: checksums.reduce((sum, checksum) => (sum + checksum) % 2 ** 32, 0) };
};

// Promise: damaged-data-refused
test('a store knows what the records on its disk add up to, after each write and after loading them', async () => {
  await fc.assert(
    fc.property(history, fc.integer({ min: 1, max: 9 }), fc.nat({ max: 2 }), (turns, every, deferredMax) => {
      const disk = new Map<string, Uint8Array>();
      let store = new Store(smallWorld);
      for (const [at, item] of play(new Store(smallWorld), turns).entries()) {
        applyItem(store, item, at + 1);
        if (at % every !== 0) continue;
        for (const { key, value } of store.takeStateWrites(deferredMax)) {
          if (value === undefined) disk.delete(key);
          else disk.set(key, value);
        }
        expect(store.writtenTotal).toEqual(totalOf(disk));
        if (at % (4 * every) !== 0) continue;
        store = new Store(smallWorld);
        store.load([...disk].map(([key, value]) => ({ key, value })));
        store.finishLoad();
        expect(store.writtenTotal).toEqual(totalOf(disk));
      }
    }),
    runs,
  );
});

// Promise: consistent-snapshots
test('a snapshot from memory has the state of its moment, in the order of the keys, however late it is read', async () => {
  await fc.assert(
    fc.property(history, fc.nat(), (turns, cut) => {
      const whole = new Store(smallWorld);
      const at = 1 + (cut % turns.length);
      let entries = 0;
      let frozen: ReturnType<Store['freeze']> = [];
      let then: unknown;
      const log = play(whole, turns, () => {
        entries += 1;
        if (entries % 3 === 0) whole.takeStateWrites(1);
        if (entries !== at) return;
        frozen = whole.freeze();
        then = [futuresOf(whole), whole.tombstones, whole.sessions];
      });
      const records = [...frozen];
      const keys = records.map(({ key }) => key);
      expect(keys).toEqual([...new Set(keys)].sort());
      const loaded = new Store(smallWorld);
      loaded.load(records);
      loaded.finishLoad();
      expect([futuresOf(loaded), loaded.tombstones, loaded.sessions]).toEqual(then);
      for (const [number, item] of log.entries()) if (number >= at) applyItem(loaded, item, number + 1);
      expect(loaded.digest()).toBe(whole.digest());
    }),
    runs,
  );
});

// Promise: settled-once
test('a future is settled at most once in a generation, and generations only grow, even after a deletion', async () => {
  await fc.assert(
    fc.property(history, (turns) => {
      const outcomes = new Map<string, string>();
      const latest = new Map<string, number>();
      let revision = 0;
      play(new Store(smallWorld), turns, (_, _results, changes) => {
        for (const change of changes) {
          expect(change.revision).toBeGreaterThanOrEqual(revision);
          revision = change.revision;
          if (change.kind === 'deleted') {
            // The next future of this key must have a higher generation.
            latest.set(change.key, (latest.get(change.key) ?? 0) + 0.5);
            continue;
          }
          const { key, generation, state, value, rejection } = change.future;
          expect(generation).toBeGreaterThanOrEqual(latest.get(key) ?? 0);
          latest.set(key, generation);
          const name = `${key}#${generation}`;
          const before = outcomes.get(name);
          const outcome = `${state} ${value === undefined ? '' : String(value)} ${rejection?.code ?? ''}`;
          if (state === 'pending') expect(before).toBeUndefined();
          else if (state === 'expired') expect(before).toMatch(/^(resolved|rejected)/);
          else if (before !== undefined) expect(outcome).toBe(before);
          if (state !== 'pending') outcomes.set(name, outcome);
        }
      });
    }),
    runs,
  );
});

test('a repeated write or command about members has no effect and gets the same answer', async () => {
  await fc.assert(
    fc.property(history, (turns) => {
      const once = new Store(smallWorld);
      const twice = new Store(smallWorld);
      const log = play(once, turns);
      for (const [at, item] of log.entries()) {
        const entry = decodeLogEntry(item.entry);
        const commands = entry.commands.flatMap((one): Command[] =>
          one.kind === 'write' || one.kind.startsWith('member_') ? [one, one] : [one],
        );
        const { results } = twice.apply({ timeMs: entry.timeMs, commands }, at + 1);
        for (const [number, one] of commands.entries()) {
          const [first, second] = [results[number], results[number + 1]];
          if (one !== commands[number + 1] || first === undefined || second === undefined) continue;
          expect(short(second)).toEqual(short(first));
          if (one.kind === 'write') expect(second).toEqual(first);
        }
        if (item.members !== undefined) twice.applyConfiguration(item.members);
      }
      expect(twice.digest()).toBe(once.digest());
    }),
    runs,
  );
});

test('the id of a member is never used for another one', async () => {
  let given = 0;
  await fc.assert(
    fc.property(history, (turns) => {
      /** The name of each member ever seen, by id. `over` has the ids of those that have left. */
      const names = new Map<number, string>();
      const over = new Set<number>();
      const seen = new Set<number>();
      const store = new Store(smallWorld);
      let before: readonly number[] = [];
      play(store, turns, (entry, results, _changes, members) => {
        const present = store.members.map(({ member }) => member);
        for (const { member, name } of store.members) {
          expect(over).not.toContain(member);
          expect(names.get(member) ?? name).toBe(name);
          names.set(member, name);
        }
        for (const [number, { kind }] of entry.commands.entries()) {
          const result = results[number];
          if (kind !== 'member_add' || result?.kind !== 'member') continue;
          if (!before.includes(result.member)) given += 1;
          if (!names.has(result.member)) expect(seen).not.toContain(result.member);
        }
        for (const member of members ?? []) seen.add(member);
        for (const member of names.keys()) {
          if (members !== undefined && !present.includes(member) && !members.includes(member))
            over.add(member);
        }
        before = present;
      });
      expect(store.lastMember).toBe(Math.max(0, ...names.keys(), ...seen));
    }),
    runs,
  );
  expect(given).toBeGreaterThan(runs.numRuns / 3);
});
