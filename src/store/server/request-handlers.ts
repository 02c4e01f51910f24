/** Creates and wires the components that answer operators' requests: drains, lists of awaits, trials of policies, and backups. */
import type { Feed } from '../feed/index.ts';
import type { PolicyTrial } from '../peers/index.ts';
import { AgentsRequests } from './agents/agents-requests.ts';
import type { Drain } from './agents/drain.ts';
import type { Loop } from './loop.ts';
import type { Membership } from './members/membership.ts';
import type { PeerStatuses } from './members/peer-statuses.ts';
import type { ServerOptions, ServerParts } from './options.ts';
import type { Outgoing } from './outgoing.ts';
import type { Gateways } from './requests/gateways.ts';
import { OwnAwaits } from './requests/own-awaits.ts';
import { PolicyChecks } from './requests/policy-checks.ts';
import { WaitsRequests } from './requests/waits-requests.ts';
import type { AppliedState } from './state/applied-state.ts';
import type { ClockOffset } from './state/clock-offset.ts';
import type { DiskWriter } from './state/disk-writer.ts';
import type { SnapshotSource } from './state/snapshot-source.ts';
import { SnapshotViews } from './state/snapshot-views.ts';

/** For how many election timeouts a backup waits for a leader: enough for an election that needs two attempts. */
const leaderlessTimeouts = 3;

interface Wiring {
  readonly options: ServerOptions;
  readonly parts: ServerParts;
  readonly loop: Loop;
  /** `gateways` is created after the handlers, so only their callbacks may read it. */
  readonly components: {
    readonly state: AppliedState;
    readonly feed: Feed;
    readonly clockOffset: ClockOffset;
    readonly writer: DiskWriter;
    readonly snapshotSource: SnapshotSource;
    readonly outgoing: Outgoing;
    readonly membership: Membership;
    readonly peerStatuses: PeerStatuses;
    readonly drain: Drain;
    readonly gateways: Gateways;
  };
}

interface RequestHandlers {
  readonly agentsRequests: AgentsRequests;
  readonly ownAwaits: OwnAwaits;
  readonly waitsRequests: WaitsRequests;
  readonly policyChecks: PolicyChecks;
  readonly snapshotViews: SnapshotViews;
}

export function createRequestHandlers(wiring: Wiring): RequestHandlers {
  const ownAwaits = createOwnAwaits(wiring);
  return {
    agentsRequests: createAgentsRequests(wiring),
    ownAwaits,
    waitsRequests: createWaitsRequests(wiring, ownAwaits),
    policyChecks: createPolicyChecks(wiring),
    snapshotViews: createSnapshotViews(wiring),
  };
}

function createAgentsRequests({ options, components }: Wiring): AgentsRequests {
  return new AgentsRequests({
    ...options,
    self: options.self.id,
    drain: components.drain,
    membership: components.membership,
    statuses: components.peerStatuses,
    outgoing: components.outgoing,
    agentCount: () => components.gateways.connections,
    answer: (inFlight, body) => components.gateways.answerLater(inFlight, body),
  });
}

function createOwnAwaits({ options, components }: Wiring): OwnAwaits {
  const { self, environment } = options;
  return new OwnAwaits({
    self,
    feed: components.feed,
    nowMs: () => environment.monotonicMs(),
    tell: (gateway, event) => components.gateways.queueEvent(gateway, event),
  });
}

function createWaitsRequests({ options, components }: Wiring, own: OwnAwaits): WaitsRequests {
  const { self, environment } = options;
  return new WaitsRequests({
    self: self.id,
    own,
    membership: components.membership,
    outgoing: components.outgoing,
    nowMs: () => environment.monotonicMs(),
    answer: (inFlight, body) => components.gateways.answerLater(inFlight, body),
  });
}

function createPolicyChecks(wiring: Wiring): PolicyChecks {
  const { options, components } = wiring;
  const { self, environment } = options;
  return new PolicyChecks({
    self: self.id,
    membership: components.membership,
    outgoing: components.outgoing,
    nowMs: () => environment.monotonicMs(),
    // Starting from the time makes the ids differ from those used before a restart.
    firstId: Math.floor(environment.wallMs()),
    tryHere: (trial, done) => tryPoliciesHere(wiring, trial, done),
  });
}

/** Calls `done` with the reason why this server cannot use the new policies, or with undefined if it can. */
function tryPoliciesHere(
  { options, loop, components }: Wiring,
  trial: PolicyTrial,
  done: (problem: string | undefined) => void,
): void {
  const { tryPolicies } = options;
  if (tryPolicies === undefined) {
    done(undefined);
    return;
  }
  const { guard, isRunning, schedule } = loop;
  const currentPolicies = components.state.store.access?.policies?.document;
  // The result can arrive outside an iteration, and even after the server has stopped.
  tryPolicies(trial, currentPolicies, (problem) =>
    guard(() => {
      if (!isRunning()) return;
      done(problem);
      schedule();
    }),
  );
}

function createSnapshotViews({ options, loop, components }: Wiring): SnapshotViews {
  const { environment, logger, clusterId, electionTimeoutMs } = options;
  return new SnapshotViews({
    source: components.snapshotSource,
    environment,
    logger,
    clusterId,
    epoch: () => components.state.store.epoch,
    timeAheadMs: () => components.clockOffset.errorMs,
    whenOnDisk: () => components.writer.whenOnDisk(),
    leaderlessMsMax: leaderlessTimeouts * electionTimeoutMs,
    answer: (inFlight, body) => loop.guard(() => components.gateways.answerLater(inFlight, body)),
  });
}
