/** A load balancer of AWS sends the PROXY header with its health checks too. The admin port has no use for the address, and skips it. */
import type { Server } from 'node:http';
import type { Socket } from 'node:net';
import { readProxyHeader } from '../../lib/admission/index.ts';

/** Returns a function that destroys the connections that the HTTP server has not got yet. */
export const skipProxyHeaders = (server: Server, timeoutMs: number): (() => void) => {
  const httpStarters = server.listeners('connection');
  const waiting = new Set<Socket>();
  server.removeAllListeners('connection');
  server.on('connection', (socket) => {
    let received = Buffer.alloc(0);
    const destroy = (): void => void socket.destroy();
    const timer = setTimeout(destroy, timeoutMs);
    const stopWaiting = (): void => {
      clearTimeout(timer);
      waiting.delete(socket);
    };
    const onData = (chunk: Buffer): void => {
      received = Buffer.concat([received, chunk]);
      const header = readProxyHeader(received);
      if (header.kind === 'incomplete') return;
      stopWaiting();
      socket.pause().off('data', onData).off('end', destroy).off('error', destroy);
      // Anything but a valid header is left to the HTTP parser.
      socket.unshift(received.subarray(header.kind === 'complete' ? header.bytes : 0));
      for (const start of httpStarters) start.call(server, socket);
      socket.resume();
    };
    waiting.add(socket);
    socket.on('data', onData).on('end', destroy).on('error', destroy).on('close', stopWaiting);
  });
  return () => {
    for (const socket of waiting) socket.destroy();
  };
};
