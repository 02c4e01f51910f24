/**
 * The subprotocol futurestore.v1.protobuf: one protobuf message per WebSocket message.
 *
 * Frequent messages take a hand-written fast path (the plain-*.ts files). Its functions return false or undefined for any other message,
 * which the generated code (`agent.*`) then handles.
 */
import { errorMessage } from '../lib/values/index.ts';
import {
  checkedForSending,
  checkedRequest,
  clientFrameToMessage,
  helloFromMessage,
  receiveRequest,
  RequestIds,
  requestsPerFrameMax,
  requestToMessage,
} from './client-frames.ts';
import { FuturestoreError } from './errors.ts';
import type {
  ClientFrame,
  FrameCodec,
  Hello,
  ReceivedClientFrame,
  ReceivedServerFrame,
  RefusedRequest,
  Request,
  ServerFrame,
  SharedPush,
} from './frames.ts';
import {
  changeFromMessage,
  changeToMessage,
  failureToMessage,
  malformed,
  numberToSend,
} from './future-messages.ts';
import { limits } from './futures.ts';
import type { Change } from './futures.ts';
import { agent } from './agent-messages.ts';
import { readWriteRequest, writeAnswerToWrite, writeFutureChange } from './plain-messages.ts';
import {
  readGetRequest,
  readPlainServerFrame,
  writePlainRequest,
  writeReadAnswer,
} from './plain-deliveries.ts';
import { encodeSized, encodeWith } from './plain-writer.ts';
import type { PlainWriter } from './plain-writer.ts';
import type { WriterType } from './protobuf.ts';
import {
  checkedDistinctAnswers,
  answerToMessage,
  assertNotEmpty,
  goawayToMessage,
  requestIdToSend,
  serverFrameFromMessage,
  welcomeToMessage,
} from './server-frames.ts';
import {
  checkPacketCount,
  packetBytes,
  streamPacketFromMessage,
  streamPacketToMessage,
} from './stream-messages.ts';
import type { StreamPacket } from './stream-packets.ts';
import { partsPerFrameMax, partsWithoutBound, StrictReader } from './strict-reader.ts';

// A tag is the field's number in agent.proto, shifted by three, plus its wire type.
const varintTag = (field: number): number => field << 3;
const delimitedTag = (field: number): number => (field << 3) | 2;

const clientFrameFields = { hello: 1, requests: 2, streams: 3 } as const;
const serverFrameFields = {
  welcome: 1,
  answers: 2,
  pushes: 3,
  goaway: 4,
  revision: 5,
  authExpiring: 6,
  streams: 7,
  endpoints: 8,
} as const;
const pushFields = {
  subscription: 1,
  changes: 2,
  revision: 3,
  caughtUp: 4,
  ended: 5,
  also: 6,
  catchingUpTo: 7,
} as const;

/** Starts a length-delimited field. Everything that is written until `endNested` is its content. */
function startNested(writer: WriterType, field: number): void {
  writer.uint32(delimitedTag(field)).fork();
}

function endNested(writer: WriterType): void {
  writer.ldelim();
}

/** Writes a nested message with its generated encoder. */
function writeNested<Message>(
  writer: WriterType,
  field: number,
  type: { encode(message: Message, writer?: WriterType): WriterType },
  message: Message,
): void {
  startNested(writer, field);
  type.encode(message, writer);
  endNested(writer);
}

/** The generated decoders skip fields that they do not know. A `StrictReader` remembers the first such field. */
function refuseUnknownField(reader: StrictReader, where: string): void {
  if (reader.unknownField !== undefined) throw malformed(where, describeUnknown(reader.unknownField));
}

const describeUnknown = (field: number): string =>
  `has a field that this version does not know, or a field of the wrong type (number ${field}, possibly in a nested message)`;

/** Decodes the result of `encodeChange`. Throws PROTOCOL_ERROR for anything else. */
export function decodeChange(bytes: Uint8Array): Change {
  return decodeWith(readChange, bytes, Number.POSITIVE_INFINITY);
}

function readChange(reader: StrictReader): Change {
  const message = agent.Change.decode(reader.reader);
  refuseUnknownField(reader, 'the change');
  return changeFromMessage(message);
}

