/** The real machine behind `Host`, with the sockets on which the relay serves local programs. */
import { randomBytes } from 'node:crypto';
import { processId, systemBoot, systemProcesses, systemShutdowns } from '../orchestration/processes/index.ts';
import { systemFiles } from './files.ts';
import type { RelayServices } from './http/routes.ts';
import { LocalServer, type SocketOptions } from './http/server.ts';
import type { RelayLimits } from './limits.ts';
import { openLevel } from './state-database.ts';
import { systemTimers } from './timers.ts';
import type { RelayLogger } from './uplink.ts';
import type { Host } from './host.ts';

export interface Listener {
  close(): Promise<void>;
}

/** Adds the sockets, which only the code that starts the relay needs. */
export interface ListeningHost extends Host {
  /** Serves local programs. */
  listen(
    served: RelayServices,
    socket: SocketOptions,
    limits: RelayLimits,
    logger: RelayLogger,
  ): Promise<Listener>;
}

export const systemHost: ListeningHost = {
  ...systemTimers,
  files: systemFiles,
  boot: systemBoot(),
  shutdowns: systemShutdowns,
  randomId: () => randomBytes(8).toString('hex'),
  processId,
  ...systemProcesses,
  openDatabase: openLevel,
  listen: async (...parameters) => {
    const server = new LocalServer(...parameters);
    await server.listen();
    return server;
  },
};
