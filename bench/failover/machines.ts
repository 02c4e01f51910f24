/** Three machines for either store, each with its own network namespace and file system, and their faults. */
import { execFile, spawn } from 'node:child_process';
import { once } from 'node:events';
import { mkdirSync, rmdirSync } from 'node:fs';
import { join } from 'node:path';
import process from 'node:process';
import { promisify } from 'node:util';
import type { Network } from '../../test/chaos/network.ts';

const execute = promisify(execFile);

export const ids = [1, 2, 3] as const;
export const faults = ['frozen', 'machine-lost', 'hung-disk', 'cannot-send', 'killed'] as const;
export type Fault = (typeof faults)[number];

/** What to undo, in reverse order. */
export class Cleanup {
  readonly #steps: (() => unknown)[] = [];

  add(step: () => unknown): void {
    this.#steps.push(step);
  }

  async run(): Promise<void> {
    for (let step = this.#steps.pop(); step !== undefined; step = this.#steps.pop()) await step();
  }
}

export interface Disk {
  /** Blocks every write until `resume`. */
  hang(): Promise<unknown>;
  resume(): Promise<unknown>;
}

export const mountDisk = async (directory: string, cleanup: Cleanup): Promise<Disk> => {
  const image = `${directory}.img`;
  mkdirSync(directory);
  await execute('mkfs.ext4', ['-q', image, '1G']);
  await execute('mount', ['-o', 'loop', image, directory]);
  rmdirSync(join(directory, 'lost+found'));
  // A process that waits for a frozen file system cannot be killed. So this shell thaws it, however the benchmark exits.
  const guard = spawn('sh', ['-c', 'cat; fsfreeze -u "$0"; umount -l "$0"; rm "$0.img"', directory], {
    detached: true,
    env: { PATH: process.env['PATH'] },
    stdio: ['pipe', 'ignore', 'ignore'],
  });
  let isMounted = true;
  cleanup.add(() => {
    isMounted = false;
    guard.stdin.end();
    return once(guard, 'exit');
  });
  // Without the mount, fsfreeze would act on the file system around the directory.
  const fsfreeze = async (flag: string): Promise<unknown> =>
    isMounted && execute('fsfreeze', [flag, directory]);
  return { hang: () => fsfreeze('-f'), resume: () => fsfreeze('-u') };
};

export interface Machine {
  readonly disk: Disk;
  /** Starts a command in its namespace. */
  readonly prefix: ReturnType<Network['prefix']>;
  /** The ports on which the servers accept each other. */
  readonly peerPorts: readonly number[];
  start(): void;
  kill(): Promise<unknown>;
  pause(signal: 'SIGSTOP' | 'SIGCONT'): void;
}

type Heal = () => unknown;

const dropOutgoing = async ({ prefix: [program = '', ...args] }: Machine, match: string): Promise<Heal> => {
  const nft = (rules: string): Promise<unknown> => execute(program, [...args, 'nft', rules]);
  await nft(`table inet failover { chain out { type filter hook output priority 0; ${match} drop; }; }`);
  return () => nft('delete table inet failover');
};

export const inject: Readonly<Record<Fault, (machine: Machine) => Promise<Heal>>> = {
  frozen: async (machine) => {
    machine.pause('SIGSTOP');
    return () => machine.pause('SIGCONT');
  },
  'machine-lost': async (machine) => {
    const reconnect = await dropOutgoing(machine, '');
    await machine.kill();
    return async () => {
      await reconnect();
      machine.start();
    };
  },
  'hung-disk': async ({ disk }) => {
    await disk.hang();
    return () => disk.resume();
  },
  'cannot-send': (machine) => dropOutgoing(machine, `tcp dport { ${machine.peerPorts.join(', ')} }`),
  killed: async (machine) => {
    await machine.kill();
    return () => machine.start();
  },
};

export const roles = ['leader', 'follower'] as const;

export interface Row {
  readonly fault: Fault;
  readonly role: (typeof roles)[number];
}

export const nextId = (id: number): number => (id % ids.length) + 1;

export const victimOf = ({ role }: Row, leader: number): number =>
  role === 'leader' ? leader : nextId(leader);

export interface Outcome {
  /** The table's cells, by column. */
  readonly cells: Readonly<Record<string, string>>;
  readonly violations: readonly string[];
}

export const seconds = (ms: number): string => `${(ms / 1000).toFixed(ms < 1000 ? 2 : 1)} s`;
