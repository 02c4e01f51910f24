/**
 * Checks Raft's promises across all servers (Raft figure 3), from outside and after every step. The checks are incremental:
 * the cost of a step depends only on its new entries.
 *
 * Log matching is checked without comparing whole logs. An entry is identified by its index and term. Wherever it is written,
 * it must have the same content and the same predecessor as at its first place. By induction, two logs that share an entry
 * also share all entries before it.
 */
import { crc32 } from 'node:zlib';
import { checkInvariants } from '../../../src/store/raft/index.ts';
import type { Configuration, Entry, InvariantView, Message } from '../../../src/store/raft/index.ts';
import type { Recovered, WriteBatch } from '../../../src/store/disk/index.ts';
import { ConfigurationChecks } from './configuration-checks.ts';
import { ReadRoundChecks } from './read-round-checks.ts';
import { violated } from './violation.ts';

interface Known {
  readonly checksum: number;
  readonly previousTerm: number;
  readonly firstSeenAt: number;
}

interface Committed {
  readonly term: number;
  readonly checksum: number;
  readonly by: number;
}

interface Durable {
  readonly term: number;
  readonly vote: number | undefined;
  /** The last entry of the log. */
  readonly last: number;
}

/** What one member has written to its disk, and what it has reported to others about that. */
class MemberLog {
  baseIndex = 0;
  baseTerm = 0;
  /** Terms and checksums of the entries from base + 1 on. */
  terms: number[] = [];
  checksums: number[] = [];
  /** Up to this index the log was compared with the committed entries. */
  comparedTo = 0;
  /** The term and entries that others were notified of. They must still be there after a restart. */
  toldTerm = 0;
  acknowledged = 0;
  /** What the latest leader was told. It may replace entries that were only acknowledged to earlier ones. */
  latestAcknowledged = { term: 0, index: 0 };
  /** The state that was given to the disk, and the state that is known to be synced. */
  handed: Durable = { term: 0, vote: undefined, last: 0 };
  durable: Durable = { term: 0, vote: undefined, last: 0 };
  /** The last step after which the member heard no leader. */
  leaderlessStep = 0;
  /** The commit index that it reached as the leader, if `#checkCommitRule` has not checked it yet; otherwise 0. */
  committedByItself = 0;
  previous: InvariantView | undefined;

  get last(): number {
    return this.baseIndex + this.terms.length;
  }

  termAt(index: number): number | undefined {
    return index === this.baseIndex ? this.baseTerm : this.terms[index - this.baseIndex - 1];
  }

  checksumAt(index: number): number | undefined {
    return this.checksums[index - this.baseIndex - 1];
  }

  acknowledge(term: number, index: number): void {
    this.acknowledged = Math.max(this.acknowledged, index);
    const latest = this.latestAcknowledged;
    if (term > latest.term || (term === latest.term && index > latest.index))
      this.latestAcknowledged = { term, index };
  }

  truncateFrom(index: number): void {
    const keep = Math.max(0, index - this.baseIndex - 1);
    this.terms.length = Math.min(this.terms.length, keep);
    this.checksums.length = Math.min(this.checksums.length, keep);
    this.acknowledged = Math.min(this.acknowledged, index - 1);
  }

  beginAt(index: number, term: number): void {
    const gone = index - this.baseIndex;
    this.terms.splice(0, gone);
    this.checksums.splice(0, gone);
    this.baseIndex = index;
    this.baseTerm = term;
  }
}

/** All simulated servers share the bytes of an entry, and these never change, so each checksum is computed once. */
const checksums = new WeakMap<Uint8Array, number>();

const checksumOf = (payload: Uint8Array): number => {
  let checksum = checksums.get(payload);
  if (checksum === undefined) checksums.set(payload, (checksum = crc32(payload)));
  return checksum;
};

/** One number for an index and a term. Both are far below 2^26 in any run. */
const place = (index: number, term: number): number => term * 2 ** 26 + index;

