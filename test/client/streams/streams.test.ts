import { createHash, randomBytes } from 'node:crypto';
import { once } from 'node:events';
import { afterAll, afterEach, beforeAll, describe, expect, onTestFinished, test } from 'vitest';
import { FuturestoreError } from '../../../src/client/index.ts';
import type { Client, Stream, StreamHandler } from '../../../src/client/index.ts';
import { KeyPair } from '../../../src/client/streams/cipher.ts';
import { streamLimits } from '../../../src/protocol/index.ts';
import type { RoutedPacket, StreamData } from '../../../src/protocol/index.ts';
import { asMemberId } from '../../../src/store/raft/index.ts';
import { eventually } from '../../relay/support/site.ts';
import { order, StreamCluster } from './cluster.ts';

const mebibyte = 1024 * 1024;
const content = randomBytes(6 * mebibyte);
const digest = (bytes: Uint8Array): string => createHash('sha256').update(bytes).digest('hex');

const sends = (bytes: Uint8Array, isPrivate = false): StreamHandler => ({
  isPrivate,
  serve: async (stream) => {
    stream.accept({ header: stream.principal });
    await stream.write(bytes.subarray(stream.offset));
  },
});

/** `file` stands for the node's disk. `stored` is called after each chunk. */
const stores = (
  file: Uint8Array[],
  stored: (bytes: number) => Promise<void> | void = () => undefined,
): StreamHandler => ({
  isPrivate: true,
  serve: async (stream) => {
    let received = file.reduce((sum, { length }) => sum + length, 0);
    stream.accept({ received });
    for await (const bytes of stream) {
      file.push(bytes);
      await stored((received += bytes.length));
    }
    return digest(Buffer.concat(file));
  },
});

const staysOpen = (isPrivate = false): StreamHandler => ({
  isPrivate,
  serve: async (stream) => {
    stream.accept();
    await once(stream.signal, 'abort');
  },
});

const readAll = async (stream: Stream): Promise<Buffer> => {
  const chunks: Uint8Array[] = [];
  for await (const { bytes } of stream) chunks.push(bytes);
  return Buffer.concat(chunks);
};

const download = async (client: Client, isPrivate = false): Promise<Buffer> =>
  readAll(await client.openStream({ order, kind: 'file', isPrivate }));

const upload = async (client: Client, bytes: Uint8Array): Promise<string> => {
  const stream = await client.openStream({ order, kind: 'file', isPrivate: true });
  for (let at = 0; at < bytes.length; at += 100_000) await stream.write(bytes.subarray(at, at + 100_000));
  stream.end();
  return stream.finished;
};

/** Several round trips through all servers, after which anything that could still move has moved. */
const settle = async (client: Client): Promise<void> => {
  for (let round = 0; round < 10; round += 1) await client.clock();
};

const ownCluster = async (...limits: Parameters<typeof StreamCluster.start>): Promise<StreamCluster> => {
  const own = await StreamCluster.start(...limits);
  onTestFinished(() => own.stop());
  return own;
};

let cluster: StreamCluster;

beforeAll(async () => {
  cluster = await StreamCluster.start();
});

afterEach(async () => {
  cluster.change = (packet) => [packet];
  await cluster.closeClients();
  await eventually('the servers have forgotten all streams', () => cluster.streams === 0);
});

afterAll(() => cluster.stop());

