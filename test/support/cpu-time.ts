/** A setup file that notes how much CPU time a test file has used, with its imports and without child processes. */
import process from 'node:process';
import { afterEach } from 'vitest';

declare module 'vitest' {
  interface TaskMeta {
    cpuSeconds?: number;
  }
}

const before = process.cpuUsage();

afterEach(({ task }) => {
  const { user, system } = process.cpuUsage(before);
  task.file.meta.cpuSeconds = (user + system) / 1e6;
});
