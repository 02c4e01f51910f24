/** Programs that use the library. A figure includes the program's start. etcd has a minimal client, also in Node.js. */
import { readFileSync } from 'node:fs';
import { issueAgentCertificate } from '../../../src/cli/cluster/cluster-directory.ts';
import { resolveOperation } from '../../../src/client/index.ts';
import type { ProgramJob } from '../program-worker.ts';
import { runEtcdProgram, runProgram } from '../programs.ts';
import { range, type Group, type Site } from '../site.ts';
import type { Job } from '../table.ts';

const readers = 10;

const jobs: readonly (Job & { readonly job: ProgramJob; readonly count: number; readonly inEtcd?: true })[] =
  [
    { job: 'single', count: 300, name: '300 writes and reads, one at a time', inEtcd: true },
    { job: 'awaits', count: 300, name: '300 awaits, and their writes', inEtcd: true },
    { job: 'many', count: 300, name: '`awaitMany` of 300 keys, and their writes' },
    // Each release wakes all contenders.
    { job: 'lock', count: 10, name: 'A lock with 10 contenders', targets: { growth: Infinity } },
    { job: 'register', count: 100, name: '100 registrations, renewed for 5 s' },
    { job: 'sealed', count: readers, name: 'Sealing for 10 readers' },
    { job: 'batches', count: 10_000, name: 'Batches of 10,000 keys in all', inEtcd: true },
    { job: 'mirror', count: 10_000, name: 'A mirror loads them' },
    { job: 'expiry', count: 10_000, name: '10,000 keys are written, and expire', inEtcd: true },
    { job: 'large', count: 10, name: '10 writes and reads of 1 MB', inEtcd: true },
  ];

const addReader = async (site: Site, name: string): Promise<void> => {
  await issueAgentCertificate({ directory: site.cluster.path(), name, reissue: false, nowMs: Date.now() });
  const certificate = readFileSync(site.cluster.path('agents', `${name}.pem`), 'utf8');
  await site.write([resolveOperation(`nodes/${name}/relay/certificate`, certificate)]);
};

export const group: Group = {
  run: async (site) => {
    for (const index of range(readers * site.scale)) await addReader(site, `reader${index}`);
    for (const { job, count, ...described } of jobs)
      await site.measure(described, () => runProgram(site, job, count * site.scale));
  },
  etcd: async (site) => {
    for (const { job, count, name } of jobs.filter(({ inEtcd }) => inEtcd))
      await site.measure(name, () => runEtcdProgram(site, job, count * site.scale));
  },
};