describe('a stream', () => {
  // Promise: streams-deliver-exactly
  test.each([
    ['the same server', 0],
    ['another server', 1],
  ])('carries bytes to and from a node at %s, without a log entry', async (_, place) => {
    const admin = await cluster.connect('admin');
    const input: Uint8Array[] = [];
    const echo: StreamHandler = {
      isPrivate: true,
      serve: async (stream) => {
        const earlier = Buffer.concat(input);
        stream.accept({ header: `${stream.principal} ${stream.parameters}`, received: earlier.length });
        await stream.write(earlier.subarray(stream.offset));
        for await (const bytes of stream) {
          input.push(bytes);
          await stream.write(bytes);
        }
        return 'done';
      },
    };
    await cluster.node(echo, admin, [place]);
    const { revision } = await admin.status();
    const stream = await admin.openStream({ order, kind: 'echo', isPrivate: true, parameters: 'ä' });
    const [echoed] = await Promise.all([readAll(stream), stream.write(content).then(() => stream.end())]);
    expect([stream.header, digest(echoed), await stream.finished]).toEqual([
      'agents:admin ä',
      digest(content),
      'done',
    ]);
    await admin.clock();
    expect((await admin.status()).revision).toBeLessThanOrEqual(revision + 1);
    expect(cluster.at(0).server.status().streamedBytes).toBeGreaterThan(2 * content.length);
  });

  test('starts at an offset, shows a gap, and delivers what came before an error', async () => {
    await cluster.node({
      isPrivate: false,
      serve: async (stream) => {
        stream.accept();
        await stream.write(Buffer.from('a'));
        stream.skipTo(100);
        await stream.write(Buffer.from('b'));
        throw new FuturestoreError('NOT_FOUND', 'the rest is gone');
      },
    });
    const stream = await (await cluster.connect('bob')).openStream({ order, kind: 'output', offset: 7 });
    const offsets: number[] = [];
    const reading = async (): Promise<void> => {
      for await (const { offset } of stream) offsets.push(offset);
    };
    await expect(reading()).rejects.toMatchObject({ code: 'NOT_FOUND', message: 'the rest is gone' });
    expect(offsets).toEqual([7, 100]);
  });

  test('keeps an unexpected error of the handler on the node', async () => {
    await cluster.node({ isPrivate: false, serve: () => Promise.reject(new Error('password=secret')) });
    await expect(download(await cluster.connect('bob'))).rejects.toMatchObject({
      code: 'INTERNAL',
      message: 'the node failed to serve its file stream: see the log of its relay',
    });
  });

  test('waits for an offline node until its timeout or its signal', async () => {
    const bob = await cluster.connect('bob');
    await expect(bob.openStream({ order, kind: 'file', timeoutMs: 50 })).rejects.toMatchObject({
      code: 'TIMED_OUT',
    });
    const signal = AbortSignal.timeout(50);
    await expect(bob.openStream({ order, kind: 'file', signal })).rejects.toMatchObject({
      code: 'CANCELLED',
    });
    const waiting = download(bob);
    await cluster.node(sends(Buffer.from('back')));
    expect(String(await waiting)).toBe('back');
  });

  test.each([
    [{ order: 'nodes/web1/out/x' }, 'is not the key of an order'],
    [{ kind: 'Output' }, 'is not a kind of stream'],
    [{ offset: -1 }, 'the offset of a stream is -1'],
    [{ parameters: 'x'.repeat(1025) }, 'have 1025 bytes'],
  ])('is refused with %j', async (wrong, text) => {
    const opening = (await cluster.connect('bob')).openStream({ order, kind: 'file', ...wrong });
    await expect(opening).rejects.toThrow(text);
  });

  test('reaches the live connection of a node that also has a dead one', async () => {
    await cluster.node({ ...staysOpen(true), callerKey: () => new Promise(() => undefined) }, undefined, [0]);
    const admin = await cluster.connect('admin');
    await cluster.node(sends(Buffer.from('alive'), true), admin, [2]);
    expect(String(await download(admin, true))).toBe('alive');
  });
});

describe('flow control', () => {
  // Promise: streams-are-bounded
  test('stops a node after one window if the opener does not read, and other streams continue', async () => {
    let [written, connections] = [0, 0];
    await cluster.node({
      isPrivate: false,
      serve: async (stream) => {
        stream.accept();
        if (stream.parameters === '') return stream.write(content.subarray(stream.offset));
        connections += 1;
        for (let at = stream.offset; at < content.length; at += 16_384) {
          written = Math.max(written, at);
          await stream.write(content.subarray(at, at + 16_384));
        }
      },
    });
    const bob = await cluster.connect('bob');
    const stalled = await bob.openStream({ order, kind: 'file', parameters: 'counted' });
    expect(digest(await download(bob))).toBe(digest(content));
    expect(written).toBeLessThanOrEqual(mebibyte / 2);
    // Unread bytes are sent again.
    const before = connections;
    cluster.at(1).transport.closeStreams(asMemberId(1));
    await eventually('the stream has resumed', () => connections > before);
    expect(digest(await readAll(stalled))).toBe(digest(content));
  });

  test('stops the opener after one window if the node does not read', async () => {
    const admin = await cluster.connect('admin');
    await cluster.node(staysOpen(true), admin);
    const stream = await admin.openStream({ order, kind: 'file', isPrivate: true });
    let written = 0;
    const writing = (async () => {
      for (; written < content.length; written += 65_536) await stream.write(content.subarray(0, 65_536));
    })();
    await settle(admin);
    stream.close();
    await expect(writing).rejects.toMatchObject({ code: 'CANCELLED' });
    expect(written).toBeGreaterThan(mebibyte);
    expect(written).toBeLessThanOrEqual(streamLimits.windowBytesMax);
  });
});

