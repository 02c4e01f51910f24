/** Nodes that accept orders from plans. All run on this machine, each with its own relay, Puppet configuration and ports. */
import { spawn } from 'node:child_process';
import {
  chmodSync,
  copyFileSync,
  existsSync,
  mkdirSync,
  mkdtempSync,
  readdirSync,
  readFileSync,
  rmSync,
  writeFileSync,
} from 'node:fs';
import { tmpdir } from 'node:os';
import { join, resolve } from 'node:path';
import type { Client } from '../../src/client/index.ts';
import { command, freeBasePort, ProcessCluster, sleep } from '../../test/support/process-cluster.ts';
import { PuppetAgents } from '../../test/support/puppet-agents.ts';

/** Of `plan run`. */
export type PlanEnd = 'ok' | 'failed';
const exitCodes: Readonly<Record<PlanEnd, number>> = { ok: 0, failed: 3 };

interface NodeOptions {
  /** The orders that the nodes take. */
  readonly take: readonly string[];
  /** A directory with programs that are found first. */
  readonly programs?: string;
}

/** 'inherit' to see the plans run. */
export type PlanOutput = 'inherit' | 'ignore';

const isRunning = (pid: number): boolean => {
  try {
    return process.kill(pid, 0);
  } catch {
    return false;
  }
};

export class PlanNodes {
  readonly #folder: string;
  readonly #names: readonly string[];
  readonly #output: PlanOutput;
  readonly #options: NodeOptions;
  readonly #cluster: ProcessCluster;
  readonly #agents: PuppetAgents;
  /** Not in the cluster's folder, which only its owner may enter: a service may run as a user of its own. */
  readonly #work = mkdtempSync(join(tmpdir(), 'futurestore-example-'));
  readonly #basePort: number;

  private constructor(
    example: string,
    names: readonly string[],
    output: PlanOutput,
    options: NodeOptions,
    cluster: ProcessCluster,
    basePort: number,
  ) {
    this.#folder = resolve('puppet', 'examples', example);
    this.#names = names;
    this.#output = output;
    this.#options = options;
    this.#cluster = cluster;
    this.#agents = new PuppetAgents(cluster, (node) => this.#environmentOf(node));
    this.#basePort = basePort;
    chmodSync(this.#work, 0o755);
  }

  /** `example` has a folder, which may have its `policy.yaml`, `modules` and plans. */
  static async start(
    example: string,
    names: readonly string[],
    output: PlanOutput,
    options: NodeOptions = { take: ['apply'] },
  ): Promise<PlanNodes> {
    const cluster = await ProcessCluster.create();
    const nodes = new PlanNodes(example, names, output, options, cluster, await freeBasePort());
    try {
      await nodes.#start();
    } catch (error) {
      await nodes.close();
      throw error;
    }
    return nodes;
  }

  async #start(): Promise<void> {
    const policy = join(this.#folder, 'policy.yaml');
    if (existsSync(policy)) copyFileSync(policy, this.#cluster.path('policy.yaml'));
    for (const id of this.#cluster.ids) this.#cluster.startServer(id);
    await this.#cluster.ready();
    const modulepath = `${this.#agents.modules}:${join(this.#folder, 'modules')}`;
    await Promise.all(
      this.#names.map(async (node) => {
        // The relay asks this Puppet for its lock as soon as it starts.
        const puppet = this.#writePuppet(node);
        const orders = { take: this.#options.take, puppet, modulepath };
        await this.#agents.add(node, '', `orders: ${JSON.stringify(orders)}\n`);
      }),
    );
    const client = await this.connect();
    await client.await(this.#names.map((node) => `nodes/${node}/relay`));
  }

  /** For programs that the nodes run. */
  #environmentOf(node: string): Readonly<Record<string, string>> {
    const { programs } = this.#options;
    return {
      EXAMPLE_DIR: this.path(node),
      EXAMPLE_PORT: `${this.port(node)}`,
      ...(programs !== undefined && { PATH: `${programs}:${process.env['PATH'] ?? ''}` }),
    };
  }

  #writePuppet(node: string): string {
    mkdirSync(this.path(node));
    mkdirSync(this.#agents.path(node, 'conf'), { recursive: true });
    const file = this.#agents.path(node, 'puppet');
    const facts = { dir: this.path(node), port: this.port(node), node };
    const lines = Object.entries(facts).map(([name, value]) => `export FACTER_example_${name}='${value}'`);
    const places = ['conf', 'var'].map((part) => `--${part}dir '${this.#agents.path(node, part)}'`).join(' ');
    const script = ['#!/bin/sh', ...lines, `exec puppet "$@" ${places} --certname ${node}`, ''].join('\n');
    writeFileSync(file, script, { mode: 0o755 });
    return file;
  }

  /** Where the classes put the node's files. */
  path(node: string, ...parts: readonly string[]): string {
    return join(this.#work, node, ...parts);
  }

  /** This port and the next one are the node's own. They come from the blocks that the servers of a cluster would use. */
  port(node: string): number {
    const place = this.#names.indexOf(node);
    return this.#basePort + 10 * (place % 3) + 2 * Math.floor(place / 3);
  }

  connect(): Promise<Client> {
    return this.#cluster.connect();
  }

  /** Runs a plan of the example, a file, or a plan that comes with futurestore, to its end, which must be the expected one. */
  async run(
    plan: string,
    parameters: Readonly<Record<string, unknown>>,
    expected: PlanEnd = 'ok',
  ): Promise<void> {
    const words = Object.entries(parameters).map(
      ([name, value]) => `${name}=${typeof value === 'string' ? value : JSON.stringify(value)}`,
    );
    if (this.#output === 'inherit') console.log(`\n$ futurestore plan run ${[plan, ...words].join(' ')}`);
    const own = join(this.#folder, 'orchestration', `${plan}.yaml`);
    const file = existsSync(own) ? own : plan;
    const child = spawn(
      process.execPath,
      [command, 'plan', 'run', file, ...words, '--profile', this.#cluster.path('admin.yaml')],
      { stdio: this.#output === 'inherit' ? ['ignore', 'inherit', 'inherit'] : ['ignore', 'pipe', 'pipe'] },
    );
    let said = '';
    for (const stream of [child.stdout, child.stderr])
      stream?.on('data', (text: Buffer) => (said += text.toString()));
    const code = await new Promise<number | null>((ended) => child.once('close', ended));
    if (code !== exitCodes[expected])
      throw new Error(`the plan ${plan} exited with code ${code} instead of ${exitCodes[expected]}\n${said}`);
  }

  /** Ends the services that the classes have started, by the process ids in their files. */
  async #stopServices(): Promise<void> {
    const files = readdirSync(this.#work, { recursive: true, encoding: 'utf8' });
    const pids = files
      .filter((file) => file.endsWith('.pid'))
      .map((file) => Number.parseInt(readFileSync(join(this.#work, file), 'utf8'), 10))
      .filter(isRunning);
    for (const pid of pids) process.kill(pid, 'SIGTERM');
    for (let tries = 0; pids.some(isRunning) && tries < 200; tries += 1) await sleep(50);
    for (const pid of pids.filter(isRunning)) process.kill(pid, 'SIGKILL');
  }

  async close(): Promise<void> {
    await this.#agents.close();
    await this.#stopServices();
    await this.#cluster.close();
    rmSync(this.#work, { recursive: true, force: true });
  }
}
