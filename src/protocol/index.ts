/**
 * The protocol: the messages that agents and servers exchange, as plain data, and their two encodings.
 *
 * Owns the generated messages, the two codecs, the limits, and the registry of errors. The codecs make every check that
 * needs no knowledge of the state. May call scopes, for the grammar of keys and patterns.
 *
 * Promises:
 * - What a decoder returns is within the limits, and shares no memory with the received bytes.
 * - A decoder throws only FuturestoreError.
 * - An encoder refuses a value that it cannot encode exactly.
 *
 * What is marked as internal is in no declaration for users of the library, who do not have the types of protobufjs.
 *
 * It also has small helpers that several rooms need and that know nothing of messages, such as a queue and a limit on log lines.
 */
/** @internal */
export { revocationFromMessage, revocationToMessage } from './access-messages.ts';
export * from './addresses.ts';
export { copyBytes, lastingBytes, takeMemoryFrom } from './bytes.ts';
export { Counts } from './counts.ts';
export { TransientMap } from './transient-map.ts';
export { Deadlines } from './deadlines.ts';
export {
  certificateParts,
  extensionText,
  type CertificateExtension,
  type CertificateParts,
} from './certificate-parts.ts';
export { clientCertificateProblem, dnsNamesIn, skewMs } from './client-certificates.ts';
export { derElementAt, derElementsIn, derTags, objectIdentifierIn, type DerElement } from './der.ts';
export * from './durations.ts';
export * from './errors.ts';
export * from './frames.ts';
/** @internal */
export * from './future-messages.ts';
export * from './futures.ts';
export * from './request-kinds.ts';
export { LogBudget } from './log-budget.ts';
export * from './packed-records.ts';
/** @internal */
export { messages } from './store-messages.ts';
/** @internal */
export { readOperation, writeFuture, writeOperation, writeWriteResult } from './plain-messages.ts';
/** @internal */
export { readFuture } from './plain-deliveries.ts';
/** @internal */
export { encodeBriefly, encodeLasting, encodeMessage, encodeWith, type PlainWriter } from './plain-writer.ts';
export { editDistance, nearestName } from './nearest-name.ts';
export { isNetwork, Networks } from './networks.ts';
export { decodeChange, encodeChange, protobufCodec } from './protobuf-codec.ts';
export { jsonCodec } from './json-codec.ts';
export * from './codecs.ts';
export { Queue } from './queue.ts';
export { printableJson, withoutUnprintable } from './printable-json.ts';
export { parseJson } from './json-text.ts';
export { levelAmong, levelNeeded, levelToken, protocolLevel } from './levels.ts';
/** @internal */
export { partsWithoutBound, StrictReader } from './strict-reader.ts';
export {
  reasonWithRetryAfter,
  retryAfterMsOfField,
  retryAfterMsOfReason,
  retryAfterSeconds,
} from './retry-after.ts';
export { readPem, readPemText, type PemKind } from './pem-files.ts';
export { decodeTextFile, encodingProblem, placeOfPath, readTokenText } from './text-files.ts';
/** @internal */
export { openAwaitFromMessage, openAwaitToMessage } from './wait-messages.ts';
export { UnidentifiedSockets } from './unidentified-sockets.ts';
export { parseYaml, YamlError, type YamlFile } from './yaml-files.ts';
export { helloProblem, isPlaceAmongWaits, operationProblem, requestProblem } from './request-checks.ts';
export { denied, writeRefusal, type Refusal } from './write-permissions.ts';
export { parseSize } from './scopes/index.ts';
export type { Revocation } from './scopes/index.ts';
