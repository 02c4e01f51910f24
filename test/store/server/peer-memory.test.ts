import { describe, expect, test } from 'vitest';
import { asLogIndex, asMemberId, asTerm, type MessageBody } from '../../../src/store/raft/index.ts';
import { decodePeerRecords } from '../../../src/store/server/members/peer-records.ts';
import { lineageOf, PeerMemory } from '../../../src/store/server/members/runs.ts';

const diskId = Buffer.alloc(16, 1);
const [self, peer] = [asMemberId(1), asMemberId(2)];
const runOf = (starts: number): number => starts * 2 ** 20 + 7;
const runsBefore = (starts: number): number[] => Array.from({ length: starts - 1 }, (_, at) => runOf(at + 1));
const noEntries = { term: 0, lastIndex: 0 };

const setup = () => {
  const memory = new PeerMemory();
  return {
    memory,
    come: (starts: number, standing = noEntries) =>
      memory.refusalOf(peer, undefined, { run: runOf(starts), diskId, lineage: runsBefore(starts), standing })
        ?.reason,
    say: (starts: number, term: number, body: MessageBody) =>
      memory.heard(peer, runOf(starts), { from: peer, to: self, term: asTerm(term), ...body }),
  };
};

const accepted = (matchIndex: number): MessageBody => ({
  kind: 'append_response',
  outcome: { accepted: true, matchIndex: asLogIndex(matchIndex) },
});
const rejected: MessageBody = {
  kind: 'append_response',
  outcome: {
    accepted: false,
    rejectedIndex: asLogIndex(900),
    hintIndex: asLogIndex(800),
    hintTerm: asTerm(1),
  },
};

describe('what a peer has said before a restart', () => {
  test('about its term must still be on its disk', () => {
    const { come, say } = setup();
    expect(come(1, { term: 3, lastIndex: 10 })).toBeUndefined();
    say(1, 4, { kind: 'vote_response', granted: true });
    expect(come(2, { term: 3, lastIndex: 10 })).toMatch(/term is 3, but it has sent messages in term 4/);
    expect(come(2, { term: 4, lastIndex: 10 })).toBeUndefined();
  });

  test('about its log must still be true in the same term, but a later leader may have replaced entries', () => {
    const { come, say } = setup();
    come(1, { term: 4, lastIndex: 10 });
    say(1, 4, accepted(20));
    say(1, 4, rejected);
    expect(come(2, { term: 4, lastIndex: 19 })).toMatch(/ends at 19, but it has acknowledged 20/);
    expect(come(2, { term: 5, lastIndex: 12 })).toBeUndefined();
  });

  test('about applied entries must still be true in any term', () => {
    const { memory, come } = setup();
    come(1, { term: 4, lastIndex: 30 });
    memory.heardApplied(peer, runOf(1), 25);
    expect(come(2, { term: 9, lastIndex: 24 })).toMatch(/acknowledged 25/);
    expect(come(2, { term: 9, lastIndex: 25 })).toBeUndefined();
  });

  test('is compared only with a new run, which is refused until it ends', () => {
    const { come, say } = setup();
    come(1, { term: 4, lastIndex: 10 });
    say(1, 4, accepted(20));
    // The same run may open a second link with older numbers, if it began to do so earlier.
    expect(come(1, { term: 4, lastIndex: 10 })).toBeUndefined();
    expect(come(2, { term: 4, lastIndex: 10 })).toMatch(/older copy/);
    expect(come(2, { term: 4, lastIndex: 10 })).toMatch(/older copy/);
  });

  test('is remembered from all earlier runs, even if a message arrives late', () => {
    const { come, say } = setup();
    come(1, { term: 4, lastIndex: 10 });
    come(2, { term: 4, lastIndex: 10 });
    say(1, 4, accepted(20));
    come(3, { term: 4, lastIndex: 20 });
    say(3, 4, accepted(15));
    expect(come(4, { term: 4, lastIndex: 19 })).toMatch(/acknowledged 20/);
  });
});

/** The records about peers on a server's disk, and the memory of the running process. */
class Rememberer {
  readonly records = new Map<string, Uint8Array>();
  memory = new PeerMemory();

  /** Returns the keys that were written. */
  save(): string[] {
    const writes = this.memory.takeWrites();
    for (const { key, value } of writes) {
      if (value === undefined) this.records.delete(key);
      else this.records.set(key, value);
    }
    return writes.map(({ key }) => key);
  }

  restart(): void {
    this.memory = new PeerMemory(decodePeerRecords(this.records));
  }
}

