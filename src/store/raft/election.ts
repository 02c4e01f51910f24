/**
 * Elections (Raft paper §5.2, §5.4.1) with pre-vote and check-quorum (dissertation §9.6, §6.2).
 *
 * A pre-vote changes neither terms nor votes. A member that heard from the leader within the last election timeout
 * supports no campaign, unless the leader itself asked for that campaign. A leader that has not heard from a quorum for an
 * election timeout steps down, so no member stays loyal to a leader that cannot commit.
 *
 * If the leader's process is reported to have ended (`processEnded`), members campaign before the election timeout. A wrong
 * report costs no more than a pre-vote: members that still hear the leader refuse it, and the leader's next message makes
 * the mistaken member a follower again.
 *
 * A vote needs two disk writes, which may take any time. So a member's timer stops while it writes its vote, and it refuses
 * pre-votes meanwhile. A candidate whose timer runs out starts a pre-vote, but still counts the votes that arrive.
 *
 * A reluctant member is one that should lead only if no other can, such as a server that is being drained.
 */

import type { Core } from './core.ts';
import { voteResult } from './quorum.ts';
import { becomeCandidate, becomeFollower, becomeLeader, becomePreCandidate } from './roles.ts';
import { isAnsweredInTime } from './slow-links.ts';
import { isVoter, membersOf } from './configuration.ts';
import { asTerm } from './types.ts';
import type { MemberId, Message, MessageOf } from './types.ts';

export const hearsLeader = (core: Core): boolean =>
  core.leader !== undefined && core.electionElapsed < core.settings.electionTicks;

/**
 * A member must not campaign while it has a committed configuration that it has not applied: it would count votes by the
 * old configuration, and two quorums that do not overlap could elect two leaders. Nor may it campaign while a received
 * snapshot is not on disk, because the snapshot is about to replace its log.
 */
const mayCampaign = (core: Core): boolean =>
  core.role !== 'leader' &&
  (core.isVoter || isLastResort(core)) &&
  core.pendingSnapshot === undefined &&
  !core.log.hasUnappliedConfiguration();

/** Election timeouts without a leader after which a non-voter campaigns. The voters have had their chances by then. */
const lastResortTimeouts = 4;

/**
 * Election timeouts without a leader after which a reluctant member campaigns all the same. The other members have had two
 * attempts by then, so they are down, or lack entries that this member has.
 */
const reluctantTimeouts = 2;

/**
 * Whether a reluctant member still leaves the election to others. Only the election timer asks: when a leader hands over to
 * this member, or the caller tells it to campaign, there is no better candidate.
 */
const leavesElectionToOthers = ({ reluctant, timeoutsWithoutCampaign }: Core): boolean =>
  reluctant && timeoutsWithoutCampaign < reluctantTimeouts;

/**
 * Whether this non-voter may be the only member that can win an election. It is a learner, or a leader that crashed right
 * after it removed itself. It may have entries that the voters lack, and so refuse them its vote, while voters that do not
 * know the new configuration yet still need that vote (dissertation §4.2.2). Then no voter could ever win. So this member leads
 * until the voters have its entries, and then hands over (membership.ts).
 */
const isLastResort = ({ timeoutsWithoutCampaign, configuration, log }: Core): boolean =>
  timeoutsWithoutCampaign >= lastResortTimeouts && configuration.voters.length > 0 && log.last > log.commit;

const requestVotes = (core: Core, kind: 'pre_vote_request' | 'vote_request'): void => {
  const { last: lastIndex, lastTerm } = core.log;
  for (const to of membersOf(core.configuration)) {
    if (to === core.id || !isVoter(core.configuration, to)) continue;
    if (kind === 'pre_vote_request') {
      core.send(to, { kind, campaignTerm: asTerm(core.term + 1), lastIndex, lastTerm });
    } else {
      core.send(to, { kind, lastIndex, lastTerm, transfer: core.campaignIsTransfer });
    }
  }
};

/** The real vote, after the pre-vote. This member's own vote counts once it is on disk (see `countOwnVote`). */
const campaignForReal = (core: Core, isTransfer: boolean): void => {
  becomeCandidate(core, isTransfer);
  requestVotes(core, 'vote_request');
};

const countPreVotes = (core: Core): void => {
  const result = voteResult(core.configuration, (id) => core.preVotes.get(id));
  if (result === 'lost') becomeFollower(core, core.term, undefined);
  else if (result === 'won') campaignForReal(core, /* isTransfer */ false);
};

const countVotes = (core: Core): void => {
  const result = voteResult(core.configuration, (id) => core.votes.get(id));
  if (result === 'won') becomeLeader(core);
  else if (result === 'lost' && core.role === 'candidate') becomeFollower(core, core.term, undefined);
};

const isWritingVote = (core: Core): boolean =>
  core.leader === undefined && core.vote !== undefined && !core.hardStateIsDurable;

/** Limits how long a disk that has hung delays the next election. */
const voteTimeoutsMax = 5;

/** Without this wait, the first voters would help a rival to start the next term before the deciding vote is written. */
const awaitsOtherVotes = (core: Core): boolean => core.leader === undefined && core.voteTicks > 1;

/** Begins with a pre-vote, which asks whether this member could win. Does nothing if it may not campaign. */
export const campaign = (core: Core): void => {
  if (!mayCampaign(core)) return;
  becomePreCandidate(core);
  requestVotes(core, 'pre_vote_request');
  core.preVotes.set(core.id, true);
  countPreVotes(core);
};

