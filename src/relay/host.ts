/**
 * Everything that the relay's process uses of its machine: timers, randomness, the disk and other processes. The simulation
 * replaces it, so code that decides anything must use this instead of Node's globals.
 */
import type { Boot, ProcessId, ProcessTable, Shutdowns } from '../orchestration/processes/index.ts';
import type { Files } from './files.ts';
import type { Database } from './state-database.ts';
import type { Timers } from './timers.ts';

export interface Host extends Timers, ProcessTable {
  readonly files: Files;
  readonly boot: Boot;
  readonly shutdowns: Shutdowns;
  /** Sixteen hexadecimal digits. */
  randomId(): string;
  /** Undefined if there is no such process. */
  processId(pid: number): ProcessId | undefined;
  openDatabase(directory: string): Promise<Database>;
}
