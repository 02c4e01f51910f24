/**
 * Which servers the cluster should have: which are to be added, to get a vote, or to be removed. The leader changes
 * raft's configuration accordingly, and each applied configuration is reported here.
 *
 * An id is assigned once. A member that has left has no record, and no later command brings it back: its disk may be
 * gone, and with it the votes that it gave.
 *
 * A record's `wanted` is the member's desired role: learner, voter or removed. The cluster's original members are listed in the
 * configuration files, and have no record until a command changes their role.
 */
import { encodeMessage, receivedNumber, messages, numberToSend } from '../../../protocol/index.ts';
import { unreachable } from '../assert.ts';
import type { CommandBody, CommandResult, MemberRecord } from '../types.ts';
import type { Counters } from './counters.ts';
import { CachedByVersion } from './derived.ts';
import { KeyedRecords, type RecordCodec } from './keyed-records.ts';
import { checkRecord, damaged } from './state-table.ts';

type MemberAdd = Extract<CommandBody, { kind: 'member_add' }>;
export type MemberCommand = MemberAdd | Extract<CommandBody, { kind: 'member_promote' | 'member_remove' }>;

/** Limits the member records, which are in every server's memory and in every snapshot. Far more than a cluster needs. */
const recordsMax = 100;

/** Member ids start at 1. */
const noMember = 0;

const roleNumbers = { learner: 1, voter: 2, removed: 3 } as const satisfies Record<
  MemberRecord['wanted'],
  number
>;
const rolesByNumber: readonly (MemberRecord['wanted'] | undefined)[] = [
  undefined,
  'learner',
  'voter',
  'removed',
];

const codec: RecordCodec<number, MemberRecord> = {
  prefix: 'w/',
  idOf: ({ member }) => member,
  encode: ({ member, name, peersAddress, agentsUrl, wanted }) =>
    encodeMessage(messages.log.MemberRecord, {
      member: numberToSend(member),
      name,
      peersAddress,
      agentsUrl,
      wanted: roleNumbers[wanted],
    }),
  decode: (value, recordKey) => {
    const message = messages.log.MemberRecord.decode(value);
    const member = receivedNumber(message.member, 'member');
    checkRecord(recordKey, member > 0, 'has no member id');
    const wanted = rolesByNumber[message.wanted];
    if (wanted === undefined) throw damaged(recordKey, 'has a desired role that this version does not know');
    return {
      member,
      name: message.name,
      peersAddress: message.peersAddress,
      agentsUrl: message.agentsUrl,
      wanted,
    };
  },
};

export const changeRefused = (message: string): CommandResult => ({
  kind: 'failed',
  failure: { code: 'MEMBERSHIP_REFUSED', message },
});

const memberResult = (member: number): CommandResult => ({ kind: 'member', member });

export class MemberTable extends KeyedRecords<number, MemberRecord> {
  readonly #counters: Counters;
  readonly #sorted = new CachedByVersion(() => [...this.values()].sort((a, b) => a.member - b.member));

  /**
   * Two fields of `counters` belong to this table: `lastMember`, the highest id ever assigned, and `members`, the ids in the last applied
   * Raft configuration. The caller marks the counters as changed.
   */
  constructor(counters: Counters) {
    super(codec);
    this.#counters = counters;
  }

  /** The records in id order. Returns the same array until something changes. */
  get sorted(): readonly MemberRecord[] {
    return this.#sorted.at(this.version);
  }

  /** Whether `member` is neither in the cluster nor joining it. Always false until a configuration entry has been applied. */
  isGone(member: number): boolean {
    const { members } = this.#counters;
    return members.length > 0 && !members.includes(member) && this.get(member) === undefined;
  }

  change(command: MemberCommand): CommandResult {
    switch (command.kind) {
      case 'member_add':
        return this.#add(command);
      case 'member_promote':
        return this.#promote(command.member);
      case 'member_remove':
        return this.#remove(command.member);
      default:
        return unreachable(command, 'a command about members');
    }
  }

