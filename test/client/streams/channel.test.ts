import { expect, test } from 'vitest';
import { Channel } from '../../../src/client/streams/channel.ts';
import type { StreamCipher } from '../../../src/client/streams/cipher.ts';
import { recordCost, streamLimits } from '../../../src/protocol/index.ts';

const { recordBytesMax, slowRecordBytes, windowBytesMax, windowBytesMin } = streamLimits;

/** The size of the next record after each part of a transfer. A part is two windows at the given MB/s. */
const recordSizes = (window: number, speeds: readonly number[]): readonly number[] => {
  let nowMs = 0;
  const wire = { stream: 1, send: () => undefined, close: () => undefined };
  const cipher = { seal: () => undefined } as unknown as StreamCipher;
  const channel = new Channel(wire, cipher, window, { now: () => nowMs });
  return speeds.map((speed) => {
    for (const end = channel.sentBytes + 2 * window; channel.sentBytes < end;) {
      const bytes = new Uint8Array(channel.recordBytes);
      channel.send({ kind: 'data', offset: 0, bytes });
      nowMs += bytes.length / (speed * 1000);
      channel.credited(recordCost(bytes.length));
    }
    return channel.recordBytes;
  });
};

test('records are large only while the whole path is fast', () => {
  expect(recordSizes(windowBytesMax, [9, 11, 100, 1])).toEqual([
    slowRecordBytes,
    recordBytesMax,
    recordBytesMax,
    slowRecordBytes,
  ]);
});

test('a record is at most a quarter of the window', () => {
  expect(recordSizes(windowBytesMin, [100])).toEqual([windowBytesMin / 4]);
});
