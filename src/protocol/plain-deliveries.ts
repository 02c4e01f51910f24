/**
 * Hand-written protobuf codecs for the messages of reads, awaits and subscriptions, which are faster than the generated code.
 * test/protocol/plain-deliveries.test.ts checks that the bytes are the same.
 *
 * They handle only "plain" messages: the usual forms, with their fields in ascending order. For anything else a read function returns
 * `notPlain` (undefined), and the generated code takes over.
 *
 * The reader returns Infinity for a number that is too large. In the writer, `fork` starts a nested message and `ldelim` ends it.
 */
import type { Answer, AnswerBody, Push, Request, RequestBody } from './frames.ts';
import { numberToSend } from './future-messages.ts';
import type { Change, Future, FutureState, OperationResult } from './futures.ts';
import {
  delimitedTag,
  isDelimited,
  isInOrder,
  notPlain,
  outOfBounds,
  readFieldEnd,
  readTagBefore,
  varintTag,
} from './plain-fields.ts';
import { readFuture, readFutureField, stateNames } from './plain-futures.ts';
import { writeFuture, writeOperation } from './plain-messages.ts';
import type { PlainWriter } from './plain-writer.ts';
import { isRequestId } from './request-checks.ts';
import { keyProblem } from './scopes/index.ts';
import { checkedFuture, requestIdToSend } from './server-frames.ts';
import type { StrictReader } from './strict-reader.ts';

export { readFuture };

// Field numbers in agent.proto.
const requestFields = { write: 5, get: 6 } as const;
const answerFields = { write: 5, get: 6, list: 7, await: 8 } as const;
const frameFields = { answers: 2, pushes: 3 } as const;

// ---- to bytes ----

/** Writes an agent.Answer to a get, a list or an await. For other answers it writes nothing, and returns false. */
export function writeReadAnswer(writer: PlainWriter, { id, body }: Answer): boolean {
  switch (body.kind) {
    case 'got':
      writer.uint32(varintTag(1)).uint64(requestIdToSend(id));
      writer.uint32(delimitedTag(answerFields.get)).fork();
      if (body.revision !== 0) writer.uint32(varintTag(1)).uint64(numberToSend(body.revision));
      if (body.future !== undefined) writeFutureField(writer, body.future);
      writer.ldelim();
      return true;
    case 'listed':
      writer.uint32(varintTag(1)).uint64(requestIdToSend(id));
      writer.uint32(delimitedTag(answerFields.list)).fork();
      if (body.revision !== 0) writer.uint32(varintTag(1)).uint64(numberToSend(body.revision));
      for (const future of body.futures) writeFutureField(writer, future);
      if (body.next) writer.uint32(delimitedTag(3)).string(body.next);
      writer.ldelim();
      return true;
    case 'awaited':
      writer.uint32(varintTag(1)).uint64(requestIdToSend(id));
      writer.uint32(delimitedTag(answerFields.await)).fork();
      if (body.alternative !== 0) writer.uint32(varintTag(1)).uint32(numberToSend(body.alternative));
      for (const future of body.futures) writeFutureField(writer, future);
      writer.ldelim();
      return true;
    default:
      return false;
  }
}

/** GetResult, ListResult and AwaitResult all have their futures in field 2. */
function writeFutureField(writer: PlainWriter, future: Future): void {
  writer.uint32(delimitedTag(2)).fork();
  writeFuture(writer, future);
  writer.ldelim();
}

/** Writes an agent.Request that has been checked, if it is a get or a write. Otherwise it writes nothing, and returns false. */
export function writePlainRequest(writer: PlainWriter, { id, timeoutMs, body }: Request): boolean {
  if (body.kind !== 'get' && body.kind !== 'write') return false;
  writer.uint32(varintTag(1)).uint64(id);
  if (timeoutMs !== undefined) writer.uint32(varintTag(2)).uint64(timeoutMs);
  if (body.kind === 'get') {
    writer.uint32(delimitedTag(requestFields.get)).fork();
    writer.uint32(delimitedTag(1)).string(body.key);
    if (body.stale) writer.uint32(varintTag(2)).bool(true);
  } else {
    writer.uint32(delimitedTag(requestFields.write)).fork();
    writer.uint32(varintTag(1)).uint64(body.sequence);
    if (body.answeredBelow !== 0) writer.uint32(varintTag(2)).uint64(body.answeredBelow);
    for (const operation of body.operations) {
      writer.uint32(delimitedTag(3)).fork();
      writeOperation(writer, operation);
      writer.ldelim();
    }
  }
  writer.ldelim();
  return true;
}

