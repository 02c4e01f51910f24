/** The servers under faults: real processes with their disks and their network, and the fate of each. */
import { execFile } from 'node:child_process';
import { once } from 'node:events';
import { cpSync, mkdirSync, readdirSync, readFileSync, rmSync, statfsSync } from 'node:fs';
import { join } from 'node:path';
import process from 'node:process';
import { promisify } from 'node:util';
import { parse } from 'yaml';
import type { HistoryRestore } from '../history/index.ts';
import { eventually, ProcessCluster, run, sleep } from '../support/process-cluster.ts';
import type { Launch } from '../support/process-cluster.ts';
import { restoreCluster } from '../support/restore-cluster.ts';
import { openNetwork } from './network.ts';
import type { Network } from './network.ts';

const execute = promisify(execFile);

/** The size of a server's disk. It is in memory, and large enough for a run. */
const diskBytes = 512 * 1024 * 1024;
const startTimeoutMs = 40_000;
/** A restore loses what happened in this time. */
const lostMs = 5_000;
const shrinkAttemptsMax = 20;
/** Other faults may delay the change of members. */
const replaceTimeoutMs = 60_000;

export interface ChaosServersOptions {
  readonly servers: number;
  readonly electionTimeoutMs: number;
  readonly wantNetwork: boolean;
  readonly wantDisks: boolean;
}

const whyNoReplacement = async (): Promise<string | undefined> => {
  const { stdout } = await run(['member', 'replace', '--help']);
  return stdout.includes('member replace') ? undefined : 'this build has no `member replace`';
};

export interface End {
  readonly code: number | null;
  readonly signal: NodeJS.Signals | null;
}

export class ChaosServers {
  readonly processes: ProcessCluster;
  readonly network: Network | undefined;
  /** Why the servers have no network of their own; undefined if they have. */
  readonly noNetwork: string | undefined;
  /** Why the servers have no disks of their own; undefined if they have. */
  readonly noDisks: string | undefined;
  /** The damaged servers, which must not be started again. */
  readonly away = new Set<number>();
  readonly violations: string[] = [];
  /** The servers whose end is expected, because a fault or this class ends them. */
  readonly #endsExpected = new Set<number>();
  readonly #logAtStart = new Map<number, number>();
  readonly #mounted: string[];
  /** The member ids of places whose server was replaced. */
  readonly #members = new Map<number, number>();
  #settings: Record<string, unknown> = {};
  #noReplacement: string | undefined;

  private constructor(
    processes: ProcessCluster,
    network: Network | string,
    noDisks: string | undefined,
    mounted: string[],
  ) {
    this.processes = processes;
    this.network = typeof network === 'string' ? undefined : network;
    this.noNetwork = typeof network === 'string' ? network : undefined;
    this.noDisks = noDisks;
    this.#mounted = mounted;
  }

  static async start(options: ChaosServersOptions): Promise<ChaosServers> {
    const { servers, electionTimeoutMs, wantNetwork, wantDisks } = options;
    const network = wantNetwork ? await openNetwork(servers) : 'not wanted';
    const settings = {
      election_timeout: `${electionTimeoutMs}ms`,
      heartbeat_interval: `${Math.max(10, Math.round(electionTimeoutMs / 10))}ms`,
      // The lowest value, so that servers that were away need snapshots.
      log_retain: '1MiB',
    };
    const processes = await ProcessCluster.create({
      servers,
      ...(typeof network === 'string' ? {} : { hosts: network.hosts }),
      settings,
    });
    const mounted: string[] = [];
    let noDisks = wantDisks ? undefined : 'not wanted';
    for (const id of processes.ids) noDisks ??= await mountDisk(processes.serverPath(id, 'data'), mounted);
    const made = new ChaosServers(processes, network, noDisks, mounted);
    made.#settings = settings;
    made.#noReplacement = await whyNoReplacement();
    try {
      for (const id of processes.ids) made.#launch(id);
      await processes.ready(processes.ids, startTimeoutMs);
      return made;
    } catch (error) {
      await made.close(true);
      throw error;
    }
  }

