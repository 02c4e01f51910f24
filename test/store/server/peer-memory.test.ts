import { describe, expect, test } from 'vitest';
import { asLogIndex, asMemberId, asTerm, type MessageBody } from '../../../src/store/raft/index.ts';
import { decodePeerRecords } from '../../../src/store/server/members/peer-records.ts';
import { lineageOf, PeerMemory } from '../../../src/store/server/members/incarnations.ts';

const diskId = Buffer.alloc(16, 1);
const [self, peer] = [asMemberId(1), asMemberId(2)];
const incarnationOf = (starts: number): number => starts * 2 ** 20 + 7;
const incarnationsBefore = (starts: number): number[] =>
  Array.from({ length: starts - 1 }, (_, at) => incarnationOf(at + 1));
const noEntries = { term: 0, lastIndex: 0 };

const setup = () => {
  const memory = new PeerMemory();
  return {
    memory,
    come: (starts: number, status = noEntries) =>
      memory.admitOrRefuse(peer, undefined, {
        incarnation: incarnationOf(starts),
        diskId,
        lineage: incarnationsBefore(starts),
        status,
      })?.reason,
    say: (starts: number, term: number, body: MessageBody) =>
      memory.recordMessage(peer, incarnationOf(starts), {
        from: peer,
        to: self,
        term: asTerm(term),
        ...body,
      }),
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
    memory.recordApplied(peer, incarnationOf(1), 25);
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
  const incarnation = incarnationOf(2);
  const presence = { incarnation, diskId, lineage: [incarnationOf(1)], status: { term: 3, lastIndex: 10 } };
  const next = { ...presence, incarnation: incarnationOf(3), lineage: [incarnationOf(1), incarnation] };
  const acknowledge = (memory: PeerMemory, by: number, index: number): void =>
    memory.recordMessage(peer, by, { from: peer, to: self, term: asTerm(4), ...accepted(index) });

  test("keeps out older copies of the peer's disk after a restart", () => {
    const server = new Rememberer();
    expect(server.memory.admitOrRefuse(peer, undefined, presence)).toBeUndefined();
    acknowledge(server.memory, incarnation, 20);
    server.memory.recordApplied(peer, incarnation, 15);
    expect(server.save()).toEqual(['2/disk', '2/told']);
    server.restart();
    const refused = (lastIndex: number, term = 4) =>
      server.memory.admitOrRefuse(peer, undefined, { ...next, status: { term, lastIndex } });
    expect(refused(19)).toMatchObject({ outdated: true });
    expect(refused(14, 9)).toMatchObject({ outdated: true });
    expect(refused(20, 3)).toMatchObject({ outdated: true });
    expect(refused(20)).toBeUndefined();
    server.save();
    server.restart();
    const last = {
      ...next,
      incarnation: incarnationOf(4),
      lineage: [incarnationOf(1), incarnation, incarnationOf(3)],
    };
    expect(
      server.memory.admitOrRefuse(peer, undefined, { ...last, status: { term: 4, lastIndex: 19 } }),
    ).toMatchObject({ outdated: true });
  });

  test('is written only if it has changed, and the list of runs only after a start of the peer', () => {
    const server = new Rememberer();
    server.memory.admitOrRefuse(peer, undefined, presence);
    expect(server.save()).toEqual(['2/disk', '2/told']);
    expect(server.save()).toEqual([]);
    acknowledge(server.memory, incarnation, 20);
    expect(server.save()).toEqual(['2/told']);
    acknowledge(server.memory, incarnation, 20);
    acknowledge(server.memory, incarnation, 12);
    expect(server.save()).toEqual([]);
    server.memory.admitOrRefuse(peer, undefined, { ...next, status: { term: 4, lastIndex: 20 } });
    // A late message from the run before.
    acknowledge(server.memory, incarnation, 21);
    expect(server.save()).toEqual(['2/disk', '2/told']);
    server.restart();
    expect(server.save()).toEqual([]);
  });

  test('is removed when the member leaves, or when the log shows another disk for it', () => {
    const server = new Rememberer();
    server.memory.admitOrRefuse(peer, undefined, presence);
    server.save();
    server.memory.forgetDeparted((member) => member !== peer);
    expect([server.save(), server.records.size]).toEqual([[], 2]);
    server.memory.forgetDeparted((member) => member === peer);
    expect([server.save().length, server.records.size]).toEqual([2, 0]);
    server.memory.admitOrRefuse(peer, undefined, presence);
    server.save();
    server.restart();
    const other = { ...presence, incarnation: incarnationOf(5), diskId: Buffer.alloc(16, 9) };
    expect(server.memory.admitOrRefuse(peer, other, other)).toBeUndefined();
    server.save();
    server.restart();
    expect(server.memory.admitOrRefuse(peer, other, presence)).toMatchObject({ outdated: true });
    expect(server.memory.admitOrRefuse(peer, undefined, other)).toBeUndefined();
  });

  test('still counts if the log already has a later start of the peer', () => {
    const server = new Rememberer();
    server.memory.admitOrRefuse(peer, undefined, presence);
    acknowledge(server.memory, incarnation, 20);
    server.save();
    server.restart();
    server.memory.announced(peer, { incarnation: incarnationOf(3), diskId });
    expect(server.memory.admitOrRefuse(peer, undefined, presence)?.reason).toMatch(/start 3/);
    const behind = { ...next, status: { term: 4, lastIndex: 19 } };
    expect(server.memory.admitOrRefuse(peer, undefined, behind)).toMatchObject({ outdated: true });
    expect(
      server.memory.admitOrRefuse(peer, undefined, { ...next, status: { term: 4, lastIndex: 20 } }),
    ).toBeUndefined();
  });

  test('does not keep out a disk whose list of runs is too short, if the log confirms a later run', () => {
    const server = new Rememberer();
    server.memory.admitOrRefuse(peer, undefined, presence);
    server.save();
    server.restart();
    const much = {
      ...presence,
      incarnation: incarnationOf(9),
      lineage: [incarnationOf(7), incarnationOf(8)],
    };
    expect(server.memory.admitOrRefuse(peer, undefined, much)).toMatchObject({ outdated: false });
    expect(
      server.memory.admitOrRefuse(peer, { incarnation: incarnationOf(8), diskId }, much),
    ).toBeUndefined();
  });

  test('is stored with the field names of the stored format', () => {
    const server = new Rememberer();
    server.memory.admitOrRefuse(peer, undefined, presence);
    server.save();
    const stored: unknown = JSON.parse(Buffer.from(server.records.get('2/disk') ?? []).toString());
    expect(stored).toMatchObject({ run: incarnation, lineage: { since: 1, runs: presence.lineage } });
  });

  test('is refused if it is damaged, but records of later versions are ignored', () => {
    const server = new Rememberer();
    server.memory.admitOrRefuse(peer, undefined, presence);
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
  const incarnation = (starts: number, chance = 7): number => starts * 2 ** 20 + chance;
  const disk = (now: number, lineage: readonly number[]) => ({
    incarnation: now,
    diskId,
    lineage,
    status: noEntries,
  });
  const known = (last: number) => ({ incarnation: last, diskId });
  const refused = (last: number | undefined, now: ReturnType<typeof disk>) =>
    new PeerMemory().admitOrRefuse(peer, last === undefined ? undefined : known(last), now);

  test('must include the run that the log knows', () => {
    expect(
      refused(incarnation(2), disk(incarnation(4), [incarnation(1), incarnation(2), incarnation(3)])),
    ).toBeUndefined();
    expect(
      refused(incarnation(2), disk(incarnation(9), [incarnation(1), incarnation(2, 8), incarnation(3)])),
    ).toMatchObject({
      outdated: true,
      reason: expect.stringMatching(/\(start 9, which does not follow from start 2/) as string,
    });
    expect(refused(incarnation(5), disk(incarnation(4), [incarnation(3)]))).toMatchObject({ outdated: true });
    expect(refused(incarnation(4, 8), disk(incarnation(4), [incarnation(3)]))).toMatchObject({
      outdated: true,
    });
    expect(refused(incarnation(4), disk(incarnation(4), [incarnation(3)]))).toBeUndefined();
  });

  test('do not make a disk outdated if the list may be too short to include the run', () => {
    const found = refused(incarnation(2), disk(incarnation(9), [incarnation(1), incarnation(8)]));
    expect(found?.outdated).toBe(false);
    expect(found?.reason).toMatch(/too short to include start 2,/);
  });

  test('prove that a disk lacks entries that one of these runs has confirmed', () => {
    const memory = new PeerMemory();
    memory.admitOrRefuse(peer, known(incarnation(1)), {
      ...disk(incarnation(1), []),
      status: { term: 1, lastIndex: 1 },
    });
    memory.recordApplied(peer, incarnation(1), 25);
    const later = { ...disk(incarnation(2), [incarnation(1)]), status: { term: 1, lastIndex: 24 } };
    expect(memory.admitOrRefuse(peer, known(incarnation(1)), later)).toMatchObject({ outdated: true });
  });

  test('distinguish two copies of a disk, and the first one is accepted until the log decides', () => {
    const memory = new PeerMemory();
    const one = disk(incarnation(3, 1), [incarnation(1), incarnation(2)]);
    const other = disk(incarnation(3, 2), [incarnation(1), incarnation(2)]);
    const otherLater = disk(incarnation(4, 2), [incarnation(1), incarnation(2), incarnation(3, 2)]);
    expect(memory.admitOrRefuse(peer, known(incarnation(2)), one)).toBeUndefined();
    expect(memory.admitOrRefuse(peer, known(incarnation(2)), other)).toMatchObject({ outdated: false });
    expect(memory.admitOrRefuse(peer, known(incarnation(2)), otherLater)).toMatchObject({ outdated: false });
    expect(memory.admitOrRefuse(peer, known(incarnation(3, 2)), otherLater)).toBeUndefined();
    expect(memory.admitOrRefuse(peer, known(incarnation(3, 2)), one)).toMatchObject({
      outdated: true,
      reason: expect.stringContaining(
        '(start 3, but the cluster has seen a start 3 from another copy)',
      ) as string,
    });
  });

  test('are compared with the log first, so a wrong copy that was accepted earlier does not matter', () => {
    const memory = new PeerMemory();
    expect(memory.admitOrRefuse(peer, undefined, disk(incarnation(4, 9), [incarnation(3)]))).toBeUndefined();
    const genuine = disk(incarnation(6), [incarnation(3), incarnation(4), incarnation(5)]);
    expect(memory.admitOrRefuse(peer, undefined, genuine)).toMatchObject({ outdated: false });
    expect(memory.admitOrRefuse(peer, known(incarnation(5)), genuine)).toBeUndefined();
  });

  test('must also include a run that is in the log but not applied yet', () => {
    const { memory, come } = setup();
    memory.announced(peer, { incarnation: incarnationOf(3), diskId });
    expect(come(3)).toBeUndefined();
    expect(come(2)).toMatch(/start 2, but the cluster has seen start 3/);
    const { memory: next } = setup();
    next.announced(peer, { incarnation: incarnationOf(3), diskId });
    const presence = { incarnation: incarnationOf(5), diskId, status: { term: 0, lastIndex: 0 } };
    const lineage = [incarnationOf(1), incarnationOf(2), 4 * 2 ** 20 + 1];
    expect(next.admitOrRefuse(peer, undefined, { ...presence, lineage })).toMatchObject({ outdated: false });
    expect(
      next.admitOrRefuse(peer, undefined, { ...presence, lineage: [incarnationOf(3), incarnationOf(4)] }),
    ).toBeUndefined();
  });

  test('are limited in number when they are sent, but always include the confirmed run', () => {
    const lineage = Array.from({ length: 5000 }, (_, at) => incarnation(at + 1));
    expect(lineageOf(lineage, incarnation(3))).toEqual([incarnation(3), ...lineage.slice(-4095)]);
    expect(lineageOf(lineage, incarnation(3000))).toEqual(lineage.slice(-4096));
  });
});