export class ConsensusChecks {
  /** By leader: the configuration with which it last committed something. */
  readonly #configurations = new Map<number, string>();
  readonly #history = new ConfigurationChecks();
  readonly #readRounds = new ReadRoundChecks();
  /**
   * Members whose disks lost data, with the last entry that each had acknowledged before. Leaders may have counted those
   * acknowledgements, but must not count anything that such a member says afterwards.
   */
  readonly #lost = new Map<number, number>();
  readonly #members = new Map<number, MemberLog>();
  readonly #leaders = new Map<number, number>();
  /** By term: the applied index of the leader when it was elected. */
  readonly #appliedWhenElected = new Map<number, number>();
  readonly #known = new Map<number, Known>();
  readonly #committed = new Map<number, Committed>();
  /** For each term, in ascending order: up to which index the log was committed in it. */
  readonly #commits: { readonly term: number; index: number }[] = [];
  readonly #votes = new Map<string, number>();
  /** The votes in `#votes` that came from members whose disks had lost data. */
  readonly #lostVotes = new Set<string>();
  /** By campaign: the members that granted a pre-vote. */
  readonly #preVotes = new Map<string, Set<number>>();
  /** By campaign: the step in which the first pre-vote request was sent. */
  readonly #campaigns = new Map<string, number>();
  #step = 0;
  /** The highest commit index of any member, even if it does not have the entry on disk yet. */
  #furthestCommit = 0;
  /** By follower and context: the committed index when the follower asked the leader for a read index. */
  readonly #readsFrom = new Map<string, number>();

  /** The last committed configuration; undefined if no cluster exists yet. */
  get configuration(): Configuration | undefined {
    return this.#history.last;
  }

  hasLeft(member: number): boolean {
    return this.#history.hasLeft(member);
  }

  /** Whether no member can still need this removed one, not even to win an election. Only then may it be told to leave. */
  mayBeForgotten(member: number): boolean {
    return this.#history.mayBeForgotten(member, this.#furthestCommit);
  }

  /** The highest committed index. */
  get committed(): number {
    return this.#commits.at(-1)?.index ?? 0;
  }

