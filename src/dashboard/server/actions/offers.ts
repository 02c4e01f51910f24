/**
 * Decides which action buttons the page offers to a viewer. A method returns no action if the viewer lacks the permission, or if the action
 * would be refused.
 *
 * An action has the `request` that the page sends back, a confirmation text (`question`) and the equivalent `command`. `isFinal` means that
 * it cannot be undone. `text` describes an input field, whose value fills the empty string in the request.
 */
import type { MemberStatus } from '../../../client/index.ts';
import { forgottenTurnWarning } from '../../../orchestration/operations/index.ts';
import {
  nodeKeysPattern,
  nodeRecordKey,
  planRunKey,
  nodeValuesPattern,
} from '../../../protocol/keys/index.ts';
import type { KnownSchedule } from '../../../orchestration/schedules/index.ts';
import { connectionKey, hasTurn, type TurnQueues } from '../../../orchestration/waits/index.ts';
import { turnAtWorkKey, turnGrantedKey } from '../../../protocol/waiting/index.ts';
import { shellWord } from '../../../lib/values/index.ts';
import type { Action, PendingApproval } from '../../models/index.ts';
import type { NodeFacts } from '../facts/facts.ts';
import { clusterNameKey, noteKey, recordKey } from '../history/records.ts';
import type { PlansSnapshot, RunState } from '../views/plans-snapshot.ts';
import type { Site } from './resumable.ts';
import type { Rights } from './rights.ts';
import { cancelOffers, puppetRunOffers, rerunOffers, resumeOffers, type Viewer } from './run-offers.ts';
import { pauseOffers, type RerunTarget } from './rerun-actions.ts';
import { scheduleOffers } from './schedule-actions.ts';
import { isDown } from '../incidents/server-health.ts';
import { approvalOffers, approverStatus, type ApproverStatus } from './approval-offers.ts';

export interface ActionOffers {
  /** Revoked principals. Empty if the viewer may not read revocations. */
  readonly revoked: ReadonlySet<string>;
  forServer(member: MemberStatus, otherServers: number): readonly Action[];
  /** Offers to repeat a node's last Puppet run if a plan ordered it, and otherwise to run the Puppet agent. */
  toRun(nodes: readonly string[], plans: PlansSnapshot, nodeFacts: NodeFacts): readonly Action[];
  /** For an offline node. */
  toForget(node: string, turns: TurnQueues): readonly Action[];
  /** For a node that still holds a turn (a cluster-wide semaphore) without using it. */
  toRelease(turn: string, node: string): readonly Action[];
  /** `principal`: the node's identity, as `realm:name`. */
  forNode(
    node: string,
    principal: string | undefined,
    plans: PlansSnapshot,
    nodeFacts: NodeFacts,
  ): readonly Action[];
  /** Offers to cancel a run in progress, or to resume a finished one. */
  forPlanRun(run: RunState, site: Site): readonly Action[];
  /** Whether this dashboard may write the incident history. */
  readonly mayRecordIncidents: boolean;
  /** Whether the viewer may add a note to an incident, and remove it. */
  mayReplyTo(incident: string): boolean;
  forCluster(): readonly Action[];
  forReruns(target: RerunTarget): readonly Action[];
  forSchedule(schedule: KnownSchedule): readonly Action[];
  forApproval(run: RunState, approval: PendingApproval): readonly Action[];
  approverStatus(run: RunState, step: string): ApproverStatus;
  /** Whether the viewer may start this published plan. */
  mayStart(plan: string): boolean;
}

/** `connectionOptions`: options such as --profile, which are appended to each command. */
export const offersFor = (rights: Rights, connectionOptions: readonly string[] = []): ActionOffers => {
  const command = (...words: readonly string[]): string =>
    ['futurestore', ...words, ...connectionOptions].map(shellWord).join(' ');
  const viewer: Viewer = { rights, command };
  return {
    revoked: rights.revoked,
    toRun: (nodes, plans, nodeFacts) => puppetRunOffers(viewer, nodes, plans, nodeFacts),
    forServer: (member, otherServers) => drainOffers(viewer, member, otherServers),
    toForget: (node, turns) => forgetOffers(viewer, node, turns),
    toRelease: (turn, node) => releaseOffers(viewer, turn, node),
    forNode: (node, principal, plans, nodeFacts) => [
      ...rerunOffers(viewer, node, plans, nodeFacts),
      ...accessOffers(viewer, principal),
    ],
    forPlanRun: (run, site) => {
      const isInProgress = run.facts.result === undefined;
      return isInProgress ? cancelOffers(viewer, run) : resumeOffers(viewer, run, site);
    },
    forSchedule: (schedule) => scheduleOffers(schedule, rights, command),
    mayRecordIncidents: rights.may('resolve', recordKey('*')),
    mayReplyTo: (incident) => {
      const key = noteKey(incident, rights.name);
      return rights.may('resolve', key) && rights.may('delete', key);
    },
    forReruns: (target) => pauseOffers(viewer, target),
    forCluster: () => clusterNameOffers(viewer),
    forApproval: (run, approval) => approvalOffers(run, approval, rights, command),
    approverStatus: (run, step) => approverStatus(run, step, rights),
    mayStart: (plan) => rights.mayStart?.(plan) === true || rights.may('resolve', planRunKey(plan, '*')),
  };
};

