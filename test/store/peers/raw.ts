/** The other side of a link, as a client or a listener whose every frame the test controls. */
import { connect, createServer } from 'node:tls';
import type { TLSSocket } from 'node:tls';
import type { Socket } from 'node:net';
import { onTestFinished } from 'vitest';
import { FrameAssembler, frameBytesMax } from '../../../src/store/peers/framing.ts';
import { peerProtocolVersion } from '../../../src/store/peers/index.ts';
import { decodeFrame, encodeFrame } from '../../../src/store/peers/peer-codec.ts';
import type { PeerFrame, PeerHello } from '../../../src/store/peers/peer-codec.ts';
import { applicationProtocols } from '../../../src/store/peers/versions.ts';
import { certificateOf, nameOf, one, peersCa, two } from './cluster.ts';

/** Connects to the peer port, with the certificate for `name` unless another one is given. */
export const rawClient = async (
  port: number,
  name: string,
  certificate?: { readonly cert: string; readonly key: string },
): Promise<TLSSocket> => {
  const socket = connect({
    host: '127.0.0.1',
    port,
    ca: (await peersCa()).cert,
    ...(certificate ?? (await certificateOf(name))),
    checkServerIdentity: () => undefined,
  });
  onTestFinished(() => void socket.destroy());
  socket.on('error', () => undefined);
  return socket;
};

export const closed = (socket: Socket): Promise<void> =>
  new Promise((resolve) => void socket.once('close', () => resolve()));

/** A hello from member 2 to member 1. */
export const hello = (changes: Partial<PeerHello> = {}): PeerFrame => ({
  kind: 'hello',
  hello: {
    clusterId: 'test',
    from: two,
    to: one,
    incarnation: 1,
    diskId: new Uint8Array(16),
    version: peerProtocolVersion,
    bulk: false,
    status: { term: 1, lastIndex: 2 },
    address: '127.0.0.1:9',
    lineage: [],
    ...changes,
  },
});

/** Calls back with the bytes of each frame, without their length. */
const onFrame = (socket: TLSSocket, heard: (bytes: Buffer) => void): void => {
  const assembler = new FrameAssembler(frameBytesMax);
  socket.on('data', (chunk: Buffer) => {
    assembler.push(chunk);
    for (let bytes = assembler.next(); bytes !== undefined; bytes = assembler.next()) heard(bytes);
  });
};

/** Everything that the other side sends until it closes the connection. */
export const framesUntilClosed = async (socket: TLSSocket): Promise<PeerFrame[]> => {
  const frames: PeerFrame[] = [];
  onFrame(socket, (bytes) => frames.push(decodeFrame(bytes)));
  await closed(socket);
  return frames;
};

/** Connects, sends these frames, and returns everything that the other side sends until it closes the connection. */
export const answersTo = async (port: number, name: string, ...frames: PeerFrame[]): Promise<PeerFrame[]> => {
  const socket = await rawClient(port, name);
  socket.on('secureConnect', () => socket.write(Buffer.concat(frames.map(encodeFrame))));
  return framesUntilClosed(socket);
};

/** Connects and sends a hello. Returns the socket when the hello is accepted, and fails if it is refused. */
export const letIn = async (port: number, name: string, frame: PeerFrame): Promise<TLSSocket> => {
  const socket = await rawClient(port, name);
  socket.on('secureConnect', () => socket.write(encodeFrame(frame)));
  await new Promise<void>((resolve, reject) => {
    socket.once('close', () => reject(new Error('the peer was refused')));
    onFrame(socket, (bytes) => {
      const answer = decodeFrame(bytes);
      if (answer.kind === 'empty') resolve();
      else reject(new Error(JSON.stringify(answer)));
    });
  });
  return socket;
};

export class RawListener {
  readonly #server;
  readonly #sockets = new Set<TLSSocket>();
  readonly port: number;

  private constructor(server: ReturnType<typeof createServer>, port: number) {
    this.#server = server;
    this.port = port;
    server.on('secureConnection', (socket) => {
      this.#sockets.add(socket);
      socket.on('close', () => this.#sockets.delete(socket));
    });
    onTestFinished(() => this.close());
  }

  /**
   * Listens as member `id`. `heard` gets each frame and its connection. `offered` are the names of protocol versions for the
   * TLS handshake.
   */
  static async start(
    id: number,
    heard: (frame: PeerFrame, socket: TLSSocket, bytes: Buffer) => void,
    offered: readonly string[] = applicationProtocols,
  ): Promise<RawListener> {
    const server = createServer({
      ca: (await peersCa()).cert,
      ...(await certificateOf(nameOf(id))),
      requestCert: true,
      ...(offered.length > 0 && { ALPNProtocols: [...offered] }),
    });
    server.on('secureConnection', (socket) => {
      socket.on('error', () => undefined);
      onFrame(socket, (bytes) => {
        if (!socket.destroyed) heard(decodeFrame(bytes), socket, bytes);
      });
    });
    await new Promise<void>((resolve) => void server.listen(0, '127.0.0.1', resolve));
    const address = server.address();
    return new RawListener(server, typeof address === 'object' && address !== null ? address.port : 0);
  }

  /** Closes all connections, but continues to listen. */
  hangUp(): void {
    for (const socket of this.#sockets) socket.destroy();
  }

  close(): void {
    this.#server.close();
    this.hangUp();
  }
}