  /**
   * A server has read its disk. `lossIsExpected`: the disk was damaged on purpose, so entries that the server had acknowledged
   * may be gone. Other checks make sure that it does not take part as if nothing had happened.
   */
  started(member: number, recovered: Recovered, lossIsExpected = false): void {
    const before = this.#members.get(member);
    if (lossIsExpected && !this.#lost.has(member)) this.#lost.set(member, before?.acknowledged ?? 0);
    const log = new MemberLog();
    this.#members.set(member, log);
    log.baseIndex = recovered.snapshot?.index ?? 0;
    log.baseTerm = recovered.snapshot?.term ?? 0;
    log.comparedTo = log.baseIndex;
    for (const entry of recovered.entries) this.#append(member, log, entry);
    const { term: durableTerm = 0, vote } = recovered.hardState ?? {};
    log.durable = { term: durableTerm, vote, last: log.last };
    log.handed = log.durable;
    if (before === undefined || lossIsExpected) return;
    const term = recovered.hardState?.term ?? 0;
    if (term < before.toldTerm) {
      violated(
        'durable terms',
        `member ${member} restarted in term ${term}, but it had sent messages of term ${before.toldTerm}`,
      );
    }
    if (log.last < before.acknowledged) {
      violated(
        'durable entries',
        `member ${member} restarted with a log up to ${log.last}, but had acknowledged ${before.acknowledged}`,
      );
    }
    log.toldTerm = before.toldTerm;
    log.acknowledged = before.acknowledged;
    log.latestAcknowledged = before.latestAcknowledged;
  }

  /** Called when a server begins to write a batch to its disk, in the order of writes. */
  wrote(member: number, batch: WriteBatch): void {
    const log = this.#log(member);
    if (batch.activate !== undefined) {
      const { index, term } = batch.activate;
      this.#checkSnapshot(member, index, term);
      // The snapshot replaces the whole log, so entries after it are cut off too.
      this.#checkTruncation(member, log, batch, index + 1);
      log.acknowledged = Math.min(log.acknowledged, index);
      log.terms = [];
      log.checksums = [];
      log.baseIndex = index;
      log.baseTerm = term;
      log.comparedTo = Math.max(log.comparedTo, index);
    }
    if (batch.truncateFrom !== undefined) {
      if (batch.truncateFrom <= log.comparedTo) {
        violated(
          'state machine safety',
          `member ${member} cuts off its log from ${batch.truncateFrom} on, but knew that ${log.comparedTo} is committed`,
        );
      }
      this.#checkTruncation(member, log, batch, batch.truncateFrom);
      log.truncateFrom(batch.truncateFrom);
      // The entries that replace the old ones are durable only when the disk has answered.
      const last = Math.min(log.durable.last, batch.truncateFrom - 1);
      log.durable = { ...log.durable, last };
    }
    for (const entry of batch.entries) this.#append(member, log, entry);
    if (batch.compactTo !== undefined) {
      const { index, term, configuration } = batch.compactTo;
      if (index === 0 && batch.entries.length > 0) this.#history.beganLog(member, configuration);
      else if (index === 0) this.#history.bootstrapped(configuration);
      log.beginAt(index, term);
    }
    const { term, vote } = batch.hardState ?? log.handed;
    log.handed = { term, vote, last: log.last };
  }

  /** The disk has completed the last write. If that was synced, all writes before it are durable too. */
  written(member: number, sync: boolean): void {
    const log = this.#log(member);
    if (sync) log.durable = log.handed;
  }

  /** A message leaves a server. What it says must still be true after a restart. */
  sent(message: Message): void {
    const log = this.#log(message.from);
    // This also holds for a pre-vote, whose `term` is the sender's present one.
    if (message.term > log.toldTerm) log.toldTerm = message.term;
    this.#checkDurable(message, log.durable);
    this.#readRounds.sent(message, log.previous?.configuration);
    switch (message.kind) {
      case 'pre_vote_response':
        if (!message.granted) break;
        this.#checkLoyalty(message.from, message.to, message.campaignTerm, log);
        this.#grantedPreVote(message.from, message.to, message.campaignTerm);
        break;
      case 'pre_vote_request': {
        const key = `${message.from}/${message.campaignTerm}`;
        if (!this.#campaigns.has(key)) this.#campaigns.set(key, this.#step);
        break;
      }
      case 'vote_request':
        if (!message.transfer && !this.#preVotes.has(`${message.from}/${message.term}`)) {
          violated(
            'pre-vote',
            `member ${message.from} campaigns in term ${message.term} before any member granted a pre-vote`,
          );
        }
        break;
      case 'read_request':
        this.#readsFrom.set(`${message.from}/${message.context}`, this.committed);
        break;
      case 'read_response':
        if (message.index !== undefined)
          this.#checkRead(message.from, message.to, message.context, message.index);
        break;
      case 'vote_response':
        if (message.granted) this.#voted(message.from, message.to, message.term);
        break;
      case 'append_response':
        if (!message.outcome.accepted) break;
        log.acknowledge(message.term, this.#heldOf(message.outcome.matchIndex, message, log));
        break;
      default:
    }
  }

  /** A message arrives. Its encoding and decoding must not have changed its meaning. */
  received(message: Message): void {
    if (message.kind === 'read_response' && message.index !== undefined)
      this.#checkRead(message.from, message.to, message.context, message.index);
  }

  /** Called after every step of a server. */
  observe(view: InvariantView): void {
    const log = this.#log(view.id);
    checkInvariants(log.previous, view);
    const before = log.previous;
    log.previous = view;
    this.#step += 1;
    this.#furthestCommit = Math.max(this.#furthestCommit, view.commit);
    // The server acknowledges, counts and applies whatever it considers durable.
    if (view.durable > log.durable.last) {
      violated(
        'durable entries',
        `member ${view.id} considers its log durable up to ${view.durable}, but its disk only has ${log.durable.last}`,
      );
    }
    if (!view.hearsLeader) log.leaderlessStep = this.#step;
    if (view.role === 'leader' && (before?.role !== 'leader' || before.term !== view.term)) {
      this.#elected(view, log);
    }
    this.#checkCommitRule(before, view, log);
    this.#checkCopies(before, view);
    // Only durable entries: others may not have been given to the disk yet, nor the truncation before them.
    const to = Math.min(view.commit, view.durable, log.last);
    if (to > log.comparedTo) this.#compareCommitted(view, log, to);
    if (before?.applied !== view.applied || before.configuration !== view.configuration)
      this.#history.counts(view);
  }

  /** The process has ended. Its memory is lost, its disk is not. */
  crashed(member: number): void {
    const log = this.#members.get(member);
    if (log === undefined) return;
    log.previous = undefined;
    log.leaderlessStep = this.#step;
  }

  /** The member has left for good, or gets an empty disk. */
  forget(member: number): void {
    this.#members.delete(member);
  }

  #log(member: number): MemberLog {
    let log = this.#members.get(member);
    if (log === undefined) this.#members.set(member, (log = new MemberLog()));
    return log;
  }

  /**
   * Up to which index a member must keep the entries that it acknowledges. One write may contain the entries of one leader and
   * also their replacement by a later leader. When both are acknowledged, the first entries are already gone.
   */
  #heldOf(matchIndex: number, { term }: Message, { durable }: MemberLog): number {
    return term < durable.term ? Math.min(matchIndex, durable.last) : matchIndex;
  }

  /** What a message says about its sender must be on the sender's disk before the message leaves (Raft paper §5). */
  #checkDurable(message: Message, { term, vote, last }: Durable): void {
    const what = `member ${message.from} sent a ${message.kind} of term ${message.term}`;
    if (message.term > term) violated('durable terms', `${what}, but its disk has term ${term}`);
    // If the disk has a later term, the member cannot vote again in this one.
    const sameTerm = message.term === term;
    if (sameTerm && message.kind === 'vote_response' && message.granted && vote !== message.to) {
      violated('durable votes', `${what} to ${message.to}, but its disk has a vote for ${vote ?? 'nobody'}`);
    }
    if (
      sameTerm &&
      message.kind === 'append_response' &&
      message.outcome.accepted &&
      message.outcome.matchIndex > last
    ) {
      violated('durable entries', `${what} up to ${message.outcome.matchIndex}, but its disk has ${last}`);
    }
  }

