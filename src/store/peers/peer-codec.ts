/**
 * Encodes and decodes the frames between servers. The decoder is strict: it refuses with PROTOCOL_ERROR whatever no server
 * would send. Payloads in a decoded frame are views into the given bytes, so each frame needs a buffer of its own, as
 * `FrameAssembler` makes it.
 *
 * A link is a connection between two servers, and the hello is its first frame. An incarnation (`run` on the wire) is one life of a
 * server's process.
 *
 * The usual frame is a batch: Raft messages, commands that a follower forwards to the leader (`forward`), and optional extras.
 */
import assert from 'node:assert/strict';
import type { Writer } from 'protobufjs/minimal.js';
import { errorMessage } from '../../lib/values/index.ts';
import {
  encodeSized,
  FuturestoreError,
  isPeersAddress,
  messages,
  packetBytes,
  streamPacketFromMessage,
  streamPacketToMessage,
  StrictReader,
} from '../../protocol/index.ts';
import type { RoutedPacket } from '../../protocol/index.ts';
import { asMemberId, asTerm } from '../raft/index.ts';
import type { MemberId, Message, SnapshotPoint } from '../raft/index.ts';
import { snapshotPointFromMessage, snapshotPointToMessage } from '../disk/index.ts';
import { frameBytesMax, lengthBytes } from './framing.ts';
import { orderFromMessage, orderToMessage, outcomeFromMessage, outcomeToMessage } from './agents-messages.ts';
import {
  policyAnswerFromMessage,
  policyAnswerToMessage,
  policyQuestionFromMessage,
  policyQuestionToMessage,
} from './policy-messages.ts';
import { asWhole, memberIdsOf, raftFromProtobuf, raftToProtobuf } from './raft-messages.ts';
import {
  waitsAnswerFromMessage,
  waitsAnswerToMessage,
  waitsQuestionFromMessage,
  waitsQuestionToMessage,
} from './waits-messages.ts';
import { gracePausesMax } from './types.ts';
import type { GraceReading, PeerBatch, PeerLogStatus, PeerStatus, SnapshotStreamPart } from './types.ts';

export const protocolError = (message: string, cause?: unknown): FuturestoreError =>
  new FuturestoreError('PROTOCOL_ERROR', message, cause === undefined ? undefined : { cause });

export const isProtocolError = (error: unknown): error is FuturestoreError =>
  error instanceof FuturestoreError && error.code === 'PROTOCOL_ERROR';

/**
 * The most earlier incarnations that a hello can list. At eight bytes each, they fit in a hello. They suffice for a server that restarts
 * every second for an hour without reaching a peer.
 */
export const lineageMax = 4096;

/**
 * The most messages, texts and byte strings in one frame. An empty one takes 2 bytes on the wire but about a hundred in
 * memory, so the frame's length alone is no bound.
 */
const fieldsPerFrameMax = 500_000;

export interface PeerHello {
  readonly clusterId: string;
  readonly from: MemberId;
  readonly to: MemberId;
  readonly incarnation: number;
  readonly diskId: Uint8Array;
  /** The protocol version of the link. */
  readonly version: number;
  /** The link carries one snapshot and nothing else. */
  readonly bulk: boolean;
  /** The link carries stream packets and nothing else. */
  readonly streams?: true;
  readonly status: PeerLogStatus;
  /** Where peers reach the sender: 'host:port'. */
  readonly address: string;
  /** The earlier incarnations on the sender's disk, oldest first. */
  readonly lineage: readonly number[];
}

export type PeerFrame =
  | { readonly kind: 'hello'; readonly hello: PeerHello }
  | { readonly kind: 'batch'; readonly batch: PeerBatch }
  /** One part of a snapshot. Its `stream` is unrelated to the clients' streams below. */
  | { readonly kind: 'chunk'; readonly stream: SnapshotStreamPart }
  | { readonly kind: 'stream'; readonly packet: RoutedPacket }
  | { readonly kind: 'snapshot_refused'; readonly point: SnapshotPoint; readonly reason: string }
  | {
      readonly kind: 'hello_refused';
      readonly reason: string;
      /** The refused server is no longer a member. */
      readonly removed: boolean;
      /** The refused server's disk has lost data. */
      readonly outdated?: true;
      /** The refused server has another founding id. */
      readonly secondCluster?: true;
      /** The refusing server has committed entries. */
      readonly hasHistory?: true;
    }
  /**
   * A frame without content. From the side that dialled it is a ping. From the side that listens it means that the hello or
   * the whole snapshot was accepted, or it answers a ping.
   */
  | { readonly kind: 'empty' };

