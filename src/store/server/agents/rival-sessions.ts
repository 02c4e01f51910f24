/**
 * Finds this server's client connections that have been superseded, and reports them to their gateways. The replicated state records which
 * connection each session is attached to. A connection is superseded in two cases:
 * - Its session was attached to another connection since, and then detached. This is reported at once.
 * - Its principal has a newer session at another server. If policies allow only one connection, the gateway closes the older one. This is
 *   reported after a delay, since the servers may still be deciding which connection stays.
 *
 * A gateway normally learns of a newer session from its log entry. That is not enough if the one-connection policy is applied later, or if
 * the session arrives in a snapshot. So this class scans all local sessions repeatedly, a few at each tick. One such scan is a round.
 */
import type { Store } from '../../state/index.ts';
import type { Gateways } from '../requests/gateways.ts';

export interface RivalSessionsOptions {
  /** This server's id, and the number of its current process. */
  readonly member: number;
  readonly incarnation: number;
  readonly store: () => Store;
  readonly gateways: () => Gateways;
}

/** Sessions that are checked at each tick. They take a third of a millisecond. */
const sessionsPerTick = 1000;

/** The least time between the beginnings of two rounds. */
const roundMs = 500;

/** A newer session is reported when it has lasted for `firstReportAfterMs`, and then again after each `reportAgainAfterMs`. */
const firstReportAfterMs = 2000;
const reportAgainAfterMs = 30_000;

/** A local session's principal has the session `newer` at another server. */
interface Conflict {
  readonly newer: string;
  readonly sinceMs: number;
  reportedAtMs: number | undefined;
}

type Sessions = ReturnType<Gateways['sessions']['all']>;
type LocalSession = Sessions extends Iterator<infer Value> ? Value : never;

const isReportDue = ({ sinceMs, reportedAtMs }: Conflict, nowMs: number): boolean => {
  if (nowMs - sinceMs < firstReportAfterMs) return false;
  return reportedAtMs === undefined || nowMs - reportedAtMs >= reportAgainAfterMs;
};

export class RivalSessions {
  readonly #options: RivalSessionsOptions;
  /** The rest of the present round. undefined between two rounds. */
  #uncheckedSessions: Sessions | undefined;
  #nextRoundMs = 0;
  /** The conflicts found in the previous round and in this one, by local session. */
  #previousConflicts = new Map<string, Conflict>();
  #currentConflicts = new Map<string, Conflict>();

  constructor(options: RivalSessionsOptions) {
    this.#options = options;
  }

  /** Reports everything again, because the policies have changed. */
  reportAllAgain(): void {
    for (const conflict of [...this.#previousConflicts.values(), ...this.#currentConflicts.values()])
      conflict.reportedAtMs = undefined;
  }

  tick(nowMs: number): void {
    if (this.#uncheckedSessions === undefined) {
      if (nowMs < this.#nextRoundMs) return;
      this.#uncheckedSessions = this.#options.gateways().sessions.all();
      this.#nextRoundMs = nowMs + roundMs;
    }
    const round = this.#uncheckedSessions;
    for (let left = sessionsPerTick; left > 0; left -= 1) {
      const next = round.next();
      if (next.done === true) {
        this.#uncheckedSessions = undefined;
        this.#previousConflicts = this.#currentConflicts;
        this.#currentConflicts = new Map();
        return;
      }
      this.#check(next.value, nowMs);
    }
  }

  #check({ gateway, session, principal, connection }: LocalSession, nowMs: number): void {
    const { member, incarnation, store, gateways } = this.#options;
    const attachment = { member, incarnation, connection };
    // If a client gives up on a connection and opens this one, the old connection's `session_open` can reach the log last. The session is
    // then detached when the old connection closes, and would expire while its client is connected here.
    if (store().isDetachedFromOther(session, attachment))
      return gateways().sessionDetached(gateway, connection, session);
    if (!store().isAttachedTo(session, attachment)) return;
    const newer = store().newerSessionElsewhere(session);
    if (newer === undefined) return;
    const conflict = this.#recordConflict(session, newer, nowMs);
    if (!isReportDue(conflict, nowMs)) return;
    conflict.reportedAtMs = nowMs;
    // The newer session's age is unknown, so `agoMs` is a placeholder: `newerThan` says which session it supersedes.
    gateways().sessionReplaced(gateway, { session: newer, principal, agoMs: 0, newerThan: session });
  }

  /** A conflict that the previous round also found keeps its times. */
  #recordConflict(session: string, newer: string, nowMs: number): Conflict {
    const previous = this.#previousConflicts.get(session);
    const conflict =
      previous?.newer === newer ? previous : { newer, sinceMs: nowMs, reportedAtMs: undefined };
    this.#currentConflicts.set(session, conflict);
    return conflict;
  }
}
