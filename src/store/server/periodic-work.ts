/** What a server does on a tick, apart from driving Raft: each component's periodic work, in a fixed order. */
import type { Raft, SoftState } from '../raft/index.ts';
import type { Components } from './components.ts';
import { statusIntervalMs } from './health/limits.ts';
import type { ServerOptions } from './options.ts';
import { CatchUpLog } from './progress-log.ts';

export class PeriodicWork {
  readonly #options: ServerOptions;
  readonly #raft: Raft;
  readonly #parts: Components;
  readonly #catchUpLog: CatchUpLog;
  #statusSentMs = -Infinity;
  /** `onData` has been called, which reports once that the store is no longer empty. */
  #hasReportedData = false;

  constructor(options: ServerOptions, raft: Raft, parts: Components) {
    this.#options = options;
    this.#raft = raft;
    this.#parts = parts;
    this.#catchUpLog = new CatchUpLog(options);
  }

  /** `lateMs`: how much later than planned the timer has fired. */
  run(nowMs: number, lateMs: number, { role, leader }: SoftState): void {
    const parts = this.#parts;
    this.#queuePeriodicWrites();
    this.#reportFirstData();
    parts.writer.tick();
    parts.diskWatch.tick(nowMs);
    // Retry the reads and commands that Raft or a link did not accept.
    parts.reads.unpause();
    parts.commands.unpause();
    const timing = { lateMs, diskBusyMs: parts.writer.busyMs(nowMs), lastSyncMs: parts.writer.lastSyncMs };
    const hasHealthChanged = parts.health.tick(nowMs, timing);
    parts.leadership.tick(nowMs, timing);
    // A peer may be silent for seconds while it installs a snapshot, so only a closed link ends the wait for it.
    parts.compaction.tick(this.#raft, (peer) => parts.membership.versionOf(peer) !== undefined);
    parts.drain.tick(nowMs);
    parts.agentsRequests.tick(nowMs);
    parts.waitsRequests.tick(nowMs);
    parts.policyChecks.tick();
    const hasLeader = leader !== undefined;
    parts.snapshotViews.tick(nowMs, hasLeader);
    parts.membership.tick(nowMs);
    parts.founding.tick(nowMs);
    parts.clusterVersion.tick();
    if (role === 'leader') this.#tickAsLeader(nowMs);
    const areCommandsOverdue = parts.state.takeResendDue(nowMs);
    // A stalled server would not see the results either, and would fill the log with repetitions.
    if (areCommandsOverdue && parts.health.stall === undefined) parts.commands.sendAgain();
    parts.gateways.tick();
    parts.supersededConnections.tick(nowMs);
    if (hasHealthChanged || nowMs - this.#statusSentMs >= statusIntervalMs) this.#reportStatus(nowMs);
  }

  #queuePeriodicWrites(): void {
    const { writer, membership, state } = this.#parts;
    // Save what the peers have acknowledged, to detect one that returns with an older disk.
    writer.addPeerWrites(membership.takePeerWrites());
    // The records of expired futures are rewritten over several disk writes. These must continue even if no entries are applied.
    const appliedBytes = 0;
    if (state.store.hasDeferredWrites) writer.stateChanged(appliedBytes);
  }

  #reportFirstData(): void {
    if (this.#hasReportedData || this.#parts.state.store.revision === 0) return;
    this.#hasReportedData = true;
    this.#options.onData?.();
  }

  #tickAsLeader(nowMs: number): void {
    const { housekeeping, graceClock, state } = this.#parts;
    if (this.#parts.clock.isGuess) this.#correctClock(nowMs);
    if (this.#parts.canTakeAgentsBack()) graceClock.run(this.#parts.clusterMs());
    housekeeping.reportLostServers(state.store, nowMs);
    housekeeping.renewTicketKeys(state.store.ticketKeys, this.#parts.clusterMs());
    if (state.caughtUp) this.#parts.growth.tick();
  }

  /** After a restart of all servers, cluster time may be a guess from clocks that disagreed. Moves it forward if most clocks are ahead. */
  #correctClock(nowMs: number): void {
    const { clock, peerStatuses, membership, commands } = this.#parts;
    const memberCount = membership.otherMemberIds.length + 1;
    const byMs = Math.round(clock.correctGuess(peerStatuses.clocksAheadMs(nowMs), memberCount));
    if (byMs === 0) return;
    // Every log entry carries cluster time, so an empty expiry serves to replicate the correction.
    commands.submit({ kind: 'expire', futures: [], sessions: [] });
    this.#options.logger.warn(
      { byMs },
      'moving cluster time forward: a clock was wrong when the cluster started',
    );
  }

  #saveClockOffset(nowMs: number): void {
    const { clockOffset, peerStatuses, membership, writer } = this.#parts;
    const wallMs = this.#options.environment.wallMs();
    const wallClocksMs = [0, ...peerStatuses.clocksAheadMs(nowMs)].map((aheadMs) => wallMs + aheadMs);
    const memberCount = membership.otherMemberIds.length + 1;
    writer.addPeerWrites(clockOffset.measure(this.#parts.clusterMs(), wallClocksMs, memberCount));
  }

  /** Logs this server's progress if it is catching up, and sends its status to the peers. */
  #reportStatus(nowMs: number): void {
    const { peerStatuses, outgoing, membership, description } = this.#parts;
    const { commit, applied } = this.#raft.status();
    this.#statusSentMs = nowMs;
    this.#parts.sizeLimit.refresh();
    if (this.#parts.clock.isKnown) this.#saveClockOffset(nowMs);
    const entriesBehind = Math.max(peerStatuses.commitMax, commit) - applied;
    this.#catchUpLog.tick(entriesBehind);
    this.#parts.policyAgreement.logChange();
    this.#parts.founding.logUnreached();
    outgoing.sendStatus(membership.otherMemberIds, description.statusForPeers());
  }
}