describe('the stored memory of a peer', () => {
  const run = runOf(2);
  const presence = { run, diskId, lineage: [runOf(1)], standing: { term: 3, lastIndex: 10 } };
  const next = { ...presence, run: runOf(3), lineage: [runOf(1), run] };
  const acknowledge = (memory: PeerMemory, by: number, index: number): void =>
    memory.heard(peer, by, { from: peer, to: self, term: asTerm(4), ...accepted(index) });

  test("keeps out older copies of the peer's disk after a restart", () => {
    const server = new Rememberer();
    expect(server.memory.refusalOf(peer, undefined, presence)).toBeUndefined();
    acknowledge(server.memory, run, 20);
    server.memory.heardApplied(peer, run, 15);
    expect(server.save()).toEqual(['2/disk', '2/told']);
    server.restart();
    const refused = (lastIndex: number, term = 4) =>
      server.memory.refusalOf(peer, undefined, { ...next, standing: { term, lastIndex } });
    expect(refused(19)).toMatchObject({ outdated: true });
    expect(refused(14, 9)).toMatchObject({ outdated: true });
    expect(refused(20, 3)).toMatchObject({ outdated: true });
    expect(refused(20)).toBeUndefined();
    server.save();
    server.restart();
    const last = { ...next, run: runOf(4), lineage: [runOf(1), run, runOf(3)] };
    expect(
      server.memory.refusalOf(peer, undefined, { ...last, standing: { term: 4, lastIndex: 19 } }),
    ).toMatchObject({ outdated: true });
  });

  test('is written only if it has changed, and the list of runs only after a start of the peer', () => {
    const server = new Rememberer();
    server.memory.refusalOf(peer, undefined, presence);
    expect(server.save()).toEqual(['2/disk', '2/told']);
    expect(server.save()).toEqual([]);
    acknowledge(server.memory, run, 20);
    expect(server.save()).toEqual(['2/told']);
    acknowledge(server.memory, run, 20);
    acknowledge(server.memory, run, 12);
    expect(server.save()).toEqual([]);
    server.memory.refusalOf(peer, undefined, { ...next, standing: { term: 4, lastIndex: 20 } });
    // A late message from the run before.
    acknowledge(server.memory, run, 21);
    expect(server.save()).toEqual(['2/disk', '2/told']);
    server.restart();
    expect(server.save()).toEqual([]);
  });

  test('is removed when the member leaves, or when the log shows another disk for it', () => {
    const server = new Rememberer();
    server.memory.refusalOf(peer, undefined, presence);
    server.save();
    server.memory.forgetAll((member) => member !== peer);
    expect([server.save(), server.records.size]).toEqual([[], 2]);
    server.memory.forgetAll((member) => member === peer);
    expect([server.save().length, server.records.size]).toEqual([2, 0]);
    server.memory.refusalOf(peer, undefined, presence);
    server.save();
    server.restart();
    const other = { ...presence, run: runOf(5), diskId: Buffer.alloc(16, 9) };
    expect(server.memory.refusalOf(peer, other, other)).toBeUndefined();
    server.save();
    server.restart();
    expect(server.memory.refusalOf(peer, other, presence)).toMatchObject({ outdated: true });
    expect(server.memory.refusalOf(peer, undefined, other)).toBeUndefined();
  });

  test('still counts if the log already has a later start of the peer', () => {
    const server = new Rememberer();
    server.memory.refusalOf(peer, undefined, presence);
    acknowledge(server.memory, run, 20);
    server.save();
    server.restart();
    server.memory.announced(peer, { run: runOf(3), diskId });
    expect(server.memory.refusalOf(peer, undefined, presence)?.reason).toMatch(/start 3/);
    const behind = { ...next, standing: { term: 4, lastIndex: 19 } };
    expect(server.memory.refusalOf(peer, undefined, behind)).toMatchObject({ outdated: true });
    expect(
      server.memory.refusalOf(peer, undefined, { ...next, standing: { term: 4, lastIndex: 20 } }),
    ).toBeUndefined();
  });

  test('does not keep out a disk whose list of runs is too short, if the log confirms a later run', () => {
    const server = new Rememberer();
    server.memory.refusalOf(peer, undefined, presence);
    server.save();
    server.restart();
    const much = { ...presence, run: runOf(9), lineage: [runOf(7), runOf(8)] };
    expect(server.memory.refusalOf(peer, undefined, much)).toMatchObject({ outdated: false });
    expect(server.memory.refusalOf(peer, { run: runOf(8), diskId }, much)).toBeUndefined();
  });

  test('is refused if it is damaged, but records of later versions are ignored', () => {
    const server = new Rememberer();
    server.memory.refusalOf(peer, undefined, presence);
    server.save();
    server.records.set('2/later', Buffer.from('?'));
    server.restart();
    for (const key of ['2/told', '2/disk']) {
      const damaged = new Map(server.records).set(key, Buffer.from('{"term":-1}'));
      expect(() => decodePeerRecords(damaged)).toThrow(expect.objectContaining({ code: 'DATA_DAMAGED' }));
    }
    server.records.delete('2/told');
    expect(() => server.restart()).toThrow(/peer record "2\/told" is not valid/);
  });
});

