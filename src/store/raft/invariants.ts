/**
 * What must hold in every state, and from each state to the next (after LogCabin's RaftConsensusInvariants). The checks are
 * cheap enough for every step of a simulation. Assertions that also run in production are in the other files.
 */

import { violated } from './assert.ts';
import { checkConfiguration, mayFollow, membersOf } from './configuration.ts';
import type { Core, Leadership } from './core.ts';
import { describeConfiguration } from './describe.ts';
import { configurationAt, presentConfiguration } from './configuration-history.ts';
import { hearsLeader } from './election.ts';
import type { Configuration, LogIndex, MemberId, Role, Term } from './types.ts';

/** How many of the newest entries are checked. Checking the whole log in every step would take quadratic time. */
const checkedEntriesMax = 256;

export interface InvariantView {
  readonly id: MemberId;
  readonly role: Role;
  readonly term: Term;
  readonly vote: MemberId | undefined;
  readonly leader: MemberId | undefined;
  /** Whether this member heard the leader within an election timeout, and so supports no other campaign. */
  readonly hearsLeader: boolean;
  readonly firstIndex: LogIndex;
  readonly lastIndex: LogIndex;
  readonly commit: LogIndex;
  readonly applied: LogIndex;
  readonly durable: LogIndex;
  /** How often entries were cut off the end of the log. */
  readonly truncations: number;
  /** The numbers of the last disk write that Raft has requested, and of the last one that has completed. */
  readonly sequence: number;
  readonly persistedSequence: number;
  /** As of the last applied entry. */
  readonly configuration: Configuration;
}

/**
 * The configuration as of the last applied entry. That is normally the one in force. The exception is a server that started without a
 * configuration and waits to be added: it puts the first one in its log into force before applying it.
 */
const appliedConfiguration = (core: Core): Configuration => {
  const startedWithoutConfiguration = core.baseConfiguration.voters.length === 0;
  return startedWithoutConfiguration ? configurationAt(core, core.log.applied) : core.configuration;
};

export const viewOf = (core: Core): InvariantView => ({
  id: core.id,
  role: core.role,
  term: core.term,
  vote: core.vote,
  leader: core.leader,
  hearsLeader: hearsLeader(core),
  firstIndex: core.log.first,
  lastIndex: core.log.last,
  commit: core.log.commit,
  applied: core.log.applied,
  durable: core.log.durable,
  truncations: core.log.truncations,
  sequence: core.outbox.sequence,
  persistedSequence: core.outbox.persistedSequence,
  configuration: appliedConfiguration(core),
});

/**
 * A configuration takes effect when it is applied. Two rules make that safe: a member that has two configuration entries
 * knows that the first is committed, and a leader appends one only after it has applied the one before.
 */
const checkConfigurationEntries = (core: Core): void => {
  const { log, leadership, configuration } = core;
  const uncommitted = log.configurationsBetween(log.commit, log.last).length;
  if (uncommitted > 1) violated(`${uncommitted} configuration entries follow commit ${log.commit}`);
  if (leadership !== undefined) {
    const unapplied = log.configurationsBetween(log.applied, log.last).length;
    if (unapplied > 1) violated(`a leader has ${unapplied} configuration entries that it has not applied`);
    checkSeal(core, leadership);
  }
  const expected = describeConfiguration(presentConfiguration(log, core.baseConfiguration));
  const inForce = describeConfiguration(configuration);
  if (inForce !== expected)
    violated(`"${inForce}" is in force, but is not the configuration at applied index ${log.applied}`);
};

/** The seal is the empty entry that a leader appends when it is elected, and after each change of members. */
const checkSeal = ({ log, term }: Core, { sealIndex }: Leadership): void => {
  if (sealIndex === undefined) return;
  const isCompacted = sealIndex <= log.baseIndex;
  if (!isCompacted && log.termAt(sealIndex) !== term)
    violated(`the seal at ${sealIndex} is not an entry of term ${term}`);
};

