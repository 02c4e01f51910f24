/**
 * The members of the cluster, which of them vote, and which configuration may follow which (dissertation §4).
 *
 * A learner receives the log, but does not vote. In a joint configuration, `voters` has the new voters and `votersOutgoing` the old ones.
 * `learnersNext` has the old voters that become learners afterwards, and with `autoLeave` the leader ends the joint phase by itself.
 */

import { violated } from './assert.ts';
import { asMemberId } from './types.ts';
import type { Configuration, MemberId } from './types.ts';

/** The configuration of a new cluster, in which every member votes. Takes at least one id, in any order, none twice. */
export const initialConfiguration = (voters: readonly number[]): Configuration => {
  const sorted = voters.map(asMemberId).sort((a, b) => a - b);
  if (sorted.length === 0) throw new RangeError('a cluster needs at least one voter: name its members');
  if (new Set(sorted).size !== sorted.length) {
    throw new RangeError(`a member id occurs twice in [${sorted.join(', ')}]: give every member its own`);
  }
  return { voters: sorted, votersOutgoing: [], learners: [], learnersNext: [], autoLeave: false };
};

/** The configuration of a server that waits to be added. It has no voters, so the server never campaigns, only follows. */
export const emptyConfiguration: Configuration = {
  voters: [],
  votersOutgoing: [],
  learners: [],
  learnersNext: [],
  autoLeave: false,
};

const ascending = (ids: Iterable<MemberId>): MemberId[] => [...ids].sort((a, b) => a - b);

/** All members in ascending order, each once. */
export const membersOf = (configuration: Configuration): MemberId[] => {
  const { voters, votersOutgoing, learners, learnersNext } = configuration;
  return ascending(new Set([...voters, ...votersOutgoing, ...learners, ...learnersNext]));
};

export const isVoter = (configuration: Configuration, id: MemberId): boolean =>
  configuration.voters.includes(id) || configuration.votersOutgoing.includes(id);

/** In a joint configuration two majorities have to agree: a change of more than one voter is under way. */
export const isJoint = (configuration: Configuration): boolean => configuration.votersOutgoing.length > 0;

/**
 * The first configuration on the way to these members. If one voter is added or removed, every old majority overlaps
 * every new one, so this is already the last step (dissertation §4.1). If more voters change, majorities may not overlap, so the
 * change goes through a joint configuration, in which both majorities have to agree (§4.3).
 */
export const configurationTowards = (
  present: Configuration,
  voters: readonly MemberId[],
  learners: readonly MemberId[],
): Configuration => {
  if (isJoint(present)) violated('a change began in a joint configuration, which has to be left first');
  // `changed` counts the members that become voters, and `left` those that stop being voters.
  const changed = voters.filter((id) => !present.voters.includes(id)).length;
  const left = present.voters.filter((id) => !voters.includes(id)).length;
  const wanted = { voters: ascending(voters), learners: ascending(learners) };
  if (changed + left <= 1) return { ...wanted, votersOutgoing: [], learnersNext: [], autoLeave: false };
  return {
    voters: wanted.voters,
    votersOutgoing: present.voters,
    learners: wanted.learners.filter((id) => !present.voters.includes(id)),
    learnersNext: wanted.learners.filter((id) => present.voters.includes(id)),
    autoLeave: true,
  };
};

/** The configuration that a joint one leads to. */
export const configurationAfter = (joint: Configuration): Configuration => {
  if (!isJoint(joint)) violated('a configuration that is not joint cannot be left');
  return {
    voters: joint.voters,
    votersOutgoing: [],
    learners: ascending([...joint.learners, ...joint.learnersNext]),
    learnersNext: [],
    autoLeave: false,
  };
};

const sameMembers = (a: readonly MemberId[], b: readonly MemberId[]): boolean => a.join() === b.join();

/** Whether every quorum of one overlaps every quorum of the other. A joint configuration may only lead to its own target. */
export const mayFollow = (before: Configuration, after: Configuration): boolean => {
  if (isJoint(before)) {
    const end = configurationAfter(before);
    return (
      !isJoint(after) && sameMembers(end.voters, after.voters) && sameMembers(end.learners, after.learners)
    );
  }
  if (isJoint(after)) return sameMembers(before.voters, after.votersOutgoing);
  const added = after.voters.filter((id) => !before.voters.includes(id)).length;
  const removed = before.voters.filter((id) => !after.voters.includes(id)).length;
  return added + removed <= 1;
};

/** Throws unless the lists are sorted and consistent. For example, no member is both a voter and a learner. */
export const checkConfiguration = (configuration: Configuration): void => {
  const { voters, votersOutgoing, learners, learnersNext, autoLeave } = configuration;
  for (const list of [voters, votersOutgoing, learners, learnersNext]) {
    for (let i = 1; i < list.length; i += 1) {
      const [before, after] = [list[i - 1], list[i]];
      if (before !== undefined && after !== undefined && before >= after) {
        violated(`the member list [${list.join(', ')}] is not strictly ascending: it was built wrongly`);
      }
    }
  }
  for (const id of learners) {
    if (voters.includes(id) || votersOutgoing.includes(id)) {
      violated(`member ${id} is both a voter and a learner in one configuration`);
    }
  }
  for (const id of learnersNext) {
    if (!votersOutgoing.includes(id)) {
      violated(`member ${id} is listed in learnersNext, but is not an outgoing voter`);
    }
    if (voters.includes(id)) violated(`member ${id} is to become both a voter and a learner`);
  }
  if (voters.length === 0 && votersOutgoing.length + learners.length > 0) {
    violated(
      `none of the members [${membersOf(configuration).join(', ')}] votes: nothing could be committed`,
    );
  }
  if (autoLeave && votersOutgoing.length === 0)
    violated('autoLeave is set in a configuration that is not joint');
};
