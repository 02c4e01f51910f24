/** Runs a job of program-worker.ts on either store. */
import process from 'node:process';
import { fileURLToPath } from 'node:url';
import type { EtcdSite } from './etcd-site.ts';
import type { ProgramJob } from './program-worker.ts';
import type { Site } from './site.ts';

const worker = fileURLToPath(new URL('program-worker.js', import.meta.url));

export const runProgram = (
  { meter, build, cluster }: Site,
  job: ProgramJob,
  count: number,
): Promise<string> =>
  meter
    .start(process.execPath, [worker, 'futurestore', job, `${count}`, build, cluster.path('admin.yaml')])
    .finished();

export const runEtcdProgram = (
  { meter, server, caFile }: EtcdSite,
  job: ProgramJob,
  count: number,
): Promise<string> =>
  meter
    .start(process.execPath, [worker, 'etcd', job, `${count}`, server.endpoints.join(), caFile])
    .finished();