  get present(): readonly number[] {
    return this.processes.ids.filter((id) => !this.away.has(id));
  }

  /** Why a damaged server cannot be replaced; undefined if it can. */
  get noReplacement(): string | undefined {
    return this.#noReplacement;
  }

  /**
   * Puts a new member with an empty disk at the place of one that is lost, and waits until it votes. The cluster may
   * refuse for as long as others are away too.
   */
  async replace(id: number): Promise<void> {
    const lost = this.#members.get(id) ?? id;
    const admin = ['--profile', this.processes.path('admin.yaml'), '--timeout', '5s', '--json'];
    const place = ['--dir', this.processes.path(), '--host', this.processes.host(id)];
    const port = ['--port', `${this.processes.port + id - 1}`];
    const command = ['member', 'replace', `id:${lost}`, ...place, ...port, '--no-wait', ...admin];
    const endMs = performance.now() + replaceTimeoutMs;
    let made = await run(command);
    while (made.code !== 0 && performance.now() < endMs) {
      await sleep(500);
      made = await run(command);
    }
    if (made.code !== 0) throw new Error(`server ${id} cannot be replaced: ${made.stderr.trim()}`);
    const { member } = JSON.parse(made.stdout) as { readonly member: number };
    this.#members.set(id, member);
    this.processes.moveTo(id, `server-${member}`, this.#settings);
    if (this.noDisks === undefined) await mountDisk(this.dataDirectory(id), this.#mounted);
    this.away.delete(id);
    await this.start(id, ['--join']);
    await eventually(
      `member ${member}, in the place of ${lost}, votes`,
      async () => {
        const { code, stdout } = await run(['member', 'list', ...admin]);
        if (code !== 0) return false;
        const { members } = JSON.parse(stdout) as {
          readonly members: readonly { readonly id: number; readonly standing: string }[];
        };
        const isVoter = members.some((one) => one.id === member && one.standing === 'voter');
        return isVoter && !members.some((one) => one.id === lost);
      },
      replaceTimeoutMs,
    );
  }

  /** Loses all servers, and starts a new cluster from a snapshot that is some seconds old. */
  restore(): Promise<HistoryRestore> {
    return restoreCluster(this.processes, {
      settings: this.#settings,
      beforeLoss: () => sleep(lostMs),
      kill: (id) => this.kill(id),
      start: (id) => this.start(id),
    }).finally(() => this.away.clear());
  }

  /** A replacement has its own directory, whose name is in its settings. */
  dataDirectory(id: number): string {
    const { data } = parse(readFileSync(this.processes.configuration(id), 'utf8')) as {
      readonly data: string;
    };
    return this.processes.serverPath(id, data);
  }

  leader(): Promise<number | undefined> {
    return this.processes.leader();
  }

  async kill(id: number): Promise<void> {
    this.#endsExpected.add(id);
    await this.processes.kill(id);
  }

  /** Starts the server, and waits until its process runs. Whether it serves depends on the others. */
  async start(id: number, args: readonly string[] = []): Promise<void> {
    this.#launch(id, { args });
    await eventually(
      `server ${id} has started`,
      async () => {
        if (!this.processes.isRunning(id))
          throw new Error(`server ${id} ended at its start: ${this.lastWords(id)}`);
        return (await this.processes.adminGet(id, '/livez'))?.status === 200;
      },
      startTimeoutMs,
    );
  }

  /** Starts a server that should end by itself. Returns how it ended, or undefined if it did not end in time. */
  async startToEnd(id: number, withinMs: number): Promise<End | undefined> {
    const child = this.#launch(id, { endsExpected: true });
    const end = once(child, 'exit') as Promise<[number | null, NodeJS.Signals | null]>;
    const timeout = AbortSignal.timeout(withinMs);
    const late = once(timeout, 'abort').then(() => undefined);
    const first = await Promise.race([end, late]);
    return first === undefined ? undefined : { code: first[0], signal: first[1] };
  }

  /** Starts the server with a limit on the size of its files. */
  startLimited(id: number, fileBytesMax: number): void {
    const blocks = Math.floor(fileBytesMax / 512);
    this.#launch(id, {
      endsExpected: true,
      prefix: ['sh', '-c', 'ulimit -f "$0"; exec "$@"', `${blocks}`],
    });
  }