const drainOffers = (
  { rights, command }: Viewer,
  member: MemberStatus,
  otherServers: number,
): readonly Action[] => {
  const { id, name, draining, connections } = member;
  // An unreachable server has no agents and cannot be drained.
  if (!rights.may('cluster.drain') || isDown(member)) return [];
  if (draining === true)
    return [
      {
        request: { name: 'end-drain', server: id },
        label: 'Stop draining',
        question: `${name} will accept agents again. Agents that have moved stay on their current servers until you rebalance.`,
        command: command('drain', name, '--end'),
        isFinal: false,
      },
    ];
  if (otherServers === 0) return [];
  return [
    {
      request: { name: 'drain', server: id },
      label: 'Drain',
      question: `${name} will stop accepting agents, move its ${connections} agents to other servers, and transfer leadership if it is the leader. This lasts until you stop draining or restart the server.`,
      command: command('drain', name),
      isFinal: false,
    },
  ];
};

const forgetOffers = ({ rights, command }: Viewer, node: string, turns: TurnQueues): readonly Action[] => {
  const heldTurns = [...turns.names].filter((turn) =>
    turns.get(turn).some((one) => one.node === node && hasTurn(one)),
  );
  const keys = [
    connectionKey(node),
    nodeRecordKey(node),
    ...heldTurns.map((turn) => turnGrantedKey(node, turn)),
  ];
  const mayForget =
    rights.may('list', nodeKeysPattern(node)) && keys.every((key) => rights.may('delete', key));
  if (!mayForget) return [];
  const warned = heldTurns.length > 0 && {
    warnings: heldTurns.map((turn) => forgottenTurnWarning(node, turn)),
  };
  const effect = `Do this only if ${node} is gone permanently. Its node record and Puppet run history are deleted, and it is no longer reported as offline.`;
  const choice = (values: 'delete' | 'keep', consequence: string): Action => ({
    request: { name: 'forget', node, values },
    label: values === 'delete' ? 'Delete and forget' : 'Keep and forget',
    question: `${effect} ${consequence}`,
    ...warned,
    command: command('nodes', '--forget', node, `--${values}-values`),
    isFinal: true,
  });
  const pattern = nodeValuesPattern(node);
  const deletion = choice(
    'delete',
    `All values in ${pattern} are deleted too, including any secret that has no other copy.`,
  );
  return [
    {
      request: { name: 'forget', node },
      label: `Forget ${node}`,
      question: `${effect} If it has published values, you are asked about them first.`,
      ...warned,
      command: command('nodes', '--forget', node),
      choices: [
        ...(rights.may('delete', pattern) ? [deletion] : []),
        choice('keep', `Other nodes keep using the values in ${pattern}.`),
      ],
      isFinal: true,
    },
  ];
};

const releaseOffers = ({ rights, command }: Viewer, turn: string, node: string): readonly Action[] => {
  const mayRelease =
    rights.may('reject', turnGrantedKey(node, turn)) && rights.may('delete', turnAtWorkKey(node, turn));
  if (!mayRelease) return [];
  return [
    {
      request: { name: 'release', turn, node, reason: '' },
      label: `Release the turn on ${node}`,
      question: `The next node starts immediately, even if ${node} is still down. Release ${turn} only if ${node} is healthy again, or the cluster can do without it.`,
      command: command('turns', turn, '--release', node),
      text: { label: 'Reason', option: '--reason', isNeeded: true },
      isFinal: true,
    },
  ];
};

const accessOffers = ({ rights, command }: Viewer, principal: string | undefined): readonly Action[] => {
  if (principal === undefined || !rights.may('acl.change')) return [];
  if (rights.revoked.has(principal))
    return [
      {
        request: { name: 'restore', principal },
        label: 'Restore access',
        question: `All servers will accept connections from ${principal} again.`,
        command: command('acl', 'restore', principal),
        isFinal: false,
      },
    ];
  return [
    {
      request: { name: 'revoke', principal },
      label: 'Revoke access',
      question: `All servers will disconnect ${principal} and refuse its connections. Clients that wait for its values will get an error. Undo this with futurestore acl restore.`,
      command: command('acl', 'revoke', principal),
      isFinal: false,
    },
  ];
};

const clusterNameOffers = ({ rights, command }: Viewer): readonly Action[] => {
  if (!rights.may('resolve', clusterNameKey)) return [];
  return [
    {
      request: { name: 'name-cluster', text: '' },
      label: 'Name the cluster',
      question: 'The name appears on every page and in links, for all viewers.',
      command: command('resolve', '--supersede', clusterNameKey),
      text: { label: 'Name', isNeeded: true },
      isFinal: false,
    },
  ];
};
