/** The nodes under faults: real relays that take orders, and the commands that run on them. */
import { spawn } from 'node:child_process';
import type { ChildProcess } from 'node:child_process';
import { once } from 'node:events';
import { appendFileSync, closeSync, mkdirSync, openSync, writeFileSync } from 'node:fs';
import process from 'node:process';
import { command, run } from '../support/process-cluster.ts';
import type { ProcessCluster } from '../support/process-cluster.ts';
import { workScripts } from './work-log.ts';

/** Short, so that sessions also expire during a run. */
const sessionGrace = '15s';

/** A further node, which takes no orders. The load reads, writes and claims through its relay. */
export const readerNode = 'reader';

export class ChaosNodes {
  readonly names: readonly string[];
  readonly violations: string[] = [];
  /** By node: the `futurestore turn` that it has started last. */
  readonly turnCommands = new Map<string, ChildProcess>();
  readonly #cluster: ProcessCluster;
  readonly #relays = new Map<string, ChildProcess>();
  readonly #children = new Set<ChildProcess>();

  private constructor(cluster: ProcessCluster, count: number) {
    this.#cluster = cluster;
    this.names = Array.from({ length: count }, (_, index) => `n${index + 1}`);
  }

  static async start(cluster: ProcessCluster, count: number): Promise<ChaosNodes> {
    const nodes = new ChaosNodes(cluster, count);
    mkdirSync(nodes.path());
    writeFileSync(nodes.path('work.log'), '');
    for (const [name, text] of Object.entries(workScripts(nodes.path('work.log'))))
      writeFileSync(nodes.path(name), text, { mode: 0o755 });
    const succeed = async (args: readonly string[]): Promise<void> => {
      const { code, stderr } = await run(args);
      if (code !== 0) throw new Error(`futurestore ${args.join(' ')}: ${stderr}`);
    };
    try {
      for (const node of nodes.names) {
        await succeed(['cert', node, '--dir', cluster.path()]);
        appendFileSync(nodes.profile(node), 'orders: { take: [command], puppet: /bin/true }\n');
        nodes.startRelay(node);
      }
      await succeed(['cert', readerNode, '--dir', cluster.path()]);
      nodes.startRelay(readerNode);
      for (const node of nodes.names)
        await succeed(['await', `nodes/${node}/relay`, '--timeout', '3m', '--profile', nodes.admin]);
    } catch (error) {
      await nodes.close();
      throw error;
    }
    return nodes;
  }

  get admin(): string {
    return this.#cluster.path('admin.yaml');
  }

  get reader(): { readonly name: string; readonly socket: string } {
    return { name: readerNode, socket: this.path(`${readerNode}.sock`) };
  }

  path(...parts: readonly string[]): string {
    return this.#cluster.path('nodes', ...parts);
  }

  profile(node: string): string {
    return this.#cluster.path('agents', `${node}.yaml`);
  }

  /** Starts the command, which prints into `LOG.log`. */
  spawn(log: string, args: readonly string[], env: Readonly<Record<string, string>> = {}): ChildProcess {
    const output = openSync(this.path(`${log}.log`), 'a');
    appendFileSync(output, `${new Date().toISOString()} $ futurestore ${args.join(' ')}\n`);
    const child = spawn(process.execPath, [command, ...args], {
      env: { ...process.env, ...env },
      stdio: ['ignore', output, output],
    });
    closeSync(output);
    this.#children.add(child);
    child.once('exit', () => this.#children.delete(child));
    return child;
  }

  startRelay(node: string): void {
    const places = ['--socket', this.path(`${node}.sock`), '--state', this.path(`${node}.state`)];
    const args = ['relay', '--profile', this.profile(node), ...places, '--session-grace', sessionGrace];
    const relay = this.spawn(`${node}-relay`, args, { NODE: node });
    this.#relays.set(node, relay);
    relay.once('exit', (code, signal) => {
      if (this.#relays.get(node) === relay)
        this.violations.push(`the relay of ${node} ended by itself with ${signal ?? `code ${code}`}`);
    });
  }

  async stopRelay(node: string, signal: 'SIGKILL' | 'SIGTERM'): Promise<void> {
    const relay = this.#relays.get(node);
    this.#relays.delete(node);
    if (relay?.kill(signal) === true) await once(relay, 'exit');
  }

  pauseRelay(node: string, signal: 'SIGSTOP' | 'SIGCONT'): void {
    this.#relays.get(node)?.kill(signal);
  }

  async close(): Promise<void> {
    this.#relays.clear();
    await Promise.all([...this.#children].map(async (child) => child.kill('SIGKILL') && once(child, 'exit')));
  }
}