type FrameProperties = messages.peer.PeerFrame.$Properties;
type DecodedFrame = messages.peer.PeerFrame;

const diskIdBytes = 16;
const reasonLengthMax = 1000;
const textLengthMax = 1000;
const warningsMax = 16;

// ---- encoding

const statusToMessage = ({
  health,
  warnings,
  listed,
  graceClock,
  ...status
}: PeerStatus): messages.peer.PeerStatus.$Properties => ({
  ...status,
  ...(health && {
    health: { ...health, hears: { ids: [...health.hears] }, reaches: { ids: [...health.reaches] } },
  }),
  ...(listed && { listed: { ids: [...listed] } }),
  ...(graceClock && { graceClock: { ...graceClock, pauses: [...graceClock.pauses] } }),
  ...(warnings && {
    warnings: warnings.slice(0, warningsMax).map((warning) => warning.slice(0, textLengthMax)),
  }),
});

type NullableFields<Fields> = { [Name in keyof Fields]: Fields[Name] | null };

/** The encoder skips null. Omitting a field instead would give the object another shape, and deoptimise the encoder. */
const batchToMessage = ({
  raft,
  forward,
  forwardTerm,
  clusterTimeMs,
  wallTimeMs,
  status,
  transferTo,
  agentsOrder,
  agentsOutcome,
  waitsQuestion,
  waitsAnswer,
  policyQuestion,
  policyAnswer,
}: PeerBatch): NullableFields<FrameProperties> => ({
  raft: raft.map(raftToProtobuf),
  forward: [...forward],
  forwardTerm: asWhole(forwardTerm),
  clusterTimeMs: clusterTimeMs === undefined ? null : asWhole(clusterTimeMs),
  wallTimeMs: wallTimeMs === undefined ? null : asWhole(wallTimeMs),
  status: status ? statusToMessage(status) : null,
  transferTo: transferTo === undefined ? null : asMemberId(transferTo),
  agentsOrder: agentsOrder ? orderToMessage(agentsOrder) : null,
  agentsOutcome: agentsOutcome ? outcomeToMessage(agentsOutcome) : null,
  waitsQuestion: waitsQuestion ? waitsQuestionToMessage(waitsQuestion) : null,
  waitsAnswer: waitsAnswer ? waitsAnswerToMessage(waitsAnswer) : null,
  policyQuestion: policyQuestion ? policyQuestionToMessage(policyQuestion) : null,
  policyAnswer: policyAnswer ? policyAnswerToMessage(policyAnswer) : null,
});

const helloToMessage = ({
  incarnation,
  status,
  address,
  lineage,
  ...hello
}: PeerHello): messages.peer.PeerHello.$Properties => {
  assert(
    lineage.length <= lineageMax,
    `a hello with ${lineage.length} incarnations was about to be sent, at most ${lineageMax} are accepted`,
  );
  // `founds`: the sender is starting a new cluster.
  const { term, lastIndex, founds = false, foundingId } = status;
  return {
    ...hello,
    run: incarnation,
    term: asWhole(term),
    lastIndex: asWhole(lastIndex),
    founds,
    ...(foundingId !== undefined && { foundingId }),
    address,
    lineage: lineage.map(asWhole),
  };
};

const frameToMessage = (frame: PeerFrame): FrameProperties => {
  switch (frame.kind) {
    case 'hello':
      return { hello: helloToMessage(frame.hello) };
    case 'batch':
      return batchToMessage(frame.batch) as FrameProperties;
    case 'chunk': {
      const { term, point, part } = frame.stream;
      return { chunk: { term, point: snapshotPointToMessage(point), ...part } };
    }
    case 'stream':
      return { stream: streamPacketToMessage(frame.packet) };
    case 'snapshot_refused': {
      const reason = frame.reason.slice(0, reasonLengthMax);
      return { refused: { point: snapshotPointToMessage(frame.point), reason } };
    }
    case 'hello_refused': {
      const { removed, outdated = false, secondCluster, hasHistory } = frame;
      const reason = frame.reason.slice(0, reasonLengthMax);
      const details = { ...(secondCluster && { secondCluster }), ...(hasHistory && { hasHistory }) };
      return { helloRefused: { reason, removed, outdated, ...details } };
    }
    case 'empty':
      return {};
    default: {
      const unknown: never = frame;
      throw new TypeError(`unknown frame ${JSON.stringify(unknown)}`);
    }
  }
};

