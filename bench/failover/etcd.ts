/** The same faults for etcd, without TLS. Its clients are `etcdctl` processes with default settings, which know all three members. */
import assert from 'node:assert/strict';
import { spawn, type ChildProcess } from 'node:child_process';
import { once } from 'node:events';
import { mkdtempSync, rmSync } from 'node:fs';
import { tmpdir } from 'node:os';
import { join } from 'node:path';
import type { Network } from '../../test/chaos/network.ts';
import { eventually, sleep } from '../../test/support/process-cluster.ts';
import { EtcdClient } from '../load/etcd-client.ts';
import { endProgram, startProgram } from '../systems/programs.ts';
import {
  Cleanup,
  ids,
  inject,
  mountDisk,
  nextId,
  seconds,
  victimOf,
  type Machine,
  type Outcome,
  type Row,
} from './machines.ts';

const clientPort = 2379;
const peerPort = 2380;
const patienceMs = 20_000;
const tickMs = 100;

export class EtcdSite {
  readonly #network: Network;
  readonly #machines = new Map<number, Machine>();

  private constructor(network: Network) {
    this.#network = network;
  }

  static async start(network: Network, cleanup: Cleanup): Promise<EtcdSite> {
    const site = new EtcdSite(network);
    const directory = mkdtempSync(join(tmpdir(), 'futurestore-bench-etcd-'));
    cleanup.add(() => rmSync(directory, { recursive: true, force: true, maxRetries: 10 }));
    for (const id of ids) {
      const data = join(directory, `m${id}`);
      const prefix = network.prefix(id);
      const [program = '', ...args] = [...prefix, 'etcd', ...site.#flags(id, data)];
      let child: ChildProcess | undefined;
      const kill = async (): Promise<unknown> => child && endProgram(child, 'SIGKILL');
      cleanup.add(kill);
      site.#machines.set(id, {
        disk: await mountDisk(data, cleanup),
        prefix,
        peerPorts: [peerPort],
        start: () => void (child = startProgram(program, args, `${data}.log`)),
        kill,
        pause: (signal) => void child?.kill(signal),
      });
    }
    for (const machine of site.#machines.values()) machine.start();
    return site;
  }

  #url(id: number, port = clientPort): string {
    return `http://${this.#network.hosts[id - 1]}:${port}`;
  }

  #flags(id: number, data: string): readonly string[] {
    return [
      `--name=m${id}`,
      `--data-dir=${join(data, 'etcd')}`,
      `--listen-client-urls=${this.#url(id)}`,
      `--advertise-client-urls=${this.#url(id)}`,
      `--listen-peer-urls=${this.#url(id, peerPort)}`,
      `--initial-advertise-peer-urls=${this.#url(id, peerPort)}`,
      `--initial-cluster=${ids.map((peer) => `m${peer}=${this.#url(peer, peerPort)}`).join(',')}`,
    ];
  }

  #pageHas(id: number, path: string, pattern: RegExp): Promise<boolean> {
    return fetch(this.#url(id) + path, { signal: AbortSignal.timeout(2000) })
      .then(async (response) => pattern.test(await response.text()))
      .catch(() => false);
  }

  async #leader(): Promise<number> {
    let leader = 0;
    await eventually('all members of etcd are healthy', async () => {
      for (const id of ids) {
        if (!(await this.#pageHas(id, '/health', /"true"/))) return false;
        if (await this.#pageHas(id, '/metrics', /^etcd_server_is_leader 1/m)) leader = id;
      }
      return leader !== 0;
    });
    return leader;
  }

  #etcdctl(first: number, args: readonly string[], cleanup: Cleanup): ChildProcess {
    const endpoints = [first, ...ids.filter((id) => id !== first)].map((id) => this.#url(id));
    const child = spawn('etcdctl', [`--endpoints=${endpoints.join(',')}`, ...args], {
      stdio: ['ignore', 'pipe', 'ignore'],
    });
    cleanup.add(() => endProgram(child, 'SIGKILL'));
    return child;
  }

  /** Repeats the command, as a script would, until it prints `text` or `isOver` holds. */
  async #untilPrinted(start: () => ChildProcess, text: string, isOver: () => boolean): Promise<void> {
    let output = '';
    while (!output.includes(text) && !isOver()) {
      const child = start();
      child.stdout?.on('data', (chunk) => {
        output += String(chunk);
        if (output.includes(text)) child.kill('SIGKILL');
      });
      await once(child, 'close');
    }
  }

  async drill(row: Row): Promise<Outcome> {
    const victim = victimOf(row, await this.#leader());
    const machine = this.#machines.get(victim);
    assert(machine !== undefined);
    const isWatched = (): Promise<boolean> =>
      this.#pageHas(victim, '/metrics', /^etcd_debugging_mvcc_watcher_total [1-9]/m);
    await eventually('earlier watches have ended', async () => !(await isWatched()));
    const cleanup = new Cleanup();
    const key = `${row.fault}-${row.role}`;
    let phase: 'before' | 'fault' | 'over' = 'before';
    const run = (first: number, args: readonly string[], text: string): Promise<void> =>
      this.#untilPrinted(
        () => this.#etcdctl(first, args, cleanup),
        text,
        () => phase === 'over',
      );
    const publisher = new EtcdClient(this.#url(nextId(victim)), undefined);
    const publish = (): void => void publisher.put(key, phase).catch(() => undefined);
    const ticks = setInterval(publish, tickMs);
    try {
      const watches: Promise<void>[] = [];
      await eventually('a watch is on the member that will fail', async () => {
        watches.push(run(nextId(watches.length), ['watch', key], 'fault'));
        await sleep(3 * tickMs);
        return isWatched();
      });
      const faultAtMs = performance.now();
      const heal = await inject[row.fault](machine);
      // The first write after a disk hangs can still be delivered, so the marker is the second.
      await Promise.race([publisher.put(key, phase).catch(() => undefined), sleep(tickMs)]);
      phase = 'fault';
      publish();
      const time = (work: readonly Promise<void>[]): Promise<string> =>
        Promise.race([
          Promise.all(work).then(() => seconds(performance.now() - faultAtMs)),
          sleep(patienceMs).then(() => `over ${patienceMs / 1000} s`),
        ]);
      const [put, watch] = await Promise.all([
        time([...ids, ...ids].map((id) => run(id, ['put', 'key', 'value'], 'OK'))),
        time(watches),
      ]);
      await heal();
      return { cells: { 'New put': put, Watch: watch }, violations: [] };
    } finally {
      phase = 'over';
      clearInterval(ticks);
      publisher.close();
      await cleanup.run();
    }
  }
}
