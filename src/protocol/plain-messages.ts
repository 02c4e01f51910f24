/**
 * Hand-written codecs for the messages of a write, because every server encodes and decodes them for every write. They
 * make no protobufjs objects: without these codecs and those of plain-deliveries.ts, a settle takes 13 to 16 % more processor
 * time. They handle only the usual forms, and leave the rest to the generated code.
 * test/protocol/plain-messages.test.ts checks that the bytes are the same.
 *
 * In the writer, `fork` starts a nested message and `ldelim` ends it.
 */
import { noBytes } from '../lib/values/index.ts';
import { copyBytes } from './bytes.ts';
import type { Answer, Request } from './frames.ts';
import {
  noPreconditions,
  operationFromMessage,
  operationToMessage,
  numberToSend,
  stateToMessage,
} from './future-messages.ts';
import { defaultContentType, limits } from './futures.ts';
import type { Change, Future, Operation, Preconditions, WriteResult } from './futures.ts';
import { agent } from './agent-messages.ts';
import type { PlainWriter } from './plain-writer.ts';
import { requestIdToSend } from './server-frames.ts';
import type { StrictReader } from './strict-reader.ts';

// A tag is the field's number in the .proto file, shifted by three, plus its wire type.
const varintTag = (field: number): number => field << 3;
const delimitedTag = (field: number): number => (field << 3) | 2;

// The field numbers of the messages in agent.proto.
const requestFields = { id: 1, timeoutMs: 2, write: 5 } as const;
const writeFields = { sequence: 1, answeredBelow: 2, operations: 3 } as const;
const operationFields = { key: 1, resolve: 6 } as const;
const resolveFields = { value: 1, contentType: 2, sensitive: 3, ttlMs: 4, supersede: 5 } as const;
const futureFields = {
  key: 1,
  generation: 2,
  state: 3,
  revision: 4,
  value: 5,
  contentType: 6,
  sensitive: 7,
  rejection: 8,
  producer: 9,
  changedAtMs: 10,
  expiresAtMs: 11,
  deadlineAtMs: 12,
  producerGoneSinceMs: 13,
  producerLostAtMs: 14,
} as const;
const rejectionFields = { code: 1, message: 2 } as const;
const changeFields = { revision: 1, future: 2 } as const;
const answerFields = { id: 1, write: 5 } as const;
const writeResultFields = { revision: 1, results: 2 } as const;
const operationResultFields = { generation: 1, state: 2, revision: 3, unchanged: 4 } as const;

// ---- to bytes ----

/** Omits 0, which is protobuf's default. */
function writeNumber(writer: PlainWriter, field: number, value: number): void {
  if (value !== 0) writer.uint32(varintTag(field)).uint64(numberToSend(value));
}

/** For `optional` fields: 0 is written too. */
function writeOptionalNumber(writer: PlainWriter, field: number, value: number | undefined): void {
  if (value !== undefined) writer.uint32(varintTag(field)).uint64(numberToSend(value));
}

function writeText(writer: PlainWriter, field: number, value: string): void {
  if (value !== '') writer.uint32(delimitedTag(field)).string(value);
}

function writeFlag(writer: PlainWriter, field: number, value: boolean): void {
  if (value) writer.uint32(varintTag(field)).bool(true);
}

/** Comparing with `noPreconditions` by identity would not work: an operation from another thread has a copy of it. */
const isConditional = ({ ifRevision, ifGeneration, ifAbsent }: Preconditions): boolean =>
  ifRevision !== undefined || ifGeneration !== undefined || ifAbsent === true;

/** agent.Operation */
export function writeOperation(writer: PlainWriter, operation: Operation): void {
  if (operation.kind !== 'resolve' || isConditional(operation.preconditions)) {
    agent.Operation.encode(operationToMessage(operation), writer);
    return;
  }
  const { key, value, contentType, sensitive, ttlMs, supersede } = operation;
  writeText(writer, operationFields.key, key);
  writer.uint32(delimitedTag(operationFields.resolve)).fork();
  if (value.length > 0) writer.uint32(delimitedTag(resolveFields.value)).bytes(value);
  writeText(writer, resolveFields.contentType, contentType);
  writeFlag(writer, resolveFields.sensitive, sensitive);
  writeOptionalNumber(writer, resolveFields.ttlMs, ttlMs);
  writeFlag(writer, resolveFields.supersede, supersede);
  writer.ldelim();
}

