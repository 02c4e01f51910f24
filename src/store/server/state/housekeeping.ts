/**
 * The leader's periodic tasks: it proposes expiries, reports lost servers so that their agents' sessions end, and rotates the keys for
 * TLS session tickets.
 */
import { ticketKeyBytes } from '../../state/index.ts';
import type { Store, TicketKeys } from '../../state/index.ts';
import { sessionHoldMsMax } from '../agents/session-hold.ts';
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

/** A session that is overdue by more than this has waited for more than an election. */
const longOverdueMs = 5_000;

export interface HousekeepingOptions {
  /** Proposes commands for the log. Each gets a number, which is later passed to `applied`. */
  readonly commands: Commands;
  /** The present other members. */
  readonly others: () => readonly number[];
  /** Whether any server is too busy to take agents back. */
  readonly areSessionsHeld: () => boolean;
  /** See `SessionHold.outageEnded`. */
  readonly outageEnded: (graceMs: number) => void;
  /** After this much silence a server counts as lost. */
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
  readonly #lastHeardAtMs = new Map<number, number>();
  /** The servers that this leader has reported as lost, until they are heard again. */
  readonly #lost = new Set<number>();

  constructor(options: HousekeepingOptions) {
    this.#options = options;
  }

  heard(member: number, nowMs: number): void {
    this.#lastHeardAtMs.set(member, nowMs);
    this.#lost.delete(member);
  }

  /** This server leads from now on. Everything that is due is proposed again, and no server counts as lost yet. */
  lead(store: Store, nowMs: number, clusterMs: number): void {
    store.resetDue();
    const graceMs = store.longestGraceEndedBy(clusterMs - longOverdueMs);
    if (graceMs > 0) this.#options.outageEnded(graceMs);
    this.#expiriesUnderWay.clear();
    this.#ticketKeysUnderWay = undefined;
    this.#lost.clear();
    this.#lastHeardAtMs.clear();
    for (const member of this.#options.others()) this.#lastHeardAtMs.set(member, nowMs);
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
    const sessionDelayMs = this.#options.areSessionsHeld() ? sessionHoldMsMax : 0;
    while (this.#expiriesUnderWay.size < expiriesUnderWayMax) {
      // `store.due` returns each item only once, until `resetDue`.
      const due = store.due(clusterMs, itemsPerExpiryMax, sessionDelayMs);
      if (due.futures.length === 0 && due.sessions.length === 0) return;
      const { number } = this.#options.commands.submit({ kind: 'expire', ...due });
      this.#expiriesUnderWay.add(number);
    }
  }

  reportLostServers(store: Store, nowMs: number): void {
    for (const member of this.#options.others()) {
      if (this.#lost.has(member)) continue;
      // A new member's silence is measured from now.
      const heardMs = this.#lastHeardAtMs.get(member) ?? nowMs;
      this.#lastHeardAtMs.set(member, heardMs);
      if (nowMs - heardMs < this.#options.lostAfterMs) continue;
      const server = store.announcedIncarnationOf(member);
      // The log has no start of this member, so there is no process (incarnation) to report as lost.
      if (server === undefined) continue;
      this.#lost.add(member);
      this.#options.commands.submit({ kind: 'server_lost', member, incarnation: server.incarnation });
    }
  }
}
