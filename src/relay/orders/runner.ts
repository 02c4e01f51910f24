/** The process that executes one order. It reads the order's directory from standard input. See `carry-out.ts`. */
import { readFileSync } from 'node:fs';
import process from 'node:process';
import { stopCompiler } from '../../lib/garbage/index.ts';
import { runnerName } from '../../orchestration/processes/index.ts';
import { executeOrder } from './carry-out.ts';
import { orderMarkerVariable } from './task.ts';

process.once('exit', stopCompiler);
const directory = readFileSync(0, 'utf8');
// The order was not started, or the relay has died.
if (directory === '') process.exit();
// Child processes inherit this variable, by which the relay finds them if this process dies.
process.env[orderMarkerVariable] = directory;
process.title = runnerName;
// The relay's umask keeps files private. Files that Puppet creates are for other users too, so use the umask of Puppet's service.
process.umask(0o022);
const cancelled = new AbortController();
process.on('SIGTERM', () => cancelled.abort());
// The relay reports the result when this process has exited, so Node.js's own cleanup is skipped.
process.on('beforeExit', () => process.exit());
// A rejection ends the process, with the error in its log.
void executeOrder(directory, cancelled.signal).then(stopCompiler);