  /** Assigns an id of at least `least`. A member that replaces another is to become a voter, and any other a learner. */
  #add(command: MemberAdd): CommandResult {
    const { least, name, peersAddress, agentsUrl, replaces } = command;
    // A replacement may reuse the name of the member that it replaces.
    const sameName = this.#findByName(name, /* except */ replaces);
    if (sameName !== undefined) return this.#addAgain(sameName, command);
    const isReplacement = replaces !== noMember;
    if (isReplacement && this.isGone(replaces)) {
      return changeRefused(
        `cannot replace member ${replaces}, which is not in the cluster: add a new member instead`,
      );
    }
    if (this.get(replaces)?.wanted === 'removed') {
      return changeRefused(
        `cannot replace member ${replaces}, which is being removed: add a new member instead`,
      );
    }
    if (this.size >= recordsMax) {
      return changeRefused(
        `${this.size} members have been added or are being removed: finish these changes first`,
      );
    }
    const member = Math.max(least, this.#counters.lastMember + 1, replaces + 1);
    if (!Number.isSafeInteger(member)) return changeRefused(`${member} is too large for a member id`);
    this.#counters.lastMember = member;
    this.put({ member, name, peersAddress, agentsUrl, wanted: isReplacement ? 'voter' : 'learner' });
    if (isReplacement) this.#setDesiredRole(replaces, 'removed');
    return memberResult(member);
  }

  /** Adding a name that is in use succeeds only with the same addresses, as when a command is repeated. */
  #addAgain(existing: MemberRecord, { name, peersAddress, agentsUrl, replaces }: MemberAdd): CommandResult {
    if (existing.peersAddress !== peersAddress || existing.agentsUrl !== agentsUrl) {
      return changeRefused(
        `member ${existing.member} already has the name ${name}, with different addresses: choose another name, or replace that member`,
      );
    }
    // The member to be replaced may have left since the first command.
    if (replaces !== noMember && !this.isGone(replaces)) {
      this.#setDesiredRole(existing.member, 'voter');
      this.#setDesiredRole(replaces, 'removed');
    }
    return memberResult(existing.member);
  }

  #promote(member: number): CommandResult {
    if (member === noMember || this.isGone(member))
      return changeRefused(`${member} is not a member: see futurestore member list`);
    if (this.get(member)?.wanted === 'removed') {
      return changeRefused(`member ${member} is being removed: add a new one instead`);
    }
    this.#setDesiredRole(member, 'voter');
    return memberResult(member);
  }

  #remove(member: number): CommandResult {
    if (member === noMember || this.isGone(member))
      return changeRefused(`${member} is not a member: see futurestore member list`);
    this.#setDesiredRole(member, 'removed');
    return memberResult(member);
  }

  /** Call it for each applied configuration entry. Returns the members that have left the cluster with it. */
  applyConfiguration(members: readonly number[]): readonly number[] {
    const counters = this.#counters;
    counters.members = [...new Set(members)].sort((a, b) => a - b);
    counters.lastMember = Math.max(counters.lastMember, counters.members.at(-1) ?? 0);
    const departed = this.sorted
      .filter(({ member, wanted }) => wanted === 'removed' && !counters.members.includes(member))
      .map(({ member }) => member);
    for (const member of departed) this.delete(member);
    return departed;
  }

  /** Drops all members, when a snapshot is restored into a new cluster. */
  override clear(): void {
    super.clear();
    this.#counters.members = [];
    this.#counters.lastMember = 0;
  }

  finishLoad({ counters: { lastMember } }: { readonly counters: Counters }): void {
    const last = this.sorted.at(-1);
    if (last !== undefined && last.member > lastMember)
      throw damaged(`${this.prefix}${last.member}`, `has an id above the last one assigned, ${lastMember}`);
  }

  #findByName(name: string, except: number): MemberRecord | undefined {
    return this.sorted.find(
      (record) => record.name === name && record.wanted !== 'removed' && record.member !== except,
    );
  }

  /** A member without a record gets one with an empty name and addresses, because these are in the configuration files. */
  #setDesiredRole(member: number, wanted: MemberRecord['wanted']): void {
    const record = this.get(member);
    if (record?.wanted === wanted) return;
    this.#counters.lastMember = Math.max(this.#counters.lastMember, member);
    this.put({ member, name: '', peersAddress: '', agentsUrl: '', ...record, wanted });
  }
}
