/**
 * A setup file that kills the worker if a test file takes too long, and prints what it was doing. Vitest's timeouts do not cover
 * imports or blocking calls such as `spawnSync`, and without this the whole run would never end.
 */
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

report({ file: expect.getState().testPath ?? '', timeoutMs: inject('fileTimeoutMs') });
beforeEach(({ task }) => report({ test: task.name }));