describe('an interrupted stream', () => {
  test('resumes an upload when a link between servers breaks, and when the node restarts', async () => {
    const admin = await cluster.connect('admin');
    const file: Uint8Array[] = [];
    let faults = 0;
    const handler = stores(file, async (bytes) => {
      if (bytes < (faults + 1) * 2 * mebibyte || faults === 2) return;
      faults += 1;
      if (faults === 1) return cluster.at(1).transport.closeStreams(asMemberId(1));
      await first.close({ graceMs: 0 });
      await cluster.node(handler, admin, [2]);
    });
    const first: Client = await cluster.node(handler, admin);
    expect(await upload(admin, content)).toBe(digest(content));
    expect(faults).toBe(2);
  });

  test('fails if the node has lost input that it had acknowledged', async () => {
    const admin = await cluster.connect('admin');
    const file: Uint8Array[] = [];
    const forgets = stores(file, (bytes) => {
      if (bytes < 4 * mebibyte) return;
      file.length = 0;
      throw new FuturestoreError('UNAVAILABLE', 'restarting');
    });
    await cluster.node(forgets, admin);
    await expect(upload(admin, content)).rejects.toThrow('the node has only 0 of the');
  });

  // Promise: streams-deliver-exactly
  test('resumes a download when the servers of both ends go away', async () => {
    const own = await ownCluster();
    await own.node(sends(content), undefined, [0, 1, 2]);
    const bob = await own.connect('bob', [0, 1, 2]);
    const hash = createHash('sha256');
    const closed = new Set<string>();
    for await (const { offset, bytes } of await bob.openStream({ order, kind: 'file' })) {
      hash.update(bytes);
      const used = own.servers.find(
        ({ server, endpoint }) => server.status().streams > 0 && !closed.has(endpoint),
      );
      if (used === undefined || closed.size === 2 || offset < (closed.size + 1) * mebibyte) continue;
      closed.add(used.endpoint);
      await used.gateway.close();
    }
    expect([closed.size, hash.digest('hex')]).toEqual([2, digest(content)]);
  });
});

describe('access', () => {
  // Promise: streams-follow-policies
  test('a viewer can read, but cannot open a private stream, and another node can do neither', async () => {
    const [bob, web2] = await Promise.all([cluster.connect('bob'), cluster.connect('web2')]);
    const node = await cluster.node(sends(Buffer.from('printed')));
    expect(String(await download(bob))).toBe('printed');
    await expect(download(web2)).rejects.toThrow(`agents:web2 may not get ${order}/result`);
    await node.close();
    await cluster.node(sends(content, true), bob);
    await expect(download(bob, true)).rejects.toThrow(`agents:bob may not resolve ${order}:`);
    await expect(download(bob)).rejects.toThrow('file streams are private');
  });

  // Promise: streams-follow-policies
  test('only the node itself is the other end: not an administrator, nor a namesake in another realm', async () => {
    const impostors = await Promise.all([cluster.connect('alice'), cluster.connectWithToken('web1')]);
    for (const impostor of impostors) {
      impostor.acceptStreams({
        handlerOf: () => sends(Buffer.from('forged')),
        callerKey: async () => undefined,
      });
      await impostor.clock();
    }
    await cluster.node(sends(Buffer.from('real')), undefined, [2]);
    expect(String(await download(await cluster.connect('bob')))).toBe('real');
  });

  // Promise: streams-follow-policies
  test('a reduced policy and a revocation end open streams at both ends', async () => {
    const own = await ownCluster();
    const [admin, alice, bob] = await Promise.all([
      own.connect('admin'),
      own.connect('alice'),
      own.connect('bob'),
    ]);
    const signals: AbortSignal[] = [];
    const watched = (isPrivate: boolean): StreamHandler => ({
      isPrivate,
      serve: (stream) => (signals.push(stream.signal), staysOpen().serve(stream)),
    });
    const node = await own.node(watched(true), alice);
    const input = await alice.openStream({ order, kind: 'file', isPrivate: true });
    node.acceptStreams({ handlerOf: () => watched(false), callerKey: async () => undefined });
    const output = await bob.openStream({ order, kind: 'output' });
    await admin.applyPolicies(Buffer.from(JSON.stringify(own.policies(['admin']))));
    await expect(input.finished).rejects.toMatchObject({ code: 'PERMISSION_DENIED' });
    expect(signals[1]?.aborted).toBe(false);
    await admin.revoke({ realm: 'agents', kind: 'principal', name: 'bob' });
    await expect(output.finished).rejects.toMatchObject({ code: 'UNAUTHENTICATED' });
    await eventually('the node has stopped serving', () => signals.every(({ aborted }) => aborted));
  });
});

