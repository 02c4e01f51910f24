/**
 * The leader's periodic tasks: it proposes expiries, reports lost servers so that their agents' sessions end, and rotates the keys for
 * TLS session tickets.
 */
import { Deadlines } from '../../../lib/collections/index.ts';
import { ticketKeyBytes } from '../../state/index.ts';
import type { DueSession, Store, TicketKeys } from '../../state/index.ts';
import type { GraceClock } from '../agents/grace-clock.ts';
import type { Commands } from '../requests/commands.ts';

/**
 * How many keys and sessions one expiry has. Other writes wait while it is applied, for up to 38 ms on a busy machine.
 * With 500 it would be up to 45 ms, but all expiries together would take a quarter less time.
 */
const itemsPerExpiryMax = 250;
/** The most expiries that are proposed and not applied yet. */
const expiriesUnderWayMax = 2;

/**
 * How long the keys for TLS session tickets are used. After a change, each agent that reconnects needs one full handshake,
 * which takes 1.3 ms more of the server's time. The interval limits the harm of a key that has leaked.
 */
const ticketKeysMs = 12 * 3600 * 1000;

export interface HousekeepingOptions {
  /** Proposes commands for the log. Each gets a number, which is later passed to `applied`. */
  readonly commands: Commands;
  readonly graceClock: GraceClock;
  /** The members with which this server does not exchange messages in both directions. */
  readonly unreached: () => readonly number[];
  /** A member that is unreached for this long counts as lost. */
  readonly lostAfterMs: number;
  /** Random bytes that are good enough for secrets. */
  readonly randomBytes: (count: number) => Uint8Array;
}

export class Housekeeping {
  readonly #options: HousekeepingOptions;
  /** The numbers of the `expire` commands that are not applied yet. */
  readonly #expiriesUnderWay = new Set<number>();
  /** The number of the command that replaces the ticket keys, until it is applied. */
  #ticketKeysUnderWay: number | undefined;
  /** The sessions that `store.due` has returned, by the earliest time at which their grace periods can end. */
  #endingSessions = new Deadlines<DueSession>(() => true);
  /** For each unreached member: since when it is, or when it was last reported as lost. */
  #unreachedSinceMs = new Map<number, number>();

  constructor(options: HousekeepingOptions) {
    this.#options = options;
  }

  /** This server leads from now on. Everything that is due is proposed again, and no server counts as lost yet. */
  lead(store: Store): void {
    store.resetDue();
    this.#endingSessions = new Deadlines(() => true);
    this.#expiriesUnderWay.clear();
    this.#ticketKeysUnderWay = undefined;
    this.#unreachedSinceMs.clear();
  }

  /** A command of this server was applied. */
  applied(number: number): void {
    this.#expiriesUnderWay.delete(number);
    if (number === this.#ticketKeysUnderWay) this.#ticketKeysUnderWay = undefined;
  }

  renewTicketKeys(present: TicketKeys | undefined, clusterMs: number): void {
    const { commands, randomBytes } = this.#options;
    if (this.#ticketKeysUnderWay !== undefined) return;
    const areKeysFresh = present !== undefined && clusterMs - present.madeAtMs < ticketKeysMs;
    if (areKeysFresh) return;
    const nextRotation = (present?.number ?? 0) + 1;
    const body = { kind: 'ticket_keys', number: nextRotation, keys: randomBytes(ticketKeyBytes) } as const;
    this.#ticketKeysUnderWay = commands.submit(body).number;
  }

  expire(store: Store, clusterMs: number): void {
    while (this.#expiriesUnderWay.size < expiriesUnderWayMax) {
      const sessions = this.#takeEndedSessions(store, clusterMs);
      // `store.due` returns each item only once, until `resetDue`.
      const { futures, sessions: ending } = store.due(clusterMs, itemsPerExpiryMax - sessions.length);
      for (const session of ending) this.#endingSessions.add(session, session.atMs);
      if (futures.length + sessions.length > 0)
        this.#expiriesUnderWay.add(
          this.#options.commands.submit({ kind: 'expire', futures, sessions }).number,
        );
      else if (ending.length === 0) return;
    }
  }

  #takeEndedSessions(store: Store, clusterMs: number): DueSession[] {
    const ended: DueSession[] = [];
    while (ended.length < itemsPerExpiryMax) {
      const due = this.#endingSessions.takePassed(clusterMs);
      if (due === undefined) break;
      const detachedAtMs = store.detachedAtMs(due);
      if (detachedAtMs === undefined) continue;
      const endMs = this.#options.graceClock.endOf(detachedAtMs, due.atMs, clusterMs);
      if (endMs <= clusterMs) ended.push(due);
      else this.#endingSessions.add(due, endMs);
    }
    return ended;
  }

  /** A server that only sends is lost too, because it cannot report that its agents have left. It may still attach sessions, so this repeats. */
  reportLostServers(store: Store, nowMs: number): void {
    const { unreached, lostAfterMs, commands } = this.#options;
    const before = this.#unreachedSinceMs;
    this.#unreachedSinceMs = new Map(unreached().map((member) => [member, before.get(member) ?? nowMs]));
    for (const [member, sinceMs] of this.#unreachedSinceMs) {
      if (nowMs - sinceMs < lostAfterMs) continue;
      this.#unreachedSinceMs.set(member, nowMs);
      // Undefined if the log has no start of this member, so that there is no process (incarnation) to report as lost.
      const server = store.announcedIncarnationOf(member);
      if (server !== undefined && store.hasSessionsAt(member))
        commands.submit({ kind: 'server_lost', member, incarnation: server.incarnation });
    }
  }
}
