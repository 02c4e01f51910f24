import { expect, test } from 'vitest';
import { cgroupCpuLimit, cgroupMemoryLimitBytes } from '../../src/cli/configuration/cgroup-limits.ts';
import { defaultStoreBytes } from '../../src/cli/configuration/store-size.ts';

const readerOf =
  (groups: string, files: Readonly<Record<string, string | undefined>>) =>
  (file: string): string =>
    file === '/proc/self/cgroup'
      ? `${groups}\n`
      : (files[file.replace('/sys/fs/cgroup/', '')]?.concat('\n') ?? '');

const mebibyte = 2 ** 20;

test.each([
  { memory: 256, store: 32 },
  { memory: 1024, store: 213 },
  { memory: 65_536, store: 1365 },
])('with $memory MiB of memory and a heap of 4 GiB, the store may have $store MiB', ({ memory, store }) => {
  expect(Math.floor(defaultStoreBytes(memory * mebibyte, 4096 * mebibyte) / mebibyte)).toBe(store);
});

const unit = 'system.slice/futurestore-server.service';
const noLimitOfV1 = '9223372036854771712';

test.each<{ what: string; groups: string; files: Record<string, string>; limit: number }>([
  { what: 'no control groups', groups: '', files: {}, limit: Infinity },
  { what: 'no limit', groups: `0::/${unit}`, files: { [`${unit}/memory.max`]: 'max' }, limit: Infinity },
  { what: 'a container', groups: '0::/', files: { 'memory.max': '1000', 'memory.high': 'max' }, limit: 1000 },
  { what: 'MemoryHigh', groups: `0::/${unit}`, files: { [`${unit}/memory.high`]: '900' }, limit: 900 },
  {
    what: 'a lower limit of the slice',
    groups: `0::/${unit}`,
    files: { [`${unit}/memory.max`]: '2000', 'system.slice/memory.max': '1000' },
    limit: 1000,
  },
  {
    what: "version 1, the slice's limit and a soft one",
    groups: `5:cpu,cpuacct:/other\n4:memory:/${unit}\n0::/${unit}`,
    files: {
      [`memory/${unit}/memory.limit_in_bytes`]: noLimitOfV1,
      [`memory/${unit}/memory.soft_limit_in_bytes`]: '10',
      'memory/other/memory.limit_in_bytes': '20',
      'memory/system.slice/memory.limit_in_bytes': '1000',
    },
    limit: 1000,
  },
  {
    what: "version 1 in a container, whose path is the host's",
    groups: '4:memory:/docker/3f2a',
    files: { 'memory/memory.limit_in_bytes': '1000' },
    limit: 1000,
  },
])('the enforced memory limit with $what is $limit', ({ groups, files, limit }) => {
  expect(cgroupMemoryLimitBytes(readerOf(groups, files))).toBe(limit);
});

test.each<{ what: string; groups: string; files: Record<string, string>; cores: number }>([
  { what: 'no quota', groups: '0::/a', files: { 'a/cpu.max': 'max 100000' }, cores: Infinity },
  { what: 'a container', groups: '0::/', files: { 'cpu.max': '150000 100000' }, cores: 1.5 },
  {
    what: 'a lower one on the parent',
    groups: '0::/a/b',
    files: { 'a/cpu.max': '100000 50000', 'a/b/cpu.max': '800000 100000' },
    cores: 2,
  },
  {
    what: 'cgroup v1',
    groups: '4:cpuset:/c\n3:cpu,cpuacct:/a/b',
    files: {
      'cpu/a/cpu.cfs_quota_us': '300000',
      'cpu/a/cpu.cfs_period_us': '100000',
      'cpu/a/b/cpu.cfs_quota_us': '-1',
      'cpu/a/b/cpu.cfs_period_us': '100000',
    },
    cores: 3,
  },
])('the CPU quota with $what is $cores', ({ groups, files, cores }) => {
  expect(cgroupCpuLimit(readerOf(groups, files))).toBe(cores);
});