function writeChange(writer: PlainWriter, change: Change): void {
  if (change.kind === 'future') writeFutureChange(writer, change);
  else agent.Change.encode(changeToMessage(change), writer);
}

/** Encodes the change as an agent.Change message. The bytes are shared by all subscriptions that get the change. */
export function encodeChange(change: Change): Uint8Array {
  return encodeWith(writeChange, change);
}

function writeClientFrame(writer: PlainWriter, frame: ClientFrame): void {
  const hasOnlyRequests =
    frame.requests.length > 0 && frame.hello === undefined && frame.streams === undefined;
  if (!hasOnlyRequests) {
    agent.ClientFrame.encode(clientFrameToMessage(frame), writer);
    return;
  }
  for (const request of checkedForSending(frame.requests)) {
    startNested(writer, clientFrameFields.requests);
    const tookFastPath = writePlainRequest(writer, request);
    if (!tookFastPath) agent.Request.encode(requestToMessage(request), writer);
    endNested(writer);
  }
}

function writeServerFrame(writer: PlainWriter, frame: ServerFrame): void {
  assertNotEmpty(frame);
  const { welcome, answers, pushes, goaway, revision, authExpiring } = frame;
  if (welcome !== undefined)
    writeNested(writer, serverFrameFields.welcome, agent.Welcome, welcomeToMessage(welcome));
  for (const answer of answers) {
    startNested(writer, serverFrameFields.answers);
    // Try the two fast paths: for the answer to a write, and for the answer to a read.
    const tookFastPath = writeAnswerToWrite(writer, answer) || writeReadAnswer(writer, answer);
    if (!tookFastPath) agent.Answer.encode(answerToMessage(answer), writer);
    endNested(writer);
  }
  for (const push of pushes) {
    startNested(writer, serverFrameFields.pushes);
    writePush(writer, push);
    endNested(writer);
  }
  if (goaway !== undefined)
    writeNested(writer, serverFrameFields.goaway, agent.Goaway, goawayToMessage(goaway));
  if (revision !== undefined)
    writer.uint32(varintTag(serverFrameFields.revision)).uint64(numberToSend(revision));
  if (authExpiring !== undefined) {
    const message = { remainingMs: numberToSend(authExpiring.remainingMs) };
    writeNested(writer, serverFrameFields.authExpiring, agent.AuthExpiring, message);
  }
  if (frame.streams !== undefined)
    for (const packet of frame.streams)
      writeNested(writer, serverFrameFields.streams, agent.StreamPacket, streamPacketToMessage(packet));
  if (frame.endpoints !== undefined)
    for (const endpoint of frame.endpoints)
      writer.uint32(delimitedTag(serverFrameFields.endpoints)).string(endpoint);
}

/** A frame with stream records is large, so it is written straight into a buffer of its size. */
function encodeFrame<Frame extends ClientFrame | ServerFrame>(
  write: (writer: PlainWriter, frame: Frame) => void,
  frame: Frame,
): Uint8Array {
  if (frame.streams === undefined) return encodeWith(write, frame);
  return encodeSized(
    write,
    frame,
    frame.streams.reduce((sum, packet) => sum + packetBytes(packet), 0),
  );
}

/** Written by hand, so that the encoded changes are only copied. */
function writePush(writer: WriterType, push: SharedPush): void {
  writer.uint32(varintTag(pushFields.subscription)).uint64(requestIdToSend(push.subscription));
  for (const change of push.changes) writer.uint32(delimitedTag(pushFields.changes)).bytes(change.encoded);
  writer.uint32(varintTag(pushFields.revision)).uint64(numberToSend(push.revision));
  if (push.caughtUp) writer.uint32(varintTag(pushFields.caughtUp)).bool(true);
  if (push.ended !== undefined)
    writeNested(writer, pushFields.ended, agent.Error, failureToMessage(push.ended));
  // `also` lists other subscriptions that get the same push.
  if (push.also !== undefined) {
    startNested(writer, pushFields.also);
    for (const subscription of push.also) writer.uint64(requestIdToSend(subscription));
    endNested(writer);
  }
  if (push.catchingUpTo !== undefined)
    writer.uint32(varintTag(pushFields.catchingUpTo)).uint64(numberToSend(push.catchingUpTo));
}

