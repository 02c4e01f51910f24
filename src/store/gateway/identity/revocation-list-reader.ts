/**
 * Reads revocation lists. A long list takes seconds, in which a server could neither answer nor lead. So it is read
 * in a thread of its own.
 */
import { Worker } from 'node:worker_threads';
import type { ListReading } from './revocation-list-parser.ts';
import type { RevocationList } from './revocation-lists.ts';

/** Rejects with an Error that says what is wrong with the lists. */
export type ReadRevocationLists = (reading: ListReading) => Promise<ReadonlyMap<string, RevocationList>>;

/** The thread's answer. */
export type ListsRead =
  { readonly lists: ReadonlyMap<string, RevocationList> } | { readonly problem: string };

/** Some hundred certificates. Reading them is quicker than starting a thread. */
const charactersHereMax = 8 * 1024;

/** The library for certificates is large, and only realms with a list need it. */
const readHere: ReadRevocationLists = async (reading) =>
  (await import('./revocation-list-parser.ts')).parseRevocationLists(reading);

/** Without `thread`, all lists are read in the calling thread. */
export const revocationListReader = (thread: URL | undefined): ReadRevocationLists => {
  if (thread === undefined) return readHere;
  return (reading) =>
    reading.text.length <= charactersHereMax ? readHere(reading) : readBy(thread, reading);
};

const readBy = (thread: URL, reading: ListReading): Promise<ReadonlyMap<string, RevocationList>> =>
  new Promise((resolve, reject) => {
    const worker = new Worker(thread, { workerData: reading });
    // Lets the process end while a list is being read.
    worker.unref();
    worker.once('message', (read: ListsRead) => {
      if ('lists' in read) resolve(read.lists);
      else reject(new Error(read.problem));
    });
    worker.once('error', (cause) => {
      reject(new Error(`${reading.source} cannot be read: ${cause.message}`, { cause }));
    });
    // Has no effect after a message.
    worker.once('exit', (code) => {
      reject(new Error(`${reading.source} cannot be read: the thread that read it ended with ${code}`));
    });
  });
