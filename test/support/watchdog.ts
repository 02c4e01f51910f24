/**
 * A setup file that kills the worker if a test file takes too long, and prints what it was doing. Vitest's timeouts do not cover
 * imports or blocking calls such as `spawnSync`, and without this the whole run would never end.
 */
import process from 'node:process';
import { Worker } from 'node:worker_threads';
import { beforeEach, expect, inject } from 'vitest';

declare module 'vitest' {
  interface ProvidedContext {
    fileTimeoutMs: number;
  }
}

type Progress = { readonly file: string; readonly timeoutMs: number } | { readonly test: string };

// This file is loaded again for each test file of a worker.
const shared = globalThis as { futurestoreWatchdog?: Worker };
const thread = (shared.futurestoreWatchdog ??= new Worker(new URL('watchdog-thread.mjs', import.meta.url), {
  execArgv: [],
}));
thread.unref();

const report = (progress: Progress): void => thread.postMessage(progress, []);

/** .ci/run sets `TEST_DEADLINE`, in seconds since 1970, so that a hang is explained before CI is cut off. */
const leftMs = Number(process.env['TEST_DEADLINE'] ?? Infinity) * 1000 - Date.now();
const timeoutMs = Math.max(0, Math.min(inject('fileTimeoutMs'), leftMs));

report({ file: expect.getState().testPath ?? '', timeoutMs });
beforeEach(({ task }) => report({ test: task.name }));
