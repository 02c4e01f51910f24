/**
 * The Unix sockets in an attached order's directory, over which the relay forwards the caller's stream to the order's process. Each
 * direction has its own, because a failed write would make Node.js discard input that it has not read yet.
 *
 * Each connection starts with an offset. On `input`, the process reports how many bytes it has. On `output`, the relay reports which
 * byte the caller wants next.
 *
 * The caller is the command that sent the order. An order is attached if it exchanges input, output or files with its caller.
 */
import type { Socket } from 'node:net';

export type Direction = 'input' | 'output';

/** Addresses the socket through the directory's descriptor, because the path of a socket is limited to about 100 bytes. */
export const socketPath = (directory: number, direction: Direction): string =>
  `/proc/self/fd/${directory}/${direction}.sock`;

const offsetBytes = 6;

export const writeOffset = (socket: Socket, offset: number): void => {
  const bytes = Buffer.alloc(offsetBytes);
  bytes.writeUIntBE(offset, 0, offsetBytes);
  socket.write(bytes);
};

/** Undefined if the connection is closed first. Nothing follows the offset in its direction. */
export const readOffset = (socket: Socket): Promise<number | undefined> =>
  new Promise((resolve) => {
    let bytes = Buffer.alloc(0);
    if (socket.destroyed) resolve(undefined);
    socket.once('close', () => resolve(undefined));
    socket.on('data', (part: Buffer) => {
      bytes = Buffer.concat([bytes, part]);
      if (bytes.length >= offsetBytes) resolve(bytes.readUIntBE(0, offsetBytes));
    });
  });

/** Resolves when the kernel has the bytes, or with false if the connection is lost. */
export const writeAndFlush = (socket: Socket, bytes: Uint8Array): Promise<boolean> =>
  new Promise((resolve) => socket.write(bytes, (error) => resolve(!error && !socket.destroyed)));
