/** Nodes that have a real relay and no Puppet. */
import { spawn, type ChildProcess } from 'node:child_process';
import { once } from 'node:events';
import { readFileSync, writeFileSync } from 'node:fs';
import { parse, stringify } from 'yaml';
import type { Client } from '../../src/client/index.ts';
import { command, run, type ProcessCluster } from './process-cluster.ts';

export class OrderNodes {
  readonly #cluster: ProcessCluster;
  readonly #program: string;
  readonly #relays = new Map<string, ChildProcess>();

  /** `program`: the build that makes the certificates and runs the relays. */
  constructor(cluster: ProcessCluster, program = command) {
    this.#cluster = cluster;
    this.#program = program;
  }

  /** `profile`: settings for its relay. `prefix`: a command that executes the rest of its arguments in its own place. */
  async add(name: string, client: Client, profile: object, prefix: readonly string[] = []): Promise<void> {
    const made = await run(['cert', name, '--dir', this.#cluster.path()], { command: this.#program });
    if (made.code !== 0) throw new Error(`no certificate for ${name}: ${made.stderr}`);
    const file = this.#profileOf(name);
    writeFileSync(
      file,
      stringify({ ...(parse(readFileSync(file, 'utf8')) as object), facts: [], ...profile }),
    );
    this.start(name, prefix);
    await client.await([`nodes/${name}/relay`, `nodes/${name}/relay/certificate`]);
  }

  start(name: string, prefix: readonly string[] = []): void {
    const places = [
      '--socket',
      this.#cluster.path(`${name}.sock`),
      '--state',
      this.#cluster.path(`${name}.state`),
    ];
    const [program, ...words] = [
      ...prefix,
      process.execPath,
      this.#program,
      'relay',
      '--profile',
      this.#profileOf(name),
    ];
    this.#relays.set(name, spawn(program, [...words, ...places], { stdio: 'ignore' }));
  }

  processId(name: string): number {
    const pid = this.#relays.get(name)?.pid;
    if (pid === undefined) throw new Error(`the relay of ${name} is not running`);
    return pid;
  }

  async kill(name: string): Promise<void> {
    const relay = this.#relays.get(name);
    if (relay?.kill('SIGKILL') === true) await once(relay, 'exit');
    this.#relays.delete(name);
  }

  async close(): Promise<void> {
    await Promise.all([...this.#relays.keys()].map((name) => this.kill(name)));
  }

  #profileOf(name: string): string {
    return this.#cluster.path('agents', `${name}.yaml`);
  }
}
