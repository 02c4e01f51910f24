/**
 * Brings this server's commands into the log. If the server leads, it proposes them to raft; otherwise it sends them to the
 * leader.
 *
 * A command stays in a table until its result has been applied here. If it may have been lost, it is sent again in the old
 * order: after a change of leader, after a broken link, or when a snapshot has skipped it. So a command may be in the log
 * twice. The second one has no effect: a write is recognised by its session's sequence number, and all other commands
 * are idempotent.
 *
 * Own commands come from this server. Forwarded commands were sent to it by followers, while it leads. Both wait in a fair queue
 * until the window has room for them.
 */
import assert from 'node:assert/strict';
import { TransientMap } from '../../../lib/collections/index.ts';
import { errorMessage } from '../../../lib/values/index.ts';
import { FuturestoreError } from '../../../protocol/index.ts';
import type { Dropped, Proposal, Raft, Token } from '../../raft/index.ts';
import {
  decodeCommand,
  decodeLogEntry,
  encodeCommand,
  encodeLogEntryFromCommands,
  growthBytesMaxOf,
  type Command,
  type CommandBody,
  type LogEntry,
} from '../../state/index.ts';
import type { Logger } from '../environment.ts';
import { FairQueue, type EncodedCommand } from './fair-queue.ts';
import type { InFlight } from './in-flight.ts';
import { LogWindow, type LogWindowOptions } from './log-window.ts';

export interface PendingCommand extends EncodedCommand {
  readonly number: number;
  /** The request that waits for the result. undefined if the server made the command by itself, such as an expiry. */
  readonly waiter: InFlight | undefined;
  /** The most that the command can add to the store's size. */
  readonly growthBytesMax: number;
}

/** Limits of one log entry, so that applying it never blocks the loop for long. */
const entryBytesMax = 512 * 1024;
const entryCommandsMax = 1000;
/** Abandoned commands are removed from the queue when they may take up this much. Until then they are only skipped. */
const abandonedBytesMax = 1024 * 1024;

type Queued = PendingCommand | EncodedCommand;

const isOwn = (queued: Queued): queued is PendingCommand => 'number' in queued;

/** The content of one log entry, or of one batch for the leader, and the room that it takes in the window. */
interface Draft {
  readonly items: Queued[];
  bytes: number;
  smallBytes: number;
  backlogBytes: number;
}

const hasRoomFor = (draft: Draft, bytes: number): boolean =>
  draft.items.length < entryCommandsMax && draft.bytes + bytes <= entryBytesMax;

/** Adds the command to the last draft, or to a new one if it does not fit. Returns the draft that has the command. */
const addToDrafts = (drafts: Draft[], item: Queued): Draft => {
  let draft = drafts.at(-1);
  if (draft === undefined || !hasRoomFor(draft, item.encoded.length)) {
    draft = { items: [], bytes: 0, smallBytes: 0, backlogBytes: 0 };
    drafts.push(draft);
  }
  draft.items.push(item);
  draft.bytes += item.encoded.length;
  return draft;
};

/** The number of the command that stands for a forwarded batch in the window. The leader may let the smaller ones go first. */
const largestOf = ({ items }: Draft): number =>
  items.reduce((largest, item) => (item.encoded.length >= largest.encoded.length ? item : largest)).command
    .origin.request;

export interface CommandsOptions extends LogWindowOptions {
  readonly member: number;
  readonly incarnation: number;
  readonly entryTimeMs: () => number;
  /** Whether the applied state is restored, and still waits for its first entry. */
  readonly isRenumberingDue: () => boolean;
  readonly logger: Logger;
  /** Sends commands to the leader. Returns false if that was not possible. */
  readonly forward: (commands: readonly Uint8Array[]) => boolean;
}

/** Decodes a command that a peer has forwarded. Returns the problem as a string if it is not valid. */
const decodeForwarded = (from: number, encoded: Uint8Array): EncodedCommand | string => {
  try {
    const command = decodeCommand(encoded);
    const { member } = command.origin;
    return member === from ? { command, encoded } : `a command on behalf of member ${member}`;
  } catch (error) {
    return errorMessage(error);
  }
};

/**
 * The rare kinds of commands. Each of them is decoded again before it is sent, because a command that no server can decode
 * must never get into the log. Writes are too frequent for this check, and their content has already passed the gateway's decoder.
 */
const kindsDecodedBeforeSending: ReadonlySet<CommandBody['kind']> = new Set<CommandBody['kind']>([
  'session_open',
  'server_started',
  'member_add',
  'member_promote',
  'member_remove',
  'acl_apply',
  'acl_revoke',
  'acl_restore',
  'ticket_keys',
]);

