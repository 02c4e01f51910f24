/**
 * A hand-written protobuf decoder for the message Future in agent.proto, which is faster than the generated code. For bytes that are
 * broken, or not as our own encoders write them, each function returns `notPlain` (undefined), and the generated code takes over.
 */
import { copyBytes } from './bytes.ts';
import { defaultContentType } from './futures.ts';
import type { Future, FutureState, Rejection } from './futures.ts';
import { agent } from './agent-messages.ts';
import { delimitedTag, notPlain, outOfBounds, readFieldEnd, varintTag } from './plain-fields.ts';
import { checkedFuture } from './server-frames.ts';
import type { StrictReader } from './strict-reader.ts';

const { FutureState: states } = agent;

/** By the state's number in the protobuf enum. */
export const stateNames: Readonly<Record<number, FutureState>> = {
  [states.PENDING]: 'pending',
  [states.RESOLVED]: 'resolved',
  [states.REJECTED]: 'rejected',
  [states.EXPIRED]: 'expired',
};

function readRejection(reader: StrictReader, end: number): Rejection | undefined {
  let code = '';
  let message = '';
  let previousTag = 0;
  while (reader.pos < end) {
    const tag = reader.tag();
    if (tag <= previousTag) return notPlain;
    previousTag = tag;
    if (tag === delimitedTag(1)) code = reader.stringVerify();
    else if (tag === delimitedTag(2)) message = reader.stringVerify();
    else return notPlain;
  }
  return reader.pos === end ? { code, message } : notPlain;
}

/** Consecutive futures mostly have the same producer. Reusing its string saves an allocation. */
let lastProducer = '';

/** Reads an agent.Future up to `end`. Its fields may contradict each other: the caller checks that. */
export function readFuture(reader: StrictReader, end: number): Future | undefined {
  let key = '';
  let generation = 0;
  let state: FutureState | undefined;
  let revision = 0;
  let value: Uint8Array | undefined;
  let contentType = '';
  let sensitive = false;
  let rejection: Rejection | undefined;
  let producer = '';
  let changedAtMs = 0;
  let expiresAtMs: number | undefined;
  let deadlineAtMs: number | undefined;
  let producerGoneSinceMs: number | undefined;
  let producerLostAtMs: number | undefined;
  let previousTag = 0;
  while (reader.pos < end) {
    const tag = reader.tag();
    // Each field once, and in order. Repeated fields have to be merged, which the generated code does.
    if (tag <= previousTag) return notPlain;
    previousTag = tag;
    if (tag === delimitedTag(1)) key = reader.stringVerify();
    else if (tag === varintTag(2)) generation = reader.uint64();
    else if (tag === varintTag(3)) state = stateNames[reader.int32()];
    else if (tag === varintTag(4)) revision = reader.uint64();
    else if (tag === delimitedTag(5)) value = reader.bytes();
    else if (tag === delimitedTag(6)) contentType = reader.stringLikelyEqualTo(defaultContentType);
    else if (tag === varintTag(7)) sensitive = reader.bool();
    else if (tag === delimitedTag(8)) {
      const rejectionEnd = readFieldEnd(reader, end);
      rejection = rejectionEnd === outOfBounds ? undefined : readRejection(reader, rejectionEnd);
      if (rejection === undefined) return notPlain;
    } else if (tag === delimitedTag(9)) {
      producer = reader.stringLikelyEqualTo(lastProducer);
      lastProducer = producer;
    } else if (tag === varintTag(10)) changedAtMs = reader.uint64();
    else if (tag === varintTag(11)) expiresAtMs = reader.uint64();
    else if (tag === varintTag(12)) deadlineAtMs = reader.uint64();
    else if (tag === varintTag(13)) producerGoneSinceMs = reader.uint64();
    else if (tag === varintTag(14)) producerLostAtMs = reader.uint64();
    else return notPlain;
  }
  if (reader.pos !== end || state === undefined) return notPlain;
  // The reader returns Infinity for a number that is too large, so one sum checks all numbers.
  const optionalTimesSum =
    (expiresAtMs ?? 0) + (deadlineAtMs ?? 0) + (producerGoneSinceMs ?? 0) + (producerLostAtMs ?? 0);
  if (generation + revision + changedAtMs + optionalTimesSum === Infinity) return notPlain;
  const future: { -readonly [Name in keyof Future]: Future[Name] } = {
    key,
    generation,
    state,
    revision,
    contentType,
    sensitive,
    producer,
    changedAtMs,
  };
  if (value !== undefined) future.value = copyBytes(value);
  if (rejection !== undefined) future.rejection = rejection;
  if (expiresAtMs !== undefined) future.expiresAtMs = expiresAtMs;
  if (deadlineAtMs !== undefined) future.deadlineAtMs = deadlineAtMs;
  if (producerGoneSinceMs !== undefined) future.producerGoneSinceMs = producerGoneSinceMs;
  if (producerLostAtMs !== undefined) future.producerLostAtMs = producerLostAtMs;
  return future;
}

/** Reads a future with its length prefix. Throws PROTOCOL_ERROR if its fields contradict each other. */
export function readFutureField(reader: StrictReader, end: number): Future | undefined {
  const futureEnd = readFieldEnd(reader, end);
  const future = futureEnd === outOfBounds ? undefined : readFuture(reader, futureEnd);
  return future === undefined ? notPlain : checkedFuture(future);
}
