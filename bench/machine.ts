/** Describes the machine and its disk. That is printed with the results, which mean nothing without it. */
import { execFileSync } from 'node:child_process';
import { createHash } from 'node:crypto';
import { closeSync, fdatasyncSync, mkdtempSync, openSync, readFileSync, rmSync, writeSync } from 'node:fs';
import { cpus, tmpdir, totalmem } from 'node:os';
import { join } from 'node:path';
import process from 'node:process';

export interface Machine {
  readonly node: string;
  readonly processors: number;
  readonly processor: string;
  readonly memoryGiB: number;
  /** How many appends of 4 KiB the disk syncs per second, one after the other. */
  readonly syncsPerSecond: number;
  /**
   * The time of the first access to a new memory page of 4 KiB. On some virtual machines it is more than 10 µs, which is a
   * good part of the time in which a server with much data starts.
   */
  readonly newPageMicroseconds: number;
  /** How many megabytes one processor hashes per second with SHA-256. It tells how fast it calculates at the moment. */
  readonly hashedMegabytesPerSecond: number;
}

export const machineText = (machine: Machine): string =>
  [
    `Node ${machine.node}`,
    `${machine.processors} × ${machine.processor}`,
    `${machine.memoryGiB} GiB`,
    `${machine.syncsPerSecond.toLocaleString('en-US')} syncs/s of 4 KiB`,
    `${machine.newPageMicroseconds.toFixed(1)} µs for a new page of memory`,
    `SHA-256 of ${machine.hashedMegabytesPerSecond.toLocaleString('en-US')} MB/s`,
  ].join(', ');

/** Appends 4 KiB and syncs, again and again for half a second, in the directory where the servers also have their data. */
export const measureSyncs = (): number => {
  const directory = mkdtempSync(join(tmpdir(), 'futurestore-bench-sync-'));
  try {
    const file = openSync(join(directory, 'sync'), 'a');
    const block = Buffer.alloc(4096, 1);
    let count = 0;
    const endMs = performance.now() + 500;
    while (performance.now() < endMs) {
      writeSync(file, block);
      fdatasyncSync(file);
      count += 1;
    }
    closeSync(file);
    return count * 2;
  } finally {
    rmSync(directory, { recursive: true, force: true });
  }
};

const measureNewPages = (): number => {
  const pages = 16_384;
  const startedMs = performance.now();
  const memory = new Uint8Array(pages * 4096);
  for (let page = 0; page < pages; page += 1) memory[page * 4096] = 1;
  return ((performance.now() - startedMs) * 1000) / pages;
};

const measureHashing = (): number => {
  const megabyte = Buffer.alloc(1_000_000, 1);
  const startedMs = performance.now();
  let count = 0;
  for (; performance.now() - startedMs < 300; count += 1) createHash('sha256').update(megabyte).digest();
  return Math.round((count * 1000) / (performance.now() - startedMs));
};

export const describeMachine = (): Machine => ({
  node: process.version,
  processors: cpus().length,
  processor: cpus()[0]?.model.trim() ?? 'unknown',
  memoryGiB: Math.round(totalmem() / 2 ** 30),
  syncsPerSecond: measureSyncs(),
  newPageMicroseconds: measureNewPages(),
  hashedMegabytesPerSecond: measureHashing(),
});

/** Flushes what earlier work has left in the page cache, so that it does not slow down the syncs of the next round. */
export const writeAllToDisk = (): void => {
  execFileSync('sync');
};

/** Linux counts processor time in hundredths of a second on all common builds (getconf CLK_TCK). */
const ticksPerSecond = 100;

/** The processor time in seconds that these processes have used so far, with all their threads. */
export const processorSeconds = (pids: readonly number[]): number => {
  let ticks = 0;
  for (const pid of pids) {
    const fields = statOf(pid);
    // utime and stime are fields 14 and 15. The first two fields are cut off, because the name may contain spaces.
    ticks += Number(fields[11] ?? 0) + Number(fields[12] ?? 0);
  }
  return ticks / ticksPerSecond;
};

/** The processor time of the children that the process has waited for, with theirs. */
export const endedChildrenSeconds = (pid: number): number => {
  const [user = 0, system = 0] = statOf(pid).slice(13, 15).map(Number);
  return (user + system) / ticksPerSecond;
};

/** The resident memory of all these processes, in bytes. */
export const residentBytes = (pids: readonly number[]): number => {
  let pages = 0;
  for (const pid of pids) {
    try {
      pages += Number(readFileSync(`/proc/${pid}/statm`, 'utf8').split(' ')[1] ?? 0);
    } catch {
      // The process has ended.
    }
  }
  return pages * 4096;
};

export const peakResidentBytes = (pid: number): number =>
  1024 * Number(/VmHWM:\s*(\d+)/.exec(readFileSync(`/proc/${pid}/status`, 'utf8'))?.[1]);

const statOf = (pid: number): readonly string[] => {
  try {
    const text = readFileSync(`/proc/${pid}/stat`, 'utf8');
    return text.slice(text.lastIndexOf(')') + 2).split(' ');
  } catch {
    return [];
  }
};