describe('the earlier runs of a disk', () => {
  const run = (starts: number, chance = 7): number => starts * 2 ** 20 + chance;
  const disk = (now: number, lineage: readonly number[]) => ({
    run: now,
    diskId,
    lineage,
    standing: noEntries,
  });
  const known = (last: number) => ({ run: last, diskId });
  const refused = (last: number | undefined, now: ReturnType<typeof disk>) =>
    new PeerMemory().refusalOf(peer, last === undefined ? undefined : known(last), now);

  test('must include the run that the log knows', () => {
    expect(refused(run(2), disk(run(4), [run(1), run(2), run(3)]))).toBeUndefined();
    expect(refused(run(2), disk(run(9), [run(1), run(2, 8), run(3)]))).toMatchObject({
      outdated: true,
      reason: expect.stringMatching(/\(start 9, which does not follow from start 2/) as string,
    });
    expect(refused(run(5), disk(run(4), [run(3)]))).toMatchObject({ outdated: true });
    expect(refused(run(4, 8), disk(run(4), [run(3)]))).toMatchObject({ outdated: true });
    expect(refused(run(4), disk(run(4), [run(3)]))).toBeUndefined();
  });

  test('do not make a disk outdated if the list may be too short to include the run', () => {
    const found = refused(run(2), disk(run(9), [run(1), run(8)]));
    expect(found?.outdated).toBe(false);
    expect(found?.reason).toMatch(/too short to include start 2,/);
  });

  test('prove that a disk lacks entries that one of these runs has confirmed', () => {
    const memory = new PeerMemory();
    memory.refusalOf(peer, known(run(1)), { ...disk(run(1), []), standing: { term: 1, lastIndex: 1 } });
    memory.heardApplied(peer, run(1), 25);
    const later = { ...disk(run(2), [run(1)]), standing: { term: 1, lastIndex: 24 } };
    expect(memory.refusalOf(peer, known(run(1)), later)).toMatchObject({ outdated: true });
  });

  test('distinguish two copies of a disk, and the first one is accepted until the log decides', () => {
    const memory = new PeerMemory();
    const one = disk(run(3, 1), [run(1), run(2)]);
    const other = disk(run(3, 2), [run(1), run(2)]);
    const otherLater = disk(run(4, 2), [run(1), run(2), run(3, 2)]);
    expect(memory.refusalOf(peer, known(run(2)), one)).toBeUndefined();
    expect(memory.refusalOf(peer, known(run(2)), other)).toMatchObject({ outdated: false });
    expect(memory.refusalOf(peer, known(run(2)), otherLater)).toMatchObject({ outdated: false });
    expect(memory.refusalOf(peer, known(run(3, 2)), otherLater)).toBeUndefined();
    expect(memory.refusalOf(peer, known(run(3, 2)), one)).toMatchObject({
      outdated: true,
      reason: expect.stringContaining(
        '(start 3, but the cluster has seen a start 3 from another copy)',
      ) as string,
    });
  });

  test('are compared with the log first, so a wrong copy that was accepted earlier does not matter', () => {
    const memory = new PeerMemory();
    expect(memory.refusalOf(peer, undefined, disk(run(4, 9), [run(3)]))).toBeUndefined();
    const genuine = disk(run(6), [run(3), run(4), run(5)]);
    expect(memory.refusalOf(peer, undefined, genuine)).toMatchObject({ outdated: false });
    expect(memory.refusalOf(peer, known(run(5)), genuine)).toBeUndefined();
  });

  test('must also include a run that is in the log but not applied yet', () => {
    const { memory, come } = setup();
    memory.announced(peer, { run: runOf(3), diskId });
    expect(come(3)).toBeUndefined();
    expect(come(2)).toMatch(/start 2, but the cluster has seen start 3/);
    const { memory: next } = setup();
    next.announced(peer, { run: runOf(3), diskId });
    const presence = { run: runOf(5), diskId, standing: { term: 0, lastIndex: 0 } };
    const lineage = [runOf(1), runOf(2), 4 * 2 ** 20 + 1];
    expect(next.refusalOf(peer, undefined, { ...presence, lineage })).toMatchObject({ outdated: false });
    expect(next.refusalOf(peer, undefined, { ...presence, lineage: [runOf(3), runOf(4)] })).toBeUndefined();
  });

  test('are limited in number when they are sent, but always include the confirmed run', () => {
    const lineage = Array.from({ length: 5000 }, (_, at) => run(at + 1));
    expect(lineageOf(lineage, run(3))).toEqual([run(3), ...lineage.slice(-4095)]);
    expect(lineageOf(lineage, run(3000))).toEqual(lineage.slice(-4096));
  });
});
