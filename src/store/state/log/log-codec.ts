/**
 * Encodes and decodes log entries and their commands. Decoded values share no memory with the input. `receivedNumber` and
 * `numberToSend` check that a number is a safe integer.
 *
 * A command is translated to and from the generated messages of log.proto, where a server's incarnation (one life of its process) is
 * called `run`. Nearly all commands are plain writes, which take the fast path in write-codec.ts instead.
 */
import { noBytes } from '../../../lib/values/index.ts';
import {
  encodeLongLived,
  encodeWith,
  FuturestoreError,
  receivedNumber,
  messages,
  numberToSend,
  partsWithoutBound,
  StrictReader,
  type PlainWriter,
} from '../../../protocol/index.ts';
import {
  accessCommandFromMessage,
  accessCommandToMessage,
  subjectFromMessage,
  subjectToMessage,
} from './access-codec.ts';
import { isGiven, unreachable } from '../assert.ts';
import { asBuffer, sessionFromBytes, sessionToBytes } from '../bytes.ts';
import type { AskedBy, Command, CommandBody, DueFuture, DueSession, LogEntry } from '../types.ts';
import {
  encodePlainWrite,
  isPlainWrite,
  lengthDelimitedTag,
  tryDecodePlainWrite,
  varintTag,
} from './write-codec.ts';
import {
  guardedWriteFromMessage,
  revisedWriteFromMessage,
  writeFromMessage,
  writeToMessage,
} from './write-messages.ts';

type CommandMessage = messages.log.Command.$Properties;
type CommandBodyMessage = Pick<
  messages.log.Command.$Properties,
  | 'write'
  | 'guardedWrite'
  | 'revisedWrite'
  | 'evict'
  | 'sessionOpen'
  | 'sessionClose'
  | 'sessionDetach'
  | 'serverStarted'
  | 'serverLost'
  | 'expire'
  | 'memberAdd'
  | 'memberPromote'
  | 'memberRemove'
  | 'aclApply'
  | 'aclRevoke'
  | 'aclRestore'
  | 'ticketKeys'
  | 'renumber'
>;

/** The fields of the message LogEntry. */
const timeTag = varintTag(1);
const commandsTag = lengthDelimitedTag(2);

export const encodeCommand = (command: Command): Uint8Array => encodeWith(encodeCommandTo, command);

/** Throws PROTOCOL_ERROR for bytes that are no command of this version. */
export const decodeCommand = (bytes: Uint8Array): Command =>
  decodeStrictly(bytes, (reader) => readCommand(reader, reader.len));

/** Takes commands that `encodeCommand` has encoded, on this server or on another one. */
export const encodeLogEntryFromCommands = (
  timeMs: number,
  encodedCommands: readonly Uint8Array[],
): Uint8Array => encodeLongLived(encodeEntryTo, { timeMs, encodedCommands });

const encodeEntryTo = (
  writer: PlainWriter,
  { timeMs, encodedCommands }: { readonly timeMs: number; readonly encodedCommands: readonly Uint8Array[] },
): void => {
  messages.log.LogEntry.encode({ timeMs: numberToSend(timeMs) }, writer);
  for (const command of encodedCommands) writer.uint32(commandsTag).bytes(command);
};

export const encodeLogEntry = (entry: LogEntry): Uint8Array =>
  encodeLogEntryFromCommands(entry.timeMs, entry.commands.map(encodeCommand));

/** Throws PROTOCOL_ERROR for bytes that are no entry of this version. */
export const decodeLogEntry = (bytes: Uint8Array): LogEntry =>
  decodeStrictly(bytes, (reader) => {
    let timeMs = 0;
    const commands: Command[] = [];
    while (reader.pos < reader.len) {
      const tag = reader.tag();
      if (tag === commandsTag) commands.push(readCommand(reader, reader.size()));
      else if (tag === timeTag) timeMs = receivedNumber(reader.uint64(), 'time_ms');
      else skipUnknownField(reader, tag);
    }
    return { timeMs, commands };
  });

const skipUnknownField = (reader: StrictReader, tag: number): void => {
  const wireType = tag & 7;
  const fieldNumber = tag >>> 3;
  reader.skipType(wireType, /* depth */ 0, fieldNumber);
};

const decodeStrictly = <T>(bytes: Uint8Array, decode: (reader: StrictReader) => T): T => {
  try {
    // The reader can limit how many parts a message has. Only servers write the log, so no limit is set.
    return decode(new StrictReader(asBuffer(bytes), partsWithoutBound));
  } catch (cause) {
    if (cause instanceof FuturestoreError) throw cause;
    throw new FuturestoreError('PROTOCOL_ERROR', 'A log entry or command is not valid protobuf', {
      cause,
    });
  }
};

