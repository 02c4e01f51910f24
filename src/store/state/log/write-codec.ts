/**
 * A hand-written protobuf codec for plain writes: `write` commands with no optional field but `isRevised`. It exists for speed, because
 * nearly all commands in the log are of this kind. It produces the same bytes as the code that is generated from log.proto.
 */
import {
  numberToSend,
  readOperation,
  writeOperation,
  type Operation,
  type PlainWriter,
  type StrictReader,
} from '../../../protocol/index.ts';
import { checkSessionId, sessionIdBytes } from '../bytes.ts';
import type { Command, CommandOf, Origin } from '../types.ts';

// A protobuf tag is the field's number, followed by three bits for its wire type.
export const varintTag = (field: number): number => field << 3;
export const lengthDelimitedTag = (field: number): number => (field << 3) | 2;

// The fields of the message Command. Its origin identifies the server and the request that proposed it.
const originMemberTag = varintTag(1);
const originIncarnationTag = varintTag(2);
const originRequestTag = varintTag(3);
const writeBodyTag = lengthDelimitedTag(4);
const revisedWriteTag = lengthDelimitedTag(28);

// The field of a revised write, the nested message GuardedWrite, that holds its body.
const guardedBodyTag = lengthDelimitedTag(1);

// The fields of the write's body, the nested message SessionWrite.
const sessionTag = lengthDelimitedTag(1);
const principalTag = lengthDelimitedTag(2);
const sequenceTag = varintTag(3);
const answeredBelowTag = varintTag(4);
const operationsTag = lengthDelimitedTag(5);

export const isPlainWrite = ({
  authorship,
  events,
  limits,
  refusal,
  byServer,
}: CommandOf<'write'>): boolean => (authorship ?? events ?? limits ?? refusal ?? byServer) === undefined;

export const encodePlainWrite = (
  writer: PlainWriter,
  command: Extract<Command, { readonly kind: 'write' }>,
): void => {
  const { origin, session, principal, sequence, answeredBelow, operations, isRevised } = command;
  encodeNumber(writer, originMemberTag, origin.member);
  encodeNumber(writer, originIncarnationTag, origin.incarnation);
  encodeNumber(writer, originRequestTag, origin.request);
  // `fork` opens a nested message, and `ldelim` closes it.
  if (isRevised) writer.uint32(revisedWriteTag).fork();
  writer.uint32(isRevised ? guardedBodyTag : writeBodyTag).fork();
  checkSessionId(session);
  writer.uint32(sessionTag);
  writer.hex(session);
  if (principal !== '') writer.uint32(principalTag).string(principal);
  encodeNumber(writer, sequenceTag, sequence);
  encodeNumber(writer, answeredBelowTag, answeredBelow);
  for (const operation of operations) {
    writer.uint32(operationsTag).fork();
    writeOperation(writer, operation);
    writer.ldelim();
  }
  writer.ldelim();
  if (isRevised) writer.ldelim();
};

/** Omits 0, as proto3 does. */
const encodeNumber = (writer: PlainWriter, tag: number, value: number): void => {
  if (value !== 0) writer.uint32(tag).uint64(numberToSend(value));
};

/**
 * Decodes the command that ends at the position `end`. Undefined for other kinds of command, and for unusual encodings, such as fields that
 * are out of order. The caller must then rewind the reader and use the generated decoder.
 */
export const tryDecodePlainWrite = (reader: StrictReader, end: number): Command | undefined => {
  if (end > reader.len) return undefined;
  const origin = { member: 0, incarnation: 0, request: 0 };
  let previousTag = 0;
  while (reader.pos < end) {
    const tag = reader.tag();
    if (tag <= previousTag) return undefined;
    previousTag = tag;
    if (tag === originMemberTag) origin.member = reader.uint64();
    else if (tag === originIncarnationTag) origin.incarnation = reader.uint64();
    else if (tag === originRequestTag) origin.request = reader.uint64();
    else if (tag === writeBodyTag || tag === revisedWriteTag) {
      const isRevised = tag === revisedWriteTag;
      if (isRevised && !(isLastField(reader, end) && reader.pos < end && reader.tag() === guardedBodyTag))
        return undefined;
      // The reader returns Infinity for a number that is not a safe integer.
      const areSafeIntegers = Number.isFinite(origin.member + origin.incarnation + origin.request);
      return isLastField(reader, end) && areSafeIntegers
        ? tryDecodeBody(reader, end, origin, isRevised)
        : undefined;
    } else return undefined;
  }
  return undefined;
};

/** Reads the length of a nested message, and returns whether that message ends at the position `end`. */
const isLastField = (reader: StrictReader, end: number): boolean => {
  const length = reader.size();
  return reader.pos + length === end;
};

/** The last decoded principal. An agent often sends many writes in a row, which then share one string. */
let lastPrincipal = '';

const tryDecodeBody = (
  reader: StrictReader,
  end: number,
  origin: Origin,
  isRevised: boolean,
): Command | undefined => {
  let session = '';
  let principal = '';
  let sequence = 0;
  let answeredBelow = 0;
  const operations: Operation[] = [];
  let previousTag = 0;
  while (reader.pos < end) {
    const tag = reader.tag();
    // Fields must be in ascending order, and only operations may repeat.
    if (tag < previousTag || (tag === previousTag && tag !== operationsTag)) return undefined;
    previousTag = tag;
    if (tag === sessionTag) session = reader.hex();
    else if (tag === principalTag) {
      principal = reader.stringLikelyEqualTo(lastPrincipal);
      lastPrincipal = principal;
    } else if (tag === sequenceTag) sequence = reader.uint64();
    else if (tag === answeredBelowTag) answeredBelow = reader.uint64();
    else if (tag === operationsTag) {
      const length = reader.size();
      if (reader.pos + length > end) return undefined;
      operations.push(readOperation(reader, length));
    } else return undefined;
  }
  const areSafeIntegers = Number.isFinite(sequence + answeredBelow);
  const sessionHexDigits = 2 * sessionIdBytes;
  if (reader.pos !== end || !areSafeIntegers || session.length !== sessionHexDigits) return undefined;
  return isRevised
    ? { origin, kind: 'write', session, principal, sequence, answeredBelow, operations, isRevised }
    : { origin, kind: 'write', session, principal, sequence, answeredBelow, operations };
};
