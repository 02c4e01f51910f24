/**
 * Loaded into a server before its own code (`node --import`). At each SIGUSR2, it writes how often each function was called since the last
 * one. Counting turns optimisation off, so the times of such a server mean nothing.
 */
import { renameSync, writeFileSync } from 'node:fs';
import { Session } from 'node:inspector/promises';
import { join } from 'node:path';
import process from 'node:process';
import { isMainThread } from 'node:worker_threads';

if (isMainThread) {
  const file = join(process.env['COUNTS_DIRECTORY'] ?? '', `calls-${process.pid}.json`);
  const session = new Session();
  session.connect();
  await session.post('Profiler.enable');
  await session.post('Profiler.startPreciseCoverage', { callCount: true, detailed: false });
  const save = async (): Promise<void> => {
    const { result } = await session.post('Profiler.takePreciseCoverage');
    writeFileSync(`${file}.partial`, JSON.stringify(result));
    renameSync(`${file}.partial`, file);
  };
  process.on('SIGUSR2', () => void save());
}
