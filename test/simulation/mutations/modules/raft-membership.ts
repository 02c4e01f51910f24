/** Rules broken in src/store/raft: configurations and their changes. */
import type { Mutation } from '../mutation.ts';

export const raftMembershipMutations: readonly Mutation[] = [
  {
    name: 'learner-counts',
    rule: 'A learner never counts, neither for commits nor for reads.',
    file: 'store/raft/quorum.ts',
    find: 'reachedByMajority(configuration.voters, valueOf),',
    replace: 'reachedByMajority([...configuration.voters, ...configuration.learners], valueOf),',
  },
  {
    name: 'joint-commit-by-one-half',
    rule: 'In a joint configuration both halves need a majority to commit (Raft §4.3).',
    file: 'store/raft/quorum.ts',
    find: 'reachedByMajority(configuration.votersOutgoing, valueOf),',
    replace: 'Infinity,',
  },
  {
    name: 'joint-election-by-one-half',
    rule: 'In a joint configuration a leader needs a majority of both halves (Raft §4.3).',
    file: 'store/raft/quorum.ts',
    find: 'const outgoing = majorityResult(configuration.votersOutgoing, voteOf);',
    replace: 'const outgoing = incoming;',
    quick: true,
  },
  {
    name: 'two-voters-in-one-step',
    rule: 'A change of more than one voter goes through a joint configuration.',
    file: 'store/raft/configuration.ts',
    find: 'if (changed + left <= 1) return',
    replace: 'if (changed + left <= 2) return',
    quick: true,
  },
  {
    name: 'change-upon-change',
    rule: 'A change of members begins only after the previous one is applied.',
    file: 'store/raft/membership.ts',
    find: 'isJoint(core.configuration) || hasUnapplied(core);',
    replace: 'isJoint(core.configuration);',
  },
  {
    name: 'joint-never-left',
    rule: 'A leader ends a joint configuration, even if an earlier leader began it.',
    file: 'store/raft/membership.ts',
    find: 'if (!configuration.autoLeave || hasUnapplied(core) || !isReady(core)) return;',
    replace: 'return;',
    quick: true,
  },
  {
    name: 'removed-leader-stays',
    rule: 'A leader that is no longer a voter hands over and leaves.',
    file: 'store/raft/membership.ts',
    find: 'if (leadership === undefined || core.isVoter || !isChangeSettled(core)) return;',
    replace: 'if (core.id > 0) return;',
  },
  {
    name: 'compaction-forgets-the-configuration',
    rule: 'Compaction keeps the last configuration that it cuts off the log.',
    file: 'store/raft/configuration-history.ts',
    find: 'core.baseConfiguration = configuration;',
    replace: '',
  },
  {
    name: 'settled-before-it-is-known',
    rule: 'A follower considers a change settled only after the leader has said so.',
    file: 'store/raft/settled.ts',
    find: 'return settledTo >= log.baseIndex && log.configurationsBetween(settledTo, log.applied).length === 0;',
    replace: 'return log.configurationsBetween(settledTo, settledTo).length === 0;',
  },
  {
    name: 'campaign-by-an-old-configuration',
    rule: 'Nobody campaigns with a committed configuration that is not applied yet.',
    file: 'store/raft/election.ts',
    find: ' &&\n  !core.log.hasUnappliedConfiguration();',
    replace: ';',
  },
];