export class Commands {
  readonly #options: CommandsOptions;
  /** The own commands that have no result yet, by number. */
  readonly #pending = new TransientMap<number, PendingCommand>();
  #lastNumber = 0;
  #growthBytesMax = 0;
  /** The commands to propose or forward. Own ones that have left `#pending` meanwhile are skipped. */
  readonly #queue = new FairQueue<Queued>();
  /** It knows an entry by its payload, and a forwarded batch by a command's number. */
  readonly #window: LogWindow<Uint8Array | number>;
  #isForwarding = false;
  #abandonedBytes = 0;
  /** The proposals of this iteration, until raft has accepted or dropped them. */
  readonly #openProposals = new TransientMap<Token, { readonly payload: Uint8Array; items: Queued[] }>();
  /** The commands of the proposals that raft has dropped in this iteration, until `requeueDropped`. */
  #droppedByRaft: Queued[] = [];
  #droppedCount = 0;
  /**
   * The content of this leader's own entries, so that they need not be decoded when they are applied. Only entries with
   * nothing but writes are kept here, because other commands may differ after a round trip through the codec.
   */
  readonly #decodedEntries = new WeakMap<Uint8Array, LogEntry>();
  #lastToken = 0;
  /** Raft or the link did not accept the last commands: nothing is sent until the next tick. */
  #isPaused = false;

  constructor(options: CommandsOptions) {
    this.#options = options;
    this.#window = new LogWindow(options);
  }

  /** Throws INTERNAL, and sends nothing, if no server could decode the command. */
  submit(body: CommandBody, waiter?: InFlight): PendingCommand {
    const number = this.#lastNumber + 1;
    const { member, incarnation } = this.#options;
    const command: Command = { origin: { member, incarnation, request: number }, ...body };
    const growthBytesMax = body.kind === 'write' ? growthBytesMaxOf(body.operations) : 0;
    const pending = { number, command, encoded: this.#encode(command), waiter, growthBytesMax };
    this.#growthBytesMax += growthBytesMax;
    this.#lastNumber = number;
    this.#pending.set(number, pending);
    this.#queue.push(pending);
    if (waiter) waiter.commandNumber = number;
    return pending;
  }

  /** The sessions of the own writes that have no result yet. */
  writingSessions(): ReadonlySet<string> {
    const sessions = new Set<string>();
    for (const { command } of this.#pending.values())
      if (command.kind === 'write') sessions.add(command.session);
    return sessions;
  }

  /** The most that the own commands without a result can add to the store's size. */
  get growthBytesMax(): number {
    return this.#growthBytesMax;
  }

  #encode(command: Command): Uint8Array {
    try {
      const encoded = encodeCommand(command);
      if (kindsDecodedBeforeSending.has(command.kind)) decodeCommand(encoded);
      return encoded;
    } catch (cause) {
      const reason = errorMessage(cause);
      this.#options.logger.error(
        { kind: command.kind, problem: reason },
        'internal error: a command cannot be sent',
      );
      throw new FuturestoreError(
        'INTERNAL',
        `internal error: the ${command.kind} command could not be decoded (${reason})`,
        {
          cause,
        },
      );
    }
  }

  /**
   * Takes commands that a peer has forwarded. One that cannot be decoded is dropped: in the log it would make every server
   * fail, again after each start.
   */
  addForwarded(from: number, commands: readonly Uint8Array[]): void {
    for (const encoded of commands) {
      const command = decodeForwarded(from, encoded);
      if (typeof command !== 'string') this.#queue.push(command);
      else
        this.#options.logger.error({ peer: from, problem: command }, 'dropped a command forwarded by a peer');
    }
  }