const encodeCommandTo = (writer: PlainWriter, command: Command): void => {
  if (command.kind === 'write' && isPlainWrite(command)) encodePlainWrite(writer, command);
  else messages.log.Command.encode(commandToMessage(command), writer);
};

/** Reads a command of `length` bytes. Tries the fast path for writes first, and otherwise rewinds and uses the generated decoder. */
const readCommand = (reader: StrictReader, length: number): Command => {
  const { pos, partsLeft } = reader;
  const write = tryDecodePlainWrite(reader, reader.pos + length);
  if (write !== undefined) return write;
  reader.rewind(pos, partsLeft);
  return commandFromMessage(messages.log.Command.decode(reader.reader, length));
};

// ---- from commands to messages ----

const commandToMessage = (command: Command): CommandMessage => ({
  originMember: numberToSend(command.origin.member),
  originRun: numberToSend(command.origin.incarnation),
  originRequest: numberToSend(command.origin.request),
  ...bodyToMessage(command),
});

const bodyToMessage = (command: CommandBody): CommandBodyMessage => {
  switch (command.kind) {
    case 'write':
      return writeToMessage(command);
    case 'session_open':
      return {
        sessionOpen: {
          sessionId: sessionToBytes(command.session),
          principal: command.principal,
          graceMs: numberToSend(command.graceMs),
          resume: command.resume,
          connection: numberToSend(command.connection),
          ...(command.askedAtMs !== undefined && { askedAtMs: numberToSend(command.askedAtMs) }),
          ...(command.subject !== undefined && { subject: subjectToMessage(command.subject) }),
        },
      };
    case 'session_close':
      return { sessionClose: { sessionId: sessionToBytes(command.session), principal: command.principal } };
    case 'session_detach':
      return {
        sessionDetach: {
          sessionId: sessionToBytes(command.session),
          connection: numberToSend(command.connection),
        },
      };
    case 'server_started':
      return {
        serverStarted: {
          member: numberToSend(command.member),
          run: numberToSend(command.incarnation),
          diskId: command.diskId,
        },
      };
    case 'server_lost':
      return { serverLost: { member: numberToSend(command.member), run: numberToSend(command.incarnation) } };
    case 'member_add':
      return {
        memberAdd: {
          least: numberToSend(command.least),
          name: command.name,
          peersAddress: command.peersAddress,
          agentsUrl: command.agentsUrl,
          replaces: numberToSend(command.replaces),
          ...requesterToMessage(command),
        },
      };
    case 'member_promote':
      return { memberPromote: { member: numberToSend(command.member), ...requesterToMessage(command) } };
    case 'member_remove':
      return { memberRemove: { member: numberToSend(command.member), ...requesterToMessage(command) } };
    case 'acl_apply':
    case 'acl_revoke':
    case 'acl_restore':
      return accessCommandToMessage(command);
    case 'ticket_keys':
      return { ticketKeys: { number: numberToSend(command.number), keys: command.keys } };
    case 'renumber':
      return { renumber: {} };
    case 'cluster_version':
      return { expire: { clusterVersion: numberToSend(command.version) } };
    case 'evict':
      return { evict: { keys: [...command.keys] } };
    case 'expire':
      return {
        expire: {
          futures: command.futures.map(({ key, generation, atMs }) => ({
            key,
            generation: numberToSend(generation),
            atMs: numberToSend(atMs),
          })),
          sessions: command.sessions.map(({ session, atMs }) => ({
            sessionId: sessionToBytes(session),
            atMs: numberToSend(atMs),
          })),
        },
      };
    default:
      return unreachable(command, 'a command');
  }
};

/** Who asked for a membership change: `by` is checked against the policies, while `askedBy` is only a name for log lines. */
const requesterToMessage = ({ by, askedBy }: AskedBy) => ({
  ...(by !== undefined && { by: subjectToMessage(by) }),
  ...(askedBy !== undefined && { askedBy }),
});

// ---- from messages to commands ----

const commandFromMessage = (message: CommandMessage): Command => ({
  origin: {
    member: receivedNumber(message.originMember, 'origin_member'),
    incarnation: receivedNumber(message.originRun, 'origin_run'),
    request: receivedNumber(message.originRequest, 'origin_request'),
  },
  ...bodyFromMessage(message),
});