/** The leader hands over to this member. There is no pre-vote: the others still hear the leader and would refuse it. */
export const campaignByTransfer = (core: Core): void => {
  if (mayCampaign(core)) campaignForReal(core, /* isTransfer */ true);
};

/** Call after a write. A candidate counts its own vote once the vote is on disk, where a restart cannot lose it. */
export const countOwnVote = (core: Core): void => {
  if (core.role !== 'candidate' || core.votes.has(core.id) || !core.hardStateIsDurable) return;
  core.votes.set(core.id, true);
  countVotes(core);
};

export const tickElection = (core: Core): void => {
  if (isWritingVote(core)) {
    core.voteTicks = Math.min(core.voteTicks + 1, voteTimeoutsMax * core.settings.electionTicks);
    return;
  }
  core.voteTicks = awaitsOtherVotes(core) ? core.voteTicks - 1 : 0;
  if (core.voteTicks > 0) return;
  core.electionElapsed += 1;
  if (core.electionElapsed < core.electionTimeout) return;
  if (mayCampaign(core) && !leavesElectionToOthers(core)) return campaign(core);
  core.timeoutsWithoutCampaign += 1;
  // Forget the silent leader, so that this member no longer refuses its vote to others because of it.
  becomeFollower(core, core.term, undefined);
  core.restartElectionTimer();
};

/**
 * After the leader's process has ended, the voters campaign one after the other. This is the delay before the first
 * campaign, and between two of them. The current tick may be nearly over, so two ticks give at least one whole tick: enough
 * for the other members to get the news, and for a campaign to be decided.
 */
const ticksBetweenCampaigns = 2;

/** This member's place among the voters, by id. With random delays some voters would campaign together and split the votes. */
const campaignRank = ({ id, configuration }: Core, leader: MemberId): number =>
  membersOf(configuration).filter((other) => isVoter(configuration, other) && other !== leader && other <= id)
    .length;

/**
 * Only matters if the process was the present leader's. A repeated report changes nothing, unless the leader has been heard
 * in between.
 */
export const processEnded = (core: Core, peer: MemberId): void => {
  if (core.role === 'leader' || core.leader !== peer) return;
  becomeFollower(core, core.term, undefined);
  // Non-voters and reluctant members keep their whole timeouts: they count these to know how long to leave it to others.
  if (!core.isVoter || core.reluctant) return;
  const earlyTimeout = core.electionElapsed + ticksBetweenCampaigns * campaignRank(core, peer);
  core.electionTimeout = Math.min(core.electionTimeout, earlyTimeout);
};

/** Answered whatever the sender's term is, so that a sender with an old term learns the present one and can win next time. */
export const handlePreVoteRequest = (core: Core, message: MessageOf<'pre_vote_request'>): void => {
  const { campaignTerm, lastIndex, lastTerm } = message;
  const mayWin = campaignTerm > core.term && !hearsLeader(core) && core.log.isUpToDate(lastIndex, lastTerm);
  const granted = mayWin && !isWritingVote(core) && !awaitsOtherVotes(core);
  core.send(message.from, { kind: 'pre_vote_response', campaignTerm, granted });
};

export const handlePreVoteResponse = (core: Core, message: MessageOf<'pre_vote_response'>): void => {
  if (core.role !== 'pre_candidate' || message.campaignTerm !== core.term + 1) return;
  if (core.preVotes.has(message.from)) return;
  core.preVotes.set(message.from, message.granted);
  countPreVotes(core);
};

/** Whether the message asks for a vote against a leader that this member still hears. It is ignored, and so is its term. */
export const isDisruptive = (core: Core, message: Message): boolean =>
  message.kind === 'vote_request' && !message.transfer && message.term > core.term && hearsLeader(core);

/** This member is already in the message's term. Only a granted vote restarts the election timer. */
export const handleVoteRequest = (core: Core, message: MessageOf<'vote_request'>): void => {
  const free = core.vote === message.from || (core.vote === undefined && core.leader === undefined);
  const granted = free && core.log.isUpToDate(message.lastIndex, message.lastTerm);
  if (granted) {
    if (core.role !== 'follower') becomeFollower(core, core.term, undefined);
    core.vote = message.from;
    core.restartElectionTimer();
  }
  core.send(message.from, { kind: 'vote_response', granted });
};

/** Only the first answer of each member counts. */
export const handleVoteResponse = (core: Core, { from, granted }: MessageOf<'vote_response'>): void => {
  const isStanding = core.role === 'candidate' || core.votes.has(core.id);
  if (!isStanding || core.votes.has(from)) return;
  core.votes.set(from, granted);
  countVotes(core);
};

/** A leader with congested links stays out of the next election. It would often win, because its log is the longest. */
const congestedTimeouts = 8;

/** Runs once per election timeout. A leader that a quorum does not answer cannot commit anything, so it steps down. */
export const checkQuorum = (core: Core): void => {
  const { leadership } = core;
  if (leadership === undefined) return;
  const active = voteResult(
    core.configuration,
    (id) => id === core.id || core.progressOf(id)?.recentlyActive === true,
  );
  for (const peer of leadership.peers) peer.recentlyActive = false;
  if (active !== 'won') becomeFollower(core, core.term, undefined);
  else if (!isAnsweredInTime(core, leadership)) {
    becomeFollower(core, core.term, undefined);
    core.electionTimeout = congestedTimeouts * core.settings.electionTicks;
    core.outbox.reportCongestion();
  }
};