// ---- from bytes: what clients send ----

/** Reads an agent.Request of `length` bytes, if it is a plain get. Otherwise it rewinds the reader, and returns `notPlain`. */
export function readGetRequest(reader: StrictReader, length: number): Request | undefined {
  // `partsLeft` is the frame's remaining budget of strings and nested messages, which a failed attempt must not use up.
  const { pos, partsLeft } = reader;
  const request = readGet(reader, reader.pos + length);
  if (request === undefined) reader.rewind(pos, partsLeft);
  return request;
}

function readGet(reader: StrictReader, end: number): Request | undefined {
  if (end > reader.len || readTagBefore(reader, end) !== varintTag(1)) return notPlain;
  const id = reader.uint64();
  let timeoutMs: number | undefined;
  let tag = readTagBefore(reader, end);
  if (tag === varintTag(2)) {
    timeoutMs = reader.uint64();
    tag = readTagBefore(reader, end);
  }
  if (tag !== delimitedTag(requestFields.get) || timeoutMs === Number.POSITIVE_INFINITY) return notPlain;
  // The get must fill the rest of the request, and start with its key.
  if (readFieldEnd(reader, end) !== end) return notPlain;
  if (readTagBefore(reader, end) !== delimitedTag(1)) return notPlain;
  const key = reader.stringVerify();
  let stale = false;
  if (reader.pos < end) {
    if (reader.tag() !== varintTag(2)) return notPlain;
    stale = reader.bool();
  }
  if (reader.pos !== end) return notPlain;
  const body: RequestBody = { kind: 'get', key, stale };
  return timeoutMs === undefined ? { id, body } : { id, timeoutMs, body };
}

// ---- from bytes: what servers send ----

/** ListResult, AwaitResult, WriteResult and Push each have their list in field 2. No other field may repeat. */
const listTag = delimitedTag(2);

/** agent.GetResult */
function readGot(reader: StrictReader, end: number): AnswerBody | undefined {
  let revision = 0;
  let future: Future | undefined;
  let previousTag = 0;
  while (reader.pos < end) {
    const tag = reader.tag();
    if (tag <= previousTag) return notPlain;
    previousTag = tag;
    if (tag === varintTag(1)) revision = reader.uint64();
    else if (tag === delimitedTag(2)) {
      future = readFutureField(reader, end);
      if (future === undefined) return notPlain;
    } else return notPlain;
  }
  return reader.pos === end && revision !== Infinity ? { kind: 'got', revision, future } : notPlain;
}

/** agent.ListResult */
function readListed(reader: StrictReader, end: number): AnswerBody | undefined {
  let revision = 0;
  const futures: Future[] = [];
  let next: string | undefined;
  let previousTag = 0;
  while (reader.pos < end) {
    const tag = reader.tag();
    if (!isInOrder(previousTag, tag, listTag)) return notPlain;
    previousTag = tag;
    if (tag === varintTag(1)) revision = reader.uint64();
    else if (tag === listTag) {
      const future = readFutureField(reader, end);
      if (future === undefined) return notPlain;
      futures.push(future);
    } else if (tag === delimitedTag(3)) next = reader.stringVerify();
    else return notPlain;
  }
  const plain =
    reader.pos === end && revision !== Infinity && (next === undefined || keyProblem(next) === undefined);
  return plain ? { kind: 'listed', revision, futures, next } : notPlain;
}

/** agent.AwaitResult */
function readAwaited(reader: StrictReader, end: number): AnswerBody | undefined {
  let alternative = 0;
  const futures: Future[] = [];
  let previousTag = 0;
  while (reader.pos < end) {
    const tag = reader.tag();
    if (!isInOrder(previousTag, tag, listTag)) return notPlain;
    previousTag = tag;
    if (tag === varintTag(1)) alternative = reader.uint32();
    else if (tag === listTag) {
      const future = readFutureField(reader, end);
      if (future === undefined) return notPlain;
      futures.push(future);
    } else return notPlain;
  }
  const plain = reader.pos === end && futures.length > 0 && alternative !== Infinity;
  return plain ? { kind: 'awaited', alternative, futures } : notPlain;
}

