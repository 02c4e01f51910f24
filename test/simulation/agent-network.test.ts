import { describe, expect, test } from 'vitest';
import type { ClientSocket } from '../../src/client/index.ts';
import type { AgentWebSocket } from '../../src/store/gateway/index.ts';
import { protobufCodec } from '../../src/protocol/index.ts';
import { AgentNetwork, type SentFrame } from './agent-network.ts';
import { Life, VirtualTime } from './clock.ts';
import { Random } from './random.ts';
import { Counts } from './statistics.ts';
import { Trace } from './trace.ts';

const frameBytes = 1000;
const frames = 10;

interface Connection {
  readonly time: VirtualTime;
  readonly client: Life;
  readonly server: Life;
  readonly socket: AgentWebSocket;
  readonly clientSocket: ClientSocket;
  /** The first byte of each frame that the client was given, and how its socket ended. */
  readonly got: (number | string)[];
  /** The first byte of each frame that the checks were shown. */
  readonly judged: number[];
  /** ... of each that left later. */
  readonly left: number[];
}

/** A client that stands still, to whom ten frames have been sent. */
const slowReader = async (): Promise<Connection> => {
  const time = new VirtualTime();
  const judged: number[] = [];
  const left: number[] = [];
  const got: (number | string)[] = [];
  const network = new AgentNetwork({
    time,
    random: new Random(1, 'agent network'),
    trace: new Trace(() => time.nowMs),
    counts: new Counts(),
    conditions: { latencyMs: 1, jitterMs: 0 },
    onSent: ({ bytes }: SentFrame) => judged.push(bytes[0] ?? -1),
    onLeaving: ({ bytes }) => left.push(bytes[0] ?? -1),
  });
  const server = new Life('server 1');
  const client = new Life('agent 1');
  const sockets: AgentWebSocket[] = [];
  const arrived = ({ ws }: { readonly ws: AgentWebSocket }): void => void sockets.push(ws);
  const listener = network.listenerOf(1, server)({} as never, arrived, () => undefined);
  await listener.listen();
  const caller = { agent: 1, client, codec: protobufCodec };
  const clientSocket = network.openSocket(caller, AgentNetwork.endpointOf(1), {
    onOpen: () => undefined,
    onMessage: (bytes) => got.push(Number(bytes[0])),
    onActivity: () => undefined,
    onDrain: () => undefined,
    onClose: (code) => got.push(`closed with ${code}`),
  });
  while (time.runNext(100));
  const [socket] = sockets;
  if (socket === undefined) throw new Error('nobody was connected');
  time.stop(client);
  for (let frame = 0; frame < frames; frame += 1) socket.sendMessage(Buffer.alloc(frameBytes, frame), true);
  while (time.runNext(1000));
  return { time, client, server, socket, clientSocket, got, judged, left };
};

const goOn = ({ time, client }: Connection): void => {
  time.resume(client, true);
  while (time.runNext(20_000));
};

describe('what a client does not read', () => {
  test('is partly in flight, and the rest waits in the server', async () => {
    const connection = await slowReader();
    expect(connection.socket.bufferedAmount).toBe(6 * frameBytes);
    goOn(connection);
    expect(connection.got).toEqual([0, 1, 2, 3, 4, 5, 6, 7, 8, 9]);
    expect(connection.socket.bufferedAmount).toBe(0);
  });

  test('is lost when the server cuts the connection, except for data in flight', async () => {
    const connection = await slowReader();
    connection.socket.terminate();
    goOn(connection);
    expect(connection.got).toEqual([0, 1, 2, 3, 'closed with 1006']);
  });

  test('arrives before the end if the server closes the connection gracefully', async () => {
    const connection = await slowReader();
    connection.socket.close(4003, 'the end');
    goOn(connection);
    expect(connection.got).toEqual([0, 1, 2, 3, 4, 5, 6, 7, 8, 9, 'closed with 4003']);
  });

  test('does not leave a server that is paused', async () => {
    const connection = await slowReader();
    connection.time.stop(connection.server);
    goOn(connection);
    expect(connection.got).toEqual([0, 1, 2, 3]);
  });

  test('is checked when it is written to the socket, and again when it leaves the server', async () => {
    const connection = await slowReader();
    expect(connection.judged).toEqual([0, 1, 2, 3, 4, 5, 6, 7, 8, 9]);
    expect(connection.left).toEqual([]);
    goOn(connection);
    expect(connection.judged).toHaveLength(frames);
    expect(connection.left).toEqual([4, 5, 6, 7, 8, 9]);
  });

  test('is also checked when it leaves a connection that is being closed gracefully', async () => {
    const connection = await slowReader();
    connection.socket.close(4003, 'the end');
    goOn(connection);
    expect(connection.left).toEqual([4, 5, 6, 7, 8, 9]);
  });

  test('is lost when the server cuts a connection that it was closing gracefully', async () => {
    const connection = await slowReader();
    connection.socket.close(4003, 'the end');
    connection.socket.terminate();
    goOn(connection);
    expect(connection.got).toEqual([0, 1, 2, 3, 'closed with 1006']);
    expect(connection.left).toEqual([]);
  });
});

test('a frame that arrives as the gateway resumes reading does not overtake unread ones', async () => {
  const { time, server, socket, clientSocket } = await slowReader();
  const read: number[] = [];
  socket.on('message', (data) => read.push(Number((data as Buffer)[0])));
  socket.pause();
  clientSocket.send(Buffer.of(1));
  while (time.runNext(2000));
  // Just before the second frame arrives.
  time.after(1, server, 'input', () => socket.resume());
  clientSocket.send(Buffer.of(2));
  while (time.runNext(3000));
  expect(read).toEqual([1, 2]);
});