/** `fixed32(0)` reserves room for the length. */
const writeFrame = (writer: Writer, frame: PeerFrame): Writer =>
  messages.peer.PeerFrame.encode(frameToMessage(frame), writer.fixed32(0));

/** The size of the frame's first buffer. One that is too small costs a copy. */
const expectedBytes = (frame: PeerFrame): number => {
  if (frame.kind === 'batch') return overheadBytes + batchBytes(frame.batch);
  return frame.kind === 'stream' ? packetBytes(frame.packet) : overheadBytes;
};

/** The frame with its length in front, ready for the socket. */
export const encodeFrame = (frame: PeerFrame): Buffer => {
  const buffer = encodeSized(writeFrame, frame, expectedBytes(frame));
  const length = buffer.length - lengthBytes;
  assert(
    length <= frameBytesMax,
    `a frame of ${length} bytes was about to be sent, at most ${frameBytesMax} are accepted`,
  );
  buffer.writeUInt32BE(length, 0);
  return buffer;
};

/** A larger batch is sent as several frames, so that no frame gets near the limit. */
const splitBytes = 2 * 1024 * 1024;
/** An upper bound for what an entry or message takes beside its payload. */
const overheadBytes = 64;

const sizeOf = (message: Message): number => {
  let size = overheadBytes;
  if (message.kind === 'append_request')
    for (const { payload } of message.entries) size += payload.length + overheadBytes;
  return size;
};

const batchBytes = ({ raft, forward }: PeerBatch): number => {
  let size = 0;
  for (const message of raft) size += sizeOf(message);
  for (const command of forward) size += command.length + overheadBytes;
  return size;
};

interface BatchPart {
  readonly raft: Message[];
  readonly forward: Uint8Array[];
}

/** Distributes a batch's messages and commands, in order, over parts of at most `splitBytes`. A larger item gets a part of its own. */
const splitBatch = ({ raft, forward }: PeerBatch): readonly BatchPart[] => {
  const parts: BatchPart[] = [];
  let lastPartBytes = 0;
  /** Returns the part in which the bytes were reserved. */
  const reserve = (bytes: number): BatchPart => {
    let part = parts.at(-1);
    if (part === undefined || lastPartBytes + bytes > splitBytes) {
      part = { raft: [], forward: [] };
      parts.push(part);
      lastPartBytes = 0;
    }
    lastPartBytes += bytes;
    return part;
  };
  for (const message of raft) reserve(sizeOf(message)).raft.push(message);
  for (const command of forward) reserve(command.length + overheadBytes).forward.push(command);
  return parts;
};

/** The frames that carry a batch, in order. There is nearly always just one. */
export const encodeBatch = (batch: PeerBatch): readonly Buffer[] => {
  if (batchBytes(batch) <= splitBytes) return [encodeFrame({ kind: 'batch', batch })];

  return splitBatch(batch).map(({ raft, forward }, index) => {
    // Only the first frame carries the batch's optional extras.
    const otherFields = index === 0 ? batch : { forwardTerm: batch.forwardTerm };
    return encodeFrame({ kind: 'batch', batch: { ...otherFields, raft, forward } });
  });
};

// ---- decoding

const boundedString = (what: string, value: string, lengthMax = textLengthMax): string => {
  if (value.length > lengthMax)
    throw new RangeError(`${what} has ${value.length} characters, at most ${lengthMax}`);
  return value;
};

