/** One new etcd with TLS, for the jobs that it has too. Its clients have no certificates, which favours it. */
import { existsSync, mkdtempSync, rmSync, writeFileSync } from 'node:fs';
import { tmpdir } from 'node:os';
import { join } from 'node:path';
import { etcd, sharedPortName, startSingleEtcd, type RunningEtcd } from '../systems/etcd.ts';
import { versionOf } from '../systems/programs.ts';
import { Meter, type Cost, type Started } from './meter.ts';

/** Undefined unless etcd 3.5 or later is installed, with its tools. */
export const etcdVersion = (): string | undefined =>
  etcd.name !== sharedPortName &&
  ['etcdctl', 'etcdutl'].every((tool) => versionOf(tool, ['version'], /(\S+)/))
    ? etcd.version()
    : undefined;

export class EtcdSite implements AsyncDisposable {
  readonly costs = new Map<string, Cost>();
  readonly scale: number;
  readonly directory = mkdtempSync(join(tmpdir(), 'futurestore-bench-etcdctl-'));
  readonly caFile = join(this.directory, 'ca.pem');
  readonly server: RunningEtcd;
  readonly meter: Meter;

  private constructor(scale: number, server: RunningEtcd) {
    this.scale = scale;
    this.server = server;
    this.meter = new Meter(() => server.pids.find((pid) => existsSync(`/proc/${pid}`)));
    writeFileSync(this.caFile, server.ca ?? '');
  }

  static async start(scale: number): Promise<EtcdSite> {
    return new EtcdSite(scale, await startSingleEtcd());
  }

  start(words: string, program = 'etcdctl'): Started {
    const env = {
      ETCDCTL_ENDPOINTS: this.server.endpoints.join(),
      ETCDCTL_CACERT: this.caFile,
      ETCDCTL_COMMAND_TIMEOUT: '10m',
    };
    return this.meter.start(program, words.split(' '), { cwd: this.directory, env });
  }

  async measure(name: string, work: () => Promise<unknown>): Promise<void> {
    this.costs.set(name, await this.meter.measure(work));
  }

  measureCall(name: string, words: string, program?: string): Promise<void> {
    return this.measure(name, () => this.start(words, program).finished());
  }

  async [Symbol.asyncDispose](): Promise<void> {
    await this.server.stop();
    rmSync(this.directory, { recursive: true });
  }
}