describe('a private stream', () => {
  const secret = Buffer.from('correct horse battery staple. '.repeat(10_000));

  // Promise: private-streams
  test('shows the servers nothing, and uses new keys for each connection', async () => {
    const admin = await cluster.connect('admin');
    const seen: Buffer[] = [];
    cluster.change = (packet) => (packet.kind === 'data' && seen.push(Buffer.from(packet.bytes)), [packet]);
    await cluster.node(sends(secret, true), admin);
    for (const _ of [1, 2]) expect(digest(await download(admin, true))).toBe(digest(secret));
    expect(Buffer.concat(seen).includes('correct horse')).toBe(false);
    const records = seen.filter(({ length }) => length > 0).map(digest);
    expect(records.length).toBeGreaterThan(8);
    expect(new Set(records).size).toBe(records.length);
  });

  // Promise: private-streams
  test('opens for the same certificate in another process, and not for another administrator', async () => {
    await cluster.node(sends(Buffer.from('key'), true), await cluster.connect('admin'));
    expect(String(await download(await cluster.connect('admin'), true))).toBe('key');
    await expect(download(await cluster.connect('alice'), true)).rejects.toThrow(
      'only the client that gave the order',
    );
  });

  test('works with only a token, for the client that gave the order', async () => {
    const [caller, other] = await Promise.all([
      cluster.connectWithToken('build-7'),
      cluster.connectWithToken('build-7'),
    ]);
    await cluster.node(stores([]), caller);
    await expect(upload(other, secret)).rejects.toMatchObject({ code: 'PERMISSION_DENIED' });
    expect(await upload(caller, secret)).toBe(digest(secret));
  });

  // Promise: private-streams
  test('is not served to somebody who names the caller key without holding it', async () => {
    const admin = await cluster.connect('admin');
    let served = 0;
    await cluster.node({ isPrivate: true, serve: async () => void (served += 1) }, admin);
    const key = Buffer.from(await admin.callerKey(), 'base64url');
    cluster.change = (packet) => [
      packet.kind === 'open' && packet.caller ? { ...packet, caller: { ...packet.caller, key } } : packet,
    ];
    await expect(download(await cluster.connect('alice'), true)).rejects.toMatchObject({
      code: 'DATA_DAMAGED',
    });
    expect(served).toBe(0);
  });

  const flipped = (bytes: Uint8Array, at: number): Uint8Array =>
    Uint8Array.from(bytes, (byte, place) => (place === at ? byte ^ 1 : byte));
  const other = new KeyPair(randomBytes(32)).publicKey;
  /** Applies to the second large record. */
  const second = (change: (record: StreamData) => readonly RoutedPacket[]) => {
    let count = 0;
    return (packet: RoutedPacket) =>
      packet.kind === 'data' && packet.bytes.length > 1000 && (count += 1) === 2 ? change(packet) : [packet];
  };
  const changes: Readonly<Record<string, () => StreamCluster['change']>> = {
    'changes a byte': () => second((record) => [{ ...record, bytes: flipped(record.bytes, 9) }]),
    'changes an offset': () => second((record) => [{ ...record, seal: flipped(record.seal, 2) }]),
    'turns a record into the end': () => second((record) => [{ ...record, seal: flipped(record.seal, 0) }]),
    'drops a record': () => second(() => []),
    'repeats a record': () => second((record) => [record, record]),
    "replaces the node's key": () => (packet) => [
      packet.kind === 'accept' ? { ...packet, key: other } : packet,
    ],
    'names another order': () => (packet) => [
      packet.kind === 'open' ? { ...packet, order: `${order}0` } : packet,
    ],
  };

  // Promise: private-streams
  test.each(Object.entries(changes))('fails if a server %s', async (_, change) => {
    const admin = await cluster.connect('admin');
    await cluster.node(sends(secret, true), admin);
    cluster.change = change();
    await expect(download(admin, true)).rejects.toMatchObject({ code: 'DATA_DAMAGED' });
  });
});
