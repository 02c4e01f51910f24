/**
 * The main loop of a server. Two things drive it: `#tick` does the periodic work, and `#runIteration` processes what has arrived. The work
 * itself is done by the components in `#parts`.
 *
 * Raft is pure. `step` gives it an input, and `ready` returns what has to be sent, written and applied. An incarnation is the number of one
 * life of a server's process.
 */
import assert from 'node:assert/strict';
import type { PeerBatch, PeerLogStatus, PeerPresence, PeerRefusal, PeerTransport } from '../peers/index.ts';
import type { MemberId, Raft, Ready, SoftState } from '../raft/index.ts';
import type { Storage } from '../disk/index.ts';
import type { Store } from '../state/index.ts';
import { Components } from './components.ts';
import type { Loop } from './loop.ts';
import { linkEventsOf } from './link-events.ts';
import type { Written } from './state/disk-writer.ts';
import type { ServerOptions, ServerParts, ServerStatus } from './options.ts';
import { bringsWork, dispatchOperatorMessages, isFromLeader } from './peer-batches.ts';
import { PeriodicWork } from './periodic-work.ts';
import type { Gateway, GatewayPort } from './port.ts';
import { Ticks, type Pace } from './ticks.ts';

/** An iteration ends after this time, and the next iteration continues its work: applying a long log must not delay heartbeats. */
const iterationMsMax = 10;

/** How often an idle leader does its periodic work. Its other ticks only send heartbeats. */
const idleFullTickMs = 450;

/** A follower considers a heartbeat missed after this many heartbeat intervals without one. */
const silentIntervalsMax = 1.5;

const areAllIdle = (components: Components): boolean =>
  components.writer.isIdle &&
  components.commands.isIdle &&
  components.reads.isIdle &&
  components.agentsRequests.isIdle &&
  components.drain.isIdle &&
  components.leadership.isIdle &&
  components.waitsRequests.isIdle &&
  components.snapshotViews.isIdle &&
  components.policyChecks.isIdle;

/**
 * The loop of one server. Messages, requests and finished writes are taken in as they come, and processed in iterations. In one
 * iteration, all commands become one log entry, all reads one question to the leader, and all messages one frame for each peer. An
 * iteration is synchronous. Whenever I/O finishes, another iteration follows.
 */
export class Server {
  readonly #options: ServerOptions;
  readonly #storage: Storage;
  readonly #transport: PeerTransport;
  readonly #raft: Raft;
  readonly #incarnation: number;
  readonly #parts: Components;
  readonly #periodicWork: PeriodicWork;

  /** Raft's soft state (role, term and leader), as far as this server has acted on it. */
  #raftState: SoftState;
  #isIterationScheduled = false;
  #inIteration = false;
  #lifecycle: 'running' | 'stopping' | 'stopped' = 'running';
  readonly #ticks: Ticks;
  /** There was more to do than heartbeats since the last tick. */
  #hasWorkedSinceTick = true;
  #heardLeaderMs = -Infinity;
  /** When a tick last did all periodic work, and not only heartbeats. */
  #lastFullTickMs = -Infinity;
  /** Output that was taken from Raft between iterations. The next iteration processes it. */
  #pendingReady: Ready | undefined;
  /** A received snapshot is staged on disk, and raft has not decided yet whether to install it. */
  #hasUndecidedSnapshot = false;

