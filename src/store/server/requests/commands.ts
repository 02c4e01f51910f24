/**
 * Brings this server's commands into the log. If the server leads, it proposes them to raft; otherwise it sends them to the
 * leader.
 *
 * A command stays in a table until its result has been applied here. If it may have been lost, it is sent again in the old
 * order: after a change of leader, after a broken link, or when a snapshot has skipped it. So a command may be in the log
 * twice. The second one has no effect: a write is recognised by its session's sequence number, and all other commands
 * are idempotent.
 *
 * Own commands come from this server. Forwarded commands were sent to it by followers, while it leads.
 */
import { TransientMap } from '../../../lib/collections/index.ts';
import { errorMessage } from '../../../lib/values/index.ts';
import { FuturestoreError } from '../../../protocol/index.ts';
import type { Operation } from '../../../protocol/index.ts';
import type { Dropped, Proposal, Raft, Token } from '../../raft/index.ts';
import {
  decodeCommand,
  decodeLogEntry,
  encodeCommand,
  encodeLogEntryFromCommands,
  type Command,
  type CommandBody,
  type LogEntry,
} from '../../state/index.ts';
import type { Logger } from '../environment.ts';
import type { InFlight } from './in-flight.ts';

interface EncodedCommand {
  readonly command: Command;
  readonly encoded: Uint8Array;
}

export interface PendingCommand extends EncodedCommand {
  readonly number: number;
  /** The request that waits for the result. undefined if the server made the command by itself, such as an expiry. */
  readonly waiter: InFlight | undefined;
}

/** Limits of one log entry, so that applying it never blocks the loop for long. */
const entryBytesMax = 512 * 1024;
const entryCommandsMax = 1000;
/** The most that is sent to the leader at once. */
const forwardBytesMax = 4 * 1024 * 1024;

interface CommandsByOrigin {
  own: PendingCommand[];
  forwarded: EncodedCommand[];
}

/** The content of one log entry. Its commands are also listed by origin, so that they can be queued again if raft drops the entry. */
interface EntryDraft extends CommandsByOrigin {
  readonly commands: Command[];
  readonly encoded: Uint8Array[];
  bytes: number;
}

const hasRoomFor = (draft: EntryDraft, bytes: number): boolean =>
  draft.commands.length < entryCommandsMax && draft.bytes + bytes <= entryBytesMax;

/** Adds the command to the last draft, or to a new one if it does not fit. Returns the draft that has the command. */
const addToDrafts = (drafts: EntryDraft[], { command, encoded }: EncodedCommand): EntryDraft => {
  let draft = drafts.at(-1);
  if (draft === undefined || !hasRoomFor(draft, encoded.length)) {
    draft = { own: [], forwarded: [], commands: [], encoded: [], bytes: 0 };
    drafts.push(draft);
  }
  draft.commands.push(command);
  draft.encoded.push(encoded);
  draft.bytes += encoded.length;
  return draft;
};

