/**
 * Everything that the relay's process uses of its machine: timers, randomness, the disk, other processes, and sockets. The simulation
 * replaces it, so code that decides anything must use this instead of Node's globals.
 */
import { randomBytes } from 'node:crypto';
import { isAlive, processId } from '../orchestration/processes/index.ts';
import type { ProcessId } from '../orchestration/processes/index.ts';
import { systemFiles } from './files.ts';
import type { Files } from './files.ts';
import type { Interface } from './http/routes.ts';
import { LocalServer } from './http/server.ts';
import type { SocketOptions } from './http/server.ts';
import type { RelayLimits } from './limits.ts';
import { openLevel } from './state-directory.ts';
import type { Database } from './state-directory.ts';
import { systemTimers } from './timers.ts';
import type { Timers } from './timers.ts';
import type { RelayLogger } from './uplink.ts';

export interface Listener {
  close(): Promise<void>;
}

export interface Host extends Timers {
  readonly files: Files;
  /** Sixteen hexadecimal digits. */
  randomId(): string;
  /** Undefined if there is no such process. */
  processId(pid: number): ProcessId | undefined;
  isAlive(process: ProcessId): boolean;
  openDatabase(directory: string): Promise<Database>;
  /** Serves local programs. */
  listen(
    served: Interface,
    socket: SocketOptions,
    limits: RelayLimits,
    logger: RelayLogger,
  ): Promise<Listener>;
}

export const systemHost: Host = {
  ...systemTimers,
  files: systemFiles,
  randomId: () => randomBytes(8).toString('hex'),
  processId,
  isAlive,
  openDatabase: openLevel,
  listen: async (...given) => {
    const server = new LocalServer(...given);
    await server.listen();
    return server;
  },
};
