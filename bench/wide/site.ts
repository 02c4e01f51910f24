/** One new server with TLS, on which a group of jobs runs at one size. */
import { writeFileSync } from 'node:fs';
import { join } from 'node:path';
import process from 'node:process';
import { serverMemoryVariables } from '../../src/cli/daemons/server-memory.ts';
import type { Client } from '../../src/client/index.ts';
import { limits, type Operation } from '../../src/protocol/index.ts';
import { ProcessCluster } from '../../test/support/process-cluster.ts';
import type { EtcdSite } from './etcd-site.ts';
import { Meter, type Cost, type Started } from './meter.ts';
import type { Job } from './table.ts';

export interface Group {
  /** What is missing on this machine, if anything. */
  readonly missing?: string | undefined;
  readonly run: (site: Site) => Promise<void>;
  /** Runs the jobs that etcd has too, under the same names. */
  readonly etcd?: (site: EtcdSite) => Promise<void>;
}

export const range = (length: number): readonly number[] => Array.from({ length }, (_, index) => index);

export const patient = { timeoutMs: 600_000 };

export class Site implements AsyncDisposable {
  readonly costs = new Map<string, Job & { readonly cost: Cost }>();
  /** 1 for the usual size, or 10. */
  readonly scale: number;
  /** The directory of the measured build. */
  readonly build: string;
  readonly cluster: ProcessCluster;
  readonly admin: Client;
  readonly meter: Meter;

  private constructor(build: string, scale: number, cluster: ProcessCluster, admin: Client) {
    this.build = build;
    this.scale = scale;
    this.cluster = cluster;
    this.admin = admin;
    this.meter = new Meter(() => (cluster.isRunning(1) ? cluster.processId(1) : undefined));
  }

  static async start(build: string, scale: number): Promise<Site> {
    const command = commandOf(build);
    const options = { servers: 1, command, serverCommand: command, env: serverMemoryVariables };
    const cluster = await ProcessCluster.start(options);
    return new Site(build, scale, cluster, await cluster.connect());
  }

  /** Saves a file in the directory where commands run. */
  save(name: string, content: string | Uint8Array): void {
    writeFileSync(this.path(name), content);
  }

  path(name: string): string {
    return join(this.cluster.directory, name);
  }

  /** Starts the command as the administrator. No word may contain a space. */
  start(words: string, env: Readonly<Record<string, string>> = {}): Started {
    return this.meter.start(process.execPath, [commandOf(this.build), ...words.split(' ')], {
      cwd: this.cluster.directory,
      env:
        'FUTURESTORE_SOCKET' in env ? env : { FUTURESTORE_PROFILE: this.cluster.path('admin.yaml'), ...env },
    });
  }

  /** Runs the command to its end. Its output must have `proof`, which shows that the work was done. */
  async call(words: string, proof = '', env?: Readonly<Record<string, string>>): Promise<string> {
    const output = await this.start(words, env).finished();
    if (!output.includes(proof)) throw new Error(`${words} did not print ${proof}:\n${output.slice(-2000)}`);
    return output;
  }

  /** For what a job needs beforehand. */
  async write(
    operations: readonly Operation[],
    perWrite: number = limits.operationsPerWriteMax,
  ): Promise<void> {
    for (let from = 0; from < operations.length; from += perWrite)
      await this.admin.batch(operations.slice(from, from + perWrite), patient);
  }

  async measure(job: Job | string, work: () => Promise<unknown>): Promise<void> {
    const described = typeof job === 'string' ? { name: job } : job;
    this.costs.set(described.name, { ...described, cost: await this.meter.measure(work) });
  }

  measureCall(job: Job | string, words: string, proof: string): Promise<void> {
    return this.measure(job, () => this.call(words, proof));
  }

  [Symbol.asyncDispose](): Promise<void> {
    return this.cluster.close();
  }
}

export const commandOf = (build: string): string => join(build, 'dist', 'cli', 'futurestore.js');
