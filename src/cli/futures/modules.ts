/** The commands about futures, for the whole program and for `script.ts`. */
import type { CommandModule } from '../command/run.ts';

export const readCommands: CommandModule = {
  names: ['get', 'await', 'list', 'watch', 'status'],
  load: async () => (await import('./read-commands.ts')).addReadCommands,
};

export const writeCommands: CommandModule = {
  names: ['declare', 'resolve', 'reject', 'claim', 'delete', 'touch'],
  load: async () => (await import('./write-commands.ts')).addWriteCommands,
};