/** agent.WriteResult */
function readWritten(reader: StrictReader, end: number): AnswerBody | undefined {
  let revision = 0;
  const results: OperationResult[] = [];
  let previousTag = 0;
  while (reader.pos < end) {
    const tag = reader.tag();
    if (!isInOrder(previousTag, tag, listTag)) return notPlain;
    previousTag = tag;
    if (tag === varintTag(1)) revision = reader.uint64();
    else if (tag === listTag) {
      const resultEnd = readFieldEnd(reader, end);
      const result = resultEnd === outOfBounds ? undefined : readOperationResult(reader, resultEnd);
      if (result === undefined) return notPlain;
      results.push(result);
    } else return notPlain;
  }
  if (reader.pos !== end || revision === Infinity) return notPlain;
  return { kind: 'written', result: { revision, results } };
}

function readOperationResult(reader: StrictReader, end: number): OperationResult | undefined {
  let generation = 0;
  let state: FutureState | undefined;
  let revision = 0;
  let unchanged = false;
  let previousTag = 0;
  while (reader.pos < end) {
    const tag = reader.tag();
    if (tag <= previousTag) return notPlain;
    previousTag = tag;
    if (tag === varintTag(1)) generation = reader.uint64();
    else if (tag === varintTag(2)) state = stateNames[reader.int32()];
    else if (tag === varintTag(3)) revision = reader.uint64();
    else if (tag === varintTag(4)) unchanged = reader.bool();
    else return notPlain;
  }
  if (reader.pos !== end || state === undefined || generation + revision === Infinity) return notPlain;
  return { generation, state, revision, unchanged };
}

/** agent.Answer up to `end`, if it answers a write, a get, a list or an await. */
function readAnswer(reader: StrictReader, end: number): Answer | undefined {
  if (readTagBefore(reader, end) !== varintTag(1)) return notPlain;
  const id = reader.uint64();
  if (!isRequestId(id) || reader.pos >= end) return notPlain;
  const tag = reader.tag();
  // The body must be a nested message that fills the rest of the answer.
  if (!isDelimited(tag) || readFieldEnd(reader, end) !== end) return notPlain;
  let body: AnswerBody | undefined;
  if (tag === delimitedTag(answerFields.write)) body = readWritten(reader, end);
  else if (tag === delimitedTag(answerFields.get)) body = readGot(reader, end);
  else if (tag === delimitedTag(answerFields.list)) body = readListed(reader, end);
  else if (tag === delimitedTag(answerFields.await)) body = readAwaited(reader, end);
  return body === undefined ? notPlain : { id, body };
}

/** agent.Change up to `end`, if it has a future. */
function readFutureChange(reader: StrictReader, end: number): Change | undefined {
  let revision = 0;
  let tag = readTagBefore(reader, end);
  if (tag === varintTag(1)) {
    revision = reader.uint64();
    tag = readTagBefore(reader, end);
  }
  if (revision === Infinity || tag !== delimitedTag(2) || readFieldEnd(reader, end) !== end) return notPlain;
  const future = readFuture(reader, end);
  if (future === undefined) return notPlain;
  return { kind: 'future', revision, key: future.key, future: checkedFuture(future) };
}

/** A change, and its position in the frame. */
interface ChangeInFrame {
  readonly start: number;
  readonly end: number;
  readonly change: Change;
}

const noOtherSubscriptions: readonly number[] = [];

/** Reads the packed ids of the other subscriptions that a push is also for. */
function readSubscriptions(reader: StrictReader, end: number): readonly number[] | undefined {
  const subscriptions: number[] = [];
  while (reader.pos < end) {
    const subscription = reader.uint64();
    if (!isRequestId(subscription)) return notPlain;
    subscriptions.push(subscription);
  }
  return reader.pos === end ? subscriptions : notPlain;
}

/**
 * Reads a change with its length prefix. Overlapping subscriptions get the same changes in consecutive pushes. So if the bytes equal those
 * of `likelySame`, the change at the same index in the previous push, that change is reused without decoding.
 */