/** agent.Future */
export function writeFuture(writer: PlainWriter, future: Future): void {
  const { key, generation, state, revision, value, contentType, sensitive, rejection, producer } = future;
  const { changedAtMs, expiresAtMs, deadlineAtMs, producerGoneSinceMs, producerLostAtMs } = future;
  writeText(writer, futureFields.key, key);
  writeNumber(writer, futureFields.generation, generation);
  writer.uint32(varintTag(futureFields.state)).int32(stateToMessage(state));
  writeNumber(writer, futureFields.revision, revision);
  if (value !== undefined) writer.uint32(delimitedTag(futureFields.value)).bytes(value);
  writeText(writer, futureFields.contentType, contentType);
  writeFlag(writer, futureFields.sensitive, sensitive);
  if (rejection !== undefined) {
    writer.uint32(delimitedTag(futureFields.rejection)).fork();
    writeText(writer, rejectionFields.code, rejection.code);
    writeText(writer, rejectionFields.message, rejection.message);
    writer.ldelim();
  }
  writeText(writer, futureFields.producer, producer);
  writeNumber(writer, futureFields.changedAtMs, changedAtMs);
  writeOptionalNumber(writer, futureFields.expiresAtMs, expiresAtMs);
  writeOptionalNumber(writer, futureFields.deadlineAtMs, deadlineAtMs);
  writeOptionalNumber(writer, futureFields.producerGoneSinceMs, producerGoneSinceMs);
  writeOptionalNumber(writer, futureFields.producerLostAtMs, producerLostAtMs);
}

/** agent.Change */
export function writeFutureChange(
  writer: PlainWriter,
  { revision, future }: Extract<Change, { kind: 'future' }>,
): void {
  writeNumber(writer, changeFields.revision, revision);
  writer.uint32(delimitedTag(changeFields.future)).fork();
  writeFuture(writer, future);
  writer.ldelim();
}

/** agent.WriteResult */
export function writeWriteResult(writer: PlainWriter, { revision, results }: WriteResult): void {
  writeNumber(writer, writeResultFields.revision, revision);
  for (const result of results) {
    writer.uint32(delimitedTag(writeResultFields.results)).fork();
    writeNumber(writer, operationResultFields.generation, result.generation);
    writer.uint32(varintTag(operationResultFields.state)).int32(stateToMessage(result.state));
    writeNumber(writer, operationResultFields.revision, result.revision);
    writeFlag(writer, operationResultFields.unchanged, result.unchanged);
    writer.ldelim();
  }
}

/** Writes an agent.Answer to a write. For other answers it writes nothing, and returns false. */
export function writeAnswerToWrite(writer: PlainWriter, { id, body }: Answer): boolean {
  if (body.kind !== 'written') return false;
  writer.uint32(varintTag(answerFields.id)).uint64(requestIdToSend(id));
  writer.uint32(delimitedTag(answerFields.write)).fork();
  writeWriteResult(writer, body.result);
  writer.ldelim();
  return true;
}

// ---- from bytes ----
// Each `tryRead…` function reads a message that ends at the offset `end`. It returns undefined if the message is broken or not in the
// usual form. The reader's position and its size budget (`partsLeft`) are then rewound, so that the generated code can read the message.

type Resolve = Extract<Operation, { kind: 'resolve' }>;

/** What the reader returns for a number above 2^53-1. */
const tooLarge = Number.POSITIVE_INFINITY;
/** Not a valid tag, because field numbers start at 1. */
const noTag = 0;

const readTagBefore = (reader: StrictReader, end: number): number =>
  reader.pos < end ? reader.tag() : noTag;

/** agent.Resolve */
function tryReadResolve(reader: StrictReader, end: number, key: string): Resolve | undefined {
  let value: Uint8Array | undefined;
  let contentType = '';
  let sensitive = false;
  let supersede = false;
  let ttlMs: number | undefined;
  let previousTag = noTag;
  while (reader.pos < end) {
    const tag = reader.tag();
    // The usual form has each field at most once, in ascending order.
    if (tag <= previousTag) return undefined;
    previousTag = tag;
    if (tag === delimitedTag(resolveFields.value)) value = reader.bytes();
    else if (tag === delimitedTag(resolveFields.contentType))
      contentType = reader.stringLikelyEqualTo(defaultContentType);
    else if (tag === varintTag(resolveFields.sensitive)) sensitive = reader.bool();
    else if (tag === varintTag(resolveFields.ttlMs)) ttlMs = reader.uint64();
    else if (tag === varintTag(resolveFields.supersede)) supersede = reader.bool();
    else return undefined;
  }
  if (reader.pos !== end || ttlMs === tooLarge) return undefined;
  return {
    kind: 'resolve',
    key,
    preconditions: noPreconditions,
    value: copyBytes(value ?? noBytes),
    contentType: contentType === '' ? defaultContentType : contentType,
    sensitive,
    supersede,
    ...(ttlMs === undefined ? undefined : { ttlMs }),
  };
}

