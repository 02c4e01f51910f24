/**
 * Membership changes (dissertation §4). The leader takes a change through these steps:
 *
 * 1. `changeConfiguration` appends the new configuration. If several voters change, that is a joint configuration, which needs a majority
 *    of both the old and the new voters.
 * 2. `appliedTo` puts the configuration into effect on each member, when its entry is applied there.
 * 3. After a joint configuration, `continueChange` appends the final one. After the final one, it appends an empty entry, the seal.
 * 4. The seal's message also carries the commit index. So once the seal is committed, a majority has recorded on disk
 *    that the configuration is committed. The change is then settled: no election needs the removed members any more.
 *    If the leader is one of them, it steps down in `handOverIfRemoved`.
 *
 * In the Raft paper, a configuration takes effect as soon as it is appended. Here a member can still use an older one. That is safe,
 * because with successive configurations A, B and C, no candidate that uses A can win once C is committed:
 *
 * - If the candidate has C in its log, it does not use A. A leader appends C only after applying B, so the message that carries C also
 *   reports B as committed, and both are saved together. A member applies all committed configurations before it campaigns.
 * - If the candidate lacks C, it gets no majority. A majority of B has stored C, and it overlaps every majority of A. The member in both
 *   has a newer log than the candidate, and refuses its vote.
 */

import { violated } from './assert.ts';
import { configurationAfter, configurationTowards, isJoint, mayFollow } from './configuration.ts';
import { decodeConfiguration, encodeConfiguration } from './configuration-codec.ts';
import type { Core } from './core.ts';
import { describeConfiguration } from './describe.ts';
import type { Progress } from './progress.ts';
import { confirmReads } from './read-index.ts';
import { isChangeSettled } from './settled.ts';
import { advanceCommit } from './replication.ts';
import { appendAsLeader, appendSeal, becomeFollower, switchConfiguration } from './roles.ts';
import type { Configuration, DropReason, Input, LogIndex, MemberId } from './types.ts';

type ChangeInput = Extract<Input, { readonly kind: 'change_configuration' }>;

/** Whether the log has a configuration entry that is not applied yet. */
const hasUnapplied = ({ log }: Core): boolean => log.configurationsBetween(log.applied, log.last).length > 0;

export const isChangePending = (core: Core): boolean => isJoint(core.configuration) || hasUnapplied(core);

/**
 * Whether the leader has committed an entry of its own term. Safety does not depend on this check. It keeps a leader that cannot commit
 * anything from starting a change that would block all others.
 */
const isReady = ({ log, term }: Core): boolean => log.termAt(log.commit) === term;

const isBehind = (core: Core, learner: MemberId): boolean => {
  const peer = core.progressOf(learner);
  if (peer === undefined || peer.state !== 'replicate') return true;
  return core.log.last - peer.match > core.settings.promotionLagMax;
};

const refusalOf = (core: Core, voters: readonly MemberId[]): DropReason | undefined => {
  if (core.leadership === undefined) return core.leader === undefined ? 'no_leader' : 'not_leader';
  if (core.isHandingOver) return 'transferring';
  if (voters.length === 0) return 'no_voters';
  if (isChangePending(core)) return 'change_pending';
  if (!isReady(core)) return 'not_ready';
  // A learner must catch up before its promotion, or it would delay every commit that needs it. A server that is added directly as a
  // voter is not checked: the caller has accepted that its log is empty.
  const { learners } = core.configuration;
  if (voters.some((id) => learners.includes(id) && isBehind(core, id))) return 'learner_behind';
  return undefined;
};

export const changeConfiguration = (core: Core, { token, voters, learners }: ChangeInput): void => {
  if (new Set([...voters, ...learners]).size !== voters.length + learners.length) {
    violated(
      `voters [${voters.join(', ')}] and learners [${learners.join(', ')}] name a member twice: name each once`,
    );
  }
  const refusal = refusalOf(core, voters);
  if (refusal !== undefined) return core.outbox.drop('change', token, refusal);
  const next = configurationTowards(core.configuration, voters, learners);
  appendAsLeader(core, 'configuration', encodeConfiguration(next));
};

const assertMayFollow = (current: Configuration, next: Configuration, index: LogIndex): void => {
  // A server that is joining has no predecessor to compare with. It has either no configuration yet, or has adopted the first one in its
  // log before applying it (configuration-history.ts).
  if (current.voters.length === 0) return;
  if (describeConfiguration(current) === describeConfiguration(next)) return;
  if (!mayFollow(current, next)) {
    violated(
      `the configuration "${describeConfiguration(next)}" at ${index} cannot follow ` +
        `"${describeConfiguration(current)}": majorities of both need not meet`,
    );
  }
};

/** Records that the entries up to `index` are applied, and puts the configurations among them into effect. */
export const appliedTo = (core: Core, index: LogIndex): void => {
  const { log } = core;
  const before = log.applied;
  log.appliedTo(index);
  const entries = log.configurationsBetween(before, log.applied);
  if (entries.length === 0) return;
  for (const entry of entries) {
    const next = decodeConfiguration(entry.payload);
    assertMayFollow(core.configuration, next, entry.index);
    switchConfiguration(core, next);
  }
  // The new quorum may be smaller, so a leader's waiting entries and reads may now have enough answers.
  advanceCommit(core);
  confirmReads(core);
};

/**
 * At the end of a leader's iteration: takes the next step of a change, whichever leader began it. The leader leaves a joint
 * configuration, or seals a new one.
 */
export const continueChange = (core: Core): void => {
  const { leadership, configuration } = core;
  if (leadership === undefined || leadership.transfer !== undefined) return;
  if (isJoint(configuration)) {
    if (!configuration.autoLeave || hasUnapplied(core) || !isReady(core)) return;
    appendAsLeader(core, 'configuration', encodeConfiguration(configurationAfter(configuration)));
  } else if (leadership.sealIndex === undefined) {
    appendSeal(core);
  }
};

const mostUpToDate = (peers: readonly Progress[]): Progress | undefined => {
  let best = peers[0];
  for (const peer of peers) if (best !== undefined && peer.match > best.match) best = peer;
  return best;
};

/** After the appends of an iteration: a leader that is no longer a voter hands over as soon as it is not needed. */
export const handOverIfRemoved = (core: Core): void => {
  const { leadership, configuration } = core;
  if (leadership === undefined || core.isVoter || !isChangeSettled(core)) return;
  const successor = mostUpToDate(leadership.peers.filter(({ id }) => configuration.voters.includes(id)));
  if (successor === undefined) violated(`nobody can succeed the removed leader ${core.id}`);
  core.send(successor.id, { kind: 'timeout_now' });
  becomeFollower(core, core.term, undefined);
};