const statusFromMessage = (message: messages.peer.PeerStatus): PeerStatus => ({
  name: boundedString('a name', message.name),
  role: boundedString('a role', message.role),
  term: asWhole(message.term),
  commitIndex: asWhole(message.commitIndex),
  appliedIndex: asWhole(message.appliedIndex),
  keys: asWhole(message.keys),
  connections: asWhole(message.connections),
  version: boundedString('a version', message.version),
  ...(message.draining && { draining: true }),
  ...(message.health && {
    health: {
      serves: message.health.serves,
      hears: memberIdsOf(message.health.hears ?? {}),
      reaches: memberIdsOf(message.health.reaches ?? {}),
      delayMs: asWhole(message.health.delayMs ?? 0),
    },
  }),
  ...(message.wallTimeMs && { wallTimeMs: asWhole(message.wallTimeMs) }),
  ...(message.warnings.length > 0 && { warnings: warningsOf(message.warnings) }),
  ...(message.policyDigest && { policyDigest: boundedString('a digest', message.policyDigest) }),
  ...(message.storeBytesMax && { storeBytesMax: asWhole(message.storeBytesMax) }),
  ...(message.backupAtMs && { backupAtMs: asWhole(message.backupAtMs) }),
  ...(message.holdsSessions && { holdsSessions: true }),
  ...(message.graceClock && { graceClock: graceReadingOf(message.graceClock) }),
  ...(message.listed && { listed: memberIdsOf(message.listed) }),
});

const graceReadingOf = (message: messages.peer.GraceReading.$Properties): GraceReading => {
  const pauses = (message.pauses ?? []).map(({ fromMs, untilMs }) => ({
    fromMs: asWhole(fromMs ?? 0),
    untilMs: asWhole(untilMs ?? 0),
  }));
  const isOrdered = pauses.every(
    ({ fromMs, untilMs }, at) => (pauses[at - 1]?.untilMs ?? 0) <= fromMs && fromMs < untilMs,
  );
  if (!isOrdered || pauses.length > gracePausesMax)
    throw new RangeError(
      `a status has ${pauses.length} pauses: at most ${gracePausesMax} are accepted, in order`,
    );
  return { term: asWhole(message.term ?? 0), ranAtMs: asWhole(message.ranAtMs ?? 0), pauses };
};

const warningsOf = (warnings: readonly string[]): readonly string[] => {
  if (warnings.length > warningsMax)
    throw new RangeError(`a status has ${warnings.length} warnings, at most ${warningsMax} are accepted`);
  return warnings.map((warning) => boundedString('a warning', warning));
};

const helloFromMessage = (message: messages.peer.PeerHello): PeerHello => {
  const { diskId, address, lineage } = message;
  if (diskId.length !== diskIdBytes)
    throw new RangeError(`the disk id has ${diskId.length} bytes instead of ${diskIdBytes}`);
  if (!isPeersAddress(address)) throw new RangeError('the address in the hello is not host:port');
  const incarnations = lineage.map(asWhole);
  if (incarnations.length > lineageMax)
    throw new RangeError(
      `the hello has ${incarnations.length} incarnations, at most ${lineageMax} are accepted`,
    );
  return {
    clusterId: boundedString('the cluster id', message.clusterId),
    from: asMemberId(message.from),
    to: asMemberId(message.to),
    incarnation: asWhole(message.run),
    diskId: new Uint8Array(diskId),
    version: asWhole(message.version),
    bulk: message.bulk,
    ...(message.streams && { streams: true }),
    status: {
      term: asWhole(message.term),
      lastIndex: asWhole(message.lastIndex),
      ...(message.founds && { founds: true }),
      ...(message.foundingId && { foundingId: boundedString('the founding id', message.foundingId) }),
    },
    address,
    lineage: incarnations,
  };
};

const chunkFromMessage = (message: messages.peer.SnapshotChunk): SnapshotStreamPart => ({
  term: asTerm(message.term),
  point: snapshotPointFromMessage(message.point),
  part: {
    number: asWhole(message.number),
    records: message.records,
    checksum: asWhole(message.checksum),
    last: message.last,
    recordsTotal: asWhole(message.recordsTotal),
  },
});

/** A batch's fields lie directly in the frame, so a frame is a batch if any of them differs from protobuf's default. */
const hasBatch = ({
  raft,
  forward,
  forwardTerm,
  status,
  clusterTimeMs,
  wallTimeMs,
  transferTo,
  agentsOrder,
  agentsOutcome,
  waitsQuestion,
  waitsAnswer,
  policyQuestion,
  policyAnswer,
}: DecodedFrame): boolean =>
  raft.length > 0 ||
  forward.length > 0 ||
  forwardTerm !== 0 ||
  clusterTimeMs !== 0 ||
  wallTimeMs !== 0 ||
  transferTo !== 0 ||
  [status, agentsOrder, agentsOutcome, waitsQuestion, waitsAnswer, policyQuestion, policyAnswer].some(
    (part) => part !== null,
  );

