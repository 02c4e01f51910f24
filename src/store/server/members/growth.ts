/**
 * Grows the cluster to the members that the leader's configuration file lists. A server is added and promoted only if its own file asks
 * for that too: one with `join` is left to the operator's commands.
 *
 * Nothing here is remembered, so any leader can continue. A shorter list removes no member.
 */
import { tooOldReason } from '../../peers/index.ts';
import type { CommandBody, Store } from '../../state/index.ts';
import type { Commands } from '../requests/commands.ts';
import type { MemberDescription } from './member-directory.ts';
import { promotionLagMax, type Membership } from './membership.ts';
import type { OldPeers } from './old-peers.ts';
import type { PeerStatuses } from './peer-statuses.ts';

/** The requester in the audit log. */
const askedBy = 'system:settings';

interface GrowthOptions {
  readonly membership: Membership;
  readonly statuses: PeerStatuses;
  readonly oldPeers: OldPeers;
  readonly commands: Commands;
  readonly store: () => Store;
}

export class Growth {
  readonly #options: GrowthOptions;
  /** The number of the last command that this server has submitted. */
  #lastCommand = 0;

  constructor(options: GrowthOptions) {
    this.#options = options;
  }

  /** Call it periodically on the leader. */
  tick(): void {
    const { commands } = this.#options;
    if (commands.isPending(this.#lastCommand)) return;
    for (const command of this.#nextCommands()) this.#lastCommand = commands.submit(command).number;
  }

  #nextCommands(): readonly CommandBody[] {
    const { membership } = this.#options;
    // Ids are assigned in ascending order, and one that was skipped counts as removed. So the servers are added in that order.
    const [next] = membership.directory.listedNewcomers;
    if (next !== undefined && this.#mayAdd(next)) {
      const { id: least, name, peersAddress, agentsUrl } = next;
      return [{ kind: 'member_add', least, name, peersAddress, agentsUrl, replaces: 0, askedBy }];
    }
    const ready = this.#learners().filter((learner) => this.#isReady(learner));
    if (ready.length === 0) return [];
    // An even number of voters tolerates no more failures than one voter fewer, so wait for the next server if one is listed.
    const isEven = (membership.desiredMembers.voters.length + ready.length) % 2 === 0;
    if (isEven && this.#missing().length > 0) return [];
    return ready.map(({ id }) => ({ kind: 'member_promote', member: id, askedBy }));
  }

  #asksToVote({ id }: MemberDescription): boolean {
    return this.#options.statuses.listOf(id)?.includes(id) === true;
  }

  #mayAdd(server: MemberDescription): boolean {
    const { membership, statuses } = this.#options;
    const isTaken = membership.directory.current.some(
      ({ name, peersAddress }) => name === server.name || peersAddress === server.peersAddress,
    );
    const isEmpty = statuses.appliedIndexOf(server.id) === 0;
    return !isTaken && isEmpty && membership.isReachable(server.id) && this.#asksToVote(server);
  }

  /** The listed learners, except those that have reported that they leave their promotion to the operator. */
  #learners(): readonly MemberDescription[] {
    const { membership, statuses, store } = this.#options;
    const isLearner = ({ id }: MemberDescription): boolean =>
      store().members.some(({ member, wanted }) => member === id && wanted === 'learner');
    return membership.directory.listed.filter(
      (server) => isLearner(server) && (statuses.listOf(server.id) === undefined || this.#asksToVote(server)),
    );
  }

  #isReady(learner: MemberDescription): boolean {
    const { membership, statuses } = this.#options;
    const { id } = learner;
    const hasCaughtUp =
      statuses.appliedIndexOf(id) > 0 && (statuses.lagOf(id) ?? Infinity) <= promotionLagMax;
    const isConfigured = membership.configuration.learners.some((one) => one === id);
    return this.#asksToVote(learner) && isConfigured && membership.isReachable(id) && hasCaughtUp;
  }

  /** The listed servers that cannot be promoted yet. */
  #missing(): readonly MemberDescription[] {
    const { listedNewcomers } = this.#options.membership.directory;
    return [...this.#learners().filter((learner) => !this.#isReady(learner)), ...listedNewcomers];
  }

  /** For operators: the listed servers that hold up others, or have not answered. */
  get warnings(): readonly string[] {
    const { membership, oldPeers } = this.#options;
    // Unlike a member, such a server has no status of its own that could say so.
    const tooOld = membership.directory.listedNewcomers.filter(({ id }) => oldPeers.has(id));
    if (tooOld.length > 0) return tooOld.map(({ name }) => tooOldReason(name));
    const isAbsent = ({ id }: MemberDescription): boolean => !membership.isReachable(id);
    const unfinished = [...this.#learners(), ...membership.directory.listedNewcomers];
    const absent = unfinished.filter(isAbsent).map(({ name }) => name);
    const waiting = unfinished
      .filter((one) => !isAbsent(one) && this.#asksToVote(one))
      .map(({ name }) => name);
    if (absent.length === 0) return [];
    if (waiting.length === 0) return this.#unansweredWarnings();
    return [
      `waiting for ${absent.join(', ')} before ${waiting.join(', ')} can vote: start every server in cluster.members`,
    ];
  }

  /** New servers that cannot reach this cluster wait for it, and this side would see no other sign of them. */
  #unansweredWarnings(): readonly string[] {
    const { membership, statuses } = this.#options;
    const silent = membership.directory.listedNewcomers.filter(({ id }) => statuses.listOf(id) === undefined);
    if (silent.length === 0) return [];
    return [
      `no answer from ${silent.map(({ name }) => name).join(', ')} in cluster.members: ` +
        'start every listed server, and open the peer ports in both directions',
    ];
  }
}
