/** What Node.js has no documented way to do with a listening socket. */
import type { Server } from 'node:net';

interface Handle {
  readonly fd?: number;
  listen?(backlog: number): number;
}

const handleOf = (server: Server): Handle | undefined =>
  (Reflect.get(server, '_handle') as Handle | null) ?? undefined;

/** The file descriptor, which threads need to share the socket. */
export const descriptorOf = (server: Server): number | undefined => {
  const descriptor = handleOf(server)?.fd;
  return descriptor !== undefined && descriptor >= 0 ? descriptor : undefined;
};

/** Listening again changes only the backlog. Sockets that are in it stay. */
export const resizeBacklog = (server: Server, length: number): void => {
  handleOf(server)?.listen?.(length);
};
