/**
 * Follows the sessions in the log. The writes of a session must take effect in the order in which they were sent. Only one that was cancelled
 * may come late, through a server that the agent has left. When a session's connection ends, the session must be detached. A session whose fate
 * is uncertain is no longer checked. The history checker judges when sessions end.
 */
import type { Command, CommandResult } from '../../../src/store/state/index.ts';
import { violated } from './violation.ts';

type Write = Extract<Command, { readonly kind: 'write' }>;

interface Attached {
  readonly member: number;
  readonly connection: number;
}

const serverOf = ({ member, incarnation }: Write['origin']): string => `${member} ${incarnation}`;

const outOfOrder = (session: string, sequence: number, last: number): never =>
  violated('order of writes', `write ${sequence} of session ${session} took effect after write ${last}`);

export class SessionChecks {
  readonly #attached = new Map<string, Attached>();
  /** Sessions whose connection has ended, but that are not detached in the log yet. */
  readonly #left = new Set<string>();
  /** The highest sequence number that was executed in each session, and the server through which it came. */
  readonly #lastWrites = new Map<string, { readonly sequence: number; readonly server: string }>();
  /** The highest one by session and server. */
  readonly #lastOfServers = new Map<string, number>();
  /** Writes that came after later ones, which had come through another server: that server. Only a cancelled write may do that. */
  readonly #overtaken = new Map<string, string>();
  /** Writes that were refused for the time being. They may be repeated after later ones. */
  readonly #putOff = new Set<string>();
  /** Members whose removal was requested. They no longer propose anything. */
  readonly #leaving = new Set<number>();

  applied(command: Command, result: CommandResult | undefined): void {
    switch (command.kind) {
      case 'session_open': {
        if (result?.kind !== 'done') return;
        const { session, connection, origin } = command;
        this.#forget(session);
        this.#attached.set(session, { member: origin.member, connection });
        return;
      }
      case 'session_close':
        return this.#forget(command.session);
      case 'session_detach': {
        const { session, connection, origin } = command;
        this.#left.delete(session);
        const attached = this.#attached.get(session);
        if (attached?.connection !== connection || attached.member !== origin.member) return;
        this.#attached.delete(session);
        return;
      }
      case 'server_started':
      case 'server_lost':
        return this.#forgetAllOf(command.member);
      case 'member_remove':
        return this.#leaves(command.member);
      case 'member_add':
        return this.#leaves(command.replaces);
      default:
    }
  }

  /** A write was executed for the first time. */
  executed({ session, sequence, origin }: Write): void {
    const { sequence: last, server } = this.#lastWrites.get(session) ?? { sequence: 0, server: '' };
    const ownServer = serverOf(origin);
    const own = `${session} ${ownServer}`;
    const lastOwn = this.#lastOfServers.get(own) ?? 0;
    this.#lastOfServers.set(own, Math.max(lastOwn, sequence));
    if (sequence >= last) this.#lastWrites.set(session, { sequence, server: ownServer });
    const id = `${session}/${sequence}`;
    if (sequence >= last || this.#putOff.has(id)) return;
    if (sequence < lastOwn) outOfOrder(session, sequence, lastOwn);
    this.#overtaken.set(id, server);
  }

  /** A write came again, and got its first answer. */
  repeated({ session, sequence, origin }: Write): void {
    // Its client has not cancelled it, so it should have sent it before the later ones.
    if (this.#overtaken.get(`${session}/${sequence}`) === serverOf(origin))
      outOfOrder(session, sequence, this.#lastWrites.get(session)?.sequence ?? 0);
  }

  /** A write was refused, and the client may send it again. */
  putOff({ session, sequence }: Write): void {
    this.#putOff.add(`${session}/${sequence}`);
  }

  /** A gateway of this member has notified its server that the connection of a session has ended. */
  left(member: number, session: string): void {
    if (this.#attached.get(session)?.member === member && !this.#leaving.has(member)) this.#left.add(session);
  }

  /** The member runs, and everything that it has proposed is applied. */
  idle(member: number): void {
    for (const session of this.#left) {
      if (this.#attached.get(session)?.member !== member) continue;
      violated(
        'sessions end',
        `session ${session} is still attached to member ${member}, where its connection has ended`,
      );
    }
  }

  #leaves(member: number): void {
    this.#leaving.add(member);
    this.#forgetAllOf(member);
  }

  #forgetAllOf(member: number): void {
    for (const [session, attached] of this.#attached) if (attached.member === member) this.#forget(session);
  }

  #forget(session: string): void {
    this.#attached.delete(session);
    this.#left.delete(session);
  }
}
