/** A relay whose memory is measured, and the work of its day. For the test of its size, and for the benchmark. */
import { execFileSync, spawn, type ChildProcess } from 'node:child_process';
import { once } from 'node:events';
import { appendFileSync, copyFileSync, mkdtempSync, readFileSync, rmSync } from 'node:fs';
import { request } from 'node:http';
import { join } from 'node:path';
import { command, eventually, run, type ProcessCluster } from './process-cluster.ts';

/** In MiB. */
interface RelayMemory {
  /** All that it has in memory, as `top` shows it. */
  readonly resident: number;
  /** Without the files of programs. */
  readonly own: number;
}

const succeed = async (cluster: ProcessCluster, args: readonly string[]): Promise<void> => {
  const { code, stdout, stderr } = await run(args, {
    env: { FUTURESTORE_PROFILE: cluster.path('admin.yaml') },
  });
  if (code !== 0) throw new Error(`futurestore ${args.join(' ')} has failed: ${stdout}${stderr}`);
};

export class MeasuredRelay {
  readonly socket: string;
  readonly #cluster: ProcessCluster;
  readonly #directory: string;
  readonly #process: ChildProcess;
  #errors = '';

  private constructor(cluster: ProcessCluster) {
    this.#cluster = cluster;
    // As with the packages, it has a Node.js of its own, and on a disk, which /tmp need not be.
    this.#directory = mkdtempSync('/var/tmp/futurestore-relay-');
    const node = join(this.#directory, 'node');
    copyFileSync(cluster.node, node);
    execFileSync('sync', [node]);
    this.socket = join(this.#directory, 'relay.sock');
    const places = ['--socket', this.socket, '--state', join(this.#directory, 'state')];
    this.#process = spawn(
      node,
      [command, 'relay', '--profile', cluster.path('agents', 'web1.yaml'), ...places],
      {
        stdio: ['ignore', 'ignore', 'pipe'],
      },
    );
    this.#process.stderr?.on('data', (data: Buffer) => (this.#errors += data.toString()));
  }

  /** That of the node web1, which takes orders. */
  static async start(cluster: ProcessCluster): Promise<MeasuredRelay> {
    rmSync(cluster.path('agents', 'web1.yaml'), { force: true });
    await succeed(cluster, ['cert', 'web1', '--dir', cluster.path()]);
    appendFileSync(cluster.path('agents', 'web1.yaml'), 'orders: { take: [command] }\n');
    const relay = new MeasuredRelay(cluster);
    try {
      await eventually('the relay has written its node record', () =>
        relay.#ask('/v1/futures/nodes/web1/relay').then(
          () => true,
          () => false,
        ),
      );
    } catch (error) {
      await relay.close();
      throw error;
    }
    return relay;
  }

  /** What it has written to standard error. */
  get errors(): string {
    return this.#errors;
  }

  /** Each run is an order, and declares, publishes, awaits and reads `keys` values. */
  async work(runs: number, keys: number): Promise<void> {
    for (let number = 0; number < runs; number += 1) {
      await succeed(this.#cluster, ['command', 'run', 'true', '--nodes', 'web1']);
      for (let index = 0; index < keys; index += 1) {
        const key = `nodes/web1/out/${index}`;
        await this.#ask('/v1/declare', { key, renew: true });
        await this.#ask('/v1/resolve', { key, value: `${number}` });
        await this.#ask('/v1/await', { keys: [key] });
        await this.#ask(`/v1/futures/${key}`);
      }
    }
  }

  memory(): RelayMemory {
    return { resident: this.#status('VmRSS') / 1024, own: this.#status('RssAnon') / 1024 };
  }

  /** How often its main thread has been woken up since the start. */
  wakeUps(): number {
    return this.#status('voluntary_ctxt_switches');
  }

  metrics(): Promise<string> {
    return this.#ask('/metrics');
  }

  async close(): Promise<void> {
    if (this.#process.kill()) await once(this.#process, 'exit');
    rmSync(this.#directory, { recursive: true, force: true });
  }

  #status(field: string): number {
    const status = readFileSync(`/proc/${this.#process.pid ?? 0}/status`, 'utf8');
    return Number(new RegExp(`^${field}:\\s+(\\d+)`, 'm').exec(status)?.[1]);
  }

  #ask(path: string, body?: object): Promise<string> {
    return new Promise((resolve, reject) => {
      const asked = request({ socketPath: this.socket, method: body ? 'POST' : 'GET', path }, (response) => {
        let text = '';
        response.on('data', (data: Buffer) => (text += data.toString()));
        response.once('end', () => {
          if (response.statusCode === 200) resolve(text);
          else reject(new Error(`the relay has answered ${path} with ${response.statusCode ?? 0}`));
        });
      });
      asked.once('error', reject).end(body && JSON.stringify(body));
    });
  }
}