  expectEnd(id: number): void {
    this.#endsExpected.add(id);
  }

  async ended(id: number, withinMs: number): Promise<boolean> {
    try {
      await eventually(`server ${id} ends`, async () => !this.processes.isRunning(id), withinMs);
      return true;
    } catch {
      return false;
    }
  }

  /** What the server has logged since its last start, without routine lines. */
  lastWords(id: number): string {
    const lines = this.processes
      .log(id)
      .slice(this.#logAtStart.get(id) ?? 0)
      .trimEnd()
      .split('\n');
    const telling = lines.filter((line) => !/"level":"(info|debug|warn)"/.test(line));
    return telling.slice(-3).join(' | ').slice(0, 1500);
  }

  wipe(id: number): void {
    const directory = this.dataDirectory(id);
    for (const name of readdirSync(directory)) rmSync(join(directory, name), { recursive: true });
  }

  /** Fills the server's disk until about this many bytes are free. */
  async shrinkDisk(id: number, freeBytes: number): Promise<void> {
    const directory = this.dataDirectory(id);
    for (let attempt = 0; ; attempt += 1) {
      const { blocks, bfree, bsize } = statfsSync(directory);
      const size = (blocks - bfree) * bsize + freeBytes * (attempt + 1);
      try {
        await execute('mount', ['-o', `remount,size=${size}`, directory]);
        return;
      } catch (error) {
        // The server has used the remaining bytes in the meantime.
        if (attempt === shrinkAttemptsMax) throw error;
      }
    }
  }

  async growDisk(id: number): Promise<void> {
    await execute('mount', ['-o', `remount,size=${diskBytes}`, this.dataDirectory(id)]);
  }

  /** With `keep`, the files stay for an investigation. */
  async close(keep: boolean): Promise<void> {
    for (const id of this.processes.ids) {
      this.#endsExpected.add(id);
      this.processes.pause(id, 'SIGCONT');
    }
    await this.processes.stop();
    for (const directory of this.#mounted) {
      if (keep) cpSync(directory, `${directory}.kept`, { recursive: true });
      await execute('umount', [directory]);
    }
    await this.network?.close();
    if (!keep) await this.processes.close();
  }

  #launch(id: number, options: Launch & { readonly endsExpected?: boolean } = {}) {
    if (options.endsExpected === true) this.#endsExpected.add(id);
    else this.#endsExpected.delete(id);
    this.#logAtStart.set(id, this.processes.log(id).length);
    const prefix = [...(this.network?.prefix(id) ?? []), ...(options.prefix ?? [])];
    const child = this.processes.startServer(id, { prefix, ...(options.args && { args: options.args }) });
    child.once('exit', (code, signal) => {
      if (this.#endsExpected.has(id)) return;
      this.violations.push(
        `server ${id} ended by itself with ${signal ?? `code ${code}`}: ${this.lastWords(id)}`,
      );
    });
    return child;
  }
}

/** Mounts a small file system for a server's data. Returns the reason if that is not possible on this machine. */
const mountDisk = async (directory: string, mounted: string[]): Promise<string | undefined> => {
  if (process.platform !== 'linux' || process.getuid?.() !== 0)
    return 'mounting a tmpfs needs Linux and root';
  mkdirSync(directory, { mode: 0o700 });
  try {
    await execute('mount', ['-t', 'tmpfs', '-o', `size=${diskBytes},mode=0700`, 'tmpfs', directory]);
    mounted.push(directory);
    return undefined;
  } catch (error) {
    return `mount: ${error instanceof Error ? error.message.trim().split('\n').at(-1) : String(error)}`;
  }
};
