/**
 * The protocol: the messages between agents and servers, as plain data and in their two encodings.
 *
 * Owns the generated messages, the two codecs, the limits and the error registry. The codecs perform all stateless
 * validation. May call scopes, for the syntax of keys and patterns.
 *
 * Guarantees:
 * - Decoded data is within the limits, and shares no memory with the received bytes, except for large stream records.
 * - A decoder throws only FuturestoreError.
 * - An encoder refuses any value that it cannot encode exactly.
 *
 * Exports marked as internal are omitted from the published declarations, because library users do not have the
 * protobufjs types.
 */
/** @internal */
export { revocationFromMessage, revocationToMessage } from './access-messages.ts';
export * from './addresses.ts';
export { copyBytes, allocateLongLived, takeMemoryFrom } from './bytes.ts';
/** @internal */
export { connectionTimes } from './connection-times.ts';
export * from './durations.ts';
export * from './errors.ts';
export * from './frames.ts';
/** @internal */
export * from './future-messages.ts';
export * from './futures.ts';
export * from './request-kinds.ts';
export * from './packed-records.ts';
/** @internal */
export { messages } from './messages.ts';
/** @internal */
export { readOperation, writeFuture, writeOperation, writeWriteResult } from './plain-messages.ts';
/** @internal */
export { readFuture } from './plain-deliveries.ts';
/** @internal */
export {
  encodeShortLived,
  encodeLongLived,
  encodeMessage,
  encodeSized,
  encodeWith,
  type PlainWriter,
} from './plain-writer.ts';
export { decodeChange, encodeChange, protobufCodec } from './protobuf-codec.ts';
export { jsonCodec } from './json-codec.ts';
export * from './codecs.ts';
export { jsonSizeProblems, JsonTextError, parseJson } from './json-text.ts';
export {
  offeredProtocolLevel,
  levelSubprotocol,
  protocolLevel,
  catchingUpLevel,
  clockRevisionLevel,
  restoreFloorLevel,
  foundingIdLevel,
  serverLevelLeast,
  staleSnapshotLevel,
} from './levels.ts';
export { StreamPacer } from './stream-pacer.ts';
export { recordCost, streamLimits, streamProblem, windowWithin } from './stream-packets.ts';
export type { RoutedPacket, StreamData, StreamOpen, StreamPacket } from './stream-packets.ts';
/** @internal */
export { packetBytes, streamPacketFromMessage, streamPacketToMessage } from './stream-messages.ts';
/** @internal */
export { partsWithoutBound, StrictReader } from './strict-reader.ts';
export {
  reasonWithRetryAfter,
  retryAfterMsOfField,
  retryAfterMsOfReason,
  retryAfterSeconds,
} from './retry-after.ts';
/** @internal */
export { openAwaitFromMessage, openAwaitToMessage } from './wait-messages.ts';
export {
  helloProblem,
  isWaitsCursor,
  operationProblem,
  requestProblem,
  isRejectionCode,
  quotedForError,
} from './request-checks.ts';
export { denied, writeRefusal, type Refusal } from './write-permissions.ts';
export { parseSize } from './scopes/index.ts';
export type { Revocation } from './scopes/index.ts';
export { expectAnswer, PortRequests, type AnswerOfKind } from './port-requests.ts';
export { missingCertificateTexts } from './missing-certificate.ts';
