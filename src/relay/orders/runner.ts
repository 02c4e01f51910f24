/** The process that executes one order: `node runner.js DIRECTORY`. See `carry-out.ts`. */
import process from 'node:process';
import { carryOut } from './carry-out.ts';
import { lockHolderName } from './catalog-lock.ts';

process.title = lockHolderName;
// The relay keeps its own files to itself. Those that Puppet and its commands make are for others: this is what Puppet's service has.
process.umask(0o022);
const cancelled = new AbortController();
process.on('SIGTERM', () => cancelled.abort());
const [, , directory] = process.argv;
if (directory === undefined) throw new Error('the directory of the order is missing');
await carryOut(directory, cancelled.signal);
