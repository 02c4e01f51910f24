/** A thread that writes to each page of the memory that it is given: see touched-memory.ts. */
import { setFlagsFromString } from 'node:v8';
import { runInNewContext } from 'node:vm';
import { parentPort } from 'node:worker_threads';

const pageBytes = 4096;

/**
 * Frees the objects by which this thread knows the memory. Nobody's memory is given back while they exist, and this thread makes
 * so little garbage that V8 would not collect it for seconds: a server whose values were replaced all the time had 1.5 GB
 * instead of 0.4.
 */
const forget = (): void => {
  if (typeof collect === 'function') collect({ type: 'minor' });
};

setFlagsFromString('--expose-gc');
const collect: unknown = runInNewContext('gc');

parentPort?.on('message', (memory: SharedArrayBuffer) => {
  const bytes = new Uint8Array(memory);
  for (let at = 0; at < bytes.length; at += pageBytes) bytes[at] = 0;
  parentPort?.postMessage(memory, []);
  setImmediate(forget);
});
