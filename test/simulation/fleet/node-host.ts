/** The `ListeningHost` of one process of a simulated relay: virtual timers, seeded ids, and the node's disk. */
import type { Cancel, Database, ListeningHost, RelayServices, Timers } from '../../../src/relay/index.ts';
import type { Life, MachineClock, VirtualTime } from '../clock.ts';
import { pause } from '../programs.ts';
import type { Random } from '../random.ts';
import { NodeDisk } from './node-disk.ts';

export interface HostOptions {
  readonly time: VirtualTime;
  readonly life: Life;
  readonly clock: MachineClock;
  readonly random: Random;
  readonly disk: NodeDisk;
  readonly processId: ListeningHost['processId'];
  readonly everyProcess: ListeningHost['everyProcess'];
  readonly boot: ListeningHost['boot'];
  readonly shutdowns: ListeningHost['shutdowns'];
  /** A batch of records has reached the disk. */
  readonly onWritten: (names: readonly string[]) => void;
  /** Undefined: the socket is closed. */
  readonly onListening: (served: RelayServices | undefined) => void;
}

const meanSyncMs = 4;

const timersOf = ({ time, life, clock }: HostOptions): Timers => {
  const after = (ms: number, callback: () => void): Cancel => {
    const scheduled = time.after(Math.max(1, ms), life, 'timer', callback);
    return () => {
      scheduled.cancelled = true;
    };
  };
  return {
    monotonicMs: () => clock.monotonicMs(),
    wallMs: () => clock.wallMs(),
    after,
    every: (ms, callback) => {
      const tick = (): void => {
        cancel = after(ms, tick);
        callback();
      };
      let cancel = after(ms, tick);
      return () => cancel();
    },
    sleep: (ms, signal) =>
      new Promise((resolve, reject) => {
        signal.throwIfAborted();
        const abort = (): void => {
          cancel();
          reject(signal.reason);
        };
        const cancel = after(ms, () => {
          signal.removeEventListener('abort', abort);
          resolve();
        });
        signal.addEventListener('abort', abort, { once: true });
      }),
  };
};

const databaseOf = ({ time, life, random, disk, onWritten }: HostOptions): Database => ({
  get: (name) => Promise.resolve(disk.records.get(name)),
  async *entries(prefix) {
    await pause(time, life, 0);
    yield* [...disk.records]
      .filter(([name]) => name.startsWith(prefix))
      .toSorted(([a], [b]) => (a < b ? -1 : 1));
  },
  write: async (changes, { sync }) => {
    await pause(time, life, 1);
    disk.writeRecords(changes, false);
    onWritten([...changes.keys()]);
    if (!sync) return;
    await pause(time, life, random.exponential(meanSyncMs));
    disk.writeRecords(new Map(), true);
  },
  close: () => Promise.resolve(),
});

export const hostOf = (options: HostOptions): ListeningHost => {
  const { life, clock, random, disk, processId, onListening } = options;
  return {
    ...timersOf(options),
    // Promises of a process that has just exited still run to their end. They must not touch the disk.
    get files() {
      return life.alive ? disk : new NodeDisk(() => clock.wallMs());
    },
    randomId: () => Buffer.from(random.bytes(8)).toString('hex'),
    processId,
    everyProcess: options.everyProcess,
    boot: options.boot,
    shutdowns: options.shutdowns,
    isAlive: ({ pid }) => processId(pid) !== undefined,
    openDatabase: () => Promise.resolve(databaseOf(options)),
    listen: (served) => {
      onListening(served);
      return Promise.resolve({ close: () => Promise.resolve(onListening(undefined)) });
    },
  };
};