/** agent.Operation, if it is a resolve without preconditions. */
function tryReadResolveOperation(reader: StrictReader, end: number): Resolve | undefined {
  if (end > reader.len || reader.pos === end || reader.tag() !== delimitedTag(operationFields.key))
    return undefined;
  const key = reader.stringVerify();
  if (readTagBefore(reader, end) !== delimitedTag(operationFields.resolve)) return undefined;
  const length = reader.size();
  return reader.pos + length === end ? tryReadResolve(reader, end, key) : undefined;
}

/** agent.Operation of `length` bytes. Throws as `operationFromMessage` does, and a RangeError for broken bytes. */
export function readOperation(reader: StrictReader, length: number): Operation {
  const { pos, partsLeft } = reader;
  const plain = tryReadResolveOperation(reader, reader.pos + length);
  if (plain !== undefined) return plain;
  reader.rewind(pos, partsLeft);
  return operationFromMessage(agent.Operation.decode(reader.reader, length));
}

/**
 * agent.Request of `length` bytes, if it is a write that only has resolves without preconditions. Undefined: it is
 * something else, broken, or has a number that is too large. The reader is then where it was.
 */
export function readWriteRequest(reader: StrictReader, length: number): Request | undefined {
  const { pos, partsLeft } = reader;
  const request = tryReadRequest(reader, reader.pos + length);
  if (request === undefined) reader.rewind(pos, partsLeft);
  return request;
}

/** agent.Request, if it consists of an id, an optional timeout and a write, in this order. */
function tryReadRequest(reader: StrictReader, end: number): Request | undefined {
  if (end > reader.len || readTagBefore(reader, end) !== varintTag(requestFields.id)) return undefined;
  const id = reader.uint64();
  let timeoutMs: number | undefined;
  let tag = readTagBefore(reader, end);
  if (tag === varintTag(requestFields.timeoutMs)) {
    timeoutMs = reader.uint64();
    tag = readTagBefore(reader, end);
  }
  if (tag !== delimitedTag(requestFields.write) || timeoutMs === tooLarge) return undefined;
  const writeLength = reader.size();
  if (reader.pos + writeLength !== end) return undefined;
  const body = tryReadWrite(reader, end);
  if (body === undefined) return undefined;
  return timeoutMs === undefined ? { id, body } : { id, timeoutMs, body };
}

/** agent.Write, if all its operations are resolves without preconditions. */
function tryReadWrite(reader: StrictReader, end: number): Request['body'] | undefined {
  let sequence = 0;
  let answeredBelow = 0;
  const operations: Operation[] = [];
  let previousTag = noTag;
  while (reader.pos < end) {
    const tag = reader.tag();
    const isOperation = tag === delimitedTag(writeFields.operations);
    // Fields must be in order, and only the operations may repeat.
    if (tag < previousTag || (tag === previousTag && !isOperation)) return undefined;
    previousTag = tag;
    if (tag === varintTag(writeFields.sequence)) sequence = reader.uint64();
    else if (tag === varintTag(writeFields.answeredBelow)) answeredBelow = reader.uint64();
    else if (isOperation) {
      if (operations.length === limits.operationsPerWriteMax) return undefined;
      const operationLength = reader.size();
      // A length that overruns the write is capped one byte past `end`. If it were capped at `end`, the overrun could go unnoticed.
      const operationEnd = Math.min(reader.pos + operationLength, end + 1);
      const operation = tryReadResolveOperation(reader, operationEnd);
      if (operation === undefined) return undefined;
      operations.push(operation);
    } else return undefined;
  }
  if (reader.pos !== end || sequence === tooLarge || answeredBelow === tooLarge) return undefined;
  return { kind: 'write', sequence, answeredBelow, operations };
}
