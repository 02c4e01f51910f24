/** The script with the commands about futures. */
import { scriptRunner } from '../command/script-runner.ts';
import { readCommands, writeCommands } from './modules.ts';

export const run = scriptRunner(readCommands, writeCommands);