const batchFromMessage = ({
  raft,
  forward,
  forwardTerm,
  status,
  clusterTimeMs,
  wallTimeMs,
  transferTo,
  agentsOrder,
  agentsOutcome,
  waitsQuestion,
  waitsAnswer,
  policyQuestion,
  policyAnswer,
}: DecodedFrame): PeerBatch => ({
  raft: raft.map(raftFromProtobuf),
  forward,
  forwardTerm: asWhole(forwardTerm),
  clusterTimeMs: clusterTimeMs ? asWhole(clusterTimeMs) : undefined,
  wallTimeMs: wallTimeMs ? asWhole(wallTimeMs) : undefined,
  status: status ? statusFromMessage(status) : undefined,
  transferTo: transferTo ? asMemberId(transferTo) : undefined,
  agentsOrder: agentsOrder ? orderFromMessage(agentsOrder) : undefined,
  agentsOutcome: agentsOutcome ? outcomeFromMessage(agentsOutcome) : undefined,
  waitsQuestion: waitsQuestion ? waitsQuestionFromMessage(waitsQuestion) : undefined,
  waitsAnswer: waitsAnswer ? waitsAnswerFromMessage(waitsAnswer) : undefined,
  policyQuestion: policyQuestion ? policyQuestionFromMessage(policyQuestion) : undefined,
  policyAnswer: policyAnswer ? policyAnswerFromMessage(policyAnswer) : undefined,
});

/** Only packets that belong to a stream pass between servers. The others, such as probes, stay between a client and its gateway. */
const routedPacketFromMessage = (message: messages.agent.StreamPacket): RoutedPacket => {
  const packet = streamPacketFromMessage(message);
  if ('stream' in packet) return packet;
  throw new RangeError(`servers do not pass on a ${packet.kind}`);
};

/** Protobuf allows any combination of fields, but a valid frame has those of at most one kind. */
const frameFromMessage = (message: DecodedFrame): PeerFrame => {
  const { hello, chunk, refused, helloRefused } = message;
  const candidates: PeerFrame[] = [];
  if (hello) candidates.push({ kind: 'hello', hello: helloFromMessage(hello) });
  if (hasBatch(message)) candidates.push({ kind: 'batch', batch: batchFromMessage(message) });
  if (chunk) candidates.push({ kind: 'chunk', stream: chunkFromMessage(chunk) });
  if (message.stream) candidates.push({ kind: 'stream', packet: routedPacketFromMessage(message.stream) });
  if (refused) {
    const reason = boundedString('a reason', refused.reason);
    candidates.push({ kind: 'snapshot_refused', point: snapshotPointFromMessage(refused.point), reason });
  }
  if (helloRefused) {
    const reason = boundedString('a reason', helloRefused.reason);
    const { removed, outdated, secondCluster, hasHistory } = helloRefused;
    const details = {
      ...(outdated && { outdated }),
      ...(secondCluster && { secondCluster }),
      ...(hasHistory && { hasHistory }),
    };
    candidates.push({ kind: 'hello_refused', reason, removed, ...details });
  }
  const [frame, another] = candidates;
  if (frame !== undefined && another !== undefined)
    throw new RangeError(`it is a ${frame.kind} and a ${another.kind} at once`);
  return frame ?? { kind: 'empty' };
};

/** Decodes a frame, given without its length. Throws nothing but PROTOCOL_ERROR. */
export const decodeFrame = (bytes: Uint8Array): PeerFrame => {
  try {
    const reader = new StrictReader(bytes, fieldsPerFrameMax);
    const message = messages.peer.PeerFrame.decode(reader.reader);
    const { unknownField } = reader;
    if (unknownField !== undefined) throw protocolError(`it has an unknown field, ${unknownField}`);
    return frameFromMessage(message);
  } catch (error) {
    const reason = errorMessage(error);
    throw protocolError(`A frame of ${bytes.length} bytes from a peer is not valid: ${reason}.`, error);
  }
};
