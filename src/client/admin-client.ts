/** The client's public methods for operating a cluster: its servers, access control and snapshots. */
import type {
  AccessState,
  ClusterStatus,
  DrainStanding,
  MemberList,
  Rebalanced,
  Revocation,
  SnapshotReadPart,
} from '../protocol/index.ts';
import {
  toAccessChange,
  toAccessState,
  toChangedMember,
  toDrainStatus,
  toMemberList,
  toNewLeader,
  toRebalanced,
  toStatus,
} from './answers.ts';
import type {
  AccessChange,
  ApplyPoliciesOptions,
  DrainServerOptions,
  NewMember,
  RebalanceOptions,
  RevokeOptions,
  SnapshotOptions,
  TransferOptions,
} from './options.ts';
import type { RequestSender } from './request-sender.ts';
import type { RequestContent, RequestOptions } from './requests.ts';
import { revocationToAdd, revocationToUndo } from './revocation-arguments.ts';
import { readSnapshotParts } from './snapshot.ts';

/** The part of `Client` that operates the cluster. */
export abstract class AdminClient {
  /** A function, because `Client` can create its sender only after this constructor has returned. */
  readonly #sender: () => RequestSender;

  /** @internal */
  constructor(sender: () => RequestSender) {
    this.#sender = sender;
  }

  // ---- the cluster and its servers (members) ----

  /** The cluster's members as the connected server knows them. */
  async status(options: RequestOptions = {}): Promise<ClusterStatus> {
    return this.#sender().request({ kind: 'status' }, toStatus, options);
  }

  /** The cluster's servers, their roles, and whether a membership change is in progress. */
  async members(options: RequestOptions = {}): Promise<MemberList> {
    return this.#sender().request({ kind: 'member_list' }, toMemberList, options);
  }

  /**
   * Adds a server: as a learner, which gets the state but does not vote; or, if it replaces another server, as a voter in
   * that one's place. Returns its id, which its configuration needs before it can start. The answer comes when the request
   * is in the log; `members` shows how far the change is. MEMBERSHIP_REFUSED if the change would not be safe.
   */
  async addMember(member: NewMember, options: RequestOptions = {}): Promise<number> {
    const { name, peersAddress, agentsUrl, replaces } = member;
    const content: RequestContent = { kind: 'member_add', name, peersAddress, agentsUrl };
    const fullContent = replaces === undefined ? content : { ...content, replaces };
    return this.#sender().request(fullContent, toChangedMember, options);
  }

  /** Makes a learner a voter. MEMBERSHIP_REFUSED while the learner is behind. Returns once the request is in the log. */
  async promoteMember(member: number, options: RequestOptions = {}): Promise<void> {
    await this.#sender().request({ kind: 'member_promote', member }, toChangedMember, options);
  }

  /** Removes a server. MEMBERSHIP_REFUSED if the remaining servers could not continue. Returns once the request is in the log. */
  async removeMember(member: number, options: RequestOptions = {}): Promise<void> {
    await this.#sender().request({ kind: 'member_remove', member }, toChangedMember, options);
  }

  /** Hands leadership over. Returns the id of the new leader as soon as it leads. */
  async transferLeader(options: TransferOptions = {}): Promise<number> {
    const { to } = options;
    const content: RequestContent =
      to === undefined ? { kind: 'transfer_leader' } : { kind: 'transfer_leader', member: to };
    return this.#sender().request(content, toNewLeader, options);
  }

  /**
   * Drains a server: it takes no new agents, sends the present ones to other servers within `graceMs`, and does not lead
   * while another server can. The drain lasts until a call with the option `end`, or a restart of the server. DRAIN_REFUSED if no
   * other server could take the agents.
   */
  async drainServer(member: number, options: DrainServerOptions = {}): Promise<DrainStanding> {
    const { graceMs, end = false } = options;
    const content: RequestContent = { kind: 'drain_server', member, end };
    const fullContent = graceMs === undefined ? content : { ...content, graceMs };
    return this.#sender().request(fullContent, toDrainStatus, options);
  }

  /** Asks agents to move from servers that have many to servers that have few, until the numbers are even. */
  async rebalance(options: RebalanceOptions = {}): Promise<Rebalanced> {
    const { graceMs } = options;
    const content: RequestContent = { kind: 'rebalance' };
    const fullContent = graceMs === undefined ? content : { ...content, graceMs };
    return this.#sender().request(fullContent, toRebalanced, options);
  }

  // ---- access control ----

  /** The policies and revocations of the cluster. */
  async access(options: RequestOptions = {}): Promise<AccessState> {
    return this.#sender().request({ kind: 'acl_get' }, toAccessState, options);
  }

  /** What this client itself may do, as a policy document that has only its own rules, without limits. Every client may ask. */
  async rights(options: RequestOptions = {}): Promise<AccessState> {
    return this.#sender().request({ kind: 'rights' }, toAccessState, options);
  }

  /** Like `rights`, for a principal of this client's realm whose certificate has these extensions (by OID). Needs `acl.get`. */
  async rightsOf(
    name: string,
    extensions: Readonly<Record<string, string>>,
    options: RequestOptions = {},
  ): Promise<AccessState> {
    return this.#sender().request({ kind: 'rights_of', name, extensions }, toAccessState, options);
  }

  /**
   * Replaces the policies of the whole cluster. `document` is a policy document as JSON, with certificates and keys as text.
   * - CONFIGURATION_INVALID says what is wrong with the document.
   * - ACCESS_REFUSED: this client could then no longer change policies. `force` applies them all the same.
   * - PRECONDITION_FAILED: `ifRevision` does not hold.
   * - OUTCOME_UNKNOWN: an answer was lost, and the present policies are not this document.
   */
  async applyPolicies(document: Uint8Array, options: ApplyPoliciesOptions = {}): Promise<AccessChange> {
    const { ifRevision, force = false } = options;
    const content: RequestContent = { kind: 'acl_apply', document, force };
    const fullContent = ifRevision === undefined ? content : { ...content, ifRevision };
    return this.#sender().request(fullContent, toAccessChange, options);
  }

  /**
   * Revokes a credential: all servers close its connections, and refuse new ones.
   */
  async revoke(revocation: Revocation, options: RevokeOptions = {}): Promise<AccessChange> {
    const { untilMs } = options;
    const content: RequestContent = { kind: 'acl_revoke', revocation: revocationToAdd(revocation) };
    const fullContent = untilMs === undefined ? content : { ...content, untilMs };
    return this.#sender().request(fullContent, toAccessChange, options);
  }

  /** Takes a revocation back. */
  async restore(revocation: Revocation, options: RequestOptions = {}): Promise<AccessChange> {
    const content: RequestContent = { kind: 'acl_restore', revocation: revocationToUndo(revocation) };
    return this.#sender().request(content, toAccessChange, options);
  }

  // ---- snapshots ----

  /**
   * Reads the whole state of the cluster as of one revision, which has every write that was acknowledged before, unless `stale` is set.
   * Each part is requested when the caller has taken the one before; `timeoutMs` is for one part. Only the connected server has this snapshot. If the connection is lost in between,
   * the read fails with UNAVAILABLE, and must be started again.
   */
  readSnapshot(options: SnapshotOptions = {}): AsyncGenerator<SnapshotReadPart, void, undefined> {
    return readSnapshotParts(this.#sender(), options);
  }
}
