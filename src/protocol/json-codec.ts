/** The subprotocol futurestore.v1.json: the same messages in protobuf's JSON mapping, for people and browsers. */
import { errorMessage } from '../lib/values/index.ts';
import {
  clientFrameToMessage,
  helloFromMessage,
  receiveRequest,
  RequestIds,
  requestsPerFrameMax,
} from './client-frames.ts';
import { FuturestoreError } from './errors.ts';
import type {
  FrameCodec,
  Hello,
  ReceivedClientFrame,
  RefusedRequest,
  Request,
  ServerFrame,
} from './frames.ts';
import { changeToMessage, failureToMessage, malformed, numberToSend } from './future-messages.ts';
import { limits } from './futures.ts';
import { messageFromJson, messageToJson } from './json-mapping.ts';
import { parseJson } from './json-text.ts';
import type { JsonValue } from './json-text.ts';
import { isRequestId } from './request-checks.ts';
import {
  answerToMessage,
  assertNotEmpty,
  goawayToMessage,
  requestIdToSend,
  serverFrameFromMessage,
  welcomeToMessage,
} from './server-frames.ts';
import type { ServerFrameMessage } from './server-frames.ts';
import { checkPacketCount, streamPacketFromMessage, streamPacketToMessage } from './stream-messages.ts';
import type { StreamPacket } from './stream-packets.ts';
import { partsPerFrameMax } from './strict-reader.ts';

/** Valid frames have at most seven levels of messages, with arrays between them. */
const depthMax = 16;
const strictText = new TextDecoder('utf-8', { fatal: true, ignoreBOM: true });

/** JSON objects are returned as Maps. `valuesMax` limits the number of JSON values in the frame. */
function parseFrame(bytes: Uint8Array, valuesMax: number): JsonValue {
  try {
    return parseJson(strictText.decode(bytes), { depthMax, valuesMax });
  } catch (error) {
    const reason = errorMessage(error);
    throw new FuturestoreError('PROTOCOL_ERROR', `the frame is not valid JSON: ${reason}`, {
      cause: error,
    });
  }
}

function readClientFrame(frame: JsonValue): ReceivedClientFrame {
  if (!(frame instanceof Map)) throw malformed('the frame', 'is not a JSON object');
  const members: ReadonlyMap<string, JsonValue> = frame;
  for (const name of members.keys()) {
    if (name !== 'hello' && name !== 'requests' && name !== 'streams')
      throw malformed('the frame', 'has a field that this version does not know');
  }
  const requests = readRequests(members.get('requests') ?? []);
  const hello = readHello(members.get('hello') ?? null);
  const streams = readStreams(members.get('streams') ?? []);
  if (streams.length > 0) return { ...(hello && { hello }), requests, streams };
  if (hello !== undefined) return { hello, requests };
  if (requests.length === 0) throw malformed('the frame', 'is empty');
  return { requests };
}

function readHello(hello: JsonValue): Hello | undefined {
  return hello === null ? undefined : helloFromMessage(messageFromJson('Hello', hello, 'hello'));
}

function readStreams(received: JsonValue): readonly StreamPacket[] {
  if (!Array.isArray(received)) throw malformed('streams', 'is not a JSON array');
  const values: readonly JsonValue[] = received;
  checkPacketCount(values.length);
  return values.map((value) =>
    streamPacketFromMessage(messageFromJson('StreamPacket', value, 'a stream packet')),
  );
}

function readRequests(received: JsonValue): readonly (Request | RefusedRequest)[] {
  if (!Array.isArray(received)) throw malformed('requests', 'is not a JSON array');
  const values: readonly JsonValue[] = received;
  if (values.length > requestsPerFrameMax) {
    throw malformed(
      'the frame',
      `has more than ${requestsPerFrameMax} requests: send them in several frames`,
    );
  }
  const ids = new RequestIds();
  return values.map((value) => readRequest(value, ids));
}

function readRequest(value: JsonValue, ids: RequestIds): Request | RefusedRequest {
  const id = readId(value);
  ids.add(id);
  try {
    return receiveRequest(id, messageFromJson('Request', value, 'the request'));
  } catch (error) {
    if (!(error instanceof FuturestoreError)) throw error;
    return { id, refused: { code: 'PROTOCOL_ERROR', message: error.message } };
  }
}

/** Returns 0 if the request has no valid id. `RequestIds.add` then refuses the whole frame, because no answer could name the request. */
function readId(value: JsonValue): number {
  const id: JsonValue | undefined = value instanceof Map ? value.get('id') : undefined;
  const number = typeof id === 'string' && /^[0-9]{1,16}$/.test(id) ? Number(id) : id;
  return typeof number === 'number' && isRequestId(number) ? number : 0;
}

function serverFrameToMessage(frame: ServerFrame): ServerFrameMessage {
  assertNotEmpty(frame);
  const { welcome, answers, pushes, goaway, revision, authExpiring } = frame;
  return {
    answers: answers.map(answerToMessage),
    ...(frame.streams && { streams: frame.streams.map(streamPacketToMessage) }),
    pushes: pushes.map(({ subscription, changes, revision: upTo, caughtUp, catchingUpTo, ended, also }) => ({
      subscription: requestIdToSend(subscription),
      changes: changes.map(({ change }) => changeToMessage(change)),
      revision: numberToSend(upTo),
      caughtUp,
      ...(catchingUpTo === undefined ? undefined : { catchingUpTo: numberToSend(catchingUpTo) }),
      ...(ended === undefined ? undefined : { ended: failureToMessage(ended) }),
      // `also` lists other subscriptions that get the same push.
      ...(also === undefined ? undefined : { also: also.map(requestIdToSend) }),
    })),
    ...(welcome === undefined ? undefined : { welcome: welcomeToMessage(welcome) }),
    ...(goaway === undefined ? undefined : { goaway: goawayToMessage(goaway) }),
    ...(revision === undefined ? undefined : { revision: numberToSend(revision) }),
    ...(frame.endpoints && { endpoints: [...frame.endpoints] }),
    ...(authExpiring === undefined
      ? undefined
      : { authExpiring: { remainingMs: numberToSend(authExpiring.remainingMs) } }),
  };
}

const encodeText = (json: object): Uint8Array => Buffer.from(JSON.stringify(json));

/** Base64 makes values a third longer, so the limit on frames leaves about 800 KiB for a value. */
export const jsonCodec: FrameCodec = {
  subprotocol: 'futurestore.v1.json',
  binary: false,
  encodeClientFrame(frame) {
    return encodeText(messageToJson('ClientFrame', clientFrameToMessage(frame)));
  },
  decodeClientFrame(bytes) {
    if (bytes.length > limits.frameBytesMax) {
      throw malformed('the frame', `has ${bytes.length} bytes: at most ${limits.frameBytesMax} are allowed`);
    }
    return readClientFrame(parseFrame(bytes, partsPerFrameMax));
  },
  encodeServerFrame(frame) {
    return encodeText(messageToJson('ServerFrame', serverFrameToMessage(frame)));
  },
  decodeServerFrame(bytes) {
    return serverFrameFromMessage(
      messageFromJson('ServerFrame', parseFrame(bytes, Number.POSITIVE_INFINITY), 'the frame'),
    );
  },
};
