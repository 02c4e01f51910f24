/**
 * Requests about members, on the server that receives them. It refuses changes that are not safe or not possible now. Other
 * changes go through the log, and the leader carries them out.
 *
 * `wanted` is the role or the membership that operators have asked for. Raft's configuration may not have reached it yet.
 */
import type { Failure, Member, MemberList } from '../../../protocol/index.ts';
import type { Raft } from '../../raft/index.ts';
import type { CommandBody, MemberRecord, Store } from '../../state/index.ts';
import { requesterFields } from './requester.ts';
import type { MemberDescription } from '../members/member-directory.ts';
import { promotionLagMax, type Membership } from '../members/membership.ts';
import type { GatewayRequest } from '../port.ts';
import type { PeerStatuses } from '../members/peer-statuses.ts';

type Request<Kind extends GatewayRequest['kind']> = Extract<GatewayRequest, { readonly kind: Kind }>;
type AddRequest = Request<'member_add'>;
export type MemberChangeRequest = AddRequest | Request<'member_promote' | 'member_remove'>;

export interface MemberRequestsOptions {
  readonly self: number;
  readonly membership: Membership;
  readonly store: () => Store;
  readonly statuses: PeerStatuses;
  readonly isDraining: (member: number) => boolean;
  readonly leader: () => number | undefined;
  readonly raft: Raft;
}

const notHeardYet = 'this server has not heard from the cluster yet: try another server';

const majorityOf = (count: number): number => Math.floor(count / 2) + 1;

/** A member's role in Raft's configuration. While that is changing (joint consensus), this is the role after the change. */
const configuredRoleOf = (member: number, configuration: Membership['configuration']): Member['standing'] => {
  const isIn = (list: readonly number[]): boolean => list.includes(member);
  if (isIn(configuration.voters)) return 'voter';
  if (isIn(configuration.learners) || isIn(configuration.learnersNext)) return 'learner';
  return isIn(configuration.votersOutgoing) ? 'leaving' : 'joining';
};

export class MemberRequests {
  readonly #options: MemberRequestsOptions;

  constructor(options: MemberRequestsOptions) {
    this.#options = options;
  }

