/**
 * Encodes and decodes the disk records of sessions. A record includes the answers that the session remembers for repeated writes.
 *
 * Answers are encoded by hand, for speed: `fork` and `ldelim` open and close a nested message.
 */
import {
  encodeShortLived,
  encodeWith,
  failureFromMessage,
  failureToMessage,
  FuturestoreError,
  receivedNumber,
  messages,
  numberToSend,
  writeResultFromMessage,
  writeWriteResult,
  type PlainWriter,
} from '../../../protocol/index.ts';
import { isGiven } from '../assert.ts';
import { sessionFromBytes, sessionToBytes } from '../bytes.ts';
import { subjectFromMessage, subjectToMessage } from '../log/access-codec.ts';
import type { SessionId, Subject } from '../types.ts';
import type { RememberedWrite } from './remembered-answers.ts';
import { checkRecord, decodeOrThrowDamaged } from './state-table.ts';
import type { Session } from './key-record.ts';

export const sessionPrefix = 's/';

const wireTypes = { varint: 0, lengthDelimited: 2, fixed32: 5 } as const;
const protobufTag = (fieldNumber: number, wireType: number): number => (fieldNumber << 3) | wireType;

// Fields of SessionRecord in log.proto.
const answersTag = protobufTag(9, wireTypes.lengthDelimited);
const subjectTag = protobufTag(10, wireTypes.lengthDelimited);
// Fields of RememberedAnswer.
const sequenceTag = protobufTag(1, wireTypes.varint);
const resultTag = protobufTag(2, wireTypes.lengthDelimited);
const requestHashTag = protobufTag(4, wireTypes.fixed32);

/** A session with this many answers caches the encoded form of each, because every write of the client rewrites the whole record. */
const answersToCacheMin = 64;

export interface LoadedSession {
  readonly id: SessionId;
  readonly principal: string;
  readonly graceMs: number;
  /** The server that has the session's connection. 0 if the session is detached. */
  readonly member: number;
  /** Distinguishes that server's processes across restarts. The record calls it `run`. */
  readonly incarnation: number;
  readonly connection: number;
  /** The time of detachment plus `graceMs`. 0 while the session is attached. */
  readonly expiresAtMs: number;
  /** The client has confirmed the answers to all writes with a lower sequence number. */
  readonly answeredBelow: number;
  readonly answers: readonly RememberedWrite[];
  /** The client's principal and credential. */
  readonly subject: Subject | undefined;
}

export const encodeSession = (session: Session): Uint8Array => encodeShortLived(writeSession, session);

const writeSession = (writer: PlainWriter, session: Session): void => {
  messages.log.SessionRecord.encode(
    {
      sessionId: sessionToBytes(session.id),
      principal: session.principal,
      graceMs: numberToSend(session.graceMs),
      member: numberToSend(session.member),
      run: numberToSend(session.incarnation),
      connection: numberToSend(session.connection),
      expiresAtMs: numberToSend(session.expiresAtMs),
      answeredBelow: numberToSend(session.answeredBelow),
    },
    writer,
  );
  const answers = session.answers?.inOrder ?? [];
  const shouldCache = answers.length >= answersToCacheMin;
  for (const remembered of answers) {
    writer.uint32(answersTag);
    if (shouldCache) remembered.encoded ??= encodeWith(writeRemembered, remembered);
    if (remembered.encoded === undefined) {
      writer.fork();
      writeRemembered(writer, remembered);
      writer.ldelim();
    } else {
      writer.bytes(remembered.encoded);
    }
  }
  if (session.subject !== undefined) {
    messages.log.Subject.encode(subjectToMessage(session.subject), writer.uint32(subjectTag).fork());
    writer.ldelim();
  }
};

/** Writes a RememberedAnswer. As usual in protobuf, fields with the value 0 are omitted. */
const writeRemembered = (writer: PlainWriter, { sequence, answer, requestHash }: RememberedWrite): void => {
  if (answer.kind === 'written') {
    if (sequence !== 0) writer.uint32(sequenceTag).uint64(numberToSend(sequence));
    writer.uint32(resultTag).fork();
    writeWriteResult(writer, answer.result);
    writer.ldelim();
  } else {
    const error = failureToMessage(answer.failure);
    messages.log.RememberedAnswer.encode({ sequence: numberToSend(sequence), error }, writer);
  }
  if (requestHash !== 0) writer.uint32(requestHashTag).fixed32(requestHash);
};

/** Throws DATA_DAMAGED for bytes that are no record of this session. */
export const decodeSession = (recordKey: string, value: Uint8Array): LoadedSession =>
  decodeOrThrowDamaged(recordKey, value, (buffer) => {
    const message = messages.log.SessionRecord.decode(buffer);
    const id = sessionFromBytes(message.sessionId, 'session_id');
    checkRecord(recordKey, recordKey === `${sessionPrefix}${id}`, 'holds another session');
    const session: LoadedSession = {
      id,
      principal: message.principal,
      graceMs: receivedNumber(message.graceMs, 'grace_ms'),
      member: receivedNumber(message.member, 'member'),
      incarnation: receivedNumber(message.run, 'run'),
      connection: receivedNumber(message.connection, 'connection'),
      expiresAtMs: receivedNumber(message.expiresAtMs, 'expires_at_ms'),
      answeredBelow: receivedNumber(message.answeredBelow, 'answered_below'),
      answers: message.answers.map(rememberedFromMessage),
      subject: isGiven(message.subject) ? subjectFromMessage(message.subject, 'subject') : undefined,
    };
    checkConsistency(recordKey, session);
    return session;
  });

const checkConsistency = (recordKey: string, session: LoadedSession): void => {
  checkRecord(recordKey, session.principal !== '', 'belongs to no principal');
  const isAttached = session.member !== 0;
  if (isAttached) {
    checkRecord(recordKey, session.expiresAtMs === 0, 'is attached, but has an end');
  } else {
    const detachedAtMs = session.expiresAtMs - session.graceMs;
    checkRecord(recordKey, detachedAtMs >= 0, 'was detached before time began');
  }
  let sequenceMin = session.answeredBelow;
  for (const { sequence } of session.answers) {
    checkRecord(recordKey, sequence >= sequenceMin, 'has answers out of order');
    sequenceMin = sequence + 1;
  }
};

const rememberedFromMessage = (message: messages.log.RememberedAnswer.$Properties): RememberedWrite => {
  const sequence = receivedNumber(message.sequence, 'answers.sequence');
  const { result, error, requestHash = 0 } = message;
  if (isGiven(result)) {
    const answer = { kind: 'written', result: writeResultFromMessage(result) } as const;
    return { sequence, answer, requestHash, encoded: undefined };
  }
  if (isGiven(error)) {
    const answer = { kind: 'failed', failure: failureFromMessage(error) } as const;
    return { sequence, answer, requestHash, encoded: undefined };
  }
  throw new FuturestoreError('PROTOCOL_ERROR', `answer ${sequence} has neither a result nor an error`);
};
