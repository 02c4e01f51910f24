/**
 * The replicated state on this server. It applies committed entries, and passes their results on.
 *
 * The log records which connection each client session is attached to. When those records may be outdated, this class asks the server to
 * reattach its sessions, which writes them again.
 */
import assert from 'node:assert/strict';
import type { Feed } from '../../feed/index.ts';
import { decodeConfiguration, membersOf, type Entry, type Raft, type SoftState } from '../../raft/index.ts';
import type { Change } from '../../../protocol/index.ts';
import type { Access, Command, CommandResult, LogEntry, Store } from '../../state/index.ts';
import { auditFieldsOf } from '../requests/change-lines.ts';
import type { Commands } from '../requests/commands.ts';
import type { CompactionPolicy } from './compaction.ts';
import type { DiskWriter, StateChanges, Written } from './disk-writer.ts';
import type { Gateways } from '../requests/gateways.ts';
import type { Housekeeping } from './housekeeping.ts';
import type { Membership } from '../members/membership.ts';
import type { ServerOptions, ServerParts } from '../options.ts';
import type { OutdatedDisk } from '../members/outdated-disk.ts';
import type { RivalSessions } from '../agents/rival-sessions.ts';
import type { Snapshots } from './snapshots.ts';

/** If no command has had a result for this long, all are sent to the leader again. */
const resendAfterMs = 5000;

type SessionOpen = Extract<Command, { readonly kind: 'session_open' }>;

/** The components that are notified of applied entries. They may be created after the state. */
export interface StateListeners {
  readonly feed: Feed;
  readonly writer: DiskWriter;
  /** This server's commands that wait to be applied. */
  readonly commands: Commands;
  readonly membership: Membership;
  readonly housekeeping: Housekeeping;
  readonly compaction: CompactionPolicy;
  /** Detects that this server's disk is an old copy, by comparing it with the server's last start in the log. */
  readonly outdatedDisk: OutdatedDisk;
  readonly gateways: Gateways;
  /** Finds sessions whose principal has a newer one on another server. */
  readonly supersededConnections: RivalSessions;
  readonly snapshots: Snapshots;
}

export class AppliedState {
  readonly #options: ServerOptions;
  /** Distinguishes this process from earlier starts of the same server. */
  readonly #incarnation: number;
  readonly #raft: Raft;
  readonly #raftState: () => SoftState;
  readonly #listeners: StateListeners;
  #store: Store;
  /** The policies and revocations that the gateways know. */
  #access: Access | undefined;
  #applied: { readonly index: Entry['index']; readonly term: Entry['term'] };
  #caughtUp = false;
  /** Set if this server's sessions must be reattached, as after the cluster has considered it lost. */
  #mustReattachSessions = false;
  /** When a command last had a result, the commands were resent, or none was pending. */
  #waitingSinceMs = 0;

  constructor(
    options: ServerOptions,
    parts: ServerParts,
    raftState: () => SoftState,
    listeners: StateListeners,
  ) {
    this.#options = options;
    this.#incarnation = parts.incarnation;
    this.#raft = parts.raft;
    this.#raftState = raftState;
    this.#listeners = listeners;
    this.#store = parts.store;
    this.#access = parts.store.access;
    this.#applied = { ...parts.storage.recovered.applied };
  }

  /** The current store. Do not keep it, because a snapshot replaces the object. */
  get store(): Store {
    return this.#store;
  }

  /** The last applied entry. */
  get applied(): { readonly index: Entry['index']; readonly term: Entry['term'] } {
    return this.#applied;
  }

  /** Whether everything is applied that was committed when this server started. */
  get caughtUp(): boolean {
    return this.#caughtUp;
  }

  /** Returns true once if the sessions of this server have to be attached again. */
  takeReattachDue(): boolean {
    const due = this.#mustReattachSessions;
    this.#mustReattachSessions = false;
    return due;
  }

  /** Called at each tick. Returns true if the pending commands should be sent again, and then restarts the wait. */
  takeResendDue(nowMs: number): boolean {
    const isIdle = this.#listeners.commands.pendingCount === 0;
    const isDue = !isIdle && nowMs - this.#waitingSinceMs > resendAfterMs;
    if (isIdle || isDue) this.#waitingSinceMs = nowMs;
    return isDue;
  }