  get #hasHeardFromCluster(): boolean {
    return this.#options.membership.configuration.voters.length > 0;
  }

  /** Why the members cannot be listed. undefined if they can. */
  get problemWithList(): Failure | undefined {
    if (this.#hasHeardFromCluster) return undefined;
    return { code: 'UNAVAILABLE', message: notHeardYet };
  }

  list(): MemberList {
    const { membership, leader } = this.#options;
    return {
      members: membership.directory.current.map((member) => this.#describeMember(member)),
      changePending: membership.isChanging,
      leader: leader(),
    };
  }

  #describeMember(member: MemberDescription): Member {
    const { membership } = this.#options;
    const role = configuredRoleOf(member.id, membership.configuration);
    const isActive = role === 'voter' || role === 'learner';
    // A member has no record if no command has changed it. Raft's configuration then shows what is wanted.
    const wanted = this.#recordOf(member.id)?.wanted ?? (isActive ? role : 'removed');
    return {
      id: member.id,
      name: member.name,
      peersAddress: member.peersAddress,
      agentsUrl: member.agentsUrl,
      standing: isActive && wanted === 'removed' ? 'leaving' : role,
      wanted,
      reachable: membership.isReachable(member.id),
      lag: this.#lagOf(member.id),
      // A member has joined once the log records a start of it.
      joined: this.#options.store().announcedIncarnationOf(member.id) !== undefined,
      ...(this.#options.isDraining(member.id) && { draining: true }),
    };
  }

  /** By how many log entries the member is behind. */
  #lagOf(member: number): number {
    const { self, raft, statuses } = this.#options;
    const { commit, applied } = raft.status();
    if (member === self) return commit - applied;
    // A peer that has never reported its status is assumed to lack all committed entries.
    return statuses.lagOf(member) ?? commit;
  }

  /** The command for the log, or why the request is refused. */
  check(request: MemberChangeRequest): { readonly command: CommandBody } | { readonly failure: Failure } {
    const problem = this.#problemWith(request);
    if (problem !== undefined) return { failure: { code: 'MEMBERSHIP_REFUSED', message: problem } };
    return { command: this.#commandOf(request) };
  }

  #commandOf(request: MemberChangeRequest): CommandBody {
    const { membership, store } = this.#options;
    // If the log has policies or revocations, the requester is checked against them again when the command is applied.
    const hasAccessRulesInLog = store().access !== undefined;
    const requester = requesterFields(request.by, hasAccessRulesInLog);
    if (request.kind !== 'member_add') return { kind: request.kind, member: request.member, ...requester };
    // In the command, 0 means that no member is replaced.
    const { name, peersAddress, agentsUrl, replaces = 0 } = request;
    const { current } = membership.directory;
    const lowestNewId = Math.max(0, ...current.map(({ id }) => id)) + 1;
    return { kind: 'member_add', least: lowestNewId, name, peersAddress, agentsUrl, replaces, ...requester };
  }

  #problemWith(request: MemberChangeRequest): string | undefined {
    if (!this.#hasHeardFromCluster) return notHeardYet;
    switch (request.kind) {
      case 'member_add':
        return this.#problemWithAdding(request);
      case 'member_promote':
        return this.#problemWithPromoting(request.member);
      case 'member_remove':
        return this.#problemWithRemoving(request.member);
      default:
        return request satisfies never;
    }
  }

  #problemWithAdding({ name, peersAddress, agentsUrl, replaces }: AddRequest): string | undefined {
    const { membership, store } = this.#options;
    const sameName = store().members.find((record) => record.name === name && record.wanted !== 'removed');
    const isIdentical =
      sameName !== undefined && sameName.peersAddress === peersAddress && sameName.agentsUrl === agentsUrl;
    // A replacement may reuse the name and addresses of the member that it replaces, which is not a repetition.
    const isRepeatedRequest = isIdentical && sameName.member !== replaces;
    // The state machine answers a repeated request with the id that it assigned the first time.
    if (isRepeatedRequest) return undefined;
    for (const other of membership.directory.current) {
      if (other.id === replaces || this.#isBeingRemoved(other.id)) continue;
      const advice = 'choose another one, or replace that member';
      if (other.name === name) return `the name ${name} is already used by member ${other.id}: ${advice}`;
      if (other.peersAddress === peersAddress)
        return `the peer address ${peersAddress} is already used by member ${other.id} (${other.name}): ${advice}`;
    }
    return replaces === undefined ? undefined : this.#problemWithReplacing(replaces);
  }

  #problemWithReplacing(member: number): string | undefined {
    const { membership } = this.#options;
    const idProblem = this.#problemWithId(member);
    if (idProblem !== undefined) return idProblem;
    if (this.#isBeingRemoved(member)) return `member ${member} is already being removed: add a new member`;
    const voters: readonly number[] = membership.configuration.voters;
    if (!voters.includes(member)) return `member ${member} is not a voter: remove it and add a new one`;
    return this.#problemWithLosingVoter(member, { addedVoters: 1 });
  }

  #problemWithPromoting(member: number): string | undefined {
    const { membership } = this.#options;
    const { learners, voters } = membership.configuration;
    const idProblem = this.#problemWithId(member);
    if (idProblem !== undefined) return idProblem;
    if (this.#isBeingRemoved(member)) return `member ${member} is being removed`;
    if (voters.some((id) => id === member)) return `member ${member} is already a voter`;
    if (!learners.some((id) => id === member))
      return `member ${member} is not a learner yet: wait until it has been added`;
    if (!membership.isReachable(member))
      return `member ${member} is not reachable from this server: start it, or check the connection to it`;
    const lag = this.#lagOf(member);
    if (lag > promotionLagMax)
      return `member ${member} is ${lag} entries behind, more than ${promotionLagMax}: wait until it has caught up`;
    return undefined;
  }

  #problemWithRemoving(member: number): string | undefined {
    const idProblem = this.#problemWithId(member);
    if (idProblem !== undefined) return idProblem;
    // A repeated request, or one for a member that does not vote, is always safe.
    if (this.#isBeingRemoved(member)) return undefined;
    const { voters } = this.#options.membership.desiredMembers;
    return voters.some((id) => id === member)
      ? this.#problemWithLosingVoter(member, { addedVoters: 0 })
      : undefined;
  }

  /** Why the cluster cannot lose this voter, or undefined if a majority stays reachable. `addedVoters` new voters count as unreachable. */
  #problemWithLosingVoter(
    member: number,
    { addedVoters }: { readonly addedVoters: number },
  ): string | undefined {
    const { membership } = this.#options;
    const remaining = membership.desiredMembers.voters.filter((id) => id !== member);
    const count = remaining.length + addedVoters;
    if (count === 0) return `member ${member} is the last voter: a cluster needs at least one`;
    const reachable = remaining.filter((id) => membership.isReachable(id)).length;
    const needed = majorityOf(count);
    if (reachable >= needed) return undefined;
    return (
      `without member ${member} there would be ${count} voters, of which ${needed} are needed and ${reachable} are ` +
      'reachable: bring the other servers back first'
    );
  }

  #problemWithId(member: number): string | undefined {
    const { directory } = this.#options.membership;
    if (directory.has(member)) return undefined;
    return directory.isGone(member)
      ? `member ${member} has left the cluster, or is about to`
      : `there is no member ${member}: see futurestore member list`;
  }

  #isBeingRemoved(member: number): boolean {
    return this.#recordOf(member)?.wanted === 'removed';
  }

  #recordOf(member: number): MemberRecord | undefined {
    return this.#options.store().members.find((record) => record.member === member);
  }
}
