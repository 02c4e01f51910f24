/** The changes of role (follower, candidate, leader), and what each of them has to stop or start. */

import { violated } from './assert.ts';
import { membersOf, checkConfiguration, isVoter } from './configuration.ts';
import type { Core } from './core.ts';
import { Inflights } from './inflights.ts';
import { Progress } from './progress.ts';
import { dropForwardedReads, dropLeaderReads } from './read-index.ts';
import { asLogIndex, asTerm } from './types.ts';
import type { Configuration, Entry, MemberId, Term } from './types.ts';
import { LeaderReads } from './pending-reads.ts';

const emptyPayload = new Uint8Array(0);

export const appendAsLeader = (core: Core, kind: Entry['kind'], payload: Uint8Array): void => {
  core.log.append({ term: core.term, index: asLogIndex(core.log.last + 1), kind, payload });
};

/** After an election or a change of members. membership.ts explains the seal. */
export const appendSeal = (core: Core): void => {
  appendAsLeader(core, 'empty', emptyPayload);
  if (core.leadership !== undefined) core.leadership.sealIndex = core.log.last;
};

/** Enters a term, or stays in it, as a follower. The election timer keeps running, unless this member was the leader. */
export const becomeFollower = (core: Core, term: Term, leader: MemberId | undefined): void => {
  if (term < core.term) violated(`the term would fall from ${core.term} to ${term}`);
  const { leadership } = core;
  if (term !== core.term || leader !== core.leader) {
    const staysWithoutLeader = leader === undefined && core.leader === undefined;
    dropForwardedReads(core, staysWithoutLeader ? 'no_leader' : 'lost_leadership');
  }
  if (term > core.term) {
    core.term = term;
    core.vote = undefined;
  }
  core.role = 'follower';
  core.leader = leader;
  core.leadership = undefined;
  core.votes.clear();
  if (leadership !== undefined) {
    dropLeaderReads(core, leadership.reads, 'lost_leadership');
    core.restartElectionTimer();
  }
};

/** Call for each message from the leader of the present term. */
export const follow = (core: Core, leader: MemberId): void => {
  if (core.role === 'leader') {
    violated(
      `member ${leader} leads term ${core.term} as this member does: was a member id given twice, or a disk wiped?`,
    );
  }
  if (core.leader !== undefined && core.leader !== leader) {
    violated(`members ${core.leader} and ${leader} both lead term ${core.term}: a vote was given twice`);
  }
  const isNewLeader = core.leader === undefined;
  if (isNewLeader || core.role !== 'follower') becomeFollower(core, core.term, leader);
  if (isNewLeader) core.restartElectionTimer();
  core.timeoutsWithoutCampaign = 0;
  core.electionElapsed = 0;
};

/**
 * Called when the leader has been silent for a whole timeout. The member forgets that leader, because a member that has one refuses to
 * vote: otherwise the two survivors of a cluster of three would refuse each other.
 */
export const becomePreCandidate = (core: Core): void => {
  if (core.role === 'leader') violated(`the leader of term ${core.term} would campaign against itself`);
  dropForwardedReads(core, 'lost_leadership');
  core.role = 'pre_candidate';
  core.leader = undefined;
  core.campaignIsTransfer = false;
  core.preVotes.clear();
  core.startCampaignTimer();
};

export const becomeCandidate = (core: Core, isTransfer: boolean): void => {
  if (core.role === 'leader') violated(`the leader of term ${core.term} would campaign against itself`);
  dropForwardedReads(core, 'lost_leadership');
  core.role = 'candidate';
  core.leader = undefined;
  core.campaignIsTransfer = isTransfer;
  core.term = asTerm(core.term + 1);
  core.vote = core.id;
  core.votes.clear();
  core.startCampaignTimer();
};

const newProgress = (core: Core, id: MemberId): Progress => {
  const { inflightMessagesMax, inflightBytesMax } = core.settings;
  const window = new Inflights(inflightMessagesMax, inflightBytesMax);
  return new Progress(id, asLogIndex(core.log.last + 1), window);
};

/** The new leader appends an empty entry. Committing it also commits the entries of earlier terms (Raft paper §5.4.2, §8). */
export const becomeLeader = (core: Core): void => {
  if (core.vote !== core.id || core.role === 'follower' || core.role === 'leader')
    violated(`a ${core.role} that is not standing would become leader of term ${core.term}`);
  if (!core.hardStateIsDurable) violated(`term ${core.term} would be led before it is on this disk`);
  core.role = 'leader';
  core.leader = core.id;
  core.votes.clear();
  core.restartElectionTimer();
  const others = membersOf(core.configuration).filter((id) => id !== core.id);
  core.leadership = {
    peers: others.map((id) => newProgress(core, id)),
    reads: new LeaderReads(),
    checkedRounds: [],
    heartbeatElapsed: 0,
    transfer: undefined,
    sealIndex: undefined,
  };
  appendSeal(core);
};

/** The only place where the configuration in force changes. */
export const switchConfiguration = (core: Core, configuration: Configuration): void => {
  checkConfiguration(configuration);
  if (core.role !== 'follower' && core.role !== 'leader') {
    violated(`the configuration changed while this ${core.role} was counting votes under the old one`);
  }
  const before = core.configuration;
  core.configuration = configuration;
  const { leadership } = core;
  if (leadership === undefined) return;
  // The new configuration needs its own seal, which `membership.ts` appends.
  leadership.sealIndex = undefined;
  leadership.peers = membersOf(configuration)
    .filter((id) => id !== core.id)
    .map((id) => {
      const peer = core.progressOf(id) ?? newProgress(core, id);
      // A new voter has had no time to answer. Its silence must not depose the leader at the next check of the quorum.
      if (!isVoter(before, id)) {
        peer.recentlyActive = true;
        peer.excusedRound = leadership.reads.round;
      }
      return peer;
    });
  const target = leadership.transfer?.target;
  if (target !== undefined && !configuration.voters.includes(target)) leadership.transfer = undefined;
};