const checkLeadership = (core: Core, leadership: Leadership): void => {
  const expected = membersOf(core.configuration).filter((id) => id !== core.id);
  const actual = leadership.peers.map((peer) => peer.id);
  if (actual.join() !== expected.join()) {
    violated(`progress is kept for [${actual.join()}], but the other members are [${expected.join()}]`);
  }
  for (const peer of leadership.peers) {
    // `match` is the last entry that the peer is known to have, and `next` the next one to send.
    const { id, match, next, inflights, state } = peer;
    if (match >= next) violated(`match ${match} of peer ${id} is not below next ${next}`);
    if (next > core.log.last + 1)
      violated(`next ${next} of peer ${id} is beyond the last entry ${core.log.last}`);
    if (inflights.bytes !== inflights.sumBytes()) {
      violated(
        `the count of bytes in flight to ${id} is ${inflights.bytes}, but should be ${inflights.sumBytes()}`,
      );
    }
    if (state !== 'replicate' && inflights.count > 0) {
      violated(`${inflights.count} appends were sent ahead to ${id} in state ${state}`);
    }
    if (peer.readRound > leadership.reads.round)
      violated(`peer ${id} answered a read round that has not begun`);
  }
  let count = leadership.reads.waiting.length;
  for (const round of leadership.reads.unconfirmed) count += round.readers.length;
  if (count !== leadership.reads.count)
    violated(`the count of reads is ${leadership.reads.count}, but should be ${count}`);
};

/** Checks one state by itself. Throws an InvariantViolation. */
export const checkCore = (core: Core): void => {
  const { log, leadership } = core;
  log.check(checkedEntriesMax);
  checkConfiguration(core.configuration);
  checkConfigurationEntries(core);
  if (log.lastTerm > core.term)
    violated(`the last entry has term ${log.lastTerm}, beyond the present ${core.term}`);
  if ((core.role === 'leader') !== (leadership !== undefined)) {
    violated(`a ${core.role} has ${leadership === undefined ? 'no ' : ''}state of a leader`);
  }
  if ((core.role === 'leader') !== (core.leader === core.id)) {
    violated(`a ${core.role} considers ${core.leader ?? 'nobody'} the leader`);
  }
  if (core.role === 'candidate' && core.vote !== core.id) {
    violated(`a candidate of term ${core.term} voted for ${core.vote ?? 'nobody'}`);
  }
  if (core.role === 'leader' && !core.hardStateIsDurable)
    violated(`this member leads term ${core.term}, which is not on its disk`);
  if (core.pendingSnapshot !== undefined && core.role !== 'follower') {
    violated(`a ${core.role} has a snapshot that is not on disk`);
  }
  if (leadership !== undefined) checkLeadership(core, leadership);
};

const checkConfigurationChange = (previous: InvariantView, now: InvariantView): void => {
  const before = previous.configuration;
  const after = now.configuration;
  if (before === after || describeConfiguration(before) === describeConfiguration(after)) return;
  // The founders may change while the log is empty.
  if (previous.lastIndex === 0) return;
  const change = `"${describeConfiguration(before)}" became "${describeConfiguration(after)}"`;
  if (previous.applied === now.applied) violated(`${change} although nothing was applied`);
  // With several entries, or a snapshot, several changes may have been applied.
  const isOneStep = now.applied === previous.applied + 1;
  const hadConfiguration = before.voters.length > 0;
  if (isOneStep && hadConfiguration && !mayFollow(before, after)) violated(`${change} in one step`);
};

/** Compares a state with an earlier one of the same incarnation of a member. Throws an InvariantViolation. */
export const checkInvariants = (previous: InvariantView | undefined, now: InvariantView): void => {
  if (now.applied > Math.min(now.commit, now.durable)) {
    violated(`applied ${now.applied} is beyond commit ${now.commit} or durable ${now.durable}`);
  }
  if (now.commit > now.lastIndex) violated(`commit ${now.commit} is beyond the last entry ${now.lastIndex}`);
  if (now.durable > now.lastIndex)
    violated(`durable ${now.durable} is beyond the last entry ${now.lastIndex}`);
  if (now.firstIndex > now.applied + 1)
    violated(`the log begins at ${now.firstIndex}, applied is ${now.applied}`);
  if (now.persistedSequence > now.sequence)
    violated(`write ${now.persistedSequence} is done, but was never handed out`);
  if (previous === undefined) return;
  if (previous.id !== now.id) violated(`member ${previous.id} became member ${now.id}`);
  for (const field of ['term', 'commit', 'applied', 'firstIndex', 'sequence', 'persistedSequence'] as const) {
    if (now[field] < previous[field]) violated(`${field} fell from ${previous[field]} to ${now[field]}`);
  }
  checkConfigurationChange(previous, now);
  if (previous.term !== now.term) return;
  if (previous.vote !== undefined && now.vote !== previous.vote) {
    violated(`the vote in term ${now.term} changed from ${previous.vote} to ${now.vote ?? 'nobody'}`);
  }
  if (previous.leader !== undefined && now.leader !== undefined && previous.leader !== now.leader) {
    violated(`term ${now.term} had leader ${previous.leader} and now ${now.leader}`);
  }
  if (previous.role === 'leader' && now.role === 'leader' && previous.truncations !== now.truncations) {
    violated(`the leader of term ${now.term} cut off its own log`);
  }
};