function readChangeField(
  reader: StrictReader,
  pushEnd: number,
  likelySame: ChangeInFrame | undefined,
): ChangeInFrame | undefined {
  const end = readFieldEnd(reader, pushEnd);
  if (end === outOfBounds) return notPlain;
  const start = reader.pos;
  if (likelySame !== undefined && reader.sameBytes(likelySame.start, likelySame.end, start, end)) {
    reader.pos = end;
    return { start, end, change: likelySame.change };
  }
  const change = readFutureChange(reader, end);
  return change === undefined ? notPlain : { start, end, change };
}

/**
 * Reads an agent.Push up to `end`, and appends one push to `pushes` for each subscription that it names. Returns its changes, which are the
 * `previousChanges` for the frame's next push.
 */
function readPushInto(
  pushes: Push[],
  reader: StrictReader,
  end: number,
  previousChanges: readonly ChangeInFrame[],
): readonly ChangeInFrame[] | undefined {
  const changesInFrame: ChangeInFrame[] = [];
  let subscription = 0;
  let otherSubscriptions: readonly number[] | undefined = noOtherSubscriptions;
  const changes: Change[] = [];
  let revision = 0;
  let caughtUp = false;
  let catchingUpTo = 0;
  let previousTag = 0;
  while (reader.pos < end) {
    const tag = reader.tag();
    if (!isInOrder(previousTag, tag, listTag)) return notPlain;
    previousTag = tag;
    if (tag === varintTag(1)) subscription = reader.uint64();
    else if (tag === listTag) {
      const changeInFrame = readChangeField(reader, end, previousChanges[changes.length]);
      if (changeInFrame === undefined) return notPlain;
      changesInFrame.push(changeInFrame);
      changes.push(changeInFrame.change);
    } else if (tag === varintTag(3)) revision = reader.uint64();
    else if (tag === varintTag(4)) caughtUp = reader.bool();
    else if (tag === varintTag(7)) catchingUpTo = reader.uint64();
    else if (tag === delimitedTag(6)) {
      const idsEnd = readFieldEnd(reader, end);
      otherSubscriptions = idsEnd === outOfBounds ? undefined : readSubscriptions(reader, idsEnd);
      if (otherSubscriptions === undefined) return notPlain;
    } else return notPlain;
  }
  if (reader.pos !== end || !isRequestId(subscription) || revision + catchingUpTo === Infinity)
    return notPlain;
  const pushTo = (id: number): Push =>
    catchingUpTo === 0
      ? { subscription: id, changes, revision, caughtUp }
      : { subscription: id, changes, revision, caughtUp, catchingUpTo };
  pushes.push(pushTo(subscription));
  for (const other of otherSubscriptions) pushes.push(pushTo(other));
  return changesInFrame;
}

interface PlainServerFrame {
  readonly answers: readonly Answer[];
  readonly pushes: readonly Push[];
}

/**
 * Reads an agent.ServerFrame, if it has only pushes of futures, and answers to writes, gets, lists and awaits. Otherwise it rewinds the reader,
 * and returns `notPlain`. Throws PROTOCOL_ERROR for a future whose fields contradict each other.
 */
export function readPlainServerFrame(reader: StrictReader): PlainServerFrame | undefined {
  const { pos, partsLeft } = reader;
  const frame = readAnswersAndPushes(reader);
  if (frame === undefined) reader.rewind(pos, partsLeft);
  return frame;
}

function readAnswersAndPushes(reader: StrictReader): PlainServerFrame | undefined {
  const answers: Answer[] = [];
  const pushes: Push[] = [];
  let previousChanges: readonly ChangeInFrame[] = [];
  while (reader.pos < reader.len) {
    const tag = reader.tag();
    const isAnswer = tag === delimitedTag(frameFields.answers);
    const isPush = tag === delimitedTag(frameFields.pushes);
    if (!isAnswer && !isPush) return notPlain;
    const end = readFieldEnd(reader, reader.len);
    if (end === outOfBounds) return notPlain;
    if (isAnswer) {
      const answer = readAnswer(reader, end);
      if (answer === undefined) return notPlain;
      answers.push(answer);
    } else {
      const changes = readPushInto(pushes, reader, end, previousChanges);
      if (changes === undefined) return notPlain;
      previousChanges = changes;
    }
  }
  return answers.length + pushes.length > 0 ? { answers, pushes } : notPlain;
}