export interface CommandsOptions {
  readonly member: number;
  readonly incarnation: number;
  readonly entryTimeMs: () => number;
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
  /** Own commands to propose or forward, in order. Those that have left `#pending` meanwhile are skipped. */
  #unsent: PendingCommand[] = [];
  /** Commands of other servers, which this leader proposes. Their servers send them again if it stops leading. */
  #forwarded: EncodedCommand[] = [];
  /** The commands in the proposals of this iteration, until raft has accepted or dropped them. */
  readonly #openProposals = new TransientMap<Token, CommandsByOrigin>();
  /** The commands of the proposals that raft has dropped in this iteration, until `requeueDropped`. */
  #droppedByRaft: CommandsByOrigin = { own: [], forwarded: [] };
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
  }

  /** Throws INTERNAL, and sends nothing, if no server could decode the command. */
  submit(body: CommandBody, waiter?: InFlight): PendingCommand {
    const number = this.#lastNumber + 1;
    const { member, incarnation } = this.#options;
    const command: Command = { origin: { member, incarnation, request: number }, ...body };
    const pending = { number, command, encoded: this.#encode(command), waiter };
    this.#lastNumber = number;
    this.#pending.set(number, pending);
    this.#unsent.push(pending);
    if (waiter) waiter.commandNumber = number;
    return pending;
  }

  /** The operations of a session's writes that have not been applied yet. */
  pendingOperations(session: string): readonly Operation[] {
    return [...this.#pending.values()].flatMap(({ command }) =>
      command.kind === 'write' && command.session === session ? command.operations : [],
    );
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
      if (typeof command !== 'string') this.#forwarded.push(command);
      else
        this.#options.logger.error({ peer: from, problem: command }, 'dropped a command forwarded by a peer');
    }
  }

  /** Removes a command whose result has been applied, or is no longer wanted. It is not sent again. */
  take(number: number): PendingCommand | undefined {
    const pending = this.#pending.get(number);
    if (pending) this.#pending.delete(number);
    return pending;
  }

  /** Sends every command again that has no result yet, because it may have been lost. */
  sendAgain(): void {
    this.#unsent = [...this.#pending.values()];
    this.#isPaused = false;
  }

  dropForwarded(): void {
    this.#forwarded = [];
    this.#droppedByRaft.forwarded = [];
  }

  /** Called at each tick: commands that raft or the link did not accept may be sent again. */
  unpause(): void {
    this.#isPaused = false;
    // Prune abandoned commands. Without a leader, clients give up and ask again, so the list would keep growing.
    if (this.#unsent.length > 2 * this.#pending.size) {
      this.#unsent = this.#unsent.filter(({ number }) => this.#pending.has(number));
    }
  }

  /** Proposes all waiting commands, as entries of bounded size. Call `requeueDropped` after raft's output has been processed. */
  propose(raft: Raft): void {
    if (!this.hasUnsent) return;
    const timeMs = this.#options.entryTimeMs();
    const proposals = this.#draftEntries().map((draft) => this.#registerProposal(draft, timeMs));
    this.#unsent = [];
    this.#forwarded = [];
    if (proposals.length > 0) raft.step({ kind: 'propose', proposals });
  }

  #draftEntries(): readonly EntryDraft[] {
    const drafts: EntryDraft[] = [];
    for (const pending of this.#unsent) {
      if (!this.#pending.has(pending.number)) continue;
      const draft = addToDrafts(drafts, pending);
      draft.own.push(pending);
    }
    for (const command of this.#forwarded) {
      const draft = addToDrafts(drafts, command);
      draft.forwarded.push(command);
    }
    return drafts;
  }

  /** Encodes the entry, and remembers it under a new token, by which raft reports a dropped proposal. */
  #registerProposal(draft: EntryDraft, timeMs: number): Proposal {
    const { commands, encoded } = draft;
    this.#lastToken += 1;
    const payload = encodeLogEntryFromCommands(timeMs, encoded);
    if (commands.every(({ kind }) => kind === 'write'))
      this.#decodedEntries.set(payload, { timeMs, commands });
    this.#openProposals.set(this.#lastToken, draft);
    return { token: this.#lastToken, payload };
  }

  /** Raft has dropped a proposal of this iteration. */
  dropped(dropped: Dropped): void {
    const offered = this.#openProposals.get(dropped.token);
    if (offered === undefined)
      throw new Error(`raft dropped proposal ${dropped.token}, which this iteration did not offer`);
    this.#openProposals.delete(dropped.token);
    // Raft drops the entries of one iteration in their order, so appending keeps the order.
    this.#droppedByRaft.own.push(...offered.own);
    this.#droppedByRaft.forwarded.push(...offered.forwarded);
  }

  /** Puts the commands that raft has dropped in this iteration back at the front of their queues, and returns how many it dropped. */
  requeueDropped(): number {
    this.#openProposals.clear();
    const { own, forwarded } = this.#droppedByRaft;
    if (own.length === 0 && forwarded.length === 0) return 0;
    this.#droppedByRaft = { own: [], forwarded: [] };
    // `#unsent` is sorted by number. A dropped command numbered `next` or higher has already been put back by `sendAgain`.
    const next = this.#unsent[0]?.number ?? Infinity;
    this.#unsent = own.filter(({ number }) => number < next).concat(this.#unsent);
    this.#forwarded = forwarded.concat(this.#forwarded);
    this.#isPaused = true;
    return own.length + forwarded.length;
  }

  /** Decodes an entry that is about to be applied. */
  decodeEntry(payload: Uint8Array): LogEntry {
    const proposed = this.#decodedEntries.get(payload);
    if (proposed === undefined) return decodeLogEntry(payload);
    // Free the cached entry now. The WeakMap would hold it until the log is compacted.
    this.#decodedEntries.delete(payload);
    return proposed;
  }

  /** Sends all waiting commands to the leader. Call it only if this server does not lead. */
  forward(): void {
    if (this.#isPaused) return;
    while (this.#unsent.length > 0) {
      let bytes = 0;
      // How much of `#unsent` this batch covers, including the commands that it skips.
      let coveredCount = 0;
      const commands: Uint8Array[] = [];
      for (const pending of this.#unsent) {
        if (bytes > 0 && bytes + pending.encoded.length > forwardBytesMax) break;
        coveredCount += 1;
        if (!this.#pending.has(pending.number)) continue;
        commands.push(pending.encoded);
        bytes += pending.encoded.length;
      }
      if (commands.length > 0 && !this.#options.forward(commands)) {
        this.#isPaused = true;
        return;
      }
      this.#unsent = this.#unsent.slice(coveredCount);
    }
  }

  isPending(number: number): boolean {
    return this.#pending.has(number);
  }

  get pendingCount(): number {
    return this.#pending.size;
  }

  get isIdle(): boolean {
    return this.#pending.size + this.#unsent.length + this.#forwarded.length === 0;
  }

  /** Whether the next iteration would send any commands. */
  get hasUnsent(): boolean {
    return !this.#isPaused && (this.#unsent.length > 0 || this.#forwarded.length > 0);
  }
}
