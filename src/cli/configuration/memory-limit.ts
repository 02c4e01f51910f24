/**
 * The memory limit that the kernel enforces on this process: the lowest of its control group and that group's ancestors. Node.js reads only
 * the process's own group, and with cgroup v1 also a soft limit, which is not enforced.
 */
import { readFileSync } from 'node:fs';
import { join } from 'node:path';

const mounts = '/sys/fs/cgroup';

const readIfPresent = (file: string): string => {
  try {
    return readFileSync(file, 'latin1');
  } catch {
    return '';
  }
};

/** The files that may limit a group, given a line of /proc/self/cgroup. A container sees only its own part of the path, at the mount's root. */
const limitFilesOf = (line: string): readonly string[] => {
  const [, controllers, path] = /^\d+:([^:]*):(.*)$/.exec(line) ?? [];
  if (controllers === undefined || path === undefined) return [];
  const segments = path.split('/');
  const groups = segments.map((_, index) => segments.slice(0, index + 1).join('/'));
  if (controllers.split(',').includes('memory'))
    return groups.map((group) => join(mounts, 'memory', group, 'memory.limit_in_bytes'));
  // Version 2 has no list of controllers. Above memory.high, a process is throttled until it is useless.
  const names = controllers === '' ? ['memory.max', 'memory.high'] : [];
  return groups.flatMap((group) => names.map((name) => join(mounts, group, name)));
};

/** Infinity if there is none. `read` returns an empty string for a file that is missing. */
export const cgroupMemoryLimitBytes = (read: (file: string) => string = readIfPresent): number => {
  const files = read('/proc/self/cgroup').split('\n').flatMap(limitFilesOf);
  return Math.min(...files.map((file) => Number(read(file))).filter((bytes) => bytes > 0));
};