const bodyFromMessage = (message: CommandBodyMessage): CommandBody => {
  const { write, sessionOpen, sessionClose, sessionDetach, serverStarted, serverLost, expire } = message;
  if (isGiven(write)) return writeFromMessage(write);
  if (isGiven(message.guardedWrite)) return guardedWriteFromMessage(message.guardedWrite);
  if (isGiven(message.revisedWrite)) return revisedWriteFromMessage(message.revisedWrite);
  if (isGiven(sessionOpen)) {
    return {
      kind: 'session_open',
      session: sessionFromBytes(sessionOpen.sessionId, 'session_open.session_id'),
      principal: sessionOpen.principal ?? '',
      graceMs: receivedNumber(sessionOpen.graceMs, 'session_open.grace_ms'),
      resume: sessionOpen.resume ?? false,
      connection: receivedNumber(sessionOpen.connection, 'session_open.connection'),
      ...(isGiven(sessionOpen.askedAtMs) && {
        askedAtMs: receivedNumber(sessionOpen.askedAtMs, 'session_open.asked_at_ms'),
      }),
      ...(isGiven(sessionOpen.subject) && {
        subject: subjectFromMessage(sessionOpen.subject, 'session_open.subject'),
      }),
    };
  }
  if (isGiven(sessionClose)) {
    const session = sessionFromBytes(sessionClose.sessionId, 'session_close.session_id');
    return { kind: 'session_close', session, principal: sessionClose.principal ?? '' };
  }
  if (isGiven(sessionDetach)) {
    return {
      kind: 'session_detach',
      session: sessionFromBytes(sessionDetach.sessionId, 'session_detach.session_id'),
      connection: receivedNumber(sessionDetach.connection, 'session_detach.connection'),
    };
  }
  if (isGiven(serverStarted)) {
    return {
      kind: 'server_started',
      member: receivedNumber(serverStarted.member, 'server_started.member'),
      incarnation: receivedNumber(serverStarted.run, 'server_started.run'),
      diskId: new Uint8Array(serverStarted.diskId ?? noBytes),
    };
  }
  if (isGiven(serverLost)) {
    const member = receivedNumber(serverLost.member, 'server_lost.member');
    return { kind: 'server_lost', member, incarnation: receivedNumber(serverLost.run, 'server_lost.run') };
  }
  if (isGiven(message.evict)) return { kind: 'evict', keys: message.evict.keys ?? [] };
  if (isGiven(expire)) {
    if (isGiven(expire.clusterVersion))
      return {
        kind: 'cluster_version',
        version: receivedNumber(expire.clusterVersion, 'expire.cluster_version'),
      };
    return {
      kind: 'expire',
      futures: (expire.futures ?? []).map(dueFutureFromMessage),
      sessions: (expire.sessions ?? []).map(dueSessionFromMessage),
    };
  }
  if (isGiven(message.renumber)) return { kind: 'renumber' };
  return accessCommandFromMessage(message) ?? memberOrTicketCommandFromMessage(message);
};

const requesterFromMessage = (
  { by, askedBy = '' }: Pick<messages.log.MemberRemove.$Properties, 'by' | 'askedBy'>,
  command: string,
): AskedBy => ({
  ...(isGiven(by) && { by: subjectFromMessage(by, `${command}.by`) }),
  ...(askedBy !== '' && { askedBy }),
});

const memberOrTicketCommandFromMessage = ({
  memberAdd,
  memberPromote,
  memberRemove,
  ticketKeys,
}: CommandBodyMessage): CommandBody => {
  if (isGiven(ticketKeys)) {
    const keys = new Uint8Array(ticketKeys.keys ?? noBytes);
    return { kind: 'ticket_keys', number: receivedNumber(ticketKeys.number, 'ticket_keys.number'), keys };
  }
  if (isGiven(memberAdd)) {
    return {
      kind: 'member_add',
      least: receivedNumber(memberAdd.least, 'member_add.least'),
      name: memberAdd.name ?? '',
      peersAddress: memberAdd.peersAddress ?? '',
      agentsUrl: memberAdd.agentsUrl ?? '',
      replaces: receivedNumber(memberAdd.replaces, 'member_add.replaces'),
      ...requesterFromMessage(memberAdd, 'member_add'),
    };
  }
  if (isGiven(memberPromote)) {
    const member = receivedNumber(memberPromote.member, 'member_promote.member');
    return { kind: 'member_promote', member, ...requesterFromMessage(memberPromote, 'member_promote') };
  }
  if (isGiven(memberRemove)) {
    const member = receivedNumber(memberRemove.member, 'member_remove.member');
    return { kind: 'member_remove', member, ...requesterFromMessage(memberRemove, 'member_remove') };
  }
  throw new FuturestoreError('PROTOCOL_ERROR', 'A command has no body that this version knows');
};

const dueFutureFromMessage = (message: messages.log.ExpireFuture.$Properties): DueFuture => ({
  key: message.key ?? '',
  generation: receivedNumber(message.generation, 'expire.generation'),
  atMs: receivedNumber(message.atMs, 'expire.at_ms'),
});

const dueSessionFromMessage = (message: messages.log.ExpireSession.$Properties): DueSession => ({
  session: sessionFromBytes(message.sessionId, 'expire.session_id'),
  atMs: receivedNumber(message.atMs, 'expire.at_ms'),
});