  constructor(options: ServerOptions, serverParts: ServerParts) {
    this.#options = options;
    this.#storage = serverParts.storage;
    this.#transport = serverParts.transport;
    this.#raft = serverParts.raft;
    this.#incarnation = serverParts.incarnation;
    const { role, term, leader } = this.#raft.status();
    this.#raftState = { role, term, leader };
    this.#parts = new Components(options, serverParts, this.#loopCallbacks());
    this.#periodicWork = new PeriodicWork(options, this.#raft, this.#parts);
    this.#ticks = new Ticks({
      ...options,
      choosePace: () => this.#chooseTickPace(),
      tick: (ticks, dueMs) => this.#guard(() => this.#tick(ticks, dueMs)),
    });
  }

  #loopCallbacks(): Loop {
    return {
      raftState: () => this.#raftState,
      isRunning: () => this.#lifecycle === 'running',
      stepRaft: (input) => this.#stepRaft(input),
      snapshotStaged: (message) => {
        this.#hasUndecidedSnapshot = true;
        this.#stepRaft({ kind: 'message', message });
      },
      onWritten: (written) => this.#onDiskWritten(written),
      schedule: () => this.#wakeAndScheduleIteration(),
      guard: (work) => this.#guard(work),
      halt: () => this.#halt(),
      fatal: (error) => this.#fatal(error),
    };
  }

  /** Starts the transport and the loop. */
  async start(): Promise<void> {
    const { outdatedDisk, state, commands, membership, founding } = this.#parts;
    const { diskId } = this.#storage.recovered;
    const incarnation = this.#incarnation;
    const member = this.#options.self.id;
    // Halts the server if its disk is an old copy.
    outdatedDisk.check(state.store.announcedIncarnationOf(member));
    if (this.#lifecycle !== 'running') return;
    commands.submit({ kind: 'server_started', member, incarnation, diskId });
    founding.decide();
    await this.#transport.start({
      ...linkEventsOf(this.#parts, this.#loopCallbacks(), this.#options.environment),
      received: (from, theirs, batch) => this.#guard(() => this.#onPeerBatch(from, theirs, batch)),
    });
    // A single server need not wait for an election timeout.
    if (membership.isAlone) this.#raft.step({ kind: 'campaign' });
    this.#ticks.start();
    this.#wakeAndScheduleIteration();
  }

  attachGateway(gateway: Gateway): GatewayPort {
    return this.#parts.gateways.attach(gateway);
  }

  status(): ServerStatus {
    return this.#parts.description.status();
  }

  /** Whether this server can serve agents now, and why not. */
  readiness(): { readonly ready: boolean; readonly reasons: readonly string[] } {
    const reasons: string[] = [];
    if (this.#lifecycle !== 'running') reasons.push('the server is stopping');
    if (this.#parts.drain.isDraining) reasons.push('the server is drained: it accepts no agents');
    const { problems } = this.#parts.oldPeers;
    // The other reasons follow from these, and their advice would not help.
    if (this.#raftState.leader === undefined && problems.length > 0)
      return { ready: false, reasons: [...reasons, ...problems] };
    if (this.#raftState.leader === undefined)
      reasons.push('no leader is known: a majority of the members may be unreachable');
    const { stall } = this.#parts.health;
    if (stall !== undefined) reasons.push(`the server ${stall.problem}: ${stall.advice}`);
    const { waitingFor } = this.#parts.founding;
    if (waitingFor !== undefined) reasons.push(waitingFor);
    if (!this.#parts.state.caughtUp)
      reasons.push('the server is still catching up with the log after starting');
    else if (this.#raftState.leader !== undefined && this.#parts.state.applied.term < this.#raftState.term)
      reasons.push('the server is still catching up with the new leader');
    return { ready: reasons.length === 0, reasons };
  }

  /**
   * Why a peer must not take part: it belongs to a second cluster, it was removed, or its disk lacks votes or entries that it has
   * acknowledged. undefined if the peer may take part.
   */
  refusePeer(member: number, presence: PeerPresence): PeerRefusal | undefined {
    return this.#parts.founding.refusalOf(presence) ?? this.#parts.membership.admitOrRefuse(member, presence);
  }

  /** What this server reports about its cluster's founding when it opens a link. */
  get origin(): Pick<PeerLogStatus, 'founds' | 'foundingId'> {
    return this.#parts.founding.origin;
  }

  /** The configuration file now lists these members, including this server. */
  listChanged(members: ServerOptions['members']): void {
    if (this.#lifecycle !== 'running') return;
    this.#guard(() => {
      this.#parts.membership.listChanged(members);
      this.#parts.founding.listChanged();
    });
  }

  /** Exposes internals to the simulation, which only reads them, and only between events. */
  inspect(): {
    readonly raft: Raft;
    readonly store: Store;
    readonly clusterMs: () => number;
    /** See `ClusterClock.isGuess`. */
    readonly isTimeGuessed: boolean;
    /** The role that the server has acted on. Within an iteration, raft may be ahead of it. */
    readonly soft: SoftState;
  } {
    return {
      raft: this.#raft,
      store: this.#parts.state.store,
      clusterMs: () => this.#parts.clusterMs(),
      isTimeGuessed: this.#parts.clock.isGuess,
      soft: this.#raftState,
    };
  }

  /** The digest of the state: equal on servers that have applied the same log. */
  stateDigest(): string {
    return this.#parts.state.store.digest();
  }

  /**
   * Prepares a stop: takes no more agents, sends the present ones away, and hands leadership over if another server can lead.
   * Resolves when no agent is left, at the latest after the grace.
   */
  async drain(graceMs: number): Promise<void> {
    this.#wakeAndScheduleIteration();
    if (this.#lifecycle === 'running') await this.#parts.drain.drainBeforeStop(graceMs);
    else await this.#options.agentAdmission?.drain(graceMs);
  }

  /**
   * Hands leadership over, finishes all writes, and closes links and storage. The gateways must be drained before. If the last
   * write fails it rejects, after everything is closed.
   */
  async stop(): Promise<void> {
    const { leadership, gateways, snapshotViews, writer, membership } = this.#parts;
    if (this.#lifecycle !== 'running') return;
    this.#lifecycle = 'stopping';
    await leadership.transferBeforeStop();
    this.#lifecycle = 'stopped';
    this.#ticks.stop();
    gateways.stop();
    await snapshotViews.stop();
    writer.addPeerWrites(membership.takePeerWrites());
    try {
      await writer.whenIdle();
    } finally {
      await this.#transport.close();
      await this.#storage.close();
    }
  }

  // ---- scheduling ----

  #stepRaft(input: Parameters<Raft['step']>[0]): void {
    this.#guard(() => {
      if (this.#lifecycle === 'stopped') return;
      this.#deliverElapsedTicks();
      this.#raft.step(input);
      this.#wakeAndScheduleIteration();
    });
  }

  /** Makes an idle server tick at full pace again. */
  #wake(): void {
    this.#hasWorkedSinceTick = true;
    this.#ticks.wake();
  }

  #wakeAndScheduleIteration(): void {
    this.#wake();
    this.#scheduleIteration();
  }

  /** For input that often changes nothing, such as a heartbeat, a second acknowledgement, or the end of a follower's disk write. */
  #scheduleIterationIfNeeded(): void {
    if (this.#isIterationScheduled || this.#lifecycle === 'stopped') return;
    if (!this.#hasWorkLeft() && !this.#parts.writer.canFlush) {
      this.#pendingReady ??= this.#raft.ready();
      if (this.#pendingReady === undefined) return;
    }
    this.#scheduleIteration();
  }

  #scheduleIteration(): void {
    if (this.#isIterationScheduled || this.#lifecycle === 'stopped') return;
    this.#isIterationScheduled = true;
    this.#options.environment.defer(this.#iterate);
  }

  // ---- ticks ----

  /**
   * Chooses how often the tick timer fires. With 'busy' it fires for each Raft tick. With 'leading' and 'following' it fires less often,
   * and passes Raft several ticks at once. That requires an idle server that has handled only heartbeats since the last tick. A follower
   * that misses heartbeats becomes 'busy', so that its election starts on time.
   */
  #chooseTickPace(): Pace {
    const isIdle = areAllIdle(this.#parts);
    const hasWorked = this.#hasWorkedSinceTick;
    this.#hasWorkedSinceTick = false;
    if (!isIdle || hasWorked) return 'busy';
    if (this.#raftState.role === 'leader') return 'leading';
    const silentMs = this.#options.environment.monotonicMs() - this.#heardLeaderMs;
    const hasLiveLeader =
      this.#raftState.leader !== undefined &&
      silentMs < silentIntervalsMax * this.#options.heartbeatIntervalMs;
    if (!hasLiveLeader) return 'busy';
    // A draining follower uses the leader's faster pace, to notice soon if another server is being drained at the same time.
    return this.#parts.drain.isDraining ? 'leading' : 'following';
  }

  #tickRaft(ticks: number): void {
    for (let tick = 0; tick < ticks; tick += 1) this.#raft.step({ kind: 'tick' });
  }

  /** An idle follower sleeps through ticks. Raft must get them before any other input. */
  #deliverElapsedTicks(): void {
    this.#tickRaft(this.#ticks.takeElapsed());
  }

  /** The periodic work. `ticks`: how many Raft ticks this call stands for. `dueMs`: when the timer should have fired. */
  #tick(ticks: number, dueMs: number): void {
    const { drain, membership } = this.#parts;
    // The storage may have failed while it staged a snapshot. Without this check, the leader would send that snapshot for ever.
    if (this.#storage.failure !== undefined) throw this.#storage.failure;
    const nowMs = this.#options.environment.monotonicMs();
    const lateMs = Math.max(0, nowMs - dueMs);
    this.#options.metrics.ticked(lateMs / 1000);
    // To save CPU time, most ticks of an idle leader only let Raft send heartbeats.
    const isHeartbeatOnly =
      this.#ticks.pace === 'leading' &&
      !drain.isDraining &&
      lateMs < this.#options.heartbeatIntervalMs &&
      nowMs - this.#lastFullTickMs < idleFullTickMs;
    // A membership change depends on which members have answered recently. It comes before Raft's ticks, which can reset that record.
    if (this.#raftState.role === 'leader' && !isHeartbeatOnly) membership.proposeNextChange();
    this.#tickRaft(ticks);
    if (!isHeartbeatOnly) {
      this.#lastFullTickMs = nowMs;
      this.#periodicWork.run(nowMs, lateMs, this.#raftState);
    }
    this.#scheduleIteration();
  }

  // ---- input from peers ----

  #onPeerBatch(from: MemberId, incarnation: number, batch: PeerBatch): void {
    const { graceClock, membership, founding, peerStatuses, clock, commands } = this.#parts;
    if (this.#lifecycle === 'stopped') return;
    const nowMs = this.#options.environment.monotonicMs();
    this.#deliverElapsedTicks();
    this.#parts.health.heard(from, batch, nowMs);
    membership.heard(from, incarnation, batch);
    if (batch.status) {
      const wallMs = this.#options.environment.wallMs();
      peerStatuses.recordReport(from, batch.status, nowMs, this.#raft.status().commit, wallMs);
      founding.heard(from, batch.status);
      if (batch.status.graceClock) graceClock.adopt(batch.status.graceClock);
    }
    // Update the clock before raft gets the messages: a vote may make this server the leader.
    clock.onPeerTime(from, batch, from === this.#raftState.leader);
    if (clock.isInDoubt) {
      this.#parts.reads.addRoundTrip();
      this.#wakeAndScheduleIteration();
    }
    for (const message of batch.raft)
      if (founding.prepareFor(message)) this.#raft.step({ kind: 'message', message });
    // Commands that were forwarded in another term are ignored. Their server sends them again to the current leader.
    const isLeaderOfForwardTerm =
      this.#raftState.role === 'leader' && batch.forwardTerm === this.#raftState.term;
    if (batch.forward.length > 0 && isLeaderOfForwardTerm) commands.addForwarded(from, batch.forward);
    dispatchOperatorMessages(this.#parts, from, incarnation, batch);
    this.#scheduleAfterBatch(from, batch, nowMs);
  }

  /** Schedules what a batch has made necessary. An idle server that got only heartbeats stays idle. */
  #scheduleAfterBatch(from: MemberId, batch: PeerBatch, nowMs: number): void {
    if (from === this.#raftState.leader && batch.raft.some(isFromLeader)) this.#heardLeaderMs = nowMs;
    // A tick saves what the peers have acknowledged.
    if (this.#parts.membership.hasPeerWrites) this.#wake();
    if (bringsWork(batch)) this.#wakeAndScheduleIteration();
    else this.#scheduleIterationIfNeeded();
    const hasJustHeardLeader = this.#heardLeaderMs === nowMs;
    if (hasJustHeardLeader) this.#ticks.heardHeartbeat();
  }

  // ---- the iteration ----

  /**
   * Whether commands may be proposed now. While this disk is busy and entries are uncommitted, a new entry would only wait for the
   * disk. So the commands wait instead, and share the next entry. With a hundred connections that have one request each, this
   * puts 50 % more commands into an entry, and a command costs the servers 10 % less. A backlog fills its entries anyway.
   */
  #mayPropose(): boolean {
    if (this.#raftState.role !== 'leader') return false;
    if (!this.#parts.writer.isWriting || this.#parts.commands.hasBacklog) return true;
    const { lastIndex, commit } = this.#raft.status();
    const isAllCommitted = commit === lastIndex;
    return isAllCommitted;
  }

  #mayForward(): boolean {
    return this.#raftState.role !== 'leader' && this.#raftState.leader !== undefined;
  }

  readonly #iterate = (): void => {
    this.#isIterationScheduled = false;
    if (this.#lifecycle === 'stopped') return;
    this.#guard(() => {
      assert(!this.#inIteration, 'two iterations of the loop overlap');
      this.#inIteration = true;
      try {
        this.#runIteration();
      } finally {
        this.#inIteration = false;
      }
    });
  };

  /** Applying an entry can reveal that this server's disk is an old copy. That stops the server, and nothing more may be sent. */
  #runIteration(): void {
    const { commands, reads, state, gateways, outgoing, writer, housekeeping } = this.#parts;
    const clusterMs = this.#parts.clusterMs();
    const pendingReady = this.#pendingReady;
    this.#pendingReady = undefined;
    // Raft produced this output earlier, so it is processed before new proposals.
    if (pendingReady !== undefined) {
      this.#processReady(pendingReady, clusterMs);
      if (this.#lifecycle === 'stopped') return;
    }

    if (this.#mayPropose()) commands.propose(this.#raft);
    else if (this.#mayForward()) commands.forward();
    reads.requestReadIndex(this.#raft, this.#options.environment);

    const raftWork = this.#processAllReady(clusterMs);
    if (this.#lifecycle === 'stopped') return;
    // Raft reports all dropped proposals in its first output, so none is missed even if the time ran out.
    const droppedCommands = commands.requeueDropped();
    if (droppedCommands > 0) this.#options.metrics.proposalsFailed(droppedCommands);
    if (raftWork === 'finished') this.#afterRaftFinished();
    else this.#wakeAndScheduleIteration();

    this.#compact();
    outgoing.flush();
    writer.flush();
    // The time is read again, because a restarted server that was elected in this iteration has only now learned it.
    gateways.endIteration(state.applied.index, this.#parts.clusterMs());
    // The number of expiries in flight is limited, so look for more after entries were applied. The next iteration proposes them.
    if (this.#raftState.role === 'leader') housekeeping.expire(state.store, clusterMs);
    if (this.#raftState.role === 'leader') this.#parts.eviction.advance(state.store);
    if (this.#hasWorkLeft()) this.#wakeAndScheduleIteration();
  }

  #hasWorkLeft(): boolean {
    const { commands, gateways, feed } = this.#parts;
    const canSendCommands = commands.hasUnsent && (this.#mayPropose() || this.#mayForward());
    return gateways.hasWorkLeft || feed.pending || canSendCommands;
  }

  /** The steps that must wait until all of Raft's output has been processed. */
  #afterRaftFinished(): void {
    const { snapshots, state, gateways } = this.#parts;
    // Raft has not asked to install the received snapshot, so it is discarded.
    if (this.#hasUndecidedSnapshot) {
      this.#hasUndecidedSnapshot = false;
      snapshots.decided(false);
    }
    // If the cluster may have taken this server for lost, its clients' sessions are attached to it again. All committed entries must be
    // applied first, because they may have moved sessions to other servers.
    if (state.takeReattachDue()) {
      gateways.sessions.attachAgain();
      this.#wakeAndScheduleIteration();
    }
  }

  /** Does everything that Raft asks for, in its order, until the iteration's time is up. */
  #processAllReady(clusterMs: number): 'finished' | 'out_of_time' {
    const startedMs = this.#options.environment.monotonicMs();
    for (;;) {
      const ready = this.#raft.ready();
      if (ready === undefined) return 'finished';
      this.#processReady(ready, clusterMs);
      if (this.#options.environment.monotonicMs() - startedMs > iterationMsMax) return 'out_of_time';
    }
  }

  #processReady(ready: Ready, clusterMs: number): void {
    const { outgoing, state, reads, commands, membership, snapshots } = this.#parts;
    for (const message of ready.send) outgoing.post(message);
    if (ready.persist) this.#persist(ready.persist);
    if (ready.apply) {
      // The followers wait for the commit index, so send it before applying the entries, unless a change of role is still to be handled.
      const isRoleChangePending = ready.soft !== undefined;
      if (!isRoleChangePending) outgoing.flush();
      state.apply(ready.apply.entries, clusterMs);
    }
    for (const { token, index } of ready.reads) this.#onRoundTrip(reads.onIndexConfirmed(token, index));
    for (const dropped of ready.dropped) {
      if (dropped.kind === 'proposal') commands.dropped(dropped);
      else if (dropped.kind === 'read') reads.onIndexDropped(dropped.token);
      else membership.dropped(dropped);
    }
    for (const { to, term } of ready.snapshots) snapshots.send(to, term);
    if (ready.isCongested) this.#transport.resetLinks();
    if (ready.soft) this.#roleChanged(ready.soft);
  }

  #onRoundTrip(askedAtMs: number): void {
    const { clock, feed } = this.#parts;
    const byMs = clock.onRoundTrip(askedAtMs);
    if (byMs === 0) return;
    this.#options.logger.warn(
      { byMs },
      "setting this server's cluster time back: it was ahead of the leader's",
    );
    // Some may wait for values that only seemed expired.
    feed.recheckAwaits();
  }

  #persist(persist: NonNullable<Ready['persist']>): void {
    if (persist.snapshot) {
      this.#hasUndecidedSnapshot = false;
      this.#parts.snapshots.decided(true);
      // Raft has accepted the received snapshot. Discard the old state's unwritten changes, and the old log's compaction points.
      this.#parts.state.store.takeStateWrites();
      this.#parts.compaction.logReplaced();
    }
    this.#parts.writer.addPersist(persist);
    // The founders are saved with the first entry, because they can change until then.
    if (persist.entries[0]?.index === 1) this.#parts.writer.addCompaction(this.#parts.founding.logBase);
  }

  /** Sends the messages that waited for this write, and reports it to raft. */
  #onDiskWritten({ sequence, afterDurable, installedSnapshot, compactedTo }: Written): void {
    for (const message of afterDurable) this.#parts.outgoing.post(message);
    this.#parts.outgoing.flush();
    if (installedSnapshot) this.#parts.state.snapshotInstalled(installedSnapshot);
    if (sequence !== undefined) this.#raft.step({ kind: 'persisted', sequence });
    // Membership is updated after that step, because only then does Raft use the snapshot's configuration.
    if (installedSnapshot) this.#parts.membership.configurationReplaced();
    if (compactedTo && compactedTo.index >= this.#raft.status().firstIndex) {
      this.#raft.step({ kind: 'compact', index: compactedTo.index });
    }
    this.#wake();
    if (installedSnapshot) this.#scheduleIteration();
    else this.#scheduleIterationIfNeeded();
  }

  #roleChanged(soft: SoftState): void {
    const { clock, state, housekeeping, commands, leadership, drain, membership, reads } = this.#parts;
    const before = this.#raftState;
    this.#raftState = soft;
    if (soft.role === 'leader' && before.role !== 'leader') {
      const byMs = clock.lead(state.store.timeMs);
      if (byMs > 0)
        this.#options.logger.warn(
          { byMs },
          'moving cluster time forward: it was behind the clocks before the outage',
        );
      this.#parts.graceClock.lead(soft.term, state.store.timeMs, this.#parts.clusterMs());
      housekeeping.lead(state.store);
    }
    if (soft.role !== 'leader') {
      clock.follow();
      commands.dropForwarded();
    }
    leadership.roleChanged(soft);
    drain.roleChanged();
    membership.refresh();
    if (soft.leader !== before.leader || soft.term !== before.term) {
      this.#options.logger.info(
        { role: soft.role, term: soft.term, leader: soft.leader ?? null },
        'leadership changed',
      );
      if (soft.leader !== undefined) {
        this.#options.metrics.leaderChanged();
        commands.sendAgain();
        reads.unpause();
        this.#wakeAndScheduleIteration();
      }
    }
  }

  #compact(): void {
    const cutPoint = this.#parts.compaction.takeCutPoint();
    if (cutPoint === undefined) return;
    const point = { ...cutPoint, configuration: this.#raft.configurationAt(cutPoint.index) };
    this.#parts.writer.addCompaction(point, this.#parts.state.store.usage.sizeBytes);
  }

  // ---- failures ----

  /** Runs `work`, and stops the server if it throws. */
  #guard(work: () => void): void {
    try {
      work();
    } catch (error) {
      this.#fatal(error);
    }
  }

  #fatal(error: unknown): void {
    if (this.#lifecycle === 'stopped') return;
    this.#halt();
    this.#options.onFatal(error);
  }

  #halt(): void {
    this.#lifecycle = 'stopped';
    this.#ticks.stop();
    this.#parts.gateways.stop();
  }
}