  /** An own command has been applied. Returns it, unless it was abandoned or has been applied before. */
  applied(number: number): PendingCommand | undefined {
    // Only now does an abandoned command leave the window. A client could otherwise bypass that by cancelling its writes.
    if (this.#isForwarding) this.#window.applied(number);
    return this.#take(number);
  }

  /** See `LogWindow.linkBusy`. */
  linkBusy(): void {
    this.#window.linkBusy();
  }

  /** The command's result is no longer wanted, so it is not sent again. */
  abandon(number: number): void {
    this.#abandonedBytes += this.#take(number)?.encoded.length ?? 0;
  }

  #take(number: number): PendingCommand | undefined {
    const pending = this.#pending.get(number);
    if (pending === undefined) return undefined;
    this.#pending.delete(number);
    this.#growthBytesMax -= pending.growthBytesMax;
    assert(this.#pending.size > 0 || this.#growthBytesMax === 0, 'room is counted for no command');
    return pending;
  }

  /** Sends every command again that has no result yet, because it may have been lost. */
  sendAgain(): void {
    this.#discard(isOwn);
    for (const command of this.#pending.values()) this.#queue.push(command);
    this.#window.reset();
    this.#isPaused = false;
  }

  /** This server has stopped leading. The other servers send their commands to the next leader. */
  dropForwarded(): void {
    this.#discard((item) => !isOwn(item));
  }

  /** Removes commands from the queue, and keeps `requeueDropped` from putting them back. */
  #discard(matches: (item: Queued) => boolean): void {
    const isKept = (item: Queued): boolean => !matches(item);
    this.#queue.remove(matches);
    this.#droppedByRaft = this.#droppedByRaft.filter(isKept);
    for (const proposal of this.#openProposals.values()) proposal.items = proposal.items.filter(isKept);
  }

  /** Called at each tick: commands that raft or the link did not accept may be sent again. */
  unpause(): void {
    this.#isPaused = false;
    // Without a leader, clients give up and ask again, so the queue would keep growing.
    if (this.#abandonedBytes <= (this.#pending.size === 0 ? 0 : abandonedBytesMax)) return;
    this.#abandonedBytes = 0;
    this.#queue.remove((item) => isOwn(item) && !this.#pending.has(item.number));
  }

  /** Proposes the commands that fit the window, as entries of bounded size. Call `requeueDropped` after raft's output has been processed. */
  propose(raft: Raft): void {
    this.#isForwarding = false;
    if (!this.hasUnsent) return;
    const timeMs = this.#options.entryTimeMs();
    const proposals = this.#takeDrafts().map((draft) => this.#registerProposal(draft, timeMs));
    if (proposals.length > 0) raft.step({ kind: 'propose', proposals });
  }

  #takeDrafts(): readonly Draft[] {
    const drafts: Draft[] = [];
    this.#queue.drain(this.#window.room(this.#isForwarding), (item, from) => {
      if (isOwn(item) && !this.#pending.has(item.number)) return false;
      const draft = addToDrafts(drafts, item);
      if (from === 'smallBytes') draft.smallBytes += item.encoded.length;
      else if (from === 'backlogBytes') draft.backlogBytes += item.encoded.length;
      return true;
    });
    return drafts;
  }

  /** Encodes the entry, and remembers it under a new token, by which raft reports a dropped proposal. */
  #registerProposal(draft: Draft, timeMs: number): Proposal {
    const { items } = draft;
    const content = this.#options.isRenumberingDue() ? [this.#renumberCommand(), ...items] : items;
    const commands = content.map(({ command }) => command);
    const encoded = content.map((item) => item.encoded);
    this.#lastToken += 1;
    const payload = encodeLogEntryFromCommands(timeMs, encoded);
    if (commands.every(({ kind }) => kind === 'write'))
      this.#decodedEntries.set(payload, { timeMs, commands });
    this.#openProposals.set(this.#lastToken, { payload, items });
    this.#window.sent(payload, draft);
    return { token: this.#lastToken, payload };
  }

  /** It bypasses the queue, because it must precede all other commands. No request waits for it, so it has no number. */
  #renumberCommand(): EncodedCommand {
    const { member, incarnation } = this.#options;
    const command: Command = { origin: { member, incarnation, request: 0 }, kind: 'renumber' };
    return { command, encoded: encodeCommand(command) };
  }

  /** Raft has dropped a proposal of this iteration. */
  dropped(dropped: Dropped): void {
    const offered = this.#openProposals.get(dropped.token);
    if (offered === undefined)
      throw new Error(`raft dropped proposal ${dropped.token}, which this iteration did not offer`);
    this.#openProposals.delete(dropped.token);
    this.#window.forget(offered.payload);
    // Raft drops the entries of one iteration in their order, so appending keeps the order.
    this.#droppedByRaft.push(...offered.items);
    this.#droppedCount += offered.items.length;
  }

  /** Puts the commands that raft has dropped in this iteration back at the front of the queue, and returns how many it dropped. */
  requeueDropped(): number {
    this.#openProposals.clear();
    const count = this.#droppedCount;
    if (count === 0) return 0;
    this.#queue.putBack(this.#droppedByRaft);
    this.#droppedByRaft = [];
    this.#droppedCount = 0;
    this.#isPaused = true;
    return count;
  }

  /** Decodes an entry that is about to be applied. */
  decodeEntry(payload: Uint8Array): LogEntry {
    this.#window.applied(payload);
    const proposed = this.#decodedEntries.get(payload);
    if (proposed === undefined) return decodeLogEntry(payload);
    // Free the cached entry now. The WeakMap would hold it until the log is compacted.
    this.#decodedEntries.delete(payload);
    return proposed;
  }

  /** Sends the commands that fit the window to the leader. Call it only if this server does not lead. */
  forward(): void {
    this.#isForwarding = true;
    if (!this.hasUnsent) return;
    const drafts = this.#takeDrafts();
    for (const [index, draft] of drafts.entries()) {
      if (!this.#options.forward(draft.items.map(({ encoded }) => encoded))) {
        this.#queue.putBack(drafts.slice(index).flatMap(({ items }) => items));
        this.#isPaused = true;
        return;
      }
      this.#window.sent(largestOf(draft), draft);
    }
  }

  isPending(number: number): boolean {
    return this.#pending.has(number);
  }

  get pendingCount(): number {
    return this.#pending.size;
  }

  get isIdle(): boolean {
    return this.#pending.size === 0 && !this.#queue.hasArrivals && !this.#queue.hasBacklog;
  }

  /** Whether writes are waiting for room in the window. */
  get hasBacklog(): boolean {
    return this.#queue.hasBacklog;
  }

  /** Whether the next iteration would send any commands. */
  get hasUnsent(): boolean {
    if (this.#isPaused) return false;
    if (this.#queue.hasArrivals) return true;
    return this.#queue.hasBacklog && this.#window.room(this.#isForwarding).backlogBytes > 0;
  }
}
