import { join } from 'node:path';
import * as fc from 'fast-check';
import protobuf from 'protobufjs';
import { describe, expect, test } from 'vitest';
import { codecFor, codecs, jsonCodec, protobufCodec } from '../../src/protocol/index.ts';
import { asSent, clientFrame, company, inCompany, serverFrame } from './arbitraries.ts';

const runs = { numRuns: 300 };

describe.each(codecs)('$subprotocol', (codec) => {
  test('a server receives exactly what a client sent', async () => {
    await fc.assert(
      fc.property(clientFrame, (frame) => {
        expect(codec.decodeClientFrame(codec.encodeClientFrame(frame))).toStrictEqual(frame);
      }),
      runs,
    );
  });

  test('a client receives exactly what a server sent', async () => {
    await fc.assert(
      fc.property(serverFrame, (frame) => {
        expect(codec.decodeServerFrame(codec.encodeServerFrame(asSent(frame)))).toStrictEqual(frame);
      }),
      runs,
    );
  });

  test('a client receives a push for each subscription that one names, all with the same changes', async () => {
    await fc.assert(
      fc.property(serverFrame, company, (frame, others) => {
        const { pushes } = codec.decodeServerFrame(codec.encodeServerFrame(inCompany(asSent(frame), others)));
        const each = frame.pushes.flatMap((push, at) =>
          [push.subscription, ...(others[at] ?? [])].map((subscription) => ({ ...push, subscription })),
        );
        expect(pushes).toStrictEqual(each);
        let at = 0;
        for (const [number] of frame.pushes.entries()) {
          const first = pushes[at];
          for (const _other of others[number] ?? []) expect(pushes[(at += 1)]?.changes).toBe(first?.changes);
          at += 1;
        }
      }),
      runs,
    );
  });

  test('what was decoded does not change when the receive buffer is used again', async () => {
    await fc.assert(
      fc.property(clientFrame, serverFrame, (fromClient, fromServer) => {
        const clientBytes = codec.encodeClientFrame(fromClient);
        const serverBytes = codec.encodeServerFrame(asSent(fromServer));
        const received = [codec.decodeClientFrame(clientBytes), codec.decodeServerFrame(serverBytes)];
        clientBytes.fill(0xff);
        serverBytes.fill(0xff);
        expect(received).toStrictEqual([fromClient, fromServer]);
      }),
      { numRuns: 100 },
    );
  });

  test('a frame inside a larger buffer is decoded within its bounds', async () => {
    await fc.assert(
      fc.property(clientFrame, (frame) => {
        const encoded = codec.encodeClientFrame(frame);
        const around = new Uint8Array(encoded.length + 20).fill(0x12);
        around.set(encoded, 7);
        expect(codec.decodeClientFrame(around.subarray(7, 7 + encoded.length))).toStrictEqual(frame);
      }),
      { numRuns: 50 },
    );
  });

  test('is found by its name', () => {
    expect(codecFor(codec.subprotocol)).toBe(codec);
  });
});

describe("protobuf's own JSON mapping", () => {
  const agent = protobuf.loadSync(join(import.meta.dirname, '..', '..', 'proto', 'agent.proto'));

  /** The JSON frame, read by protobufjs and encoded as protobuf. */
  const asProtobuf = (message: string, json: Uint8Array): Uint8Array => {
    const type = agent.lookupType(`futurestore.agent.${message}`);
    return type.encode(type.fromObject(JSON.parse(Buffer.from(json).toString()) as object)).finish();
  };

  test('decodes the JSON frames of clients and servers correctly', async () => {
    await fc.assert(
      fc.property(clientFrame, serverFrame, (fromClient, fromServer) => {
        const client = asProtobuf('ClientFrame', jsonCodec.encodeClientFrame(fromClient));
        const server = asProtobuf('ServerFrame', jsonCodec.encodeServerFrame(asSent(fromServer)));
        expect(protobufCodec.decodeClientFrame(client)).toStrictEqual(fromClient);
        expect(protobufCodec.decodeServerFrame(server)).toStrictEqual(fromServer);
      }),
      runs,
    );
  });
});

test('an unknown subprotocol has no codec', () => {
  expect(codecFor('futurestore.v2.protobuf')).toBeUndefined();
});

test('frames of the protobuf codec are binary, those of the JSON codec are text', () => {
  expect([protobufCodec.binary, jsonCodec.binary]).toEqual([true, false]);
});