/** Turns everything that a decoder throws into a PROTOCOL_ERROR. `partsMax` limits the nested messages and strings. */
function decodeWith<T>(decode: (reader: StrictReader) => T, bytes: Uint8Array, partsMax: number): T {
  try {
    return decode(new StrictReader(bytes, partsMax));
  } catch (error) {
    if (error instanceof FuturestoreError) throw error;
    const reason = errorMessage(error);
    throw new FuturestoreError('PROTOCOL_ERROR', `the frame is not a valid protobuf message: ${reason}`, {
      cause: error,
    });
  }
}

/** Decodes one request at a time, so that each can be refused on its own, and their number is limited while reading. */
function readClientFrame(reader: StrictReader): ReceivedClientFrame {
  const requests: (Request | RefusedRequest)[] = [];
  const ids = new RequestIds();
  let hello: Hello | undefined;
  let streams: StreamPacket[] | undefined;
  while (reader.pos < reader.len) {
    const tag = reader.tag();
    if (tag === delimitedTag(clientFrameFields.requests)) {
      if (requests.length === requestsPerFrameMax) {
        throw malformed(
          'the frame',
          `has more than ${requestsPerFrameMax} requests: send them in several frames`,
        );
      }
      requests.push(readRequest(reader, ids));
    } else if (tag === delimitedTag(clientFrameFields.hello)) {
      if (hello !== undefined) throw malformed('the frame', 'has two hellos');
      hello = helloFromMessage(agent.Hello.decode(reader.reader, reader.size()));
      refuseUnknownField(reader, 'the hello');
    } else if (tag === delimitedTag(clientFrameFields.streams)) {
      const message = agent.StreamPacket.decode(reader.reader, reader.size());
      refuseUnknownField(reader, 'a stream packet');
      streams ??= [];
      streams.push(streamPacketFromMessage(message));
      checkPacketCount(streams.length);
    } else throw malformed('the frame', `has a field that this version does not know (tag ${tag})`);
  }
  if (streams !== undefined)
    return hello === undefined ? { requests, streams } : { hello, requests, streams };
  if (hello !== undefined) return { hello, requests };
  if (requests.length === 0) throw malformed('the frame', 'is empty');
  return { requests };
}

function readRequest(reader: StrictReader, ids: RequestIds): Request | RefusedRequest {
  const length = reader.size();
  const fromFastPath = readWriteRequest(reader, length) ?? readGetRequest(reader, length);
  if (fromFastPath !== undefined) {
    ids.add(fromFastPath.id);
    return checkedRequest(fromFastPath);
  }
  const message = agent.Request.decode(reader.reader, length);
  const { id } = message;
  ids.add(id);
  const unknown = reader.unknownField;
  if (unknown === undefined) return receiveRequest(id, message);
  // Refuse only this request, and reset the reader for the next one.
  reader.unknownField = undefined;
  return { id, refused: { code: 'PROTOCOL_ERROR', message: `the request ${describeUnknown(unknown)}` } };
}

function readServerFrame(reader: StrictReader): ReceivedServerFrame {
  const fromFastPath = readPlainServerFrame(reader);
  if (fromFastPath !== undefined)
    return { ...fromFastPath, answers: checkedDistinctAnswers(fromFastPath.answers) };
  const message = agent.ServerFrame.decode(reader.reader);
  refuseUnknownField(reader, 'the frame');
  return serverFrameFromMessage(message);
}

export const protobufCodec: FrameCodec = {
  subprotocol: 'futurestore.v1.protobuf',
  binary: true,
  encodeClientFrame(frame) {
    return encodeFrame(writeClientFrame, frame);
  },
  decodeClientFrame(bytes) {
    if (bytes.length > limits.frameBytesMax) {
      throw malformed('the frame', `has ${bytes.length} bytes: at most ${limits.frameBytesMax} are allowed`);
    }
    return decodeWith(readClientFrame, bytes, partsPerFrameMax);
  },
  encodeServerFrame(frame) {
    return encodeFrame(writeServerFrame, frame);
  },
  decodeServerFrame(bytes) {
    return decodeWith(readServerFrame, bytes, partsWithoutBound);
  },
};
