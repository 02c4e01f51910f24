/** One end of a plain copy over TLS: the sender reads a file, and the receiver writes it and syncs it to disk. */
import { once } from 'node:events';
import { createReadStream, createWriteStream } from 'node:fs';
import type { AddressInfo } from 'node:net';
import process from 'node:process';
import { pipeline } from 'node:stream/promises';
import { connect, createServer } from 'node:tls';

export interface CopyEnd {
  readonly path: string;
  readonly cert: string;
  readonly key: string;
  readonly ca: string;
  /** Absent for the receiver, which answers with its port. The sender answers with the seconds that the copy took. */
  readonly port?: number;
}

const highWaterMark = 256 * 1024;

const receive = ({ path, ...credentials }: CopyEnd): void => {
  const server = createServer({ ...credentials, allowHalfOpen: true }, (socket) => {
    socket.pipe(createWriteStream(path, { flush: true, highWaterMark })).once('close', () => socket.end());
  });
  server.listen(0, '127.0.0.1', () => process.send?.((server.address() as AddressInfo).port));
};

const send = async ({ path, ca }: CopyEnd, port: number): Promise<void> => {
  const socket = connect({ host: '127.0.0.1', port, ca });
  await once(socket, 'secureConnect');
  const startMs = performance.now();
  await Promise.all([
    pipeline(createReadStream(path, { highWaterMark }), socket),
    once(socket.resume(), 'end'),
  ]);
  process.send?.((performance.now() - startMs) / 1000);
};

process.on('message', (end: CopyEnd) => (end.port === undefined ? receive(end) : void send(end, end.port)));
process.once('disconnect', () => process.exit(0));
