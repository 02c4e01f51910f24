/**
 * The commands that wait for the log, shared fairly between principals.
 *
 * Most commands leave in the order of their arrival. A write that is large, or for which there is no room, enters its principal's backlog
 * instead. The backlogs take turns, with equal bytes for each (deficit round robin). So a flood delays only its own principal.
 *
 * The commands of a session never overtake each other.
 */
import assert from 'node:assert/strict';
import { Queue, TransientMap } from '../../../lib/collections/index.ts';
import type { Command } from '../../state/index.ts';

export interface EncodedCommand {
  readonly command: Command;
  readonly encoded: Uint8Array;
}

/** The bytes that may be sent: of small writes that pass the backlogs, and from the backlogs. */
export interface Room {
  readonly smallBytes: number;
  readonly backlogBytes: number;
}

/** Sends a command. Returns false if it was discarded instead, and so needs no room. */
type Send<Item> = (item: Item, from: keyof Room | undefined) => boolean;

/** The size up to which a write is small, and what a backlog may send in each round. */
const quantumBytes = 8 * 1024;

/**
 * A principal has a backlog for each server that it writes through. A follower's window is full of what it has forwarded, so behind
 * another server's whole flood, those commands would hold up all of that follower's agents.
 */
const ownerOf = ({ origin, principal }: Extract<Command, { kind: 'write' }>): string =>
  `${origin.member} ${principal}`;

interface Backlog<Item> {
  readonly owner: string;
  readonly items: Queue<Item>;
  /** Saved up over several rounds for a large write. */
  creditBytes: number;
}

export class FairQueue<Item extends EncodedCommand> {
  #arrivals: Item[] = [];
  readonly #backlogs = new TransientMap<string, Backlog<Item>>();
  /** The same backlogs, in the order of their turns. */
  readonly #turns = new Queue<Backlog<Item>>();
  /** The sessions that have commands in a backlog. */
  readonly #sessions = new TransientMap<string, { readonly backlog: Backlog<Item>; count: number }>();

  get hasArrivals(): boolean {
    return this.#arrivals.length > 0;
  }

  get hasBacklog(): boolean {
    return this.#turns.length > 0;
  }

  push(item: Item): void {
    this.#arrivals.push(item);
  }

  /** Returns commands that could not be sent to the front. */
  putBack(items: readonly Item[]): void {
    const waiting = this.remove(() => true);
    this.#arrivals = items.concat(waiting);
  }

  /** Removes and returns the matching commands, each session's in their order. */
  remove(matches: (item: Item) => boolean): Item[] {
    const removed = this.#removeFromBacklogs(matches);
    const arrivals = this.#arrivals;
    this.#arrivals = [];
    for (const item of arrivals) (matches(item) ? removed : this.#arrivals).push(item);
    return removed;
  }

  /** Sends what fits. The last command from a backlog may exceed the room: otherwise a large one could never be sent. */
  drain(room: Room, send: Send<Item>): void {
    this.#drainArrivals(room.smallBytes, send);
    this.#drainBacklogs(room.backlogBytes, send);
    assert(this.#turns.length === this.#backlogs.size, 'a backlog has no turn');
    assert(this.hasBacklog || this.#sessions.size === 0, 'a session waits in no backlog');
  }

  #drainArrivals(roomBytes: number, send: Send<Item>): void {
    const arrivals = this.#arrivals;
    this.#arrivals = [];
    let leftBytes = roomBytes;
    for (const item of arrivals) {
      const { command, encoded } = item;
      const backlog = this.hasBacklog ? this.#backlogAheadOf(command) : undefined;
      if (backlog !== undefined) {
        this.#append(backlog, item);
      } else if (command.kind !== 'write') {
        // These detach a server's sessions. One that was attached afterwards would stay with a dead process, and never expire.
        if (command.kind === 'server_lost' || command.kind === 'server_started')
          this.#sendAllOf(command.member, send);
        send(item, undefined);
      } else if (encoded.length > Math.min(quantumBytes, leftBytes)) {
        this.#append(this.#addBacklog(ownerOf(command)), item);
      } else if (send(item, 'smallBytes')) {
        leftBytes -= encoded.length;
      }
    }
  }

  #drainBacklogs(roomBytes: number, send: Send<Item>): void {
    let leftBytes = roomBytes;
    while (leftBytes > 0) {
      const backlog = this.#turns.shift();
      if (backlog === undefined) return;
      backlog.creditBytes += quantumBytes;
      for (let item = backlog.items.peek(); item !== undefined; item = backlog.items.peek()) {
        const bytes = item.encoded.length;
        if (bytes > backlog.creditBytes) break;
        this.#shift(backlog);
        backlog.creditBytes -= bytes;
        if (send(item, 'backlogBytes')) leftBytes -= bytes;
      }
      this.#endTurn(backlog);
    }
  }

  /** Only writes wait for their principal's other sessions, so a flood does not keep those from connecting. */
  #backlogAheadOf(command: Command): Backlog<Item> | undefined {
    const ofSession = 'session' in command ? this.#sessions.get(command.session)?.backlog : undefined;
    return ofSession ?? (command.kind === 'write' ? this.#backlogs.get(ownerOf(command)) : undefined);
  }

  #sendAllOf(member: number, send: Send<Item>): void {
    for (const item of this.#removeFromBacklogs(({ command }) => command.origin.member === member))
      send(item, 'backlogBytes');
  }

  #removeFromBacklogs(matches: (item: Item) => boolean): Item[] {
    const removed: Item[] = [];
    for (let turns = this.#turns.length; turns > 0; turns -= 1) {
      const backlog = this.#turns.shift();
      if (backlog === undefined) break;
      const kept: Item[] = [];
      for (let item = this.#shift(backlog); item !== undefined; item = this.#shift(backlog))
        (matches(item) ? removed : kept).push(item);
      for (const item of kept) this.#append(backlog, item);
      this.#endTurn(backlog);
    }
    return removed;
  }

  #addBacklog(owner: string): Backlog<Item> {
    const backlog = { owner, items: new Queue<Item>(), creditBytes: 0 };
    this.#backlogs.set(owner, backlog);
    this.#turns.push(backlog);
    return backlog;
  }

  #endTurn(backlog: Backlog<Item>): void {
    if (backlog.items.length > 0) this.#turns.push(backlog);
    else this.#backlogs.delete(backlog.owner);
  }

  #append(backlog: Backlog<Item>, item: Item): void {
    backlog.items.push(item);
    if (!('session' in item.command)) return;
    const known = this.#sessions.get(item.command.session);
    if (known === undefined) this.#sessions.set(item.command.session, { backlog, count: 1 });
    else known.count += 1;
  }

  #shift(backlog: Backlog<Item>): Item | undefined {
    const item = backlog.items.shift();
    if (item === undefined || !('session' in item.command)) return item;
    const known = this.#sessions.get(item.command.session);
    if (known !== undefined && known.count > 1) known.count -= 1;
    else this.#sessions.delete(item.command.session);
    return item;
  }
}