  /** A read must see everything that was committed when it was requested (Raft paper §8). */
  #checkRead(leader: number, asker: number, context: number, index: number): void {
    const committed = this.#readsFrom.get(`${asker}/${context}`);
    if (committed === undefined || index >= committed) return;
    violated(
      'read index',
      `member ${leader} lets ${asker} read at entry ${index}, but ${committed} was committed when it asked`,
    );
  }

  /**
   * A member that hears the leader must not support a campaign (dissertation §9.6). The answer may have waited for the disk, so the
   * member is only at fault if it has heard the leader since before the request.
   */
  #checkLoyalty(from: number, to: number, campaignTerm: number, log: MemberLog): void {
    const view = log.previous;
    const askedStep = this.#campaigns.get(`${to}/${campaignTerm}`);
    if (view === undefined || askedStep === undefined || view.leader === to) return;
    if (!view.hearsLeader || log.leaderlessStep >= askedStep) return;
    violated(
      'loyalty',
      `member ${from} would vote for ${to}, although it hears leader ${view.leader} of term ${view.term}`,
    );
  }

  #grantedPreVote(from: number, to: number, term: number): void {
    const key = `${to}/${term}`;
    const granted = this.#preVotes.get(key);
    if (granted === undefined) this.#preVotes.set(key, new Set([from]));
    else granted.add(from);
  }

  #voted(from: number, to: number, term: number): void {
    const key = `${from}/${term}`;
    const before = this.#votes.get(key);
    if (before !== undefined && before !== to) {
      violated('one vote a term', `member ${from} voted for ${before} and for ${to} in term ${term}`);
    }
    this.#votes.set(key, to);
    if (this.#lost.has(from)) this.#lostVotes.add(key);
  }

  /** Only a later leader may cut off entries that were acknowledged to a leader. */
  #checkTruncation(member: number, log: MemberLog, batch: WriteBatch, from: number): void {
    const term = Math.max(batch.hardState?.term ?? 0, log.previous?.term ?? 0);
    const latest = log.latestAcknowledged;
    if (from > latest.index || term > latest.term || term === 0) return;
    violated(
      'acknowledged entries',
      `member ${member} cuts off its log from ${from} on in term ${term}, in which it acknowledged ${latest.index}`,
    );
  }

  /** A leader only counts copies of entries of its own term. Earlier entries are committed with these (Raft paper §5.4.2). */
  #checkCommitRule(before: InvariantView | undefined, view: InvariantView, log: MemberLog): void {
    const leads = view.role === 'leader' && before?.role === 'leader' && before.term === view.term;
    if (!leads) log.committedByItself = 0;
    else if (view.commit > before.commit) log.committedByItself = view.commit;
    const index = log.committedByItself;
    // Wait until the entry is durable: until then the recorded log may still have another entry at this index.
    if (index === 0 || index > view.durable || index > log.last) return;
    log.committedByItself = 0;
    const term = log.termAt(index);
    if (term !== undefined && term !== view.term) {
      violated(
        'commit rule',
        `the leader of term ${view.term} committed entry ${index} of term ${term} by itself`,
      );
    }
  }

  /** An entry that a leader commits must be on the disks of a majority. */
  #checkCopies(before: InvariantView | undefined, view: InvariantView): void {
    if (view.role !== 'leader' || before?.role !== 'leader' || before.term !== view.term) return;
    if (view.commit <= before.commit) return;
    const { voters, votersOutgoing } = view.configuration;
    const text = `${voters.join()}/${votersOutgoing.join()}`;
    const counted = this.#configurations.get(view.id);
    this.#configurations.set(view.id, text);
    // If the configuration changed in this step, it is unknown which of the two the leader used.
    if (counted !== undefined && counted !== text) return;
    for (const half of [voters, votersOutgoing]) {
      const copies = half.filter((id) => this.#hasCopy(id, view.commit, view.term)).length;
      if (half.length === 0 || 2 * copies > half.length) continue;
      violated(
        'commit quorum',
        `member ${view.id} committed entry ${view.commit} of term ${view.term} with ${copies} copies on the disks of ${half.join(', ')}`,
      );
    }
  }

  #hasCopy(member: number, index: number, term: number): boolean {
    const lost = this.#lost.get(member);
    if (lost !== undefined) return index <= lost;
    const log = this.#members.get(member);
    if (log === undefined || log.durable.last < index) return false;
    return index <= log.baseIndex || log.termAt(index) === term;
  }

  #append(member: number, log: MemberLog, entry: Entry): void {
    const { index, term, payload, kind } = entry;
    if (index !== log.last + 1) {
      violated('log matching', `member ${member} wrote entry ${index} after entry ${log.last}`);
    }
    const checksum = checksumOf(payload);
    const previousTerm = log.termAt(index - 1) ?? 0;
    const key = place(index, term);
    const known = this.#known.get(key);
    if (known === undefined) {
      this.#known.set(key, { checksum, previousTerm, firstSeenAt: member });
      if (kind === 'configuration') this.#history.written(key, payload);
      // The first empty entry of a term only seals configurations that the leader had applied when it was elected.
      const upTo = previousTerm === term ? index : (this.#appliedWhenElected.get(term) ?? index);
      if (kind === 'empty') this.#history.writtenEmpty(index, upTo);
    } else if (known.checksum !== checksum || known.previousTerm !== previousTerm) {
      violated(
        'log matching',
        `entry ${index} of term ${term} differs between members ${member} and ${known.firstSeenAt}`,
      );
    }
    log.terms.push(term);
    log.checksums.push(checksum);
  }

  #checkSnapshot(member: number, index: number, term: number): void {
    const committed = this.#committed.get(index);
    if (committed === undefined) {
      violated(
        'state machine safety',
        `member ${member} installs a snapshot at ${index}, which was never committed`,
      );
    } else if (committed.term !== term) {
      violated(
        'state machine safety',
        `member ${member} installs a snapshot at ${index} of term ${term}, but the committed entry has term ${committed.term}`,
      );
    }
  }

  #elected(view: InvariantView, log: MemberLog): void {
    const other = this.#leaders.get(view.term);
    if (other !== undefined && other !== view.id) {
      violated('election safety', `members ${other} and ${view.id} both lead term ${view.term}`);
    }
    this.#leaders.set(view.term, view.id);
    if (other === undefined) this.#appliedWhenElected.set(view.term, view.applied);
    this.#checkVotes(view);
    // The leader must have all entries committed in earlier terms (Raft paper §5.4). Checking the last of them is enough.
    const last = this.#commits.findLast((commit) => commit.term < view.term);
    if (last === undefined) return;
    const expected = this.#committed.get(last.index);
    const found = last.index <= Math.min(log.last, view.durable) ? log.termAt(last.index) : undefined;
    if (view.lastIndex < last.index || (found !== undefined && found !== expected?.term)) {
      violated(
        'leader completeness',
        `member ${view.id} leads term ${view.term} without entry ${last.index} of term ${expected?.term}, ` +
          `which was committed in term ${last.term}; its log ends at ${view.lastIndex}`,
      );
    }
  }

  /** A leader needs the votes of a majority, and in a joint configuration of both halves (Raft paper §5.2, §6). */
  #checkVotes({ id, term, configuration }: InvariantView): void {
    const hasVoted = (voter: number): boolean => {
      if (voter === id) return !this.#lost.has(id);
      const key = `${voter}/${term}`;
      return this.#votes.get(key) === id && !this.#lostVotes.has(key);
    };
    for (const half of [configuration.voters, configuration.votersOutgoing]) {
      const votes = half.filter(hasVoted).length;
      if (half.length === 0 || 2 * votes > half.length) continue;
      violated(
        'election quorum',
        `member ${id} leads term ${term} with only ${votes} votes among ${half.join(', ')}`,
      );
    }
  }

  #compareCommitted(view: InvariantView, log: MemberLog, to: number): void {
    for (let index = Math.max(log.comparedTo, log.baseIndex) + 1; index <= to; index += 1) {
      const term = log.termAt(index) ?? 0;
      const checksum = log.checksumAt(index) ?? 0;
      const committed = this.#committed.get(index);
      if (committed === undefined) {
        this.#committed.set(index, { term, checksum, by: view.id });
        this.#history.committed(index, place(index, term));
      } else if (committed.term !== term || committed.checksum !== checksum) {
        violated(
          'state machine safety',
          `entry ${index} was committed with term ${committed.term} at member ${committed.by}, ` +
            `and with term ${term} at member ${view.id}`,
        );
      }
    }
    log.comparedTo = to;
    const last = this.#commits.at(-1);
    if (last !== undefined && last.index >= to) return;
    if (last !== undefined && last.term === view.term) last.index = to;
    else if (last === undefined || last.term < view.term) this.#commits.push({ term: view.term, index: to });
  }
}
