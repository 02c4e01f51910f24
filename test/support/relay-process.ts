/** The relay of the agent web1 in a process of its own. Each start may use another build, and finds the same state directory. */
import { spawn, type ChildProcess } from 'node:child_process';
import { once } from 'node:events';
import { openSync, readFileSync } from 'node:fs';
import process from 'node:process';
import { ask } from '../relay/support/site.ts';
import { command, eventually, type ProcessCluster } from './process-cluster.ts';

interface Status {
  readonly connected: boolean;
  readonly principal: string;
  readonly queue: { readonly entries: number };
  readonly last_error?: { readonly code: string; readonly message: string };
}

export class RelayProcess {
  readonly socket: string;
  readonly #cluster: ProcessCluster;
  #child: ChildProcess | undefined;

  constructor(cluster: ProcessCluster) {
    this.socket = cluster.path('relay.sock');
    this.#cluster = cluster;
  }

  log(): string {
    return readFileSync(this.#cluster.path('relay.log'), 'utf8');
  }

  async status(): Promise<Status> {
    return (await ask(this.socket, '/v1/status')).body as Status;
  }

  async start(program = command): Promise<void> {
    const cluster = this.#cluster;
    const output = openSync(cluster.path('relay.log'), 'a');
    const profile = cluster.path('agents', 'web1.yaml');
    const args = ['--profile', profile, '--socket', this.socket, '--state', cluster.path('state')];
    const child = spawn(process.execPath, [program, 'relay', ...args], { stdio: ['ignore', output, output] });
    this.#child = child;
    await eventually('the relay answers', () => {
      if (child.exitCode !== null) throw new Error(this.log());
      return this.status().then(Boolean, () => false);
    });
  }

  async stop(signal: NodeJS.Signals = 'SIGKILL'): Promise<void> {
    const child = this.#child;
    this.#child = undefined;
    if (child?.kill(signal) === true) await once(child, 'exit');
  }
}
