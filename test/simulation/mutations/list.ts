/**
 * Known bugs. Each mutation breaks one rule in one place. They are put into the code one at a time, and the simulation must
 * find each. If it does not, a check is missing, or the simulation never does what would reveal the bug.
 */
import type { Mutation } from './mutation.ts';
import { accessMutations } from './modules/access.ts';
import { approvalMutations } from './modules/approvals.ts';
import { clientMutations } from './modules/client.ts';
import { feedMutations } from './modules/feed.ts';
import { gatewayMutations } from './modules/gateway.ts';
import { healthMutations } from './modules/health.ts';
import { lockMutations } from './modules/locks.ts';
import { loopMutations } from './modules/loops.ts';
import { orchestrationMutations } from './modules/orchestration.ts';
import { peersMutations } from './modules/peers.ts';
import { raftMutations } from './modules/raft.ts';
import { raftMembershipMutations } from './modules/raft-membership.ts';
import { readerMutations } from './modules/readers.ts';
import { relayMutations } from './modules/relay.ts';
import { requestMutations } from './modules/requests.ts';
import { rerunMutations } from './modules/reruns.ts';
import { secondRunMutations } from './modules/second-runs.ts';
import { serverMutations } from './modules/server.ts';
import { sessionMutations } from './modules/sessions.ts';
import { diskMutations } from './modules/disk.ts';
import { stateMutations } from './modules/state.ts';
import { streamMutations } from './modules/streams.ts';
import { turnMutations } from './modules/turns.ts';

export const mutations: readonly Mutation[] = [
  ...raftMutations,
  ...raftMembershipMutations,
  ...peersMutations,
  ...diskMutations,
  ...stateMutations,
  ...serverMutations,
  ...sessionMutations,
  ...healthMutations,
  ...feedMutations,
  ...gatewayMutations,
  ...clientMutations,
  ...accessMutations,
  ...orchestrationMutations,
  ...loopMutations,
  ...approvalMutations,
  ...secondRunMutations,
  ...relayMutations,
  ...requestMutations,
  ...rerunMutations,
  ...turnMutations,
  ...streamMutations,
  ...readerMutations,
  ...lockMutations,
];

/** Those in the servers and the client library. */
export const storeMutations = mutations.filter(({ file }) => /^(store|client)\//.test(file));
