import { describe, expect, test } from 'vitest';
import { codecs, protobufCodec, StreamPacer, streamLimits } from '../../src/protocol/index.ts';
import type { StreamData, StreamPacket } from '../../src/protocol/index.ts';

const key = new Uint8Array(33).fill(2);
const window = streamLimits.windowBytesMin;
const open = {
  kind: 'open',
  stream: 1,
  order: 'nodes/a/orders/r/s.1',
  name: 'output',
  window,
  key,
  principal: '',
} as const;
const record = (stream: number, length: number): StreamData => ({
  kind: 'data',
  stream,
  bytes: new Uint8Array(length),
  seal: new Uint8Array(23),
});

/** Buffers and other byte arrays are not equal to `toEqual`. */
const plain = (value: unknown): unknown =>
  JSON.parse(
    JSON.stringify(value, function (this: Record<string, unknown>, name, member: unknown) {
      return this[name] instanceof Uint8Array ? Buffer.from(this[name]).toString('hex') : member;
    }),
  );

describe.each(codecs)('stream packets in $subprotocol', (codec) => {
  const streams: readonly StreamPacket[] = [
    open,
    { ...open, stream: 2 ** 53 - 1, principal: 'agents:ä', caller: { key, secret: new Uint8Array(4096) } },
    { kind: 'accept', stream: 2, window: streamLimits.windowBytesMax, key },
    record(3, 0),
    record(3, streamLimits.recordBytesMax),
    { kind: 'credit', stream: 3, bytes: 512 },
    { kind: 'close', stream: 3, failure: { code: 'RATE_LIMITED', message: 'wait', retryAfterMs: 5 } },
    { kind: 'listen' },
    { kind: 'probe' },
    { kind: 'probe_answer' },
  ];

  test('arrive as they were sent, in both directions', () => {
    const fromClient = codec.decodeClientFrame(codec.encodeClientFrame({ requests: [], streams }));
    const fromServer = codec.decodeServerFrame(codec.encodeServerFrame({ answers: [], pushes: [], streams }));
    expect(plain([fromClient.streams, fromServer.streams])).toEqual(plain([streams, streams]));
  });

  test.each<[string, readonly StreamPacket[]]>([
    ['has no stream number', [record(0, 1)]],
    ['has 262145 bytes', [record(1, streamLimits.recordBytesMax + 1)]],
    ['window is 65535', [{ ...open, window: window - 1 }]],
    ['window is 2097153', [{ ...open, window: streamLimits.windowBytesMax + 1 }]],
    ['a public key has 32 bytes', [{ ...open, key: key.subarray(1) }]],
    ['open.secret has 0 bytes', [{ ...open, caller: { key, secret: new Uint8Array() } }]],
    ['is not the key of an order', [{ ...open, order: 'nodes/*/orders/r/s.1' }]],
    ['more than 256 stream packets', Array.from({ length: 257 }, () => ({ kind: 'probe' }))],
  ])('are refused: %s', (problem, wrong) => {
    expect(() => codec.decodeClientFrame(codec.encodeClientFrame({ requests: [], streams: wrong }))).toThrow(
      problem,
    );
  });
});

test('a small record does not keep its large frame in memory', () => {
  const frame = protobufCodec.encodeClientFrame({
    requests: [],
    streams: [record(1, 10), record(1, 60_000)],
  });
  const [small] = protobufCodec.decodeClientFrame(frame).streams ?? [];
  expect(small).toMatchObject({
    bytes: { buffer: { byteLength: 10 } },
    seal: { buffer: { byteLength: 23 } },
  });
});

describe('the pacer', () => {
  const recordBytes = streamLimits.slowRecordBytes;

  /** Sends for a minute over a link with an unlimited queue. `queueMs`: the longest wait that an answer would have had. */
  const overLink = (
    bytesPerMs: number,
    roundTripMs: number,
  ): { readonly use: number; readonly queueMs: number } => {
    const pacer = new StreamPacer();
    const waiting = record(1, recordBytes);
    const answersAtMs: number[] = [];
    const endMs = 60_000;
    let [freeAtMs, queueMs, sent] = [0, 0, 0];
    pacer.add(waiting);
    for (let nowMs = 0; nowMs < endMs; pacer.probeAnswered((nowMs = answersAtMs.shift() ?? Infinity))) {
      for (let packets = pacer.next(nowMs); packets !== undefined; packets = pacer.next(nowMs))
        for (const { kind } of packets) {
          if (kind === 'probe') answersAtMs.push(Math.max(freeAtMs, nowMs) + roundTripMs);
          else {
            freeAtMs = Math.max(freeAtMs, nowMs) + recordBytes / bytesPerMs;
            sent += recordBytes;
            pacer.add(waiting);
          }
        }
      queueMs = Math.max(queueMs, freeAtMs - nowMs);
    }
    return { use: sent / bytesPerMs / endMs, queueMs };
  };

  // Promise: streams-delay-nothing-else
  test.each([
    ['1 Mbit/s', 125, 30],
    ['10 Mbit/s', 1250, 30],
    ['100 Mbit/s', 12_500, 1],
    ['100 Mbit/s far away', 12_500, 100],
  ])('fills a link of %s, and keeps its queue short', (_, bytesPerMs, roundTripMs) => {
    const { use, queueMs } = overLink(bytesPerMs, roundTripMs);
    expect(use).toBeGreaterThan(0.75);
    expect(queueMs).toBeLessThan(roundTripMs + 50 + (3 * recordBytes) / bytesPerMs);
  });

  test('lets streams take turns, and forgets a closed one', () => {
    const pacer = new StreamPacer();
    for (const stream of [1, 1, 1, 3, 5, 3]) pacer.add(record(stream, 1));
    pacer.drop(5);
    expect([0, 0, 0, 0, 0, 0].map((nowMs) => pacer.next(nowMs)?.[0])).toMatchObject([
      ...[1, 3, 1, 3, 1].map((stream) => ({ stream })),
      undefined,
    ]);
  });
});
