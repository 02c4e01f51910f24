/**
 * Releases the pages of the Node.js binary that were needed only at startup: 20 of 49 MB. The kernel reloads a page from the
 * file on demand. Pages that other processes use stay in memory, as do those of a binary that this user cannot modify.
 */
import type * as Ffi from 'node:ffi';
import { readFileSync } from 'node:fs';
import process from 'node:process';

/** MADV_PAGEOUT of Linux 5.4. It changes no content, and older kernels only refuse it. */
const pageOut = 21;

/** Nothing is released below this size, which covers a relay's working set. Otherwise each Puppet run would reload pages from disk. */
const workingSetKibMax = 36 * 1024;

/** Suppresses the "experimental" warning, which would put a non-JSON line into the log. */
const loadFfi = (): typeof Ffi | undefined => {
  const warn = process.emitWarning.bind(process);
  process.emitWarning = (): void => undefined;
  try {
    return process.getBuiltinModule('node:ffi');
  } finally {
    process.emitWarning = warn;
  }
};

const readProcFile = (file: string): string => readFileSync(`/proc/self/${file}`, 'utf8');

/** How much of this process's mapped files is in memory. */
const residentFileKib = (): number => Number(/^RssFile:\s+(\d+)/m.exec(readProcFile('status'))?.[1]);

/** Captures the start, end and file of a line in /proc/self/maps, such as `00400000-00b7c000 r--p 00000000 08:01 1234  /usr/bin/node`. */
const readOnlyMapping = /^(\w+)-(\w+) r-.p \S+ \S+ \d+ +(.+)$/gm;

/** Does nothing where Node.js can't call the C library. */
export const releaseProgramPages = (): void => {
  try {
    if (residentFileKib() < workingSetKibMax) return;
    const library = loadFfi()?.dlopen(null, {
      madvise: { arguments: ['pointer', 'uint64', 'int32'], return: 'int32' },
    });
    if (library === undefined) return;
    for (const [, startHex, endHex, file] of readProcFile('maps').matchAll(readOnlyMapping)) {
      if (file !== process.execPath) continue;
      const start = BigInt(`0x${startHex}`);
      const end = BigInt(`0x${endHex}`);
      library.functions.madvise(start, end - start, pageOut);
    }
    library.lib.close();
  } catch {
    // The module may change in later versions of Node.js. The process then only keeps its pages.
  }
};
