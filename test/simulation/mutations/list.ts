/**
 * Known bugs. Each mutation breaks one rule in one place. They are put into the code one at a time, and the simulation must
 * find each. If it does not, a check is missing, or the simulation never does what would reveal the bug.
 */
import type { Mutation } from './mutation.ts';
import { accessMutations } from './rooms/access.ts';
import { clientMutations } from './rooms/client.ts';
import { feedMutations } from './rooms/feed.ts';
import { gatewayMutations } from './rooms/gateway.ts';
import { orchestrationMutations } from './rooms/orchestration.ts';
import { peersMutations } from './rooms/peers.ts';
import { raftMutations } from './rooms/raft.ts';
import { raftMembershipMutations } from './rooms/raft-membership.ts';
import { relayMutations } from './rooms/relay.ts';
import { serverMutations } from './rooms/server.ts';
import { diskMutations } from './rooms/disk.ts';
import { stateMutations } from './rooms/state.ts';
import { turnMutations } from './rooms/turns.ts';

export const mutations: readonly Mutation[] = [
  ...raftMutations,
  ...raftMembershipMutations,
  ...peersMutations,
  ...diskMutations,
  ...stateMutations,
  ...serverMutations,
  ...feedMutations,
  ...gatewayMutations,
  ...clientMutations,
  ...accessMutations,
  ...orchestrationMutations,
  ...relayMutations,
  ...turnMutations,
];