  /** A link is busy with a large message. Commands are then late rather than lost, and copies would only add to the load. */
  postponeResend(nowMs: number): void {
    this.#waitingSinceMs = nowMs;
  }

  /** A snapshot has replaced the state. */
  snapshotInstalled(point: NonNullable<Written['installedSnapshot']>): void {
    const before = this.#store;
    this.#store = this.#listeners.snapshots.takeInstalledStore(point);
    // A snapshot does not say when sessions were connected, so that is taken from the old store.
    this.#store.inheritConnectionHistory(before, point.index, {
      member: this.#options.self.id,
      incarnation: this.#incarnation,
    });
    this.#applied = { index: point.index, term: point.term };
    this.#listeners.writer.recordStateOnDisk(point.index, this.#store.revision);
    this.#options.observer?.restored(point);
    this.#checkOwnDisk();
    this.#accessChanged(Infinity);
    this.#listeners.feed.replaceSource(this.#store);
    // The snapshot may include commands that are still pending here. Resending them returns the answers that the state remembers.
    this.#listeners.commands.sendAgain();
    this.#mustReattachSessions = true;
  }

  /** Applies the next entries. */
  apply(entries: readonly Entry[], clusterMs: number): void {
    const startedMs = this.#options.environment.monotonicMs();
    let bytes = 0;
    for (const entry of entries) {
      this.#applyEntry(entry, clusterMs);
      bytes += entry.payload.length;
    }
    this.#raft.step({ kind: 'applied', index: this.#applied.index });
    const { membership, writer } = this.#listeners;
    const hasNewConfiguration = entries.some(({ kind }) => kind === 'configuration');
    if (hasNewConfiguration) membership.configurationChanged();
    const hasMembershipChanged = membership.refresh();
    if (hasMembershipChanged && this.#raftState().role === 'leader') membership.proposeNextChange();
    writer.stateChanged(bytes, this.#store.changedRecords);
    // Write a new configuration soon, so that a restarted server knows at once who the members are.
    if (hasNewConfiguration) writer.markStateDue();
    // An entry of the current leader's term follows everything that earlier leaders have committed.
    const { leader, term } = this.#raftState();
    if (leader !== undefined && entries.at(-1)?.term === term) this.#caughtUp = true;
    const nowMs = this.#options.environment.monotonicMs();
    this.#options.metrics.applied((nowMs - startedMs) / 1000, entries.length);
  }

  /** What has to be written to disk since the last call. */
  takeChanges(): StateChanges {
    const { revision } = this.#store;
    const writes = this.#store.takeStateWrites();
    return { writes, total: this.#store.writtenTotal, applied: { ...this.#applied }, revision };
  }

  #applyEntry(entry: Entry, clusterMs: number): void {
    assert(
      entry.index === this.#applied.index + 1,
      `entry ${entry.index} was about to be applied after entry ${this.#applied.index}`,
    );
    if (entry.kind === 'commands') {
      this.#applyCommands(entry, clusterMs);
    } else {
      if (entry.kind === 'configuration')
        this.#store.applyConfiguration(membersOf(decodeConfiguration(entry.payload)));
      this.#options.observer?.applied(entry, /* logEntry */ undefined, /* outcome */ undefined);
    }
    this.#applied = { index: entry.index, term: entry.term };
    this.#listeners.compaction.applied(entry);
  }

  /** Applies the entry's commands to the store, publishes the changes, and answers the commands that this process has proposed. */
  #applyCommands(entry: Entry, clusterMs: number): void {
    const logEntry = this.#listeners.commands.decodeEntry(entry.payload);
    const outcome = this.#store.apply(logEntry, entry.index);
    const { results, changes } = outcome;
    this.#options.observer?.applied(entry, logEntry, outcome);
    if (this.#store.access !== this.#access) this.#accessChanged(Math.max(0, clusterMs - logEntry.timeMs));
    this.#audit(entry, logEntry, results);
    if (changes.length > 0) this.#publishChanges(changes, clusterMs);
    // The positions, within this entry, of the commands that gave a session a new connection.
    const newConnections = this.#store.newConnectionPositions;
    for (let position = 0; position < logEntry.commands.length; position += 1) {
      const command = logEntry.commands[position];
      const result = results[position];
      assert(
        command !== undefined && result !== undefined,
        `a command of entry ${entry.index} has no result`,
      );
      const isOwn = this.#isThisProcess(command.origin);
      if (command.kind === 'session_open') {
        if (isOwn) this.#reattachIfCredentialMissing(command);
        else if (newConnections.includes(position)) this.#reportSessionOpenedElsewhere(command, clusterMs);
      } else if (command.kind === 'server_lost') {
        if (this.#isThisProcess(command)) this.#mustReattachSessions = true;
      } else if (command.kind === 'server_started') {
        this.#onServerStarted(command.member);
      }
      if (isOwn) this.#answer(command, result, position);
    }
  }

  #publishChanges(changes: readonly Change[], clusterMs: number): void {
    this.#listeners.feed.changed(changes, clusterMs);
    const expired = changes.filter((change) => change.kind === 'future' && change.future.state === 'expired');
    if (expired.length > 0) this.#options.metrics.expired(expired.length);
  }

  /** Answers the request that the command was made from. */
  #answer(command: Command, result: CommandResult, position: number): void {
    const pending = this.#listeners.commands.applied(command.origin.request);
    if (pending === undefined) {
      // The command was in the log twice, or its request was given up. The connection may be gone.
      if (command.kind === 'session_open') this.#listeners.gateways.sessions.detachIfGone(command);
      return;
    }
    this.#waitingSinceMs = this.#options.environment.monotonicMs();
    this.#listeners.housekeeping.applied(pending.number);
    // Commands that the server has made by itself have no waiter.
    if (pending.waiter === undefined) return;
    if (command.kind === 'session_open') this.#store.markJustConnected(command.session, position);
    this.#listeners.gateways.answerCommand(pending.waiter, command, result);
  }

  #isThisProcess(server: { readonly member: number; readonly incarnation: number }): boolean {
    return server.member === this.#options.self.id && server.incarnation === this.#incarnation;
  }

  /** A command that was proposed before the cluster had policies lacks the client's credential (`subject`). Reattaching records it. */
  #reattachIfCredentialMissing({ subject }: SessionOpen): void {
    if (subject === undefined && this.#access !== undefined) this.#mustReattachSessions = true;
  }

  #reportSessionOpenedElsewhere(command: SessionOpen, clusterMs: number): void {
    const { session, principal, askedAtMs } = command;
    const agoMs = askedAtMs === undefined ? Infinity : Math.max(0, clusterMs - askedAtMs);
    this.#listeners.gateways.sessionOpened({ session, principal, agoMs });
  }

  #onServerStarted(member: number): void {
    if (member === this.#options.self.id) this.#checkOwnDisk();
    this.#listeners.membership.startApplied(member);
  }

  #checkOwnDisk(): void {
    const lastStartInLog = this.#store.announcedIncarnationOf(this.#options.self.id);
    this.#listeners.outdatedDisk.check(lastStartInLog);
  }

  /**
   * Notifies the gateways of new policies or revocations. It must come before everything that the same entries cause, since that may
   * depend on the new policies.
   */
  #accessChanged(agoMs: number): void {
    const hadAccess = this.#access !== undefined;
    this.#access = this.#store.access;
    if (this.#access === undefined) return;
    this.#listeners.gateways.accessChanged(agoMs);
    this.#listeners.supersededConnections.reportAllAgain();
    // Sessions carry credentials only once there are policies or revocations, so reattach the existing ones to record theirs.
    if (!hadAccess) this.#mustReattachSessions = true;
  }

  /**
   * Logs changes of the whole cluster for the audit. Every server does so, because the one that was asked may be gone when
   * the change is applied.
   */
  #audit(entry: Entry, { commands }: LogEntry, results: readonly CommandResult[]): void {
    for (let position = 0; position < commands.length; position += 1) {
      const command = commands[position];
      // A shortcut: nearly all commands are writes, which are not logged here.
      if (command === undefined || command.kind === 'write') continue;
      const auditFields = auditFieldsOf(command, results[position]);
      if (auditFields !== undefined)
        this.#options.logger.info(
          { audit: 'changed', index: entry.index, ...auditFields },
          'the cluster was changed',
        );
    }
  }
}
