/**
 * A memory limit that needs no writable control group. The process finds it where a container's limit would be, and is killed once its peak
 * resident memory exceeds it. Unlike a control group, this counts the program's shared pages, and not the kernel's socket buffers.
 */
import { execFileSync } from 'node:child_process';
import { readFileSync } from 'node:fs';
import process from 'node:process';

/** In a new cgroup namespace, the process's group is the root. The files are those of cgroup versions 2 and 1. */
const script = `
  mount -t tmpfs limit /sys/fs/cgroup
  mkdir /sys/fs/cgroup/memory
  echo "$0" | tee /sys/fs/cgroup/memory.{max,high} /sys/fs/cgroup/memory/memory.{,soft_}limit_in_bytes >/dev/null
  exec "$@"`;

/** The words to put before a command. Throws if Node.js would not see the limit. */
export const memoryLimitPrefix = (mebibytes: number): readonly string[] => {
  const bytes = String(mebibytes * 2 ** 20);
  const asRoot = process.getuid?.() === 0 ? [] : ['--map-root-user'];
  const args = [...asRoot, '--mount', '--cgroup', 'bash', '-ec', script, bytes];
  const probe = [process.execPath, '-p', 'String(process.constrainedMemory())'];
  const seen = execFileSync('unshare', [...args, ...probe], { encoding: 'utf8' }).trim();
  if (seen !== bytes) throw new Error(`Node.js sees a memory limit of ${seen} bytes instead of ${bytes}`);
  return ['unshare', ...args];
};

/** Returns the process's peak memory in MiB. Above the limit, it kills the process and throws. */
export const enforceMemoryLimit = (pid: number, mebibytes: number): number => {
  const found = /^VmHWM:\s*(\d+)/m.exec(readFileSync(`/proc/${pid}/status`, 'utf8'));
  if (found === null) throw new Error(`process ${pid} has exited`);
  const peak = Math.ceil(Number(found[1]) / 1024);
  if (peak <= mebibytes) return peak;
  process.kill(pid, 'SIGKILL');
  throw new Error(`process ${pid} used ${peak} MiB, and was killed: its limit is ${mebibytes} MiB`);
};
