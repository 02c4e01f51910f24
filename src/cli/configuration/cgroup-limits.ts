/**
 * The limits that the kernel enforces on this process: the lowest of its control group and that group's ancestors. For memory, Node.js reads
 * only the process's own group, and with cgroup v1 also a soft limit, which is not enforced.
 */
import { readFileSync } from 'node:fs';
import { join } from 'node:path';

/** Returns an empty string for a file that is missing. */
type Read = (file: string) => string;

const mounts = '/sys/fs/cgroup';

const readIfPresent: Read = (file) => {
  try {
    return readFileSync(file, 'latin1');
  } catch {
    return '';
  }
};

/** The directories of the groups that may limit this process. A container sees only its own part of the path, at the mount's root. */
const groupsOf = (controller: string, read: Read): readonly string[] =>
  read('/proc/self/cgroup')
    .split('\n')
    .flatMap((line) => {
      const [, controllers, path] = /^\d+:([^:]*):(.*)$/.exec(line) ?? [];
      // Version 2 has no list of controllers.
      const isVersion2 = controllers === '';
      if (path === undefined || !(isVersion2 || controllers?.split(',').includes(controller))) return [];
      const segments = path.split('/');
      const mount = isVersion2 ? mounts : join(mounts, controller);
      return segments.map((_, index) => join(mount, ...segments.slice(0, index + 1)));
    });

/** "No limit" is written as `max` or -1. */
const lowest = (limits: readonly number[]): number => Math.min(...limits.filter((limit) => limit > 0));

/** Infinity if there is none. Above memory.high, a process is throttled until it is useless. */
export const cgroupMemoryLimitBytes = (read: Read = readIfPresent): number =>
  lowest(
    groupsOf('memory', read).flatMap((group) =>
      ['memory.max', 'memory.high', 'memory.limit_in_bytes'].map((name) => Number(read(join(group, name)))),
    ),
  );

/** The CPU quota in cores, such as 1.5. Infinity if there is none. */
export const cgroupCpuLimit = (read: Read = readIfPresent): number =>
  lowest(
    groupsOf('cpu', read).flatMap((group) => {
      const [quota, period] = read(join(group, 'cpu.max')).split(' ');
      const ofVersion1 = (name: string): number => Number(read(join(group, `cpu.cfs_${name}_us`)));
      return [Number(quota) / Number(period), ofVersion1('quota') / ofVersion1('period')];
    }),
  );
